// R31. With one of the device's seeds changed, the wallet signer's OT request fails as a cheater's would.
import assert from "node:assert/strict";
import { test } from "node:test";
import { device, intercepting, noBackup } from "./devices.mjs";

const phone = device();
const wallet = await phone.createWallet({ chain: "evm", ...noBackup });

/** Sign, and return the error and, for each request after the first round, whether the ban was stored. */
async function failToSign(storage) {
  const [reopened] = await device({ user: phone.user, storage }).listWallets();
  const later = [];
  const watch = async ({ url, body, forward }) => {
    if (!/(signMessage|purpose)$/.test(url) && body.round !== 16)
      later.push((await phone.records())[0].sets[0].banned);
    return forward();
  };
  const { code, reason } = await intercepting(watch, () => reopened.signMessage("hello")).catch(
    (error) => error,
  );
  return [code, reason, [...new Set(later)]];
}

test("a ban is stored before anything is sent, and only a refresh lifts it", async () => {
  const full = { ...phone.storage, write: () => Promise.reject(new DOMException("", "QuotaExceededError")) };
  const silence = ["storage_failed", "QuotaExceededError", []];
  assert.deepEqual(await failToSign(full), silence);
  const records = await phone.records();
  records[0].sets[0].pairs.peers[0].chosen.seeds[0][0] ^= 1;
  await phone.setRecords(records);
  assert.deepEqual(await failToSign(full), silence);

  assert.deepEqual(await failToSign(phone.storage), ["ceremony_failed", "ot_extension_check", [1]]);
  await assert.rejects(wallet.signMessage("hello"), { code: "refresh_needed", reason: "banned_peer" });
  assert.equal((await wallet.status()).needsRefresh, true);
  await wallet.refresh(noBackup);
  await wallet.signMessage("hello");
  assert.equal((await wallet.status()).needsRefresh, false);
});
