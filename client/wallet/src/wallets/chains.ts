/** Each chain's key path, address and message format, as in chains/wallet_chains.py (R3, R18). */
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { ripemd160 } from "@noble/hashes/legacy.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { keccak_256 } from "@noble/hashes/sha3.js";
import { base58, bech32, bech32m, createBase58check } from "@scure/base";
import { requireArgument } from "../errors.js";
import { bip340Hash, tweakedKey, xbytes } from "../mpc/bip445.js";
import { resultOn, type Statement } from "../mpc/certificate.js";
import { ED25519, SECP256K1 } from "../mpc/curves.js";
import { type Bytes, concat, toHex, u8, utf8 } from "../mpc/encoding.js";
import { residue } from "../mpc/secp256k1.js";
import { SIGN_BIP340, SIGN_ECDSA, SIGN_ED25519 } from "../mpc/signing.js";
import { derive } from "../mpc/xpub.js";
import type { Chain, WalletInfo } from "../types.js";
import type { State } from "../wire/wallet_state.js";
import { type ShareSet, statementOf } from "./records.js";

// Escaped as JSON, a message of this size still fits into a request of the wallet API.
const MAX_MESSAGE_BYTES = 32 * 1024;

export const CHAINS = {
  evm: { name: "EVM", addressType: "", curve: SECP256K1, protocol: SIGN_ECDSA, path: [44, 60, 0, 0, 0] },
  solana: { name: "SVM", addressType: "", curve: ED25519, protocol: SIGN_ED25519, path: [44, 501] },
  "bitcoin-taproot": {
    name: "BTC",
    addressType: "taproot",
    curve: SECP256K1,
    protocol: SIGN_BIP340,
    path: [86, 0, 0, 0, 0],
  },
  "bitcoin-segwit": {
    name: "BTC",
    addressType: "native_segwit",
    curve: SECP256K1,
    protocol: SIGN_ECDSA,
    path: [84, 0, 0, 0, 0],
  },
};

export const isChain = (name: unknown): name is Chain =>
  typeof name === "string" && Object.hasOwn(CHAINS, name);

export const findChain = (state: State) =>
  Object.keys(CHAINS)
    .filter(isChain)
    .find((chain) => CHAINS[chain].name === state.chain && CHAINS[chain].addressType === state.address_type);

export function describe({ id, chain }: { id: string; chain: Chain }, set: ShareSet): WalletInfo {
  const { publicKey } = walletKey(chain, statementOf(set));
  return { id, chain, publicKey, address: addressOf(chain, publicKey) };
}

export function walletKey(chain: Chain, statement: Statement) {
  const { curve, path } = CHAINS[chain];
  const { key, offset } = derive(resultOn(statement, curve), path);
  if (chain !== "bitcoin-taproot") return { path, offset, tweaks: [], publicKey: key.toBytes() };
  // BIP 86: an output key without a script tree.
  const tweaks = [{ scalar: bip340Hash("TapTweak", xbytes(key)), xOnly: true }];
  return { path, offset, tweaks, publicKey: xbytes(tweakedKey(key, tweaks).Q) };
}

export function addressOf(chain: Chain, publicKey: Bytes): string {
  if (chain === "solana") return base58.encode(publicKey);
  if (chain === "bitcoin-taproot") return bech32m.encode("bc", [1, ...bech32m.toWords(publicKey)]);
  if (chain === "bitcoin-segwit")
    return bech32.encode("bc", [0, ...bech32.toWords(ripemd160(sha256(publicKey)))]);
  const digits = toHex(keccak_256(secp256k1.Point.fromBytes(publicKey).toBytes(false).subarray(1))).slice(24);
  // EIP-55.
  const checksum = toHex(keccak_256(utf8(digits)));
  return `0x${digits.replace(/./g, (digit, k) => (checksum.charAt(k) >= "8" ? digit.toUpperCase() : digit))}`;
}

export function formatPrivateKey(chain: Chain, secret: bigint): string {
  const { curve, name } = CHAINS[chain];
  const encoded = curve.encodeInt(secret);
  return name === "BTC" ? createBase58check(sha256).encode(concat(u8(0x80), encoded, u8(1))) : toHex(encoded);
}

/** `content` is the protocol's input. The wallet signer computes it too, from `text` and `formatted`. */
export type Payload = { content: Bytes; text: string; formatted: boolean };

const inHex = (content: Bytes): Payload => ({ content, text: `0x${toHex(content)}`, formatted: true });

export function digestPayload(chain: Chain, digest: Bytes): Payload {
  requireArgument(chain !== "solana", "A Solana wallet signs whole messages. Use signMessage.");
  const isValid = digest instanceof Uint8Array && digest.length === 32 && residue(digest);
  requireArgument(isValid, "The digest must be a Uint8Array of 32 bytes, and must not be zero.");
  return inHex(digest);
}

export function messagePayload(chain: Chain, message: string | Bytes): Payload {
  requireArgument(CHAINS[chain].name !== "BTC", "A Bitcoin wallet signs only digests. Use signDigest.");
  const bytes = typeof message === "string" && message.isWellFormed() ? utf8(message) : message;
  requireArgument(bytes instanceof Uint8Array, "The message must be Unicode text or a Uint8Array.");
  requireArgument(
    bytes.length <= MAX_MESSAGE_BYTES,
    `The message must have at most ${MAX_MESSAGE_BYTES} bytes.`,
  );
  if (chain === "solana") return inHex(bytes);
  const content = keccak_256(concat(`\x19Ethereum Signed Message:\n${bytes.length}`, bytes));
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  // The wallet API carries only nonempty text in NFC without NUL. Other messages travel as their digest.
  const isText = text && text === text.normalize() && !text.includes("\0") && !text.includes("\ufffd");
  return isText ? { content, text, formatted: false } : inHex(content);
}
