// A signer without a second store creates no wallet, and keeps its existing wallets under rules 1.
import assert from "node:assert/strict";
import { device, intercepting } from "./devices.mjs";
import { password, remote, settings } from "./settings.mjs";

const signer = remote(settings.signer);
const [laptop, options] = [device(), { chain: "solana", password }];
await assert.rejects(laptop.openWallet(options), { reason: "second_store_down" });
await assert.rejects(laptop.createWallet(options), { reason: "second_store_down" });
await signer("create_as_before", true);
const { address } = await laptop.createWallet(options);
await signer("create_as_before", false);

async function assertOpens(client) {
  const wallet = await client.openWallet({ ...options, password: () => password });
  const { rules, needsRefresh } = await wallet.status();
  assert.deepEqual([wallet.address, rules, needsRefresh], [address, 1, false]);
  await wallet.signMessage("hello");
}

await assertOpens(laptop);
await assertOpens(device({ user: laptop.user }));
// The laptop's share is outdated now, and its first attempt to restore is interrupted.
const refuseRefresh = ({ url, forward }) =>
  url.endsWith("/refresh") ? Response.json({ code: "denied" }, { status: 422 }) : forward();
await assert.rejects(
  intercepting(refuseRefresh, () => laptop.openWallet(options)),
  { reason: "denied" },
);
await assertOpens(laptop);
