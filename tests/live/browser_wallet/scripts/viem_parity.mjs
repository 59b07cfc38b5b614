// With an ordinary key behind them, the adapters sign exactly what viem's own account signs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { toEip1193Provider } from "quorate-wallet/eip1193";
import { toViemAccount } from "quorate-wallet/viem";
import { custom, hexToBytes, toHex } from "viem";
import { privateKeyToAccount } from "viem/accounts";

const reference = privateKeyToAccount(`0x${"17".repeat(32)}`);
const { address } = reference;
async function signDigest(digest) {
  const bytes = hexToBytes(await reference.sign({ hash: toHex(digest) }));
  return { signature: bytes.subarray(0, 64), recoveryId: bytes[64] - 27 };
}
const wallet = { chain: "evm", address, signDigest };
const account = toViemAccount(wallet);

test("every kind of transaction is signed alike, with and without its type", async () => {
  const caps = { maxFeePerGas: 9n, maxPriorityFeePerGas: 2n };
  const blobs = { ...caps, maxFeePerBlobGas: 1n, blobVersionedHashes: [`0x${"01".repeat(32)}`] };
  const authorizationList = [await reference.signAuthorization({ address, chainId: 1, nonce: 1 })];
  for (const [type, fields] of [
    ["legacy", { gasPrice: 3n }],
    ["legacy", { gasPrice: 3n, chainId: undefined }],
    ["eip2930", { gasPrice: 3n, accessList: [{ address, storageKeys: [] }] }],
    ["eip1559", caps],
    ["eip4844", blobs],
    ["eip4844", { ...blobs, sidecars: [{ blob: "0x01", commitment: "0x02", proof: "0x03" }] }],
    ["eip7702", { ...caps, authorizationList }],
  ]) {
    const untyped = { chainId: 1, to: address, nonce: 4, gas: 21000n, value: 5n, ...fields };
    const expected = await reference.signTransaction({ ...untyped, type });
    for (const each of [untyped, { ...untyped, type }]) assert.equal(await account.signTransaction(each), expected);
  }
});

test("authorizations are signed alike", async () => {
  for (const name of ["address", "contractAddress"]) {
    const request = { [name]: address, chainId: 1, nonce: 3 };
    assert.deepEqual(await account.signAuthorization(request), await reference.signAuthorization(request));
  }
});

test("the provider signs a number in typed data exactly, or refuses it", async () => {
  const provider = toEip1193Provider(wallet, [{ chain: { id: 1 }, transport: custom({ request: assert.fail }) }]);
  const types = { Order: [{ name: "prices", type: "int256[]" }] };
  const order = (price) => ({ domain: {}, types, primaryType: "Order", message: { prices: [price] } });
  const params = (text) => [address, JSON.stringify(order(null)).replace("null", text)];
  const sign = (text) => provider.request({ method: "eth_signTypedData_v4", params: params(text) });
  const [largest, rounded] = [2n ** 53n - 1n, 2n ** 53n + 1n];
  assert.equal(await sign(`${largest}`), await reference.signTypedData(order(largest)));
  assert.equal(await sign(`"${rounded}"`), await reference.signTypedData(order(rounded)));
  for (const text of [`${rounded}`, `-${rounded}`, "1.5"]) await assert.rejects(sign(text), { code: -32602 });
});
