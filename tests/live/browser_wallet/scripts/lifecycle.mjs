// A wallet's life with an honest coordinator: backups, restores, interruptions and invalid input.
import assert from "node:assert/strict";
import { createECDH, createPublicKey, randomBytes, verify } from "node:crypto";
import { test } from "node:test";
import { folderStorage } from "quorate-wallet/node";
import { device, intercepting, memoryBackups, noBackup } from "./devices.mjs";
import { fromHex, internal, toHex } from "./internals.mjs";
import { listedWallets, password, settings, token } from "./settings.mjs";

const { decryptFile, encryptFile, parseFile } = await internal("backups/file_format");
const { ED25519 } = await internal("mpc/curves");
const { parseEnvelope } = await internal("wire/envelope");
const { base58 } = await internal("../node_modules/@scure/base/index");
const { schnorr, secp256k1 } = await internal("../node_modules/@noble/curves/secp256k1");
const chain = "solana";

async function assertSigns(wallet, message = randomBytes(8)) {
  const x = Buffer.from(base58.decode(wallet.address)).toString("base64url");
  const key = createPublicKey({ format: "jwk", key: { kty: "OKP", crv: "Ed25519", x } });
  assert.ok(verify(null, message, key, (await wallet.signMessage(message)).signature));
}

/** Run `work` until a request to `path` is refused for an expired token. */
function interruptAt(path, work) {
  const expire = ({ url, forward }) => (url.endsWith(path) ? Response.json({}, { status: 401 }) : forward());
  return assert.rejects(intercepting(expire, work), { code: "unauthorized" });
}

test("campaign: Bitcoin wallets have the address that Python derives, and sign and export for it", async () => {
  for (const chain of ["bitcoin-taproot", "bitcoin-segwit"]) {
    const [phone, digest] = [device(), randomBytes(32)];
    const wallet = await phone.createWallet({ chain, ...noBackup });
    assert.equal((await listedWallets(phone.user))[0].address, wallet.address);
    const { signature } = await wallet.signDigest(digest);
    for (const invalid of [new Uint8Array(32), randomBytes(31), "a".repeat(32)])
      await assert.rejects(wallet.signDigest(invalid), { code: "invalid_argument" });
    await assert.rejects(wallet.signMessage("hello"), { code: "invalid_argument" });
    if (chain === "bitcoin-taproot") {
      assert.ok(schnorr.verify(signature, digest, wallet.publicKey));
    } else {
      assert.ok(secp256k1.verify(signature, digest, wallet.publicKey, { prehash: false }));
      const key = createECDH("secp256k1").setPrivateKey(
        base58.decode(await wallet.exportPrivateKey()).slice(1, 33),
      );
      assert.equal(key.getPublicKey("hex", "compressed"), toHex(wallet.publicKey));
    }
  }
});

test("a restore moves the wallet to a new device, and no secret reaches the coordinator", async () => {
  const [phone, sent] = [device(), []];
  const watch = ({ request, body, forward }) => {
    sent.push(
      request.body,
      ...(body.envelopes ?? []).map((each) => Buffer.from(each, "base64").toString("hex")),
    );
    assert.equal(request.credentials, "omit");
    return forward();
  };
  const wallet = await intercepting(watch, () => phone.createWallet({ chain, password }));
  const exported = await intercepting(watch, wallet.exportPrivateKey);
  assert.deepEqual(ED25519.baseMultiply(ED25519.parseScalar(fromHex(exported))).toBytes(), wallet.publicKey);
  assert.equal((await wallet.status()).exported, true);
  const [{ party, sets }] = await phone.records();
  for (const secret of [password, exported, toHex(party), toHex(sets[0].secretShare)])
    assert.ok(!sent.join().includes(secret));

  const laptop = device({ user: phone.user });
  assert.deepEqual(await laptop.listMissingWallets(), [wallet.id]);
  await assert.rejects(laptop.restoreWallet({ walletId: wallet.id, password: "other" }), {
    code: "wrong_password",
  });
  const restored = await laptop.restoreWallet({ walletId: wallet.id, password });
  assert.equal(restored.address, wallet.address);
  await assertSigns(restored);
  assert.equal((await laptop.records())[0].sets.length, 1);
  await assert.rejects(wallet.signMessage("hello"), { code: "no_share" });
  await assertSigns(await phone.restoreWallet({ walletId: wallet.id, password }));
});

test("campaign: a refresh needs the backup's password, or a new password by name", async () => {
  const phone = device();
  const wallet = await phone.createWallet({ chain, password });
  await assert.rejects(wallet.refresh({ password: `${password}x` }), { code: "wrong_password" });
  await assert.rejects(wallet.refresh(noBackup), { code: "invalid_argument" });
  await wallet.refresh({ newPassword: `${password}x` });
  const { backupFiles: files } = await wallet.status();
  await assertSigns(
    await device({ user: phone.user }).restoreWallet({
      walletId: wallet.id,
      password: `${password}x`,
      files,
    }),
  );
});

