// The tab closes at each request of a create and of a refresh: before the coordinator gets the request, and
// before the tab gets the response. Every write to IndexedDB lies between two such moments.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, request as send } from "node:http";
import { buffer } from "node:stream/consumers";
import { after, test } from "node:test";
import { launch, openTab, servePage } from "./browser.mjs";
import { listedWallets, settings } from "./settings.mjs";

const [site, browser] = [await servePage(), await launch()];
after(() => Promise.all([browser.close(), site.close()]));

/** Run `action` in a tab that closes at the given moment. Return that moment, or nothing if it never came. */
async function closeAt(moment, user, action) {
  const { promise: reached, resolve } = Promise.withResolvers();
  let passed = 0;
  const proxy = createServer(async (request, response) => {
    const { method, url, headers } = request;
    const stops = (side) => {
      if (method === "OPTIONS" || passed++ < moment) return false;
      resolve(
        `${side} ${url
          .replace(/\/[0-9a-f-]{36}/g, "")
          .split("/")
          .at(-1)}`,
      );
      return true;
    };
    if (stops("before")) return;
    const forwarded = send(settings.client.url + url, { method, headers, agent: false });
    const [answer] = await once(forwarded.end(await buffer(request)), "response");
    const body = await buffer(answer);
    if (!stops("after")) response.writeHead(answer.statusCode, answer.headers).end(body);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const tab = await openTab(browser, site, user, { url: `http://127.0.0.1:${proxy.address().port}` });
  try {
    return await Promise.race([reached, tab.evaluate(action, settings.chain)]);
  } finally {
    await tab.close();
    proxy.close().closeAllConnections();
  }
}

async function atEveryMoment(context, nextUser, action, check) {
  const moments = [];
  for (;;) {
    const user = nextUser();
    const moment = await closeAt(moments.length, user, action);
    if (!moment) break;
    moments.push(moment);
    const tab = await openTab(browser, site, user);
    await context.test(`${moments.length}: ${moment}`, () => check(tab, user));
    await tab.close();
  }
  assert.equal(moments.at(-1), "after locations");
}

const create = async (chain) => void (window.wallet = await client.createWallet({ chain, password }));
const refresh = () => wallet.refresh({ password });

async function assertSigns(tab, user) {
  const [address, key, signedBy] = await tab.evaluate(async () => [
    wallet.address,
    `${wallet.publicKey}`,
    `${(await wallet.signMessage("hello")).publicKey}`,
  ]);
  assert.equal(signedBy, key);
  assert.deepEqual(
    (await listedWallets(user)).map((each) => each.address),
    [address],
  );
}

test("an interrupted create shows no address, and a new tab finishes the same wallet", (context) =>
  atEveryMoment(context, randomUUID, create, async (tab, user) => {
    assert.equal(await tab.evaluate(() => wallet), undefined);
    await tab.evaluate(create, settings.chain);
    await assertSigns(tab, user);
  }));

test("after an interrupted refresh the wallet signs at once, and a new tab finishes it", async (context) => {
  const user = randomUUID();
  await closeAt(Infinity, user, create);
  await atEveryMoment(
    context,
    () => user,
    refresh,
    async (tab) => {
      await assertSigns(tab, user);
      await tab.evaluate(refresh);
      await assertSigns(tab, user);
      const { needsRefresh, backupFiles } = await tab.evaluate(() => wallet.status());
      assert.deepEqual([needsRefresh, backupFiles.length], [false, 1]);
    },
  );
});
