// The provider's nonces, with a node that lags, refuses or drops transactions.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { test } from "node:test";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { toEip1193Provider } from "quorate-wallet/eip1193";
import { toViemAccount } from "quorate-wallet/viem";
import {
  createWalletClient,
  custom,
  HttpRequestError,
  keccak256,
  numberToHex,
  parseTransaction,
  TimeoutError,
  toHex,
} from "viem";
import { privateKeyToAddress } from "viem/accounts";
import { foundry } from "viem/chains";

const NONCES = new URL("adapters/nonces.js", import.meta.resolve("quorate-wallet"));
const timeout = new TimeoutError({ body: {}, url: "" });

/** Return a node, and a function that pays through a new provider of one wallet. */
function setUp() {
  const [key, node] = [randomBytes(32), { count: 4, headSeconds: 0, nonces: [], failures: [] }];
  async function signDigest(digest) {
    const signed = secp256k1.sign(digest, key, { prehash: false, format: "recovered" });
    return { signature: signed.subarray(1), recoveryId: signed[0] };
  }
  const address = privateKeyToAddress(toHex(key));
  const wallet = { chain: "evm", address, publicKey: secp256k1.getPublicKey(key), signDigest };
  async function request({ method, params }) {
    if (method === "eth_getTransactionCount") return numberToHex(node.count);
    if (method === "eth_chainId") return numberToHex(node.chainId);
    if (method === "eth_getBlockByNumber") return { timestamp: numberToHex(node.headSeconds) };
    if (method === "eth_getTransactionByHash") return node.hasDropped ? null : { blockNumber: node.block };
    assert.equal(method, "eth_sendRawTransaction");
    if (node.refuses) throw new Error("insufficient funds");
    if (node.failures.length) throw node.failures.shift();
    node.nonces.push(parseTransaction(params[0]).nonce);
    return keccak256(params[0]);
  }
  function pay(fields = {}, id = foundry.id) {
    node.chainId = id;
    const transport = custom({ request }, { retryCount: 0 });
    const params = [{ to: address, value: "0x1", gas: "0x5208", gasPrice: "0x1", ...fields }];
    const provider = toEip1193Provider(wallet, [{ chain: { ...foundry, id }, transport }]);
    return provider.request({ method: "eth_sendTransaction", params });
  }
  /** Pay from a page that has just been loaded. */
  async function payInNewPage() {
    const { sendInTurn } = await import(`${NONCES}?${randomUUID()}`);
    const transport = custom({ request }, { retryCount: 0 });
    const client = createWalletClient({ account: toViemAccount(wallet), chain: foundry, transport });
    return sendInTurn(client, { to: address, value: 1n, gas: 21_000n, gasPrice: 1n });
  }
  return { node, pay, payInNewPage };
}

test("payments get different nonces while the node's count stays or falls", async () => {
  const { node, pay } = setUp();
  await Promise.all([pay(), pay()]);
  node.count = 0;
  await pay();
  await pay({}, 5);
  node.count = 9;
  await pay();
  assert.deepEqual(node.nonces, [4, 5, 6, 0, 9]);
});

test("a refused payment uses no nonce, and a given nonce is honoured and then skipped", async () => {
  const { node, pay } = setUp();
  node.refuses = true;
  await assert.rejects(pay(), /insufficient funds/);
  node.refuses = false;
  for (const fields of [{ nonce: "0x5" }, {}, {}, { nonce: "0x4" }]) await pay(fields);
  assert.deepEqual(node.nonces, [5, 4, 6, 4]);
});

test("a nonce is used again only if a node with a later block has dropped its payment", async (context) => {
  context.mock.timers.enable({ apis: ["Date"] });
  const { node, pay } = setUp();
  await pay();
  context.mock.timers.tick(3_600_000);
  for (const [headSeconds, hasDropped] of [
    [30, true],
    [3600, false],
    [3600, true],
    [3600, true],
  ]) {
    Object.assign(node, { headSeconds, hasDropped });
    await pay();
  }
  assert.deepEqual(node.nonces, [4, 5, 6, 4, 7]);
});

test("a gap below the page's payments is filled once the node is known not to lag", async (context) => {
  context.mock.timers.enable({ apis: ["Date"] });
  for (const [fields, nonce] of [[{ block: null }, 3], [{ hasDropped: true }, 3], [{ block: "0x1" }, 5]]) {
    const { node, pay } = setUp();
    await pay();
    context.mock.timers.tick(3_600_000);
    Object.assign(node, { count: 3, headSeconds: Date.now() / 1000, ...fields });
    await pay();
    assert.deepEqual(node.nonces, [4, nonce]);
  }
});

