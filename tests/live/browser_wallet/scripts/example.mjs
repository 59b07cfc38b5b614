// A user clicks through the example application in three profiles: with a passkey in Chromium, and with a
// password in Firefox.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { addAuthenticator, borrowAuthenticator, launch } from "./browser.mjs";
import { password, settings } from "./settings.mjs";

const [browser, errors] = [await launch(), []];
const hasPasskeys = settings.browser.name === "chromium";
after(() => browser.close());

async function logIn(label) {
  const page = await (await browser.createBrowserContext()).newPage();
  page.setDefaultTimeout(150_000);
  page.on("pageerror", (error) => errors.push(error));
  await page.setViewport({ width: 900, height: 1000 });
  const texts = (selector) => page.$$eval(selector, (elements) => elements.map((each) => each.textContent));
  const fill = (selector, value) => page.$eval(selector, (input, value) => void (input.value = value), value);
  const screenshot = (name) =>
    page.screenshot({ path: `${settings.screenshots}/wallet-${settings.browser.name}-${name}.png` });

  async function click(selector, expected) {
    await page.bringToFront();
    await page.click(selector);
    await page.waitForSelector("#controls:not([disabled])");
    assert.match((await texts("#status"))[0], expected);
  }
  async function pay(chain = "evm") {
    const shopBalance = () =>
      page.$eval(`.${chain} .recipient`, async ({ value: address }) =>
        (await fetch("/api/balance", { method: "POST", body: JSON.stringify({ address }) })).json(),
      );
    const before = await shopBalance();
    await click(`.${chain} .pay`, /^Paid/);
    assert.equal(((await shopBalance()) - before).toFixed(9), "0.100000000");
  }
  await page.goto(settings.url);
  await fill("#user", settings.browser.name);
  await click("#log-in", /^Logged in/);
  await fill("#label", label);
  if (hasPasskeys) await addAuthenticator(page);
  else await page.click("#passkey");
  return { page, texts, fill, screenshot, click, pay };
}

/** Create a wallet, and return its backup's secret as the user would type it. */
async function create({ page, texts, fill, screenshot, click }, chain) {
  if (!hasPasskeys) {
    await fill("#password", password);
    await click(`#open-${chain}`, /^Opened/);
    return password;
  }
  await page.click(`#open-${chain}`);
  await page.waitForSelector("#recovery[open]");
  assert.deepEqual(await texts(`.${chain} .address`), []);
  const [code] = await texts("#recovery code");
  await screenshot("code");
  await click("#recovery [value=saved]", /^Opened/);
  return code.toLowerCase().replaceAll("-", " ");
}

test("two profiles pay in turns, one is revoked, and a third restores", async () => {
  const laptop = await logIn("Laptop");
  const secret = await create(laptop, "evm");
  const addresses = await laptop.texts(".address");
  await laptop.click(".receive", /^Received/);

  const phone = await logIn("Phone");
  await phone.click("#open-evm", /^Failed: The password/);
  await phone.fill("#password", secret);
  await phone.click("#open-evm", /^Opened/);
  for (const profile of [laptop, phone]) await profile.pay();
  await laptop.click(".refresh", /^Refreshed/);
  for (const profile of [laptop, phone]) await profile.pay();
  await phone.click(".revoke", /^Removed Laptop/);
  await laptop.click(".pay", /^Failed: .*no share/s);
  assert.deepEqual(await laptop.texts(".address"), []);

  const tablet = await logIn("Tablet");
  await (hasPasskeys ? borrowAuthenticator(tablet.page, laptop.page) : tablet.fill("#password", secret));
  await tablet.click("#open-evm", /^Opened/);
  await tablet.pay();
  assert.deepEqual(await tablet.texts(".address"), addresses);
  assert.deepEqual(await tablet.texts("li span"), ["Phone", "Tablet (this device)"]);
  await tablet.screenshot("restored");
  await phone.click(".log-out", /^Removed Phone/);
  assert.deepEqual([await phone.texts(".address"), errors], [[], []]);
});

test("a cleared browser restores a Solana wallet, and pays", async () => {
  const laptop = await logIn("Laptop");
  await create(laptop, "solana");
  await laptop.click(".receive", /^Received/);
  await laptop.click("#clear", /^Cleared/);
  assert.deepEqual(await laptop.texts(".address"), []);
  await laptop.click("#open-solana", /^Opened/);
  await laptop.pay("solana");
  assert.deepEqual(errors, []);
});
