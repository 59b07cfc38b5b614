// A user clicks through the example application in three profiles: with a passkey in Chromium, and with a
// password in Firefox.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { addAuthenticator, borrowAuthenticator, launch } from "./browser.mjs";
import { password, servers, settings } from "./settings.mjs";

const [browser, errors] = [await launch(), []];
const hasPasskeys = settings.browser.name === "chromium";
after(() => browser.close());

async function logIn(label, { user = settings.browser.name, usesPasskeys = hasPasskeys } = {}) {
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
  /** Wait for the dialog, compare its title and error, and type an answer into each of its fields. */
  async function answer(expected, ...answers) {
    await page.waitForSelector("#secret[open]");
    assert.match((await texts("#secret h2, #secret .error")).join(" | "), expected);
    for (const [position, text] of answers.entries()) {
      await fill(["#password", "#repeated"][position], "");
      await page.type(["#password", "#repeated"][position], text);
    }
  }
  async function openWith(chain, secret) {
    await page.bringToFront();
    await page.click(`#open-${chain}`);
    await answer(/^Enter your/, secret);
    await click("#secret [value=done]", /^Opened/);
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
  await fill("#user", user);
  await click("#log-in", /^Logged in/);
  await fill("#label", label);
  if (usesPasskeys) await addAuthenticator(page);
  else await page.click("#passkey");
  return { page, texts, fill, screenshot, click, answer, openWith, pay };
}

/** Create a wallet, and return its backup's secret as the user would type it. */
async function create({ page, texts, screenshot, click, answer }, chain) {
  await page.click(`#open-${chain}`);
  if (!hasPasskeys) {
    await answer(/^Choose a backup password/, password, password);
    await click("#secret [value=done]", /^Opened/);
    return password;
  }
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
  await phone.openWith("evm", secret);
  for (const profile of [laptop, phone]) await profile.pay();
  await laptop.click(".refresh", /^Refreshed/);
  for (const profile of [laptop, phone]) await profile.pay();
  await phone.click(".revoke", /^Removed Laptop/);
  await laptop.click(".pay", /^Failed: .*no share/s);
  assert.deepEqual(await laptop.texts(".address"), []);

  const tablet = await logIn("Tablet");
  if (hasPasskeys) await borrowAuthenticator(tablet.page, laptop.page);
  await (hasPasskeys ? tablet.click("#open-evm", /^Opened/) : tablet.openWith("evm", secret));
  await tablet.pay();
  assert.deepEqual(await tablet.texts(".address"), addresses);
  assert.deepEqual(await tablet.texts("li span"), ["Phone", "Tablet (this device)"]);
  await tablet.screenshot("restored");
  await phone.page.bringToFront();
  await phone.page.click(".log-out");
  await phone.answer(/^Enter your/, secret);
  await phone.click("#secret [value=done]", /^Removed Phone/);
  assert.deepEqual([await phone.texts(".address"), errors], [[], []]);
});

test("a cleared browser restores a Solana wallet, and pays", async () => {
  const laptop = await logIn("Laptop");
  await create(laptop, "solana");
  await laptop.click(".receive", /^Received/);
  await laptop.click("#clear", /^Cleared/);
  assert.deepEqual(await laptop.texts(".address"), []);
  await (hasPasskeys ? laptop.click("#open-solana", /^Opened/) : laptop.openWith("solana", password));
  await laptop.pay("solana");
  assert.deepEqual(errors, []);
});

test("a wallet survives a restore of the coordinator in a new profile, and a wrong password", async () => {
  const options = { user: `${settings.browser.name}_restored`, usesPasskeys: false };
  await servers("dump");
  const laptop = await logIn("Laptop", options);
  await laptop.page.click("#open-solana");
  await laptop.answer(/^Choose a backup password \| $/, password, `${password}!`);
  await laptop.page.click("#secret [value=done]");
  assert.equal(
    await laptop.page.$eval("#repeated", (input) => input.validationMessage),
    "The passwords differ.",
  );
  await laptop.answer(/^Choose/, password, password);
  await laptop.screenshot("choose");
  await laptop.click("#secret [value=done]", /^Opened/);
  await laptop.click(".receive", /^Received/);
  const addresses = await laptop.texts(".address");
  await laptop.page.browserContext().close();

  await servers("restore");
  const phone = await logIn("Phone", options);
  await phone.page.setViewport({ width: 390, height: 800 });
  await phone.page.click("#open-solana");
  await phone.answer(/^Enter your backup password \| $/, `${password}!`);
  await phone.page.click("#secret [value=done]");
  await phone.answer(/^Enter your backup password \| The password does not open/, password);
  await phone.screenshot("wrong-password");
  await phone.click("#secret [value=done]", /^Opened/);
  await phone.pay("solana");
  assert.deepEqual([await phone.texts(".address"), errors], [addresses, []]);
});
