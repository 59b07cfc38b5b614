"use strict";

// Lets a test call Cobo's unmodified JavaScript SDK, as tests/sdk/bridge.py does for Python.

const { createInterface } = require("node:readline");
const cobo = require("@cobo/cobo-waas2");

const APIS = ["WalletsApi", "TransactionsApi", "WalletsMPCWalletsApi", "DevelopersApi", "DevelopersWebhooksApi"];

// The SDK logs every string that it signs.
console.log = () => {};

async function call(method, args, options) {
  for (const model of Object.keys(options).filter((name) => /^[A-Z]/.test(name))) {
    options[model] = cobo[model].constructFromObject(options[model]);
    if (method === "parse") return options[model];
  }
  const name = method.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
  return APIS.map((each) => new cobo[each]()).find((api) => name in api)[name](...args, options);
}

function refuseUnknown(key, value) {
  if (value === "unknown_default_open_api") throw new Error(`The SDK does not know the value of ${key}.`);
  return value;
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const input = JSON.parse(line);
    if (input.host) {
      cobo.ApiClient.instance.setEnv({ basePath: input.host });
      cobo.ApiClient.instance.setPrivateKey(input.secret);
      continue;
    }
    const reply = await call(...input).then(
      (result) => ({ result }),
      (error) => ({ error: error.body ?? String(error.stack ?? error.error) }),
    );
    process.stdout.write(`${JSON.stringify(reply, refuseUnknown)}\n`);
  }
}

main();
