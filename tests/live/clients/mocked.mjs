// The client against a mocked coordinator. The vectors of tests/client/vectors.py come from standard input.
import assert from "node:assert/strict";
import { createHash, createPrivateKey, sign } from "node:crypto";
import { json } from "node:stream/consumers";
import { mock, test } from "node:test";
import { inspect } from "node:util";

import { bitcoinAddress, evmAddress, Quorate, QuorateError, verifyWebhook } from "quorate-client";
import { vaultAccount } from "quorate-client/viem";
import { parseSignature, parseTransaction } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";

const vectors = await json(process.stdin);
const options = { url: "http://127.0.0.1/v2/", key: vectors.key, responseKey: vectors.response_key };
const der = Buffer.from(`302e020100300506032b657004220420${vectors.response_seed}`, "hex");
const responseKey = createPrivateKey({ key: der, format: "der", type: "pkcs8" });
const sha256 = (data) => createHash("sha256").update(data).digest();
const page = (data, after = "") => ({ data, pagination: { after } });

// Time passes only while the client sleeps.
let clock = 0;
mock.method(Date, "now", () => vectors.now);
mock.method(performance, "now", () => clock);
mock.method(globalThis, "setTimeout", (wake, milliseconds) => {
  clock += milliseconds;
  return setImmediate(wake);
});

function signed(value, status = 200, headers = {}) {
  const body = JSON.stringify(value);
  const signature = sign(null, sha256(sha256(`${body}|1`)), responseKey).toString("hex");
  return new Response(body, { status, headers: { ...headers, "BIZ-TIMESTAMP": "1", "BIZ-RESP-SIGNATURE": signature } });
}

/** Return a client and the requests that it sends. `respond` returns a Response, or a value to be signed. */
function connect(respond) {
  const seen = [];
  async function fetch(url, { headers, body, redirect }) {
    const path = url.pathname + url.search;
    seen.push({ path, headers: new Headers(headers), body: JSON.parse(body ?? "{}"), redirect });
    const response = respond(seen.at(-1));
    return response instanceof Response ? response : signed(response);
  }
  return { quorate: new Quorate({ ...options, fetch }), seen };
}

async function openVault(respond, vaultOptions) {
  const reported = { ...vectors.vault };
  const { quorate, seen } = connect((request) => (request.path.includes("/wallets/") ? reported : respond(request)));
  const vault = await quorate.vault(reported.vault_id, vaultOptions);
  seen.length = 0;
  return { quorate, vault, seen, reported };
}

async function outcome(action) {
  try {
    return await action();
  } catch (error) {
    if (error instanceof QuorateError) return error.name;
    throw error;
  }
}

test("requests are signed, and follow no redirect", async () => {
  const { quorate, seen } = connect((request) => request.headers.get("BIZ-API-SIGNATURE"));
  assert.equal(await quorate.get("/x", vectors.get.query), vectors.get.signature);
  assert.equal(await quorate.post("/x", vectors.post.body), vectors.post.signature);
  assert.equal(seen[0].redirect, "manual");
});

test("responses are verified", async () => {
  for (const { body, error, ...init } of vectors.responses) {
    const { quorate } = connect(() => new Response(body, init));
    assert.deepEqual(await outcome(() => quorate.get("/x")), error ?? JSON.parse(body));
  }
});

test("webhooks are verified", async () => {
  for (const { body, headers, key, valid } of vectors.webhooks) {
    const expected = valid ? JSON.parse(body) : "NotVerified";
    assert.deepEqual(await outcome(() => verifyWebhook(Buffer.from(body), headers, key)), expected);
    assert.deepEqual(await outcome(() => verifyWebhook(body, new Headers(headers), key)), expected);
  }
  assert.throws(() => verifyWebhook("{}", {}, "whsec_"), /key must be/);
});

