// Every call of a Bitcoin account, against a coordinator whose vault has one coin of 1 BTC.
import assert from "node:assert/strict";
import { Quorate, TransferNotPaid } from "quorate-client";

const env = process.env as Record<string, string>;
const quorate = new Quorate({ url: env.QUORATE_URL, key: env.API_SECRET, responseKey: env.RESPONSE_KEY });
const vault = await quorate.vault("Treasury", { xpub: env.VAULT_XPUB });
const account = vault.bitcoin("btc-regtest");

const own = await account.allocateAddress({ external_id: "c1" });
assert.deepEqual(await account.allocatedAddresses({ external_id: "c1" }), [own]);
const [deposit] = await account.deposits({ state: "Confirmed" });
assert.equal((await account.deposit(deposit.deposit_id)).to, (await vault.address("btc-regtest")).address);
await assert.rejects(vault.bitcoin().deposit(deposit.deposit_id), /Do not credit/);
await assert.rejects(quorate.deposit(deposit.deposit_id), /is on btc-regtest/);
assert.deepEqual((await account.addressBalances()).map((each) => [each.address, each.balance]), [[deposit.to, "1"]]);
const outputs = [{ to: own.address, amount: "0.5", external_id: "row" }];
const payment = { outputs, external_id: "a", fee_rate: "3" };
const { fee } = await account.estimate(payment);
assert.equal((await account.transfer(payment)).data.attempts[0].fee, fee);
assert.equal((await account.balance()).reserved, "1");
const [transfer] = await account.transfers({ external_id: "a" });
await assert.rejects(transfer.speedUp({ fee_rate: "9" }), /not signed yet/);
const [byOutput] = await account.transfers({ external_id: "row" });
await assert.rejects((await byOutput.cancel()).wait(), TransferNotPaid);
const [{ outpoint }] = await account.coins({ state: "available" });
assert.equal((await account.freezeCoin({ outpoint, reason: "Court order" })).frozen, true);
await assert.rejects(account.sendAll({ to: own.address, external_id: "b" }), /1 BTC is frozen/);
await account.unfreezeCoin({ outpoint });
await assert.rejects(account.consolidate({ max_fee_rate: "5", external_id: "c" }), /needs two coins/);
await assert.rejects(account.sendAll({ to: own.address, external_id: "d".repeat(253) }), /at most 252 characters/);
const everything = await account.sendAll({ to: own.address, external_id: "d".repeat(252), fee_rate: "1" });
assert.deepEqual(everything.map((each) => each.data.amount), ["0.9999989"]);
assert.deepEqual([await vault.transfers(), await vault.deposits()], [[], []]);
assert.equal((await account.estimateRescan({ from_block: 3 })).next_block, 3);
await assert.rejects(account.cancelRescan(), /no unfinished rescan/);
assert.equal((await account.rescan({ from_block: 2 })).next_block, 2);
