// A page gets one wallet for its user, and never an address that the pinned wallet signer has not confirmed.
import assert from "node:assert/strict";
import { test } from "node:test";
import { changing, device, intercepting, noBackup, withholdingCommit } from "./devices.mjs";
import { internal } from "./internals.mjs";
import { listedWallets, password, settings, token } from "./settings.mjs";

const { writeBackup } = await internal("backups/contents");
const [phone, chain] = [device(), "solana"];
const { user } = phone;
const older = await phone.createWallet({ chain: "bitcoin-taproot", ...noBackup });
const [wallet, twin] = await Promise.all([1, 2].map(() => phone.openWallet({ chain, password })));
const open = (options) => device({ user }).openWallet({ chain, password, ...options });

test("concurrent calls open one wallet, and later calls ask for no password", async () => {
  const later = await phone.openWallet({ chain, password: assert.fail });
  assert.deepEqual([twin.id, later.id], [wallet.id, wallet.id]);
  assert.equal((await listedWallets(user)).length, 2);
});

test("a device that has its share opens the wallet without the servers", async () => {
  const refuse = () => Response.json({}, { status: 404 });
  assert.equal((await intercepting(refuse, () => phone.openWallet({ chain }))).address, wallet.address);
});

test("two devices that start at the same moment get one wallet", async () => {
  const first = device();
  const both = [first, device({ user: first.user })].map((each) => each.openWallet({ chain, password }));
  assert.equal(new Set((await Promise.all(both)).map(({ address }) => address)).size, 1);
});

test("a cancelled prompt, an invalid option or a missing backup creates no other wallet", async () => {
  const invalid = [
    { chain: "other" },
    noBackup,
    { password: undefined },
    { deviceLabel: "\n" },
    { passkey: {} },
  ];
  for (const options of invalid) await assert.rejects(open(options), { code: "invalid_argument" });
  await assert.rejects(open({ password: () => null }), { code: "cancelled" });
  await assert.rejects(open({ password: `${password}!` }), { code: "wrong_password" });
  await assert.rejects(open({ chain: "bitcoin-taproot" }), { code: "bad_backup" });
});

test("a malformed or incomplete list of wallets creates no other wallet", async () => {
  const listing = (verifiedCredentials) => changing(/users$/, () => ({ verifiedCredentials }));
  await assert.rejects(intercepting(listing(undefined), open), { reason: "bad_response" });
  await assert.rejects(intercepting(listing([]), open), { reason: "wallet_exists" });
});

test("a hello must be fresh, and from the pinned wallet signer", async () => {
  let first;
  const withHello = (change) => intercepting(changing(/rooms$/, change), wallet.listDevices);
  await withHello((body) => (first = body));
  await assert.rejects(
    withHello(() => first),
    { reason: "bad_invitation" },
  );
  const forge = ({ hello }) => ({ hello: hello.replace("stale", "other") });
  await assert.rejects(withHello(forge), { reason: "wrong_signer" });
  const misled = device({ user, walletSigner: `quo${"1".repeat(43)}` });
  await assert.rejects(misled.openWallet({ chain, password }), { reason: "wrong_signer" });
});

test("another user's backup is never listed", async () => {
  const [stranger, [record]] = [device(), await phone.records()];
  const files = [await writeBackup(record, record.sets[0], password)];
  await assert.rejects(stranger.restoreWallet({ walletId: older.id, password, files }), { code: "refused" });
  assert.deepEqual(await stranger.listWallets(), []);
});

test("a backup under the empty password is refused, even if the signer has its other share", async () => {
  const [record] = await phone.records();
  const files = [await writeBackup(record, record.sets[0], "")];
  await assert.rejects(device({ user }).restoreWallet({ walletId: older.id, password: "", files }), {
    code: "wrong_password",
  });
});

test("an address appears only after the signer's commit, and the next call finishes the wallet", async () => {
  const laptop = device();
  const commit = await withholdingCommit((signal) => laptop.openWallet({ chain, password, signal }));
  assert.deepEqual(await laptop.listWallets(), []);
  await commit();
  await (await laptop.openWallet({ chain, password: assert.fail })).signMessage("hello");
});

test("the coordinator cannot pass off a wallet of another chain", async () => {
  const asEvm = changing(/users$/, ({ verifiedCredentials: all }) => ({
    verifiedCredentials: all.map((each) => (each.id === wallet.id ? { ...each, chain: "eip155" } : each)),
  }));
  await assert.rejects(
    intercepting(asEvm, () => open({ chain: "evm" })),
    { code: "refused" },
  );
});

test("the coordinator cannot pass off another user's wallet with that user's token", async () => {
  const swapToken = ({ request, forward }) => {
    if (request.headers) request.headers.Authorization = `Bearer ${token(user)}`;
    return forward();
  };
  await assert.rejects(
    intercepting(swapToken, () => device().openWallet({ chain, password })),
    /another user/,
  );
});

test("an older state, or the state of another key, erases nothing", async () => {
  const [copy, [record], [other]] = [device({ user }), await phone.states(), await phone.records()];
  const body = JSON.parse(JSON.parse(record.state).body);
  const later = JSON.stringify({ body: JSON.stringify({ ...body, counter: 100 }) });
  await copy.setStates([{ ...record, state: later }]);
  const [copied] = await copy.listWallets();
  await assert.rejects(copied.listDevices(), { reason: "signer_behind" });
  await copy.setStates([record]);
  await copy.setRecords([{ ...other, id: wallet.id }]);
  await assert.rejects(copied.listDevices(), { reason: "wallet_ambiguous" });
  assert.equal((await copy.records()).length, 1);
});

test("a user is told if the code that was just shown belongs to no backup", async (context) => {
  const credential = {
    rawId: new Uint8Array(16),
    getClientExtensionResults: () => ({ prf: { results: { first: new Uint8Array(32) } } }),
  };
  globalThis.PublicKeyCredential = {};
  navigator.credentials = { create: async () => credential, get: async () => credential };
  context.after(() => delete globalThis.PublicKeyCredential);
  const laptop = device();
  const openOn = (client, showCode) =>
    client.openWallet({ chain, passkey: { userName: "alice", rpId: "shop.example", showCode } });
  const openOnPhone = () => openOn(device({ user: laptop.user }), () => {});
  await assert.rejects(openOn(laptop, openOnPhone), { reason: "code_unused" });
  await (await openOn(laptop, assert.fail)).signMessage("hello");
});

test("a refresh joins the room of Dynamic's call, and survives an outdated room", async () => {
  const laptop = device();
  const own = await laptop.openWallet({ chain, password });
  const { url, environmentId } = settings.client;
  async function callRefresh() {
    const request = { method: "POST", headers: { Authorization: `Bearer ${token(laptop.user)}` } };
    return (await fetch(`${url}/api/v0/sdk/${environmentId}/waas/${own.id}/refresh`, request)).json();
  }
  const currentSet = async () => (await own.listDevices()).find(({ isCurrent }) => isCurrent).shareSetId;
  // The laptop has not seen the state with the second device, so the room names no set and has a newer state.
  await device({ user: laptop.user }).openWallet({ chain, password });
  const room = await callRefresh();
  await own.refresh();
  assert.equal(await currentSet(), room.shareSetId);
  let replays = 0;
  await intercepting(
    ({ body, forward }) => (body.joinsOpenRoom && ++replays ? Response.json(room) : forward()),
    own.refresh,
  );
  assert.deepEqual([replays, (await currentSet()) === room.shareSetId], [1, false]);
  await own.signMessage("hello");
});