test("addresses are derived only from a root key", () => {
  for (const [xpub, index, address] of vectors.addresses) assert.equal(evmAddress(xpub, index), address);
  for (const xpub of vectors.bad_xpubs) assert.throws(() => evmAddress(xpub, 0), /xpub must be/);
  assert.throws(() => evmAddress(vectors.xpub, 2 ** 31), /index must be/);
});

test("an allocated address is checked", async () => {
  for (const { response, valid } of vectors.allocations) {
    const { vault } = await openVault(() => response, { xpub: vectors.xpub });
    const found = await outcome(() => vault.allocateAddress({ external_id: "c1" }));
    assert.deepEqual(found, valid ? response : "NotVerified");
  }
});

test("Bitcoin addresses are derived and checked", async () => {
  for (const [index, network, address] of vectors.bitcoin_addresses) {
    assert.equal(bitcoinAddress(vectors.xpub, index, network), address);
  }
  assert.throws(() => bitcoinAddress(vectors.xpub, 0, "eth"), /network must be/);
  for (const { response, valid } of vectors.bitcoin_allocations) {
    const { vault } = await openVault(() => response, { xpub: vectors.xpub });
    const found = await outcome(() => vault.bitcoin().allocateAddress({ external_id: "c1" }));
    assert.deepEqual(found, valid ? response : "NotVerified");
  }
  const row = { ...vectors.bitcoin_allocations[1].response, address_index: 1000 };
  const { vault } = await openVault(() => ({ ...page([row]), addresses: [row] }), { xpub: vectors.xpub });
  await assert.rejects(vault.bitcoin().allocatedAddresses(), /extended public key/);
  await assert.rejects(vault.bitcoin().addressBalances(), /extended public key/);
  await assert.rejects(vault.address("btc", 1000), /extended public key/);
  await assert.rejects(vault.bitcoin().transfer({ network: "btc-signet" }), /name the network/);
});

test("listed addresses and the default sender are checked", async () => {
  const row = { ...vectors.allocations[1].response, address_index: 100 };
  const { vault } = await openVault(() => ({ ...page([row]), addresses: [row] }), { xpub: vectors.xpub });
  for (const method of ["allocatedAddresses", "addressBalances", "transfer"]) {
    await assert.rejects(vault[method]({}), /extended public key/);
  }
});

test("the coordinator cannot choose the vault or the path that is signed", async () => {
  const vaults = page([{ name: "Treasury", vault_id: "other/transfers#" }]);
  const { quorate } = connect(() => ({ ...vaults, vault_id: "other", tss_request_id: "../x" }));
  await assert.rejects(quorate.vault(vectors.vault.vault_id), /another vault/);
  await assert.rejects(quorate.vault("Treasury"), /not a valid id/);
  await assert.rejects(quorate.request("r1"), /not a valid id/);
});

for (const { name, params, exchanges, outcome: expected } of vectors.sweeps) {
  test(`a sweep ${name}`, async () => {
    const responses = exchanges.map((each) => signed(each.response, each.status));
    const { vault, seen } = await openVault(() => responses.shift());
    const found = await outcome(async () => {
      const [{ transfer, refusal, missing_gas }] = await vault.sweep(params);
      return transfer ? (await transfer.cancel()).id : `${refusal.reason} ${missing_gas ?? 0}`;
    });
    const request = ({ path, body }) => ({ path, body });
    assert.deepEqual([found, seen.map(request)], [expected, exchanges.map(request)]);
  });
}

test("payloads are encoded as in Python", async () => {
  const { vault, seen } = await openVault(() => ({ tss_request_id: "r1" }));
  for (const [params, body] of vectors.payloads) {
    await vault.sign(params);
    assert.deepEqual(seen.at(-1).body, { ...body, external_id: seen.at(-1).headers.get("Idempotency-Key") });
  }
});

