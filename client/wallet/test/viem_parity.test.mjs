// With an ordinary key behind them, the adapters sign exactly what viem's own account signs.
import assert from "node:assert/strict";
import { hash } from "node:crypto";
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
const provider = toEip1193Provider(wallet, [{ chain: { id: 1 }, transport: custom({ request: assert.fail }) }]);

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
  const types = { Order: [{ name: "prices", type: "int256[]" }] };
  const order = (price) => ({ domain: {}, types, primaryType: "Order", message: { prices: [price] } });
  const params = (text) => [address, JSON.stringify(order(null)).replace("null", text)];
  const sign = (text) => provider.request({ method: "eth_signTypedData_v4", params: params(text) });
  const [largest, rounded] = [2n ** 53n - 1n, 2n ** 53n + 1n];
  assert.equal(await sign(`${largest}`), await reference.signTypedData(order(largest)));
  assert.equal(await sign(`"${rounded}"`), await reference.signTypedData(order(rounded)));
  for (const text of [`${rounded}`, `-${rounded}`, "1.5"]) await assert.rejects(sign(text), { code: -32602 });
});

// Equal deterministic signatures imply an equal hash and an equal signer. WALLET_SEED selects other cases.
const SEED = process.env.WALLET_SEED ?? "1";
const CASES = 100;
let draws = 0;
const hex = (size) => `0x${hash("shake256", `${SEED}/${draws++}`, { outputLength: size })}`;
const below = (limit) => Number(hex(4)) % limit;
const pick = (...values) => values[below(values.length)];
const list = (make, least = 0) => Array.from({ length: least + below(3) }, make);
const uint = (bits) => pick(0n, 127n, 128n, 2n ** BigInt(bits) - 1n, BigInt(hex(1 + below(bits / 8))));
const some = (fields) => Object.fromEntries(Object.entries(fields).filter(() => below(4)));
const authorization = () => ({
  [pick("address", "contractAddress")]: hex(20),
  chainId: Number(uint(48)),
  nonce: Number(uint(48)),
});

async function transaction() {
  const accessList = list(() => ({ address: hex(20), storageKeys: list(() => hex(32)) }));
  const tip = uint(64);
  const caps = { maxFeePerGas: tip + uint(64), ...some({ maxPriorityFeePerGas: tip, accessList }) };
  const blobs = { maxFeePerBlobGas: uint(64), blobVersionedHashes: list(() => `0x01${hex(31).slice(2)}`, 1) };
  const authorizations = () => Promise.all(list(() => reference.signAuthorization(authorization()), 1));
  const [type, fields] = pick(
    ["legacy", () => ({ gasPrice: uint(64), chainId: pick(undefined, 1, 2 ** 40) })],
    ["eip2930", () => ({ gasPrice: uint(64), accessList })],
    ["eip1559", () => caps],
    ["eip4844", () => ({ ...caps, ...blobs, to: hex(20) })],
    ["eip7702", async () => ({ ...caps, authorizationList: await authorizations() })],
  );
  const common = { to: hex(20), nonce: Number(uint(48)), gas: uint(64), value: uint(256), data: hex(below(300)) };
  return { chainId: 1 + Number(uint(48)), ...some(common), ...pick({}, { type }), ...(await fields()) };
}

function typedData() {
  const types = {};
  // Each of these functions returns the name of a type, and a function that makes a value of that type.
  function struct(depth) {
    const fields = list((_, k) => [`field${k}`, ...member(depth)], 1);
    const typeName = `${pick("Order", "Item", "Zone")}${Object.keys(types).length}`;
    types[typeName] = fields.map(([name, type]) => ({ name, type }));
    return [typeName, () => Object.fromEntries(fields.map(([name, , make]) => [name, make()]))];
  }
  function array(depth) {
    const [type, make] = member(depth);
    return pick([`${type}[]`, () => list(make)], [`${type}[2]`, () => [make(), make()]]);
  }
  function member(depth) {
    if (depth && below(2)) return pick(struct, array)(depth - 1);
    const size = 1 + below(32);
    return pick(
      [`uint${8 * size}`, () => uint(8 * size)],
      [`int${8 * size}`, () => BigInt.asIntN(8 * size, uint(8 * size))],
      [`bytes${size}`, () => hex(size)],
      ["bytes", () => hex(below(70))],
      ["address", () => hex(20)],
      ["bool", () => pick(true, false)],
      ["string", () => pick("", "0x12", "9007199254740993", 'e\u0301 "\0 \u{1f511}')],
    );
  }
  const [primaryType, make] = struct(3);
  const domain = some({ name: "Shop", version: "2", chainId: 1, verifyingContract: hex(20), salt: hex(32) });
  return { domain, types, primaryType, message: make() };
}

const toJson = (value) => JSON.stringify(value, (_, each) => (typeof each === "bigint" ? `${each}` : each));
const generators = { signTransaction: transaction, signTypedData: typedData, signAuthorization: authorization };
for (const [method, generate] of Object.entries(generators)) {
  test(`${method} signs generated input alike`, async () => {
    for (let k = 0; k < CASES; k++) {
      const input = await generate();
      assert.deepEqual(await account[method](input), await reference[method](input), toJson(input));
    }
  });
}

test("the provider signs generated typed data alike", async () => {
  for (const data of Array.from({ length: CASES }, typedData)) {
    const signature = await provider.request({ method: "eth_signTypedData_v4", params: [address, toJson(data)] });
    assert.equal(signature, await reference.signTypedData(data), toJson(data));
  }
});
