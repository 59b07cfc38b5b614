// The devices and the backup of a wallet under rules 2.
import assert from "node:assert/strict";
import { test } from "node:test";
import { device, intercepting, memoryBackups, withholdingCommit } from "./devices.mjs";
import { password } from "./settings.mjs";

const [chain, newPassword] = ["solana", "another long password"];
const needsSecret = { code: "refused", reason: "backup_required" };

/** Return a new user's first device and wallet, and a function that opens the wallet on another device. */
async function newUser({ backups, ...options } = {}) {
  const laptop = device({ backups });
  const open = (more) => device({ user: laptop.user, backups }).openWallet({ chain, password, ...more });
  return { laptop, open, wallet: await laptop.openWallet({ chain, password, ...options }) };
}

test("two devices sign in turns, and a refresh does not escape a revocation", async () => {
  const { laptop, wallet, open } = await newUser({ deviceLabel: "Zoe\u0308's laptop" });
  const phone = await open({ deviceLabel: "Phone" });
  const before = await phone.listDevices();
  assert.deepEqual(
    before.map(({ label, isCurrent }) => [label, isCurrent]),
    [
      ["Zoë's laptop", false],
      ["Phone", true],
    ],
  );
  await wallet.refresh();
  for (const each of [wallet, phone]) await each.signMessage("hello");
  const { shareSetId } = (await wallet.listDevices()).find(({ isCurrent }) => isCurrent);
  await assert.rejects(wallet.revokeDevice(shareSetId), { code: "invalid_argument" });
  assert.deepEqual(await phone.revokeDevice(before[0].id), { confirmed: true });
  await assert.rejects(wallet.signMessage("hello"), { code: "no_share" });
  assert.deepEqual([(await laptop.states())[0].sets, await laptop.listMissingWallets()], [[], [wallet.id]]);
  await (await laptop.restoreWallet({ walletId: wallet.id, password })).signMessage("hello");
});

test("a withheld revocation is repeated at the next page load, and before a logout", async () => {
  const { laptop, wallet, open } = await newUser({ requireBackupSecret: true });
  const secret = { password: () => password };
  for (const next of [() => laptop.openWallet({ chain, ...secret }), () => wallet.logOut(secret)]) {
    const phone = await open();
    const [, { id }] = await wallet.listDevices();
    await withholdingCommit((signal) => wallet.revokeDevice(id, { password, signal }));
    await laptop.openWallet({ chain, password: () => null });
    assert.deepEqual((await wallet.status()).pendingRevocations, [id]);
    await next();
    await assert.rejects(phone.signMessage("hello"), { code: "no_share" });
  }
});

test("a logout needs a stored backup that opens, even beside a cleared browser", async () => {
  const backups = memoryBackups();
  const { laptop, wallet, open } = await newUser({ backups });
  await assert.rejects(wallet.logOut({ anotherDeviceWorks: true }), needsSecret);
  await open();
  await assert.rejects(wallet.logOut(), needsSecret);
  await assert.rejects(wallet.logOut({ password: newPassword }), { code: "wrong_password" });
  const [forgetful] = await device({
    user: laptop.user,
    storage: laptop.storage,
    backups: { add() {}, list: () => [] },
  }).listWallets();
  await assert.rejects(forgetful.logOut({ password }), { code: "backup_failed" });
  await wallet.signMessage("hello");
  backups.files.length = 0;
  assert.deepEqual(await wallet.logOut({ password }), { confirmed: true });
  assert.deepEqual((await laptop.states())[0].sets, []);
  assert.deepEqual(await (await open()).logOut({ anotherDeviceWorks: true }), { confirmed: true });
});