test("neither an address nor a refresh's last signature leaves before the backup was read back", async () => {
  const backups = memoryBackups();
  const phone = device({ backups });
  const forgetful = device({
    user: phone.user,
    storage: phone.storage,
    backups: { ...backups, add: async () => {} },
  });
  await assert.rejects(forgetful.createWallet({ chain, password }), { code: "backup_failed" });
  assert.deepEqual(await phone.listWallets(), []);
  const wallet = await phone.createWallet({ chain, password });
  assert.equal((await listedWallets(phone.user)).length, 1);

  const rounds = new Set();
  const watch = ({ url, body, forward }) => {
    for (const each of body.envelopes ?? []) rounds.add(parseEnvelope(Buffer.from(each, "base64")).round);
    if (url.includes("keyShares")) rounds.add(url);
    return forward();
  };
  const [same] = await forgetful.listWallets();
  await assert.rejects(
    intercepting(watch, () => same.refresh({ password })),
    { code: "backup_failed" },
  );
  assert.deepEqual([...rounds], [0, 1, 2]);
  assert.equal((await wallet.status()).needsRefresh, true);
  await assertSigns(wallet);
  await wallet.refresh({ password });
  await assertSigns(wallet);
});

test("a device that is lost during a refresh is restored, before and after its last signature", async () => {
  for (const [path, backups] of [["recover"], ["locations", memoryBackups()]]) {
    const phone = device({ backups });
    const wallet = await phone.createWallet({ chain, password });
    await interruptAt(path, () => wallet.refresh({ password }));
    await assertSigns(
      await device({ user: phone.user, backups }).restoreWallet({ walletId: wallet.id, password }),
    );
  }
});

test("a damaged, foreign or inconsistent backup is refused", async () => {
  const phone = device();
  const wallet = await phone.createWallet({ chain, password });
  const [file] = (await wallet.status()).backupFiles;
  const restore = (text, walletId = wallet.id) =>
    device({ user: phone.user }).restoreWallet({ walletId, password, files: [text] });
  await assert.rejects(restore(file.replace('"role":"user"', '"role":"main"')), { code: "bad_backup" });
  await assert.rejects(restore(file, crypto.randomUUID()), { code: "bad_backup" });
  const contents = await decryptFile(parseFile(file), password);
  contents.shares[0].keys[0].secret_share = "01".repeat(32);
  await assert.rejects(restore(await encryptFile({ sets: [{ epoch: 1 }] }, contents, password)), {
    code: "bad_backup",
  });
  await assertSigns(await restore(file.replaceAll("\n", "\r\n")));
});

test("every message of a dealing is stored before it is sent", async () => {
  const [phone, stored] = [device(), []];
  const watch = async ({ body, forward }) => {
    for (const sent of body.envelopes ?? []) {
      const [{ checkpoint }] = await phone.records();
      stored.push(sent === Buffer.from(checkpoint?.envelope ?? []).toString("base64"));
    }
    return forward();
  };
  await intercepting(watch, () => phone.createWallet({ chain, ...noBackup }));
  assert.deepEqual(new Set(stored), new Set([true]));
});

test("campaign: a refresh can be cancelled at each step, and concurrent calls take turns", async () => {
  const wallet = await device().createWallet({ chain, ...noBackup });
  const steps = [];
  await wallet.refresh({ ...noBackup, onProgress: ({ step, round }) => steps.push(round ?? step) });
  assert.deepEqual(steps, ["waiting", "connecting", 1, 2, 3, 4, "activating"]);
  for (const last of steps) {
    const controller = new AbortController();
    const onProgress = ({ step, round }) => (round ?? step) === last && controller.abort();
    await assert.rejects(wallet.refresh({ ...noBackup, onProgress, signal: controller.signal }), {
      code: "cancelled",
    });
    await assertSigns(wallet);
  }
  await wallet.refresh(noBackup);
  const turns = [];
  const refresh = (name) =>
    wallet.refresh({ ...noBackup, onProgress: ({ step }) => step !== "waiting" && turns.push(name) });
  await Promise.all([refresh("a"), refresh("b")]);
  assert.match(turns.join(""), /^(a{6}b{6}|b{6}a{6})$/);
  await assertSigns(wallet);
});

