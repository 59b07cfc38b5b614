/** A payment of 0.1 coins with each chain's usual library. */
import * as kit from "@solana/kit";
import { getTransferSolInstruction } from "@solana-program/system";
import type { Wallet } from "quorate-wallet";
import { toSolanaSigner } from "quorate-wallet/solana";
import { toViemAccount } from "quorate-wallet/viem";
import { createWalletClient, getAddress, http, parseEther, publicActions } from "viem";
import { foundry } from "viem/chains";
import { post } from "./backend.ts";

export async function payEther(wallet: Wallet, recipient: string, signal: AbortSignal): Promise<string> {
  const account = toViemAccount(wallet, { signal });
  const client = createWalletClient({
    account,
    chain: foundry,
    transport: http("/api/evm"),
    pollingInterval: 200,
  });
  const hash = await client.sendTransaction({ to: getAddress(recipient), value: parseEther("0.1") });
  const { status } = await client.extend(publicActions).waitForTransactionReceipt({ hash });
  if (status !== "success") throw new Error(`Transaction ${hash} was reverted.`);
  return hash;
}

export async function paySol(wallet: Wallet, recipient: string, abortSignal: AbortSignal): Promise<string> {
  const source = toSolanaSigner(wallet);
  const transfer = getTransferSolInstruction({
    source,
    destination: kit.address(recipient),
    amount: 100_000_000n,
  });
  const lifetime = { blockhash: await post<kit.Blockhash>("blockhash"), lastValidBlockHeight: 0n };
  const message = kit.pipe(
    kit.createTransactionMessage({ version: 0 }),
    (draft) => kit.setTransactionMessageFeePayerSigner(source, draft),
    (draft) => kit.setTransactionMessageLifetimeUsingBlockhash(lifetime, draft),
    (draft) => kit.appendTransactionMessageInstruction(transfer, draft),
  );
  const signed = await kit.signTransactionMessageWithSigners(message, { abortSignal });
  await post("execute", { transaction: kit.getBase64EncodedWireTransaction(signed) });
  return kit.getSignatureFromTransaction(signed);
}
