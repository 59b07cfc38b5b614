// The client's calls that the manual's examples do not make, against a real coordinator.
import assert from "node:assert/strict";
import { evmAddress, Quorate } from "quorate-client";
import { vaultAccount } from "quorate-client/viem";
import { verifyMessage, verifyTypedData } from "viem";

const env = process.env as Record<string, string>;
const quorate = new Quorate({ url: env.QUORATE_URL, key: env.API_SECRET, responseKey: env.RESPONSE_KEY });
const vault = await quorate.vault("Treasury", { xpub: env.VAULT_XPUB });

const own = await vault.allocateAddress({ external_id: "a b&c" });
assert.deepEqual(await vault.allocatedAddresses({ external_id: "a b&c" }), [own]);
const [deposit] = await vault.deposits({ to: own.address, state: ["Mined", "Confirmed"], internal: false });
assert.equal((await quorate.deposit(deposit.deposit_id)).amount, "1");
const balances = await vault.addressBalances({ asset: "ETH" });
assert.equal(balances.find((each) => each.address === own.address)?.balance, "1");
assert.equal((await vault.totalBalances({ chain_id: 1 }))[0].chain_id, 1);
const date = new Date(deposit.mined_timestamp).toISOString().slice(0, 10);
const period = { first_day: date, last_day: date, currency: "EUR" };
assert.equal(await quorate.saveRates([{ date, asset: "ETH", currency: "EUR", rate: "3" }]), 1);
assert.equal(await quorate.deleteRates({ asset: "ETH", currency: "GBP", first_day: date, last_day: date }), 0);
assert.equal((await vault.statement(period)).networks[0].assets[0].asset, "ETH");
assert.equal((await vault.statementMovements(period)).find((each) => each.address === own.address)?.value, "3");
assert.equal((await vault.estimateRescan({ chain_id: 1, from_block: 1, to_block: 1 })).remaining_blocks, 1);
await assert.rejects(vault.cancelRescan({ chain_id: 1 }), /no unfinished rescan/);
assert.equal((await vault.rescan({ chain_id: 1, from_block: 1, to_block: 1 })).next_block, 1);
assert.equal((await vault.balances({ index: 6000 }))[0].assets[0].balance, "100");

const sender = { chain_id: 1, from_index: 6000 };
const payment = { to: evmAddress(env.VAULT_XPUB, 2), asset: "ETH", amount: "1" };
assert.equal((await vault.estimate({ ...sender, ...payment })).gas, 21_000);
const transfers = ["ts-1", "ts-2"].map((external_id) => ({ ...payment, external_id }));
const batch = await vault.transferBatch({ ...sender, transfers });
assert.equal((await vault.transfers({ external_id: "ts-2" }))[0].id, batch[1].id);
const all = { ...sender, ...payment, amount: "all", external_id: "ts-all" };
const rest = await vault.transfer(all);
assert.match(rest.data.amount, /^97\.9/);
assert.equal((await vault.transfer(all)).id, rest.id);
await assert.rejects(vault.transfer({ ...all, from_index: 6001, external_id: "ts-empty" }), { code: 2029 });
// @ts-expect-error A number cannot hold most decimal amounts exactly.
await assert.rejects(vault.transfer({ ...all, amount: 0.1, external_id: "ts-float" }), { code: 2006 });

const account = await vaultAccount(vault, { index: own.index });
const { address } = account;
assert(await verifyMessage({ address, message: "Zoë", signature: await account.signMessage({ message: "Zoë" }) }));
const typed = {
  domain: { name: "Post", chainId: 1n },
  types: { Mail: [{ name: "sizes", type: "int256[]" }] },
  primaryType: "Mail",
  message: { sizes: [2n ** 200n, -5n] },
} as const;
assert(await verifyTypedData({ ...typed, address, signature: await account.signTypedData(typed) }));

await rest.wait();
const change = await vault.createRequest({ type: "Refresh", target_group_id: vault.data.signing_group_id });
assert.equal((await change.wait()).data.type, "Refresh");