test("invalid input is refused, and users and storage keys are kept apart", async () => {
  const invalid = { code: "invalid_argument" };
  for (const options of [
    { url: "ftp://localhost" },
    { walletSigner: undefined },
    { environmentId: "x" },
    { timeoutMs: 0 },
    { backups: {} },
    { pin: 1 },
  ]) {
    assert.throws(() => device(options), invalid);
  }
  const folder = `devices/${crypto.randomUUID()}`;
  const phone = device({ storage: folderStorage(folder, randomBytes(32)) });
  for (const options of [
    {},
    { password: "short" },
    { password, ...noBackup },
    { dangerouslySkipBackup: false },
    { password, threshold: 3 },
    { password, chain: "toString" },
  ]) {
    await assert.rejects(phone.createWallet({ chain, ...options }), invalid);
  }
  const wallet = await phone.createWallet({ chain, ...noBackup });
  for (const message of [7, "\ud800", randomBytes(32769)])
    await assert.rejects(wallet.signMessage(message), invalid);
  await assert.rejects(wallet.signDigest(randomBytes(32)), invalid);
  for (const size of [0, 32768]) await assertSigns(wallet, randomBytes(size));
  assert.deepEqual(await device({ storage: phone.storage }).listWallets(), []);
  const otherKey = device({ user: phone.user, storage: folderStorage(folder, randomBytes(32)) });
  await assert.rejects(otherKey.createWallet({ chain, ...noBackup }), { code: "storage_failed" });
  await assert.rejects(device({ getToken: () => "x" }).listWallets(), { code: "unauthorized" });
  await assert.rejects(device({ getToken: () => token("a").slice(0, -8) }).listMissingWallets(), {
    code: "unauthorized",
  });
  await assert.rejects(device({ getToken: () => new Promise(() => {}), timeoutMs: 1 }).listWallets(), {
    code: "timed_out",
  });
});

test("campaign: cleared storage, newer storage and malformed restores have their own errors", async () => {
  const [phone, invalid] = [device(), { code: "invalid_argument" }];
  const wallet = await phone.createWallet({ chain, ...noBackup });
  await assert.rejects(wallet.status("x"), /must be an object/);
  await assert.rejects(phone.restoreWallet({ walletId: "x", password }), invalid);
  await assert.rejects(phone.restoreWallet({ walletId: wallet.id, password, files: "x" }), invalid);
  assert.throws(() => device({ storage: {} }), invalid);
  assert.throws(() => folderStorage("devices", randomBytes(16)), invalid);
  await phone.setRecords([]);
  await assert.rejects(wallet.signMessage("hello"), { code: "no_share" });
  await phone.storage.write(
    `${settings.client.environmentId}/${phone.user}`,
    Buffer.from('{"v":2,"wallets":[]}'),
  );
  await assert.rejects(phone.listWallets(), /newer version/);
});

test("a restore never mixes two keys under one id", async () => {
  const phone = device();
  const { id: walletId } = await phone.createWallet({ chain, password });
  await phone.createWallet({ chain, ...noBackup });
  const [, other] = await phone.records();
  await phone.setRecords([{ ...other, id: walletId }]);
  await assert.rejects(phone.restoreWallet({ walletId, password }), { code: "bad_backup" });
});

test("an outdated backup or password leaves no wallet that cannot sign", async () => {
  const [backups, newPassword] = [memoryBackups(), `${password}x`];
  const phone = device({ backups });
  const wallet = await phone.createWallet({ chain, password });
  await wallet.refresh({ newPassword });
  const laptop = device({ user: phone.user, backups });
  const restore = (options) => laptop.restoreWallet({ walletId: wallet.id, password, ...options });
  await assert.rejects(restore(), { code: "wrong_password" });
  await assert.rejects(restore({ files: backups.files.slice(0, 1) }), { code: "bad_backup" });
  assert.deepEqual([await laptop.listWallets(), await laptop.listMissingWallets()], [[], [wallet.id]]);
  await assertSigns(await restore({ password: newPassword }));
  // Only the coordinator says that a share is outdated, so a device keeps the shares that it already had.
  await assert.rejects(phone.restoreWallet({ walletId: wallet.id, password }), { code: "wrong_password" });
  assert.equal((await phone.listWallets()).length, 1);
});

test("the caller can reuse a digest's buffer while the wallet signs", async () => {
  const wallet = await device().createWallet({ chain: "bitcoin-taproot", ...noBackup });
  const digest = Buffer.alloc(32, 1);
  const signing = wallet.signDigest(digest);
  digest.fill(2);
  assert.ok(schnorr.verify((await signing).signature, Buffer.alloc(32, 1), wallet.publicKey));
});

test("the caller can wipe its copy of the storage key", async () => {
  const [folder, key] = [`devices/${crypto.randomUUID()}`, Buffer.alloc(32, 1)];
  const storage = folderStorage(folder, key);
  key.fill(0);
  await storage.write("name", Uint8Array.of(7));
  assert.deepEqual(await folderStorage(folder, Buffer.alloc(32, 1)).read("name"), Uint8Array.of(7));
});