test("a broadcast without an answer succeeds if its repetition does, or if the node has it", async () => {
  for (const [failures, hasDropped, nonces] of [
    [[timeout], true, [4, 5]],
    [[timeout, { code: -32000, message: "already known" }], true, [5]],
    [[timeout, { code: -32000, message: "nonce too low" }], false, [5]],
  ]) {
    const { node, pay } = setUp();
    Object.assign(node, { failures, hasDropped });
    assert.match(await pay(), /^0x[0-9a-f]{64}$/);
    await pay();
    assert.deepEqual(node.nonces, nonces);
  }
});

test("a payment with an unknown outcome shares no nonce, and leaves no gap", async (context) => {
  context.mock.timers.enable({ apis: ["Date"] });
  const other = { value: "0x2" };
  for (const [fields, seconds, change, nonce] of [
    [{}, 0, {}, 4],
    [other, 0, { count: 5 }, 5],
    [other, 0, { hasDropped: false }, 5],
    [other, 61, { headSeconds: 2 ** 31 }, 4],
    [other, 601, { headSeconds: 0 }, 4],
    [{ ...other, nonce: "0x4" }, 0, {}, 4],
  ]) {
    const { node, pay } = setUp();
    Object.assign(node, { failures: [timeout, { code: -32000, message: "underpriced" }], hasDropped: true });
    await assert.rejects(pay(), /timed out|too long/);
    await assert.rejects(pay(other), ({ data }) => data.reason === "payment_unknown");
    // A refused repetition says nothing about the first broadcast.
    node.refuses = true;
    await assert.rejects(pay(), /insufficient funds/);
    await assert.rejects(pay(other), ({ data }) => data.reason === "payment_unknown");
    context.mock.timers.tick(1000 * seconds);
    Object.assign(node, { refuses: false }, change);
    await pay(fields);
    assert.deepEqual(node.nonces, [nonce]);
  }
});

test("the repetition of a payment with an unknown outcome never fills a gap below it", async (context) => {
  context.mock.timers.enable({ apis: ["Date"] });
  const doubtful = { value: "0x2" };
  for (const hasDropped of [true, false]) {
    const { node, pay } = setUp();
    await Promise.all([pay(), pay()]);
    Object.assign(node, { failures: [timeout, timeout], hasDropped: true });
    await assert.rejects(pay(doubtful), /timed out|too long/);
    context.mock.timers.tick(70_000);
    node.headSeconds = Date.now() / 1000;
    await pay();
    Object.assign(node, { hasDropped, block: null });
    await pay(doubtful);
    assert.deepEqual(node.nonces, [4, 5, 4, 6]);
  }
});

test("only the node's own refusal frees a nonce at once", async () => {
  for (const [failure, isRefusal] of [
    [{ code: -32000, message: "transaction underpriced" }, true],
    [{ code: -32603, message: "upstream timeout" }, false],
    [{ code: -32603, message: "upstream connect error" }, false],
    [{ code: -32603, message: "insufficient funds" }, true],
    [new HttpRequestError({ status: 408, url: "" }), false],
    [new HttpRequestError({ status: 429, url: "" }), true],
    [new HttpRequestError({ status: 502, url: "" }), false],
    [new Error("socket hang up"), false],
    [new DOMException("", "NetworkError"), false],
  ]) {
    const { node, pay } = setUp();
    Object.assign(node, { failures: isRefusal ? [failure] : [failure, failure], hasDropped: true });
    await assert.rejects(pay());
    node.failures = [];
    await pay({ value: "0x2" }).catch(() => {});
    assert.deepEqual(node.nonces, isRefusal ? [4] : [], failure.message);
  }
});

test("other tabs know a nonce for ten minutes, and damaged storage stops no payment", async (context) => {
  context.mock.timers.enable({ apis: ["Date"] });
  const values = new Map();
  const localStorage = { getItem: values.get.bind(values), setItem: values.set.bind(values) };
  globalThis.window = { navigator, localStorage };
  context.after(() => delete globalThis.window);
  const { node, pay, payInNewPage } = setUp();
  await Promise.all([pay(), payInNewPage(), pay()]);
  context.mock.timers.tick(601_000);
  await payInNewPage();
  for (const text of ["{", `[null, {"nonce": "9", "time": ${Date.now()}}]`]) {
    for (const name of values.keys()) values.set(name, text);
    await payInNewPage();
  }
  window.localStorage.setItem = assert.fail;
  for (const send of [payInNewPage, payInNewPage]) await send();
  assert.deepEqual(node.nonces, [4, 5, 6, 4, 4, 4, 5, 5]);
});
