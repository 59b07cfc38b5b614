/** A Solana wallet as a signer for @solana/kit. */
import type {
  Address,
  MessagePartialSigner,
  SignatureDictionary,
  TransactionPartialSigner,
} from "@solana/kit";
import type { Wallet } from "../client.js";
import { requireArgument } from "../errors.js";

export function toSolanaSigner(wallet: Wallet): MessagePartialSigner & TransactionPartialSigner {
  requireArgument(wallet.chain === "solana", `A Solana signer needs a solana wallet, not ${wallet.chain}.`);
  async function signAll(contents: ArrayLike<number>[], signal?: AbortSignal) {
    const signatures: SignatureDictionary[] = [];
    for (const content of contents) {
      const { signature } = await wallet.signMessage(Uint8Array.from(content), { signal });
      signatures.push({ [wallet.address]: signature } as SignatureDictionary);
    }
    return signatures;
  }
  return {
    address: wallet.address as Address,
    signMessages: (messages, config) =>
      signAll(
        messages.map(({ content }) => content),
        config?.abortSignal,
      ),
    signTransactions: (transactions, config) =>
      signAll(
        transactions.map(({ messageBytes }) => messageBytes),
        config?.abortSignal,
      ),
  };
}
