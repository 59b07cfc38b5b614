// Times the TypeScript wallet for browser_wallet.py, which copies this file beside the wallet's test scripts.
import { globSync, readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { launch, openTab, servePage } from "./browser.mjs";
import { device } from "./devices.mjs";
import { password, settings } from "./settings.mjs";

// This function also runs in a page, so it uses nothing else of this module.
async function measure(runs, password, client = globalThis.client) {
  const used = () =>
    Object.values(globalThis.process?.cpuUsage() ?? {}).reduce((sum, part) => sum + part / 1000, 0);
  const timings = { "create with backup": [], create: [], upgrade: [], "sign under rules 1": [], sign: [] };
  async function time(job, work) {
    const [began, before] = [performance.now(), used()];
    const result = await work();
    timings[job].push([performance.now() - began, used() - before]);
    return result;
  }
  for (let run = 0; run < runs; run++) {
    const wallet = await time("create with backup", () => client.createWallet({ chain: "evm", password }));
    for (const message of "abc") await time("sign under rules 1", () => wallet.signMessage(message));
    await time("upgrade", () => wallet.upgrade({ password }));
    for (const message of "abc") await time("sign", () => wallet.signMessage(message));
    await time("create", () => client.createWallet({ chain: "evm", dangerouslySkipBackup: true }));
  }
  return timings;
}

if (settings.browser) {
  const [site, browser] = [await servePage(), await launch()];
  const tab = await openTab(browser, site, crypto.randomUUID());
  const timings = await tab.evaluate(measure, settings.runs, password);
  const sizes = globSync("page/dist/assets/*.js").map((file) => gzipSync(readFileSync(file)).length);
  console.log(JSON.stringify({ timings, gzipped: sizes.reduce((sum, size) => sum + size) }));
  await Promise.all([browser.close(), site.close()]);
} else {
  console.log(JSON.stringify({ timings: await measure(settings.runs, password, device()) }));
}
