// A damaged store is treated like a lost store, but nothing in it is deleted.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { folderStorage } from "quorate-wallet/node";
import { device, noBackup } from "./devices.mjs";
import { listedWallets, password } from "./settings.mjs";

const [chain, otherChain] = ["solana", "bitcoin-taproot"];
const ids = (wallets) => wallets.map(({ id }) => id);

function inFolder() {
  const folder = `devices/${randomUUID()}`;
  const laptop = device({ storage: folderStorage(folder, randomBytes(32)) });
  const database = new DatabaseSync(`${folder}/wallets.sqlite3`);
  const rows = (pattern) => database.prepare("SELECT * FROM users WHERE name LIKE ?").all(pattern);
  function flip(pattern) {
    const [{ name, sealed }] = rows(pattern);
    sealed[50] ^= 1;
    database.prepare("REPLACE INTO users VALUES (?, ?)").run(name, sealed);
    return sealed;
  }
  return { laptop, folder, flip, aside: () => rows("damaged/%").map(({ sealed }) => sealed) };
}

test("a changed bit costs one prompt, and the other value's wallet keeps signing", async () => {
  const { laptop, flip, aside } = inFolder();
  const older = await laptop.createWallet({ chain: otherChain, ...noBackup });
  const wallet = await laptop.openWallet({ chain, password });
  const damaged = flip("v2/%");
  assert.deepEqual(ids(await laptop.listWallets()), [older.id]);
  await older.signDigest(randomBytes(32));
  await assert.rejects(wallet.signMessage("hello"), { code: "no_share" });
  await assert.rejects(laptop.openWallet({ chain, password: `${password}!` }), { code: "wrong_password" });
  assert.deepEqual(aside(), []);
  assert.equal((await laptop.openWallet({ chain, password })).address, wallet.address);
  await wallet.signMessage("hello");
  assert.deepEqual([aside(), (await listedWallets(laptop.user)).length], [[damaged], 2]);
});

test("a damaged wallet under rules 1 is restored from its backup", async () => {
  const { laptop, flip, aside } = inFolder();
  const wallet = await laptop.createWallet({ chain, password });
  const damaged = flip(`%/${laptop.user}`);
  await (await laptop.restoreWallet({ walletId: wallet.id, password })).signMessage("hello");
  assert.deepEqual(aside(), [damaged]);
});

test("damage to one wallet leaves the other wallet of the same value in place", async () => {
  const { laptop, aside } = inFolder();
  const wallet = await laptop.openWallet({ chain, password });
  const other = await laptop.openWallet({ chain: otherChain, password });
  const damages = [
    (record) => (record.sets[0].secretShare[5] ^= 1),
    (record) => (record.sets[0].party[5] ^= 1),
    (record) => record.sets[0].certificate.fill(0, 0, 99),
    (record) => (record.state = record.state.replace("guarded", "gUarded")),
    (record) => delete record.files,
  ];
  for (const damage of damages) {
    const records = await laptop.states();
    damage(records.find(({ id }) => id === wallet.id));
    await laptop.setStates(records);
    await laptop.openWallet({ chain: otherChain, password: assert.fail });
    await (await laptop.openWallet({ chain, password })).signMessage("hello");
    await other.signDigest(randomBytes(32));
  }
  assert.equal(aside().length, damages.length);
});

test("a folder of 0.6.0 gets the check of its key when it is first read", async () => {
  const { laptop, folder, flip, aside } = inFolder();
  await laptop.openWallet({ chain, password });
  new DatabaseSync(`${folder}/wallets.sqlite3`).exec("DROP TABLE key_checks");
  const misconfigured = device({ user: laptop.user, storage: folderStorage(folder, randomBytes(32)) });
  await assert.rejects(misconfigured.listWallets(), { code: "storage_failed", reason: "wrong_key" });
  await laptop.listWallets();
  const damaged = flip("v2/%");
  await laptop.openWallet({ chain, password });
  assert.deepEqual(aside(), [damaged]);
});

test("a user with several wallets always gets the first, after damage, a revocation or on a new device", async () => {
  const { laptop, flip } = inFolder();
  const first = await laptop.openWallet({ chain, password });
  const [second, third] = [await laptop.createWallet({ chain, password }), await laptop.createWallet({ chain, password })];
  await third.upgrade({ password });
  const opened = async (client, options) => (await client.openWallet({ chain, password, ...options })).id;
  const phone = device({ user: laptop.user });
  await phone.restoreWallet({ walletId: third.id, password });
  assert.equal(await opened(phone), first.id);
  for (const patterns of [["v2/%"], ["notes/%"], ["v2/%", "notes/%"]]) {
    patterns.forEach(flip);
    assert.deepEqual([await opened(laptop), await opened(laptop)], [first.id, first.id]);
  }
  const { id } = (await first.listDevices()).find(({ isCurrent }) => isCurrent);
  await (await phone.openWallet({ chain })).revokeDevice(id);
  assert.equal(await opened(laptop), first.id);
  assert.deepEqual([await opened(laptop, { walletId: second.id }), await opened(laptop)], [second.id, first.id]);
  // The first wallet's password counts, even if another wallet's backup would open.
  await first.changeBackup({ password: `${password}!` });
  await assert.rejects(opened(device({ user: laptop.user })), { code: "wrong_password" });
  await assert.rejects(opened(laptop, { walletId: randomUUID() }), { code: "bad_backup" });
  assert.equal((await listedWallets(laptop.user)).length, 3);
});

for (const requireBackupSecret of [false, true]) {
  test(`a recovery from damage revokes the device's earlier set (guarded: ${requireBackupSecret})`, async () => {
    const { laptop, flip } = inFolder();
    const wallet = await laptop.openWallet({ chain, password, requireBackupSecret, deviceLabel: "old" });
    await device({ user: laptop.user }).openWallet({ chain, password, deviceLabel: "phone" });
    await wallet.refresh();
    flip("v2/%");
    await laptop.openWallet({ chain, password, deviceLabel: "new" });
    assert.deepEqual((await wallet.listDevices()).map(({ label }) => label).sort(), ["new", "phone"]);
  });
}

test("blocked or full storage, a newer version and a wrong key are not damage", async () => {
  const { laptop, folder, flip, aside } = inFolder();
  await laptop.openWallet({ chain, password });
  const { user, storage } = laptop;
  const fail = (name) => () => Promise.reject(new DOMException("", name));
  const newer = async (name) => (name.startsWith("v2/") ? Buffer.from('{"v":3}') : undefined);
  for (const faulty of [
    { ...storage, read: fail("SecurityError") },
    { ...storage, read: newer },
    folderStorage(folder, randomBytes(32)),
  ]) {
    const opening = device({ user, storage: faulty }).openWallet({ chain, password: assert.fail });
    await assert.rejects(opening, { code: "storage_failed" });
  }
  // A value that cannot be set aside is not overwritten.
  const damaged = flip("v2/%");
  const full = device({ user, storage: { ...storage, copy: fail("QuotaExceededError") } });
  await assert.rejects(full.openWallet({ chain, password }), { code: "storage_failed" });
  assert.deepEqual(aside(), []);
  await laptop.openWallet({ chain, password });
  assert.deepEqual(aside(), [damaged]);
});