test("a new secret retires the old backup, but only in a store that keeps both files", async () => {
  const backups = memoryBackups();
  const { wallet, open } = await newUser({ backups });
  const [{ add }, old] = [backups, [...backups.files]];
  backups.add = (_id, file) => backups.files.splice(0, 1, file);
  await assert.rejects(wallet.changeBackup({ password: newPassword }), { code: "backup_failed" });
  assert.deepEqual([backups.files, (await wallet.status()).needsBackup], [old, true]);
  backups.add = add;
  await wallet.refresh({ newPassword });
  await assert.rejects(open(), { code: "wrong_password" });
  await assert.rejects(open({ files: old }), { code: "bad_backup" });
  const { backupFiles, needsBackup } = await wallet.status();
  assert.equal(needsBackup, false);
  await open({ password: newPassword, files: backupFiles.map((file) => file.replaceAll("\n", "\r\n")) });
});

test("an application can require the backup's secret", async () => {
  const { wallet, open } = await newUser({ requireBackupSecret: true });
  await open();
  const [, { id }] = await wallet.listDevices();
  for (const call of [
    (secret) => wallet.exportPrivateKey(secret),
    (secret) => wallet.revokeDevice(id, secret),
    (current) => wallet.changeBackup({ password, current }),
    (secret) => wallet.requireBackupSecret(false, secret),
  ]) {
    await assert.rejects(call(), needsSecret);
    assert.deepEqual((await wallet.status()).pendingRevocations, []);
    await call({ password: () => password });
  }
  await wallet.exportPrivateKey();
});

test("if a first attempt commits during the second prompt, the second secret counts", async () => {
  const laptop = device();
  const first = (signal) => laptop.openWallet({ chain, password, signal });
  const commit = await withholdingCommit(first, { reason: "outcome_unknown" });
  await laptop.openWallet({ chain, password: () => commit().then(() => newPassword) });
  await device({ user: laptop.user }).openWallet({ chain, password: newPassword });
});

test("a refresh that commits late leaves the device a share", async () => {
  const { laptop, wallet } = await newUser({ chain: "bitcoin-taproot" });
  const digest = new Uint8Array(32).fill(1);
  const commit = await withholdingCommit((signal) => wallet.refresh({ signal }));
  await wallet.signDigest(digest);
  await commit();
  await wallet.signDigest(digest);
  assert.equal((await laptop.states())[0].sets.length, 1);
});

test("a wallet moves only with its password, and never moves back", async () => {
  const laptop = device();
  const wallet = await laptop.createWallet({ chain, password });
  const copy = device({ user: laptop.user });
  await copy.setRecords(await laptop.records());
  await assert.rejects(wallet.listDevices(), { reason: "upgrade_needed" });
  for (const [typed, rules] of [
    [null, 1],
    [newPassword, 1],
    [password, 2],
  ]) {
    const opened = await laptop.openWallet({ chain, password: () => typed });
    assert.deepEqual([opened.address, (await opened.status()).rules], [wallet.address, rules]);
  }
  assert.deepEqual(await laptop.records(), []);
  await assert.rejects((await copy.listWallets())[0].signMessage("hello"), { code: "no_share" });
  await laptop.setRecords(await copy.records());
  await wallet.signMessage("hello");
  await (await copy.openWallet({ chain, password })).signMessage("hello");
});

test("a ban of the signer is stored before anything is sent, and is never lifted automatically", async () => {
  const { laptop, wallet } = await newUser({ chain: "evm" });
  const [records, later] = [await laptop.states(), new Set()];
  records[0].sets[0].pairs.peers[0].chosen.seeds[0][0] ^= 1;
  await laptop.setStates(records);
  const watch = async ({ body, forward }) => {
    if (!body.operation && body.round !== 1) later.add((await laptop.states())[0].sets[0].banned);
    return forward();
  };
  await assert.rejects(
    intercepting(watch, () => wallet.signMessage("hello")),
    { reason: "ot_extension_check" },
  );
  assert.deepEqual([...later], [1]);
  await laptop.openWallet({ chain: "evm" });
  await assert.rejects(wallet.signMessage("hello"), { code: "refresh_needed", reason: "banned_peer" });
  await wallet.refresh();
  await wallet.signMessage('a "quoted"\n\u007f\u2028 message 🙂');
});
