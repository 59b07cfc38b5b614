// What only a browser has: the worker, IndexedDB, Web Locks and the bundle.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { gzipSync } from "node:zlib";
import { verifyMessage } from "viem";
import { launch, openTab, servePage } from "./browser.mjs";
import { settings } from "./settings.mjs";

const [site, browser, user] = [await servePage(), await launch(), randomUUID()];
const tab = await openTab(browser, site, user);
await tab.evaluate(
  async () => void (window.wallet = await client.createWallet({ chain: "solana", password })),
);
after(() => Promise.all([browser.close(), site.close()]));

test("the bundle has at most 100 KB gzipped, and the page's part has no protocol code", () => {
  const [page, worker] = ["index", "worker"].map((name) =>
    readFileSync(globSync(`page/dist/assets/${name}*.js`)[0]),
  );
  assert.ok(gzipSync(page).length + gzipSync(worker).length <= 100_000);
  assert.deepEqual(
    [page, worker].map((code) => code.includes("quorate/gadget/v1")),
    [false, true],
  );
});

test("IndexedDB holds only a ciphertext and a key that cannot be exported", async () => {
  const found = await tab.evaluate(async () => {
    const result = (request) =>
      new Promise((resolve) => request.addEventListener("success", () => resolve(request.result)));
    const database = await result(indexedDB.open("quorate-wallet"));
    const [stored] = await result(database.transaction("users").objectStore("users").getAll());
    const exported = await crypto.subtle.exportKey("raw", stored.key).then(
      () => true,
      () => false,
    );
    return [
      Object.keys(stored),
      exported,
      new TextDecoder().decode(stored.ciphertext).includes("secretShare"),
    ];
  });
  assert.deepEqual(found, [["key", "ciphertext"], false, false]);
});

test("a value with a changed bit is set aside, and the backup adds the device again", async () => {
  const page = await openTab(browser, site, randomUUID());
  const found = await page.evaluate(async () => {
    const result = (request) =>
      new Promise((resolve) => request.addEventListener("success", () => resolve(request.result)));
    const database = await result(indexedDB.open("quorate-wallet"));
    const store = () => database.transaction("users", "readwrite").objectStore("users");
    let requests = 0;
    navigator.storage.persist = async () => ++requests > 0;
    const { address } = await client.openWallet({ chain: "solana", password });
    const name = (await result(store().getAllKeys())).find((key) => key.startsWith("v2/"));
    const stored = await result(store().get(name));
    new Uint8Array(stored.ciphertext)[40] ^= 1;
    await result(store().put(stored, name));
    const again = await client.openWallet({ chain: "solana", password });
    await again.signMessage("hello");
    const aside = (await result(store().getAllKeys())).find((key) => key.startsWith("damaged/"));
    const bytes = ({ ciphertext }) => new Uint8Array(ciphertext).join();
    return [again.address === address, bytes(await result(store().get(aside))) === bytes(stored), requests];
  });
  assert.deepEqual(found, [true, true, 2]);
  await page.close();
});

test("a tab waits for another tab, can cancel its wait, and runs when that tab closes", async () => {
  const other = await openTab(browser, site, user);
  await other.evaluate(async () => {
    const { promise, resolve } = Promise.withResolvers();
    const backups = { add: () => new Promise(() => resolve()), list: async () => [] };
    const [stuck] = await connect({ ...options, backups }).listWallets();
    await Promise.race([promise, stuck.refresh({ password })]);
  });
  const waited = await tab.evaluate(async () => {
    const [controller, steps] = [new AbortController(), []];
    const first = wallet.signMessage("a", {
      signal: controller.signal,
      onProgress: ({ step }) => steps.push(step),
    });
    window.second = wallet.signMessage("b");
    while (steps.length < 2 && (await navigator.locks.query()).pending.length < 2);
    controller.abort();
    const { name, code } = await first.catch((error) => error);
    return [name, code, steps];
  });
  assert.deepEqual(waited, ["WalletError", "cancelled", ["waiting"]]);
  await other.close();
  assert.equal(await tab.evaluate(async () => (await second).signature.length), 64);
});

test("the page's own backup store is used, and closing the client ends its calls", async () => {
  const outcome = await tab.evaluate(async () => {
    const files = [];
    const own = connect({
      ...options,
      backups: { add: async (_id, file) => files.push(file), list: async () => files },
    });
    const [same] = await own.listWallets();
    await same.refresh({ password });
    const signing = same.signMessage("hello").catch((error) => error.code);
    own.close();
    return [files.length, await signing];
  });
  assert.deepEqual(outcome, [1, "cancelled"]);
});

test("the manual's example signs on Vite's development server", async (context) => {
  const fillIn = (_line, name) => `${name}: "${settings.client[name]}"`;
  const source = readFileSync("src/manual.ts", "utf8").replace(
    /(url|environmentId|walletSigner): "[^"]*"/g,
    fillIn,
  );
  writeFileSync("page/manual.ts", `${source}\nexport default { address: wallet.address, signature };`);
  writeFileSync("page/ask.ts", readFileSync("src/ask.ts"));
  writeFileSync("page/manual.html", '<script type="module" src="/manual.ts"></script>');
  const development = await servePage({ development: true });
  context.after(development.close);
  const page = await openTab(browser, development, user);
  const signed = await page.evaluate(async () => {
    window.prompt = () => password;
    return (await import(`${location.origin}/manual.ts`)).default;
  });
  assert.ok(await verifyMessage({ ...signed, message: "hello" }));
});
