/** An EVM wallet as a viem account. */
import {
  bytesToHex,
  getAddress,
  type Hex,
  hashTypedData,
  hexToBytes,
  keccak256,
  type LocalAccount,
  serializeSignature,
  serializeTransaction,
} from "viem";
import { toAccount } from "viem/accounts";
import { hashAuthorization } from "viem/utils";
import type { Wallet } from "../client.js";
import { requireArgument } from "../errors.js";
import type { Signature } from "../mpc/signing.js";
import type { CallOptions } from "../types.js";

function toViemSignature({ signature, recoveryId }: Signature) {
  const [r, s] = [bytesToHex(signature.subarray(0, 32)), bytesToHex(signature.subarray(32))];
  return { r, s, yParity: recoveryId, v: BigInt(27 + recoveryId) };
}

/** viem's own parser pads half a byte, and drops the first two digits if the prefix is missing. */
function toBytes(raw: Hex | Uint8Array): Uint8Array {
  if (typeof raw !== "string") return raw;
  requireArgument(/^0x([0-9a-fA-F]{2})*$/.test(raw), "Hex data must start with 0x, and have whole bytes.");
  return hexToBytes(raw);
}

/**
 * Return an account that signs messages, typed data, transactions, EIP-7702 authorizations and hashes,
 * without a prompt. `options` apply to every signature.
 */
export function toViemAccount(wallet: Wallet, options?: CallOptions): LocalAccount {
  requireArgument(wallet.chain === "evm", `A viem account needs an evm wallet, not ${wallet.chain}.`);
  const signHash = async (hash: Hex) => toViemSignature(await wallet.signDigest(toBytes(hash), options));
  return toAccount({
    address: getAddress(wallet.address),
    sign: async ({ hash }) => serializeSignature(await signHash(hash)),
    signTypedData: async (data) => serializeSignature(await signHash(hashTypedData(data))),
    async signMessage({ message }) {
      const content = typeof message === "string" ? message : toBytes(message.raw);
      return serializeSignature(toViemSignature(await wallet.signMessage(content, options)));
    },
    async signAuthorization(request) {
      const { chainId, nonce } = request;
      const authorization = { address: request.contractAddress ?? request.address, chainId, nonce };
      return { ...authorization, ...(await signHash(hashAuthorization(authorization))) };
    },
    async signTransaction(transaction, settings) {
      const serialize = settings?.serializer ?? serializeTransaction;
      // EIP-4844: the signature does not cover the blobs that travel beside a transaction. viem takes
      // every transaction that has `sidecars` and no `type` for a blob transaction.
      const hasBlobs = transaction.blobs || transaction.sidecars;
      const signed = hasBlobs ? ({ ...transaction, sidecars: false } as typeof transaction) : transaction;
      const unsigned = await serialize(signed);
      return serialize(transaction, await signHash(keccak256(unsigned)));
    },
  });
}
