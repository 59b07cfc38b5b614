// Users whose browsers keep nothing get their wallets back after a restore of the coordinator or of the signer.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { device, intercepting, noBackup } from "./devices.mjs";
import { password, remote, servers, settings } from "./settings.mjs";

const [chain, newPassword] = ["solana", "another long password"];
const sweep = () => remote(settings.signer)("sweep");
const open = (user, typed = password) => device({ user }).openWallet({ chain, password: typed });
const create = (user) => device({ user }).createWallet({ chain, password });
let copies = 0;

async function dump() {
  await servers("copy_stores");
  return copies++;
}

test("every kind of change after the dump survives, under both rules", async () => {
  const users = Object.fromEntries(
    ["opened", "changed", "moved", "created", "refreshed"].map((name) => [name, randomUUID()]),
  );
  const wallets = { changed: await open(users.changed), refreshed: await create(users.refreshed) };
  await create(users.moved);
  const copy = await dump();
  Object.assign(wallets, { opened: await open(users.opened), moved: await open(users.moved) });
  wallets.created = await create(users.created);
  await wallets.changed.changeBackup({ password: newPassword });
  await wallets.refreshed.refresh({ newPassword });
  await servers("fail", "coordinator", "rollback", copy);
  // The signer has not swept yet, so the users' own requests bring their wallets back.
  for (const [name, { address }] of Object.entries(wallets)) {
    if (name === "refreshed") await sweep();
    const wallet = await open(users[name], ["changed", "refreshed"].includes(name) ? newPassword : password);
    assert.equal(wallet.address, address, name);
    await wallet.signMessage("hello");
  }
  await assert.rejects(open(users.changed), { code: "wrong_password" });
});

test("the copies are written again after the loss of the second store or of the coordinator's key", async () => {
  const user = randomUUID();
  const { id } = await open(user);
  const settle = async () => {
    await sweep();
    await sweep();
    assert.deepEqual(await servers("list_uncopied"), {});
  };
  await servers("swap_secret_key");
  assert.equal((await servers("list_uncopied"))[id], "pending");
  await open(user);
  await settle();
  await servers("swap_secret_key");
  await settle();
  await servers("fail", "second store", "loss", 0);
  await servers("repair");
  await settle();

  // A coordinator that starts with the wrong key must leave the only copy alone.
  await servers("fail", "coordinator", "rollback", 0);
  await servers("swap_secret_key");
  await sweep();
  assert.equal((await servers("list_uncopied"))[id], "unreadable");
  await assert.rejects(open(user), { code: "bad_backup" });
  await servers("swap_secret_key");
  await sweep();
  await (await open(user)).signMessage("hello");
});

test("a backup that the coordinator loses before the commit retires nothing", async () => {
  const user = randomUUID();
  const wallet = await open(user);
  const files = [];
  const pretend = async ({ url, body, forward }) => {
    if (url.endsWith("/keyShares/backup")) {
      files.push(...body.encryptedAccountCredentials);
      return Response.json({ keyShareIds: [randomUUID()] });
    }
    if (!url.endsWith("/state")) return forward();
    const stored = await (await forward()).json();
    return Response.json({ ...stored, files: [...stored.files, ...files] });
  };
  const change = () => wallet.changeBackup({ password: newPassword });
  await assert.rejects(intercepting(pretend, change), /backup_missing/);
  await open(user);
});

test("after a restore of the signer, a wallet under rules 1 says that it needs a refresh", async () => {
  const wallets = [];
  for (const _ of [1, 2]) wallets.push(await device().createWallet({ chain: "evm", ...noBackup }));
  await servers("fail", "signer", "loss", 0);
  // The second device is too slow to read the signer's reason before the room is closed.
  const late = async ({ body, forward }) => {
    for (;;) {
      const response = await forward();
      if (!("round" in body) || !response.ok) return response;
    }
  };
  for (const [position, wallet] of wallets.entries()) {
    const sign = () => wallet.signMessage("hello");
    await assert.rejects(position ? intercepting(late, sign) : sign(), {
      code: "refresh_needed",
      reason: "restored",
    });
    assert.equal((await wallet.status()).needsRefresh, true);
    await wallet.refresh(noBackup);
    assert.equal((await wallet.status()).needsRefresh, false);
    await sign();
  }
});

test("a refresh under rules 1 that ends during an outage survives a restore of the coordinator", async () => {
  const user = randomUUID();
  const wallet = await create(user);
  const [copy, directFetch] = [await dump(), fetch];
  let room;
  const failBeforeActivation = async ({ url, body, forward, request }) => {
    if (room && body.shareSetId === room.shareSetId) {
      const status = url.replace(/waas\/.*/, `waas/ceremonies/${room.roomId}`);
      while (!(await (await directFetch(status, { headers: request.headers })).json()).endedAt);
      room = undefined;
      await servers("fail", "second store", "outage", 0);
    }
    const response = await forward();
    if (url.endsWith("/refresh")) room = await response.clone().json();
    return response;
  };
  await intercepting(failBeforeActivation, () => wallet.refresh({ newPassword }));
  await wallet.signMessage("hello");
  await servers("fail", "coordinator", "rollback", copy);
  await servers("repair");
  await sweep();
  const restored = await device({ user }).restoreWallet({ walletId: wallet.id, password: newPassword });
  await restored.signMessage("hello");
});

test("both rules report an outage of the second store in the same way", async () => {
  const wallets = [await create(randomUUID()), await open(randomUUID())];
  await servers("fail", "second store", "outage", 0);
  for (const wallet of wallets)
    await assert.rejects(wallet.refresh({ password }), { code: "refused", reason: "second_store_down" });
});
