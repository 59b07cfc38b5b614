// A prompt is told the role of its secret, and a secret that nothing has checked replaces no backup.
import assert from "node:assert/strict";
import { test } from "node:test";
import { device, intercepting, noBackup, withholdingCommit } from "./devices.mjs";
import { password } from "./settings.mjs";

const [chain, newPassword, mistyped] = ["solana", "another long password", "correct horse batery"];

/** Return a prompt that gives these answers in turn, and keeps what it was told in `told`. */
function answering(...answers) {
  const told = [];
  const ask = (prompt) => {
    told.push([prompt.purpose, prompt.lastError?.code].filter(Boolean).join(" after "));
    ask.last = prompt;
    return answers.shift();
  };
  return Object.assign(ask, { told });
}

test("a prompt knows its purpose and its wallet, and is asked again only on request", async () => {
  const [laptop, choose] = [device(), answering("short", password)];
  const wallet = await laptop.openWallet({ chain, password: choose, askAgain: true });
  assert.deepEqual(choose.told, ["choose", "choose after invalid_argument"]);
  assert.deepEqual([choose.last.walletId, choose.last.secret], [wallet.id, "password"]);

  const [phone, enter] = [device({ user: laptop.user }), answering(mistyped, mistyped, password)];
  await assert.rejects(phone.openWallet({ chain, password: enter }), { code: "wrong_password" });
  await phone.openWallet({ chain, password: enter, askAgain: true });
  assert.deepEqual(enter.told, ["enter", "enter after wrong_password", "enter after wrong_password"]);
  assert.match(`${enter.last}`, /does not open .* Enter your backup password/);

  const open = (options) => device({ user: laptop.user }).openWallet({ chain, askAgain: true, ...options });
  const stubborn = answering(...Array(9).fill(mistyped));
  for (const wrong of [stubborn, mistyped])
    await assert.rejects(open({ password: wrong }), { code: "wrong_password" });
  assert.equal(stubborn.told.length, 5);
  await assert.rejects(open({ password: answering(mistyped, null) }), { code: "cancelled" });
  await assert.rejects(open({ password, askAgain: 1 }), { code: "invalid_argument" });
});

test("one function is asked separately for the current and for the new password", async () => {
  const laptop = device();
  const wallet = await laptop.openWallet({ chain, password, requireBackupSecret: true });
  const ask = answering(mistyped, password, newPassword);
  await wallet.changeBackup({ password: ask, current: { password: ask }, askAgain: true });
  assert.deepEqual(ask.told, ["enter", "enter after wrong_password", "choose"]);
  await device({ user: laptop.user }).openWallet({ chain, password: newPassword });
});

test("a move asks for the existing password, and a wrong one leaves the backup in order", async () => {
  const [laptop, ask] = [device(), answering(mistyped, mistyped, password)];
  await laptop.createWallet({ chain, password });
  const { rules, needsBackup } = await (await laptop.openWallet({ chain, password: ask })).status();
  assert.deepEqual([rules, needsBackup], [1, false]);
  assert.equal((await (await laptop.openWallet({ chain, password: ask, askAgain: true })).status()).rules, 2);
  assert.deepEqual(ask.told, ["enter", "enter after wrong_password", "enter after wrong_password"]);

  const [phone, once] = [device(), answering(password, password)];
  await phone.createWallet({ chain, password });
  await device({ user: phone.user }).openWallet({ chain, password: once });
  const tablet = device();
  await tablet.createWallet({ chain, ...noBackup });
  await tablet.openWallet({ chain, password: once });
  assert.deepEqual(once.told, ["enter", "choose"]);
});

/** Return a device whose creation was committed after its tab had closed. */
async function interrupted({ asksAgain = false } = {}) {
  const laptop = device();
  const create = (signal) => laptop.openWallet({ chain, password, signal });
  const commit = await withholdingCommit(create, { reason: "outcome_unknown" });
  if (asksAgain)
    await assert.rejects(laptop.openWallet({ chain, password: () => null }), { code: "cancelled" });
  await commit();
  return laptop;
}

test("a mistyped password does not replace a backup that another device has made", async () => {
  const laptop = await interrupted();
  const open = (typed) => device({ user: laptop.user }).openWallet({ chain, password: typed });
  await (await open(password)).changeBackup({ password: newPassword });
  for (const typed of [mistyped, () => mistyped])
    await assert.rejects(laptop.openWallet({ chain, password: typed }), { code: "wrong_password" });
  await (await laptop.openWallet({ chain, password: newPassword })).signMessage("hello");
  await open(newPassword);
});

test("a mistyped password does not replace the device's own first backup", async () => {
  const laptop = await interrupted({ asksAgain: true });
  await assert.rejects(laptop.openWallet({ chain, password: mistyped }), { code: "wrong_password" });
  await laptop.openWallet({ chain, password });
});

test("a password that is chosen while another device changes the backup replaces nothing", async () => {
  const laptop = device();
  const create = (signal) => laptop.openWallet({ chain, password, signal });
  const commit = await withholdingCommit(create, { reason: "outcome_unknown" });
  const open = (typed) => device({ user: laptop.user }).openWallet({ chain, password: typed });
  async function ask({ purpose }) {
    if (purpose === "enter") return null;
    await commit();
    await (await open(password)).changeBackup({ password: newPassword });
    return mistyped;
  }
  await assert.rejects(laptop.openWallet({ chain, password: ask }), { code: "cancelled" });
  await open(newPassword);
});

test("a backup that another device changes just before the room opens is not replaced", async () => {
  const laptop = device();
  const create = (signal) => laptop.openWallet({ chain, password, signal });
  const commit = await withholdingCommit(create, { reason: "outcome_unknown" });
  const open = (typed) => device({ user: laptop.user }).openWallet({ chain, password: typed });
  const ask = ({ purpose }) => (purpose === "enter" ? null : commit().then(() => mistyped));
  let isChanged = false;
  async function changeFirst({ body, forward }) {
    if (body.operation === "backup" && !isChanged) {
      isChanged = true;
      await (await open(password)).changeBackup({ password: newPassword });
    }
    return forward();
  }
  const opening = intercepting(changeFirst, () => laptop.openWallet({ chain, password: ask }));
  await assert.rejects(opening, { code: "cancelled" });
  await open(newPassword);
});

test("a password that was entered for a move does not count as a chosen one", async () => {
  const laptop = device();
  await laptop.createWallet({ chain, password });
  const move = (signal) => laptop.openWallet({ chain, password, signal });
  const commit = await withholdingCommit(move, { reason: "outcome_unknown" });
  // Node.js has no passkeys, so the password serves instead.
  const passkey = { userName: "alice", showCode: assert.fail };
  const opening = laptop.openWallet({ chain, passkey, password: () => commit().then(() => mistyped) });
  await assert.rejects(opening, { code: "wrong_password" });
  await device({ user: laptop.user }).openWallet({ chain, password });
});
