// The page's worker and the user's tokens, with stand-ins for the browser and the coordinator.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { connect } from "quorate-wallet";
import { internal } from "./internals.mjs";

const { WalletApi } = await internal("wallets/wallet_api");
const options = {
  url: "https://quorate.invalid",
  environmentId: randomUUID(),
  walletSigner: `quo${"1".repeat(40)}`,
  getToken: assert.fail,
};

test("a server can make a client, and only its calls are refused", async () => {
  const client = connect(options);
  await assert.rejects(client.listWallets(), { code: "invalid_argument", message: /quorate-wallet\/node/ });
  client.close();
  assert.throws(() => connect({ ...options, worker: "worker.js" }), { code: "invalid_argument" });
});

test("the worker starts at the first call, again after a failure, and never after close", async (context) => {
  globalThis.isSecureContext = true;
  context.after(() => delete globalThis.isSecureContext);
  const log = [];
  class Worker extends EventTarget {
    isFirst = log.push("start") === 1;
    terminate = () => log.push("stop");
    postMessage({ id }) {
      const fail = () => this.dispatchEvent(new Event("error"));
      queueMicrotask(this.isFirst ? fail : () => this.onmessage({ data: { id, result: [] } }));
    }
  }
  const client = connect({ ...options, worker: () => new Worker() });
  assert.deepEqual(log, []);
  await assert.rejects(client.listWallets(), { code: "internal" });
  assert.deepEqual(await Promise.all([client.listWallets(), client.listWallets()]), [[], []]);
  client.close();
  await assert.rejects(client.listWallets(), { code: "cancelled" });
  assert.deepEqual(log, ["start", "stop", "start", "stop"]);
});

test("a second tab opens no wallet while the first tab asks its user", async (context) => {
  globalThis.isSecureContext = true;
  context.after(() => delete globalThis.isSecureContext);
  const log = [];
  function openTab(name) {
    const results = [{ need: "next" }, {}];
    class Worker extends EventTarget {
      postMessage({ id }) {
        log.push(name);
        queueMicrotask(() => this.onmessage({ data: { id, result: results.shift() } }));
      }
    }
    const password = () => setImmediate("correct horse battery");
    return connect({ ...options, worker: () => new Worker() }).openWallet({ chain: "evm", password });
  }
  await Promise.all(["first", "second"].map(openTab));
  assert.deepEqual(log, ["first", "first", "second", "second"]);
});

/** Request a room. Return the outcome, and how many tokens and idempotency keys the coordinator saw. */
async function requestRoom(context, refusals, laterClaims = {}) {
  const [tokens, keys] = [new Set(), new Set()];
  context.mock.method(globalThis, "fetch", async (_url, { headers }) => {
    tokens.add(headers.Authorization);
    keys.add(headers["X-Idempotency-Key"]);
    const [status, code] = refusals.shift() ?? [200];
    return Response.json({ code, roomId: randomUUID(), walletId: randomUUID() }, { status });
  });
  const claims = () => ({ iss: "shop", sub: "alice", jti: randomUUID(), ...(tokens.size && laterClaims) });
  const getToken = () => `e30.${Buffer.from(JSON.stringify(claims())).toString("base64url")}.AA`;
  const api = new WalletApi({ ...options, getToken }, context.signal);
  await api.logIn();
  const { code = "opened" } = await api.startCeremony("create", {}).catch((error) => error);
  return [code, tokens.size, keys.size];
}

const [REJECTED, EXPIRED] = [[401], [422, "token_expired"]];
for (const [name, refusals, expected, laterClaims] of [
  ["a rejected token is renewed for the same room", [REJECTED], ["opened", 2, 1]],
  ["a token that expired on its way to the signer is renewed for a new room", [EXPIRED], ["opened", 2, 2]],
  ["a rejected token is renewed only once", [REJECTED, REJECTED], ["unauthorized", 2, 1]],
  ["an expired token is renewed only once", [EXPIRED, EXPIRED], ["refused", 2, 2]],
  ["another refusal renews nothing", [[403]], ["refused", 1, 1]],
  ["a renewed token of another subject is not sent", [REJECTED], ["unauthorized", 1, 1], { sub: "bob" }],
  ["a renewed token of another issuer is not sent", [REJECTED], ["unauthorized", 1, 1], { iss: "partner" }],
]) {
  test(name, async (context) =>
    assert.deepEqual(await requestRoom(context, refusals, laterClaims), expected),
  );
}

test("an older browser gets an error that names what it lacks", async (context) => {
  globalThis.isSecureContext = true;
  const { any } = AbortSignal;
  context.after(() => delete globalThis.isSecureContext && Object.assign(AbortSignal, { any }));
  delete AbortSignal.any;
  const client = connect(options);
  for (const call of [client.listWallets, () => client.openWallet({ chain: "evm" })])
    await assert.rejects(call(), { code: "unsupported_browser", message: /lacks AbortSignal.any, Worker/ });
});

test("a token whose sub is a number is refused with that reason", async (context) => {
  const getToken = () => `e30.${Buffer.from('{"iss":"shop","sub":7}').toString("base64url")}.AA`;
  await assert.rejects(new WalletApi({ ...options, getToken }, context.signal).logIn(), /not a number/);
});

test("a signer that leaves under rules 1 names the condition, and keeps the code of 0.6.0", async () => {
  const { Call } = await internal("wallets/call");
  const { PeerLeft } = await internal("rooms/room_channel");
  const call = new Call(options, { issuer: "", subject: "", fetchFailure: async () => "signer_behind" });
  for (const [failure, ...expected] of [
    [new PeerLeft("second_store_down"), "ceremony_failed", "second_store_down"],
    [new PeerLeft("bad_proof"), "ceremony_failed", "peer_left"],
    [new PeerLeft("refresh_needed"), "refresh_needed", "restored"],
    [{ code: "refused", reason: "unknown_room" }, "refused", "signer_behind"],
  ]) {
    const { code, reason } = await call.explainRules1(failure);
    assert.deepEqual([code, reason], expected);
  }
});
