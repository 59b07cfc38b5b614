// The adapters with viem, anvil and @solana/kit. The example's test executes a Solana transaction.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as kit from "@solana/kit";
import { toEip1193Provider } from "quorate-wallet/eip1193";
import { toSolanaSigner } from "quorate-wallet/solana";
import { toViemAccount } from "quorate-wallet/viem";
import * as viem from "viem";
import { foundry } from "viem/chains";
import { device, noBackup } from "./devices.mjs";
import { startAnvil } from "./server/chains.ts";

const wallet = await device().createWallet({ chain: "evm", ...noBackup });
const [{ address }, to] = [wallet, `0x${"12".repeat(20)}`];

test("a viem account signs any message", async () => {
  for (const message of [
    " héllo\r\n",
    "",
    "e\u0301",
    "\ufeffa",
    "a\0b",
    "\x01".repeat(32768),
    { raw: "0xff00" },
  ]) {
    const signature = await toViemAccount(wallet).signMessage({ message });
    assert.ok(await viem.verifyMessage({ address, message, signature }));
  }
});

test("a viem account refuses malformed hex", async () => {
  const [account, invalid] = [toViemAccount(wallet), { code: "invalid_argument" }];
  for (const raw of ["abcd", "0x1"]) await assert.rejects(account.signMessage({ message: { raw } }), invalid);
  await assert.rejects(account.sign({ hash: `0x${"1".repeat(63)}` }), invalid);
});

test("the EIP-1193 provider pays, signs, switches chains and refuses the rest", async (context) => {
  const anvil = await startAnvil();
  context.after(anvil.stop);
  const transport = viem.http(anvil.url);
  await viem.createTestClient({ mode: "anvil", transport }).setBalance({ address, value: 10n ** 18n });
  const provider = toEip1193Provider(
    wallet,
    [foundry, { ...foundry, id: 5 }].map((chain) => ({ chain, transport })),
  );
  const events = [];
  for (const name of ["connect", "chainChanged"]) provider.on(name, (value) => events.push(value));
  const options = {
    account: address,
    chain: foundry,
    transport: viem.custom(provider),
    pollingInterval: 100,
  };
  const client = viem.createWalletClient(options).extend(viem.publicActions);
  assert.deepEqual(await client.requestAddresses(), [address]);
  const types = ["legacy", "eip2930", "eip1559"];
  const hashes = await Promise.all(types.map((type) => client.sendTransaction({ to, value: 7n, type })));
  for (const [k, hash] of hashes.entries())
    assert.equal((await client.waitForTransactionReceipt({ hash })).type, types[k]);
  assert.equal(await client.getBalance({ address: to }), 21n);
  assert.ok(
    await viem.verifyMessage({
      address,
      message: "hi",
      signature: await client.signMessage({ message: "hi" }),
    }),
  );
  const data = {
    domain: { name: "Shop", chainId: foundry.id },
    types: { Order: [{ name: "price", type: "uint256" }] },
    primaryType: "Order",
    message: { price: 2n ** 70n },
  };
  assert.ok(await viem.verifyTypedData({ ...data, address, signature: await client.signTypedData(data) }));

  const invalid = [
    { chainId: "0x1" },
    { value: 7 },
    { nonce: "0xffffffffffffffff" },
    { blobs: [] },
    { type: "0x4" },
    { data: "0x1" },
    { data: "0x01", input: "0x02" },
    { to: "", value: "0x1" },
    { to: undefined, value: "0x1" },
    { type: "0x0", accessList: [{ address: to, storageKeys: [] }] },
    { type: "0x1", maxFeePerGas: "0xffffffff" },
    { type: "0x2", gasPrice: "0x1" },
    { gasPrice: "0x1", maxPriorityFeePerGas: "0x1" },
  ];
  for (const [code, method, ...params] of [
    [4100, "personal_sign", "0x00", to],
    [4100, "eth_sendTransaction", { from: to }],
    [-32602, "eth_signTypedData_v4", address, "{"],
    [-32602, "personal_sign", "0x1", address],
    [4200, "eth_sign"],
    [4902, "wallet_switchEthereumChain", { chainId: "0x1" }],
    [-32601, "eth_nothing"],
    ...invalid.map((fields) => [-32602, "eth_sendTransaction", { to, ...fields }]),
  ])
    await context.test(`${method} refuses ${JSON.stringify(params)}`, () =>
      assert.rejects(provider.request({ method, params }), { code }),
    );
  await client.switchChain({ id: 5 });
  await assert.rejects(client.signTypedData(data), { code: -32602 });
  assert.deepEqual(events, [{ chainId: "0x7a69" }, "0x5"]);
});

test("a Solana signer signs messages, and each adapter refuses the other chain", async () => {
  const solana = await device().createWallet({ chain: "solana", ...noBackup });
  const [signer, message] = [toSolanaSigner(solana), kit.createSignableMessage("hello")];
  const [signatures] = await signer.signMessages([message]);
  const key = await kit.getPublicKeyFromAddress(signer.address);
  assert.ok(await kit.verifySignature(key, signatures[signer.address], message.content));
  await assert.rejects(signer.signMessages([message], { abortSignal: AbortSignal.abort() }), {
    code: "cancelled",
  });
  assert.throws(() => toSolanaSigner(wallet), { code: "invalid_argument" });
  assert.throws(() => toEip1193Provider(wallet, []), { code: "invalid_argument" });
  assert.throws(() => toViemAccount(solana), { code: "invalid_argument" });
});
