// A user clicks through the example application.
import assert from "node:assert/strict";
import { test } from "node:test";
import { launch } from "./browser.mjs";
import { password, settings } from "./settings.mjs";

test("log in, create, receive, pay, refresh, clear the storage, restore and pay again", async (context) => {
  const browser = await launch();
  context.after(() => browser.close());
  const [page, errors] = [await browser.newPage(), []];
  page.setDefaultTimeout(150_000);
  page.on("pageerror", (error) => errors.push(error));
  await page.setViewport({ width: 900, height: 1000 });
  const texts = (selector) => page.$$eval(selector, (elements) => elements.map((each) => each.textContent));
  const screenshot = (name) =>
    page.screenshot({ path: `${settings.screenshots}/wallet-${settings.browser.name}-${name}.png` });

  async function click(selector, expected) {
    await page.click(selector);
    await page.waitForSelector("#controls:not([disabled])");
    assert.match((await texts("#status"))[0], expected);
  }
  async function logIn() {
    await page.goto(settings.url);
    await page.type("#user", settings.browser.name);
    await click("#log-in", /^Logged in/);
  }
  async function pay(chain) {
    const shopBalance = () =>
      page.$eval(`.${chain} .recipient`, async ({ value: address }) =>
        (await fetch("/api/balance", { method: "POST", body: JSON.stringify({ address }) })).json(),
      );
    const before = await shopBalance();
    await click(`.${chain} .pay`, /^Paid/);
    assert.equal(((await shopBalance()) - before).toFixed(9), "0.100000000");
  }

  await logIn();
  await page.type("#password", password);
  for (const chain of ["evm", "solana"]) {
    await click(`#create-${chain}`, /^Created/);
    await click(`.${chain} .receive`, /^Received/);
    await pay(chain);
    await click(`.${chain} .refresh`, /^Refreshed/);
  }
  const addresses = await texts(".address");
  await click("#clear", /^Cleared/);
  await logIn();
  assert.deepEqual(await texts(".address"), []);
  await click(".restore", /^Failed: The password/);
  await screenshot("cleared");
  await page.type("#password", password);
  for (const chain of ["evm", "solana"]) {
    await click(".restore", /^Restored/);
    await pay(chain);
  }
  assert.deepEqual(await texts(".address"), addresses);
  await screenshot("restored");
  assert.deepEqual(errors, []);
});
