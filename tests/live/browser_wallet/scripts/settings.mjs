// What the Python test passes to a script, and the tokens of the application that the script plays.
import assert from "node:assert/strict";
import { randomUUID, sign } from "node:crypto";

export const settings = JSON.parse(process.env.WALLET_TEST);
export const password = "correct horse battery";

export function token(user) {
  const claims = {
    iss: settings.issuer,
    sub: user,
    jti: randomUUID(),
    exp: Math.floor(Date.now() / 1000) + 7200,
  };
  const parts = [{ alg: "EdDSA" }, { ...claims, environment_id: settings.client.environmentId }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${sign(null, Buffer.from(signed), settings.issuerKey).toString("base64url")}`;
}

/** Return the user's wallets as the coordinator lists them. */
export async function listedWallets(user) {
  const { url, environmentId } = settings.client;
  const headers = { Authorization: `Bearer ${token(user)}`, Connection: "close" };
  const response = await fetch(`${url}/api/v0/sdk/${environmentId}/users`, { headers });
  return (await response.json()).verifiedCredentials;
}

const directFetch = globalThis.fetch;

/** Return a function that calls the methods of the Python test's object behind `url`. */
export const remote =
  (url) =>
  async (method, ...parameters) => {
    const response = await directFetch(`${url}/${method}`, {
      method: "POST",
      body: JSON.stringify(parameters),
    });
    const text = await response.text();
    assert.ok(response.ok, text);
    return JSON.parse(text);
  };
export const servers = remote(settings.servers);
