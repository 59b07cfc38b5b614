// Emptying a vault that has 130 small coins.
import assert from "node:assert/strict";
import { Quorate } from "quorate-client";

const env = process.env as Record<string, string>;
const quorate = new Quorate({ url: env.QUORATE_URL, key: env.API_SECRET, responseKey: env.RESPONSE_KEY });
const account = (await quorate.vault("Treasury")).bitcoin("btc-regtest");

const merged = await account.consolidate({ max_fee_rate: "2", max_coins: 60, external_id: "tidy" });
assert.equal(merged.data.kind, "consolidation");
for (const _ of ["first", "repeated"]) {
  const parts = await account.sendAll({ to: env.PAYEE, external_id: "cold" });
  assert.deepEqual(parts.map((each) => [each.data.external_id, each.data.coins_left]), [["cold", 7], ["cold:2", 0]]);
}