test("retries keep the idempotency key, honour Retry-After and are no long polls", async () => {
  const faults = [() => assert.fail("no connection"), () => signed({}, 429, { "Retry-After": "7" }), () => "done"];
  const { quorate, seen } = connect(() => faults.shift()());
  clock = 0;
  assert.deepEqual([await quorate.post("/x", {}, { waitSeconds: 9 }), clock], ["done", 7500]);
  const key = seen[0].headers.get("Idempotency-Key") ?? assert.fail("no key");
  const sent = seen.map(({ headers }) => [headers.get("Idempotency-Key"), headers.get("Prefer")]);
  assert.deepEqual(sent, [[key, "wait=9"], [key, null], [key, null]]);
});

test("an external id keeps its first group", async () => {
  const { vault, seen, reported } = await openVault(() => ({ transfer_id: "t1", tss_request_id: "r1" }));
  const group = (sending) => sending.then(() => seen.at(-1).path.split("expected_group_id=")[1]);
  assert.equal(await group(vault.transfer({ from: "0x", external_id: "a" })), "g1");
  reported.signing_group_id = "g2";
  clock += 11_000;
  assert.equal(await group(vault.transfer({ from: "0x", external_id: "a" })), "g1");
  assert.equal(await group(vault.sign({ text: "x", external_id: "b" })), "g2");
  assert.equal(await group(vault.sign({ text: "x", target_group_id: "g3" })), undefined);
});

test("a replacement signs only the external id that the caller gave", async () => {
  const row = { transfer_id: "t1", tss_request_id: "r1", external_id: "other", state: "Confirmed" };
  const { quorate, vault, seen } = await openVault(() => ({ ...row, ...page([row]) }));
  const signedId = (sending) => sending.then(() => seen.at(-1).body.external_id);
  const created = await vault.transfer({ from: "0x", external_id: "a" });
  const batch = await vault.transferBatch({ from: "0x", transfers: [{ external_id: "a" }] });
  const listed = await vault.transfers({ external_id: "a" });
  for (const known of [created, await created.wait(), await created.cancel(), ...batch, ...listed]) {
    assert.equal(await signedId(known.speedUp()), "a");
  }
  for (const unknown of [await quorate.transfer("t1"), ...(await vault.transfers({ external_id: ["a", "b"] }))]) {
    assert.equal(await signedId(unknown.cancel()), undefined);
    assert.equal(await signedId(unknown.cancel({ external_id: "b" })), "b");
  }
  assert.equal(await signedId((await (await vault.sign({ text: "x", external_id: "a" })).retry()).replace()), "a");
  assert.equal(await signedId((await quorate.request("r1")).replace()), undefined);
});

test("waiting survives an outage, and only success returns", async () => {
  const cases = [
    ["transfer", { Confirmed: "id", Mined: "TransferPending", Reverted: "TransferNotPaid" }],
    ["request", { Succeeded: "id", Running: "StillWaiting", Rejected: "Ended" }],
  ];
  for (const [kind, outcomes] of cases) {
    for (const [state, expected] of Object.entries(outcomes)) {
      const row = { transfer_id: "id", tss_request_id: "id", state, summary: "" };
      const { quorate, seen } = connect(() => (seen.length > 1 && seen.length < 9 ? assert.fail("down") : row));
      assert.equal(await outcome(async () => (await (await quorate[kind]("id")).wait(60_000)).id), expected);
    }
  }
});

test("lists follow their pages, and an empty filter never matches everything", async () => {
  const { vault } = await openVault(({ path }) => (path.includes("after=x") ? page([3, 4]) : page([1, 2], "x")));
  assert.deepEqual(await vault.deposits(), [1, 2, 3, 4]);
  assert.deepEqual(await vault.deposits({ limit: 3 }), [1, 2, 3]);
  assert.deepEqual(await vault.deposits({ state: [] }), []);
  for (const external_id of ["", undefined, null]) {
    await assert.rejects(vault.deposits({ external_id }), /must not be empty/);
  }
});

