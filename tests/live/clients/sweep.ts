// A sweep of two addresses without gas, under a rule with `requesters`.
import assert from "node:assert/strict";
import { evmAddress, Quorate } from "quorate-client";

const env = process.env as Record<string, string>;
const quorate = new Quorate({ url: env.QUORATE_URL, key: env.API_SECRET, responseKey: env.RESPONSE_KEY });
const vault = await quorate.vault("Treasury", { xpub: env.VAULT_XPUB });

const order = {
  chain_id: 1,
  asset: "USDC",
  senders: env.SENDERS.split(" "),
  to: evmAddress(env.VAULT_XPUB, 10),
  gas_from: evmAddress(env.VAULT_XPUB, 11),
  max_gas: "0.1",
  external_id: "typescript",
  description: "Zoë's sweep",
};
const sweep = await quorate.sweep((await vault.startSweep(order)).sweep_id, 180_000);
assert.deepEqual([sweep.state, sweep.amount_confirmed], ["Finished", "10000"]);
assert.deepEqual(await vault.startSweep(order), sweep);
