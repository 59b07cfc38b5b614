// Backups under passkeys, with Chromium's virtual authenticator.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";
import { addAuthenticator, launch, openTab, servePage } from "./browser.mjs";

const [site, browser] = [await servePage(), await launch()];
after(() => Promise.all([browser.close(), site.close()]));

/** Open a tab in which `attempt(options)` returns a wallet's number of backup files, or the error. */
async function newTab(abilities, user = randomUUID()) {
  const tab = await openTab(browser, site, user);
  const authenticator = await addAuthenticator(tab, abilities);
  await tab.exposeFunction("toFront", () => tab.bringToFront());
  await tab.evaluate(() => {
    // Chromium refuses a passkey in a background tab, and either of two tabs can get the lock first.
    const create = navigator.credentials.create.bind(navigator.credentials);
    navigator.credentials.create = (request) => toFront().then(() => create(request));
    window.codes = [];
    window.passkey = { userName: "alice", showCode: (code) => void codes.push(code) };
    window.attempt = async (options) => {
      try {
        window.wallet = await client.openWallet({ chain: "solana", passkey, ...options });
        return (await wallet.status()).backupFiles.length;
      } catch ({ code, reason }) {
        return reason || code;
      }
    };
  });
  return { run: (action) => tab.evaluate(action), authenticator, user };
}

test("two tabs show one code", async () => {
  const first = await newTab();
  const tabs = [first, await newTab({}, first.user)];
  const inBoth = (action) => Promise.all(tabs.map(({ run }) => run(action)));
  assert.deepEqual(await inBoth(() => attempt()), [2, 2]);
  assert.equal((await inBoth(() => codes)).flat().length, 1);
});

test("a passkey opens the backup, and a new passkey retires the old code", async () => {
  const { run, authenticator } = await newTab();
  await run(() => attempt({ requireBackupSecret: true }));
  await run(() => wallet.changeBackup({ passkey }));
  assert.deepEqual(await run(() => wallet.logOut()), { confirmed: true });
  assert.equal(await run(() => attempt()), 2);
  await run(() => wallet.logOut());
  await authenticator("clearCredentials");
  assert.equal(await run(() => attempt()), "cancelled");
  assert.equal(await run(() => attempt({ code: codes[0] })), "wrong_password");
  assert.equal(await run(() => attempt({ code: codes[1] })), 2);
});

test("without PRF, the backup needs a password", async () => {
  const { run } = await newTab({ hasPrf: false });
  assert.equal(await run(() => attempt()), "no_prf");
  assert.deepEqual(await run(async () => [await attempt({ password }), codes]), [1, []]);
});

test("an unsaved code, or a passkey that fails its test, creates no wallet", async () => {
  const { run } = await newTab();
  assert.equal(
    await run(() => attempt({ passkey: { ...passkey, showCode: () => Promise.reject() } })),
    "cancelled",
  );
  await run(() => {
    const get = navigator.credentials.get.bind(navigator.credentials);
    navigator.credentials.get = (request) => {
      crypto.getRandomValues(request.publicKey.extensions.prf.eval.first);
      return get(request);
    };
  });
  assert.deepEqual(await run(async () => [await attempt(), await client.listMissingWallets()]), [
    "no_prf",
    [],
  ]);
});