test("no address is allocated without xpub, unless the check is declined", async () => {
  const response = { address: "other", index: 1000, external_id: "c1" };
  const [plain, declined] = [await openVault(() => response), await openVault(() => response, { xpub: false })];
  for (const choose of [(vault) => vault, (vault) => vault.bitcoin()]) {
    await assert.rejects(choose(plain.vault).allocateAddress({ external_id: "c1" }), /must be verified/);
    await assert.rejects(choose(plain.vault).allocatedAddresses(), /must be verified/);
    assert.deepEqual(await choose(declined.vault).allocateAddress({ external_id: "c1" }), response);
  }
  assert.deepEqual(plain.seen, []);
});

test("a customer's listed address is not another customer's", async () => {
  const row = { address: "other", index: 1000, external_id: "c1" };
  const { vault } = await openVault(() => page([row]), { xpub: false });
  for (const account of [vault, vault.bitcoin()]) {
    assert.deepEqual(await account.allocatedAddresses({ external_id: "c1" }), [row]);
    await assert.rejects(account.allocatedAddresses({ external_id: "c2" }), /another external_id/);
  }
});

test("bad arguments send nothing, and the secret is never shown", async () => {
  const { quorate, vault, seen } = await openVault(() => ({}));
  const { params } = vectors.sweeps[0];
  await assert.rejects(quorate.vault("Treasury", { xPub: vectors.xpub }), /unexpected options: xPub/);
  await assert.rejects(quorate.vault("Treasury", { xpub: undefined }), /xpub must be/);
  await assert.rejects(vault.sign({ text: "x", externalId: "a" }), /exactly one/);
  await assert.rejects(vault.signed({ text: "x" }, { timeout: 1 }), /timeoutMs/);
  await assert.rejects(vault.transfer({ from: "0x", nonce: NaN }), /nonce must not be NaN/);
  await assert.rejects(vault.sweep({ ...params, amount: "1" }), /unexpected options: amount/);
  await assert.rejects(vault.sweep({ ...params, external_id: undefined }), /needs external_id/);
  await assert.rejects(vault.sweep({ ...params, senders: [params.to.toLowerCase()] }), /different addresses/);
  assert.deepEqual(seen, []);
  assert.throws(() => new Quorate({ ...options, key: `${vectors.key}x` }), { message: "key must have 64 hex digits" });
  assert(!inspect([quorate, vault], { depth: null, showHidden: true }).includes(vectors.key));
});

test("the viem account accepts only its own signature of what was asked", async () => {
  const local = privateKeyToAccount(generatePrivateKey());
  const response = { addresses: [{ address: local.address, path: "m/1" }], tss_request_id: "r1", state: "Succeeded" };
  const account = await vaultAccount((await openVault(() => response)).vault);
  const typed = { types: { A: [{ name: "a", type: "uint8" }] }, primaryType: "A", message: { a: 1 } };
  for (const [method, parse, asked, change] of [
    ["signTransaction", parseTransaction, { chainId: 1, maxFeePerGas: 1n }, { value: 1n }],
    ["signTransaction", parseTransaction, { chainId: 137, gasPrice: 1n }, { chainId: 1 }],
    ["signMessage", parseSignature, { message: { raw: "0x01" } }, { message: "0x01" }],
    ["signTypedData", parseSignature, typed, { message: { a: 2 } }],
  ]) {
    const expected = await local[method](asked);
    const { r, s, yParity } = parse(expected);
    const signature = [r, s].map((each) => each.slice(2).padStart(64, "0")).join("");
    response.signatures = [{ signature, recovery_id: yParity }];
    assert.equal(await account[method](asked), expected);
    await assert.rejects(account[method]({ ...asked, ...change }), { name: "NotVerified" });
  }
  await assert.rejects(account.signTransaction({ gasPrice: 1n }), /needs a chainId/);
  await assert.rejects(account.signTransaction({ chainId: 1, blobs: [] }), /blob/);
  assert.deepEqual([account.sign, account.signAuthorization], [undefined, undefined]);
});
