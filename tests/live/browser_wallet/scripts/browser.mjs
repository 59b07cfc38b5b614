// A headless browser, and a bare Vite page with the wallet. Playwright cannot drive stock Firefox.
import puppeteer from "puppeteer-core";
import { build, createServer, preview } from "vite";
import { password, settings, token } from "./settings.mjs";

export function launch() {
  const { name, path, libraries } = settings.browser;
  const args = [
    "--disable-gpu",
    "--disable-quic",
    "--disable-component-update",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.*",
    ...(process.getuid() ? [] : ["--no-sandbox"]),
  ];
  const options = name === "firefox" ? { browser: "firefox" } : { args };
  const env = { ...process.env, LD_LIBRARY_PATH: libraries };
  return puppeteer.launch({ ...options, executablePath: path, env, timeout: 120_000 });
}

/** Serve the page with `vite preview` or `vite dev`. The path /token issues tokens. */
export async function servePage({ development = false } = {}) {
  const issue = ({ middlewares }) =>
    void middlewares.use("/token", ({ url }, response) =>
      response.end(token(url.slice(1) || `${process.pid}`)),
    );
  const plugins = [{ name: "tokens", configureServer: issue, configurePreviewServer: issue }];
  const address = { host: "127.0.0.1", port: 0 };
  const options = { root: "page", logLevel: "error", plugins, preview: address, server: address };
  if (!development) await build(options);
  const server = development ? await (await createServer(options)).listen() : await preview(options);
  return { url: `http://localhost:${server.httpServer.address().port}`, close: () => server.close() };
}

/** Open a tab with the globals `options`, `client`, `password` and, if the user has one, `wallet`. */
export async function openTab(browser, site, user, overrides = {}) {
  const page = await browser.newPage();
  await page.goto(site.url, { timeout: 120_000 });
  const setUp = async (given, user, password) => {
    const options = { ...given, getToken: async () => (await fetch(`/token/${user}`)).text() };
    Object.assign(window, { options, password, client: connect(options) });
    [window.wallet] = await client.listWallets();
  };
  await page.evaluate(setUp, { ...settings.client, ...overrides }, user, password);
  return page;
}

/** Give a tab of Chromium a virtual authenticator, and return a function that sends commands to it. */
export async function addAuthenticator(page, overrides = {}) {
  const session = await page.createCDPSession();
  await session.send("Emulation.setFocusEmulationEnabled", { enabled: true });
  await session.send("WebAuthn.enable");
  const abilities = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true, hasPrf: true };
  const options = {
    protocol: "ctap2",
    ctap2Version: "ctap2_1",
    transport: "usb",
    ...abilities,
    ...overrides,
  };
  const id = await session.send("WebAuthn.addVirtualAuthenticator", { options });
  return (command, parameters) => session.send(`WebAuthn.${command}`, { ...id, ...parameters });
}

/** Let `page` use the authenticator of the tab `owner`. Chromium cannot copy a credential's PRF secret. */
export async function borrowAuthenticator(page, owner) {
  const assertion = async (json) => {
    const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(JSON.parse(json));
    const credential = await navigator.credentials.get({ publicKey });
    const parts = [credential.rawId, credential.getClientExtensionResults().prf.results.first];
    return parts.map((part) => [...new Uint8Array(part)]);
  };
  await page.exposeFunction("askOwner", (json) => owner.evaluate(assertion, json));
  await page.evaluate(() => {
    const encode = (_name, value) => value.toBase64?.({ alphabet: "base64url", omitPadding: true }) ?? value;
    navigator.credentials.get = async ({ publicKey }) => {
      const parts = await askOwner(JSON.stringify(publicKey, encode));
      const [rawId, first] = parts.map((part) => Uint8Array.from(part).buffer);
      return { rawId, getClientExtensionResults: () => ({ prf: { results: { first } } }) };
    };
  });
}
