// The cancellation of a Sign request that waits for its holders.
import assert from "node:assert/strict";
import { Ended, evmAddress, Quorate } from "quorate-client";
import { serializeTransaction } from "viem";

const env = process.env as Record<string, string>;
const quorate = new Quorate({ url: env.QUORATE_URL, key: env.API_SECRET, responseKey: env.RESPONSE_KEY });
const vault = await quorate.vault("Treasury", { xpub: env.VAULT_XPUB });

const fees = { gas: 21_000n, maxFeePerGas: 10n ** 10n, maxPriorityFeePerGas: 10n ** 9n };
const evm = serializeTransaction({ chainId: 1, nonce: 0, to: evmAddress(env.VAULT_XPUB, 2), value: 5n, ...fees });
const request = await vault.sign({ evm, path: "m/44/60/0/0/8" });
assert.equal((await request.cancel()).data.state, "Cancelled");
await assert.rejects(request.wait(60_000), Ended);
