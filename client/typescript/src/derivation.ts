/** Derivation of a vault's addresses from its root extended public key (BIP 32), without the coordinator. */

import { createHmac } from "node:crypto";

import { secp256k1 } from "@noble/curves/secp256k1.js";
import { ripemd160 } from "@noble/hashes/legacy.js";
import { keccak_256 } from "@noble/hashes/sha3.js";
import { bech32, createBase58check, hex } from "@scure/base";

import { NotVerified } from "./errors.js";
import { sha256 } from "./signing.js";

const { Point } = secp256k1;
const PARENT_PATH = [44, 60, 0, 0];
const BITCOIN_PREFIXES = new Map(
  Object.entries({ btc: "bc", "btc-test": "tb", "btc-testnet4": "tb", "btc-signet": "tb", "btc-regtest": "bcrt" }),
);
// A root key has the version of "xpub", and zeros for its depth, parent and child number.
const ROOT_PREFIX = "0488b21e" + "00".repeat(9);

type ExtendedKey = { point: typeof Point.BASE; chainCode: Uint8Array };

/** Return the address at m/44/60/0/0/`index` below the key that `quorate-signer keys` prints. */
export function evmAddress(xpub: string, index: number): `0x${string}` {
  return new Addresses(xpub).at(index) as `0x${string}`;
}

/** Return the P2WPKH address at m/84/0/0/0/`index`, or at m/84/1/0/0/`index` on a test network. */
export function bitcoinAddress(xpub: string, index: number, network = "btc"): string {
  return new Addresses(xpub, network).at(index);
}

/** The addresses of one root key: those on a Bitcoin network, or else its EVM addresses. */
export class Addresses {
  readonly #path = PARENT_PATH;
  readonly #prefix: string | undefined;
  readonly #parent: ExtendedKey;

  constructor(readonly xpub: string | undefined, network?: string) {
    if (network !== undefined) {
      this.#path = [84, network === "btc" ? 0 : 1, 0, 0];
      this.#prefix = BITCOIN_PREFIXES.get(network);
      if (!this.#prefix) throw new TypeError(`network must be one of ${[...BITCOIN_PREFIXES.keys()].join(", ")}`);
    }
    this.#parent = this.#path.reduce(deriveChild, parseRoot(xpub ?? ""));
  }

  on(network: string): Addresses {
    return new Addresses(this.xpub, network);
  }

  at(index: number): string {
    if (!isIndex(index)) throw new TypeError(`index must be a whole number below 2^31, not ${index}`);
    const { point } = deriveChild(this.#parent, index);
    if (this.#prefix) return bech32.encode(this.#prefix, [0, ...bech32.toWords(ripemd160(sha256(point.toBytes())))]);
    const key = point.toBytes(false).subarray(1);
    const digits = hex.encode(keccak_256(key)).slice(-40);
    const checksum = hex.encode(keccak_256(Buffer.from(digits))); // EIP-55
    return `0x${digits.replace(/[a-f]/g, (digit, at) => (checksum.charAt(at) >= "8" ? digit.toUpperCase() : digit))}`;
  }

  /** Throw `NotVerified` unless the key has this address and path at `index` (R3). */
  check(index: number, { address, path }: { address: string; path?: string }): void {
    const hasOtherPath = path !== undefined && path !== ["m", ...this.#path, index].join("/");
    if (!isIndex(index) || address !== this.at(index) || hasOtherPath) {
      throw new NotVerified(
        `The coordinator's address ${address} is not address ${index} of your extended public key.`,
        "Do not use it. Check that xpub belongs to this vault, and tell the coordinator's operator.",
      );
    }
  }
}

/** Throw unless a deposit address can be checked. */
export function requireXpub(addresses: Addresses | undefined): void {
  if (addresses) return;
  throw new TypeError(
    "A deposit address must be verified. Use quorate.vault(name, { xpub }) with the key that `quorate-signer keys` " +
      "prints on a holder's node, or { xpub: false } to trust the coordinator.",
  );
}

/** Return an allocated address. A response's signature does not cover its request, so a proxy could replay another. */
export function requireOwner<T extends { address: string; external_id: string }>(found: T, externalId: string): T {
  if (found.external_id === externalId) return found;
  throw new NotVerified(`The address ${found.address} belongs to another external_id.`, "Do not use it.");
}

function isIndex(index: number): boolean {
  return Number.isInteger(index) && index >= 0 && index < 2 ** 31;
}

function parseRoot(xpub: string): ExtendedKey {
  try {
    const data = createBase58check(sha256).decode(xpub);
    if (data.length === 78 && hex.encode(data).startsWith(ROOT_PREFIX)) {
      return { chainCode: data.subarray(13, 45), point: Point.fromBytes(data.subarray(45)) };
    }
  } catch {
    // The cause is dropped, because it could quote a private key that was pasted by mistake.
  }
  throw new TypeError("xpub must be the vault's secp256k1 root key, as `quorate-signer keys` prints it");
}

function deriveChild({ point, chainCode }: ExtendedKey, index: number): ExtendedKey {
  const step = Buffer.alloc(4);
  step.writeUInt32BE(index);
  const digest = createHmac("sha512", chainCode).update(point.toBytes(true)).update(step).digest();
  const offset = Point.BASE.multiply(BigInt(`0x${digest.toString("hex", 0, 32)}`));
  return { point: point.add(offset), chainCode: digest.subarray(32) };
}
