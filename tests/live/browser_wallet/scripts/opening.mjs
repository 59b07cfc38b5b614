// A page gets one wallet for its user, and never an address that the pinned wallet signer has not confirmed.
import assert from "node:assert/strict";
import { test } from "node:test";
import { changing, device, intercepting, noBackup } from "./devices.mjs";
import { internal } from "./internals.mjs";
import { listedWallets, password } from "./settings.mjs";

const { writeBackup } = await internal("backups/contents");
const [phone, chain] = [device(), "solana"];
const { user } = phone;
await phone.createWallet({ chain: "bitcoin-taproot", ...noBackup });
const [wallet, twin] = await Promise.all([1, 2].map(() => phone.openWallet({ chain, password })));

test("concurrent calls open one wallet, and later calls ask for no password", async () => {
  const later = await phone.openWallet({ chain, password: assert.fail });
  assert.deepEqual([twin.id, later.id], [wallet.id, wallet.id]);
  assert.equal((await listedWallets(user)).length, 2);
});

test("a cancelled prompt, an invalid option or a missing backup creates no other wallet", async () => {
  const open = (options) => device({ user }).openWallet({ chain, password, ...options });
  for (const options of [{ password: () => null }, { chain: "other" }, noBackup])
    await assert.rejects(open(options), { code: "invalid_argument" });
  await assert.rejects(open({ chain: "bitcoin-taproot" }), { code: "bad_backup" });
});

test("another user's backup is never listed", async () => {
  const [stranger, { backupFiles: files }] = [device(), await wallet.status()];
  await assert.rejects(stranger.restoreWallet({ walletId: wallet.id, password, files }), { code: "refused" });
  assert.deepEqual(await stranger.listWallets(), []);
});

test("a backup under the empty password is refused, even if the signer has its other share", async () => {
  const [, record] = await phone.records();
  const files = [await writeBackup(record, record.sets[0], "")];
  await assert.rejects(device({ user }).restoreWallet({ walletId: wallet.id, password: "", files }), {
    code: "wrong_password",
  });
});

test("an interrupted restore is listed only after the dealing, and the next call finishes it", async () => {
  const laptop = device({ user });
  for (const [last, listed] of [
    [2, 0],
    ["activating", 1],
  ]) {
    const end = new AbortController();
    const onProgress = ({ step, round }) => (round ?? step) === last && end.abort();
    // A closed tab cancels nothing.
    const closed = ({ request, forward }) =>
      end.signal.aborted && request.method === "DELETE" ? Response.json({}) : forward();
    const open = () => laptop.openWallet({ chain, password, onProgress, signal: end.signal });
    await assert.rejects(intercepting(closed, open), { code: "cancelled" });
    assert.equal((await laptop.listWallets()).length, listed);
  }
  const opened = await laptop.openWallet({ chain, password });
  assert.equal(opened.address, wallet.address);
  await opened.signMessage("hello");
});

test("the coordinator cannot pass off a wallet of another chain", async () => {
  const asEvm = changing(/users$/, ({ verifiedCredentials: all }) => ({
    verifiedCredentials: all.map((each) => (each.id === wallet.id ? { ...each, chain: "eip155" } : each)),
  }));
  const open = () => device({ user }).openWallet({ chain: "evm", password });
  await assert.rejects(intercepting(asEvm, open), /another chain/);
});
