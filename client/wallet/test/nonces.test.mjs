// The provider's nonces, with a node that lags, refuses or drops transactions.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { toEip1193Provider } from "quorate-wallet/eip1193";
import { custom, keccak256, numberToHex, parseTransaction, toHex } from "viem";
import { privateKeyToAddress } from "viem/accounts";
import { foundry } from "viem/chains";

/** Return a node, and a function that pays through a new provider of one wallet. */
function setUp() {
  const [key, node] = [randomBytes(32), { count: 4, nonces: [] }];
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
    if (method === "eth_getTransactionByHash") return node.hasDropped ? null : { hash: params[0] };
    assert.equal(method, "eth_sendRawTransaction");
    if (node.refuses) throw new Error("insufficient funds");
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
  return { node, pay };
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
