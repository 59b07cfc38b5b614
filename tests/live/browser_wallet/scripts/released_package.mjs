// A released package against today's servers, and its stored wallets in today's package.
import assert from "node:assert/strict";
import { test } from "node:test";
import { device } from "./devices.mjs";
import { password, settings, token } from "./settings.mjs";

const { connect } = await import(settings.released);
const released = ({ user, storage }) => connect({ ...settings.client, getToken: () => token(user), storage });
const phone = device();
const { user } = phone;
const laptop = device({ user });
const evm = await released(phone).createWallet({ chain: "evm", password });
const solana = await released(laptop).createWallet({ chain: "solana", password });
const key = await evm.exportPrivateKey();

test("the released package signs, refreshes and restores", async () => {
  await evm.signMessage("hello");
  await evm.refresh({ password });
  await (await released(laptop).restoreWallet({ walletId: evm.id, password })).signMessage("hello");
});

test("today's package signs and refreshes a stored wallet under rules 1", async () => {
  const [stored] = await laptop.listWallets();
  await stored.refresh({ password });
  await stored.signMessage("hello");
});

test("a stored wallet moves, and the released package keeps the other wallet", async () => {
  const moved = await laptop.openWallet({ chain: "evm", password });
  assert.deepEqual([(await moved.status()).rules, await moved.exportPrivateKey()], [2, key]);
  assert.deepEqual(
    (await released(laptop).listWallets()).map(({ id }) => id),
    settings.version === "0.5.0" ? [solana.id] : [evm.id, solana.id],
  );
  await solana.signMessage("hello");
  await moved.refresh();
  await assert.rejects(evm.signMessage("hello"), { name: "WalletError" });
  await (await phone.openWallet({ chain: "evm", password })).signMessage("hello");
  await moved.signMessage("hello");
});

test("a new device moves a wallet from its released backup", async () => {
  const moved = await phone.openWallet({ chain: "solana", password });
  assert.deepEqual([(await moved.status()).rules, moved.address], [2, solana.address]);
  await moved.signMessage("hello");
});

test("both packages use a wallet that the released package has opened", {
  skip: settings.version < "0.6.0",
}, async () => {
  const tablet = device();
  const older = await released(tablet).openWallet({ chain: "evm", password });
  await older.changeBackup({ password: `${password}!` });
  const newer = await tablet.openWallet({ chain: "evm", password: assert.fail });
  for (const wallet of [newer, older]) {
    await wallet.refresh();
    await wallet.signMessage("hello");
  }
  await device({ user: tablet.user }).openWallet({ chain: "evm", password: `${password}!` });
});
