// The manual's token issuer and pages, under Vite's development server and under both bundlers of Next.js.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { on } from "node:events";
import { copyFileSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { launch, servePage } from "./browser.mjs";
import { listedWallets, password, settings } from "./settings.mjs";

const NEXT = "node_modules/next/dist/bin/next";
const browser = await launch();
after(() => browser.close());

/** Load a page that opens a wallet, and compare the address that it shows with the user's only wallet. */
async function assertOpens(url, user) {
  const [page, loads] = [await browser.newPage(), []];
  page.setDefaultTimeout(120_000);
  page.on("dialog", (dialog) => dialog.accept(password));
  page.on("request", (request) => request.isNavigationRequest() && loads.push(request));
  await page.goto(url);
  const shown = await page.waitForFunction(() => document.querySelector("output")?.textContent);
  assert.deepEqual(
    [await shown.jsonValue()],
    (await listedWallets(user)).map(({ address }) => address),
  );
  assert.equal(loads.length, 1, "the development server has reloaded the page during the call");
  await page.close();
}

const TRUSTED_TYPES = `<meta http-equiv="Content-Security-Policy" content="require-trusted-types-for 'script'">`;
for (const [name, development, head, worker] of [
  ["Vite's development server", true, "", "const worker = undefined;"],
  ["a Vite build with Trusted Types", false, TRUSTED_TYPES, 'import { worker } from "./own-worker.js";'],
]) {
  test(name, async (context) => {
    const user = randomUUID();
    copyFileSync("own-worker.js", "page/own-worker.js");
    writeFileSync(
      "page/index.html",
      `<!doctype html><head>${head}</head><output></output><script type="module">
      import { connect } from "quorate-wallet";
      ${worker}
      const getToken = async () => (await fetch("/token/${user}")).text();
      const client = connect({ ...${JSON.stringify(settings.client)}, getToken, worker });
      const result = await client.openWallet({ chain: "solana", password: () => prompt() }).catch(String);
      document.querySelector("output").textContent = result.address ?? result;
      </script>`,
    );
    const site = await servePage({ development });
    context.after(site.close);
    await assertOpens(site.url, user);
  });
}

writeFileSync("wallet.json", JSON.stringify(settings.client));
writeFileSync("session.js", "export const currentUserId = () => process.env.WALLET_USER;");
writeFileSync("app/layout.js", "export default ({ children }) => <html><body>{children}</body></html>;");
for (const bundler of ["--turbopack", "--webpack"]) {
  test(`next build ${bundler}`, async (context) => {
    const env = {
      ...process.env,
      NODE_ENV: "production",
      NEXT_TELEMETRY_DISABLED: "1",
      WALLET_USER: randomUUID(),
      WALLET_ISSUER: settings.issuer,
      WALLET_ISSUER_KEY: settings.issuerKey,
      WALLET_ENVIRONMENT_ID: settings.client.environmentId,
    };
    execFileSync(process.execPath, [NEXT, "build", bundler], { env, stdio: "inherit" });
    const server = spawn(process.execPath, [NEXT, "start", "--hostname", "127.0.0.1", "--port", "0"], {
      env,
    });
    context.after(() => server.kill("SIGKILL"));
    for await (const [output] of on(server.stdout, "data", { close: ["end"] })) {
      const [url] = /http:..127.0.0.1:\d+/.exec(output) ?? [];
      if (url) return await assertOpens(url, env.WALLET_USER);
    }
    assert.fail("Next.js did not start");
  });
}
