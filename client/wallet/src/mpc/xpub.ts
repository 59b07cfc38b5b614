/** Non-hardened child keys: BIP 32 and BIP32-Ed25519 (protocol.md, "Extended public keys"). */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256, sha512 } from "@noble/hashes/sha2.js";
import { createBase58check } from "@scure/base";
import type { CurveResult } from "./certificate.js";
import { memoized } from "./collections.js";
import { type Curve, SECP256K1 } from "./curves.js";
import { type Bytes, concat, u8, u32 } from "./encoding.js";
import { requireParameter } from "./errors.js";

const VERSION = 0x0488b21e;

/** Return the text "xpub..." of a root key. Its place in the tree is zero, and Ed25519 keys get a zero prefix. */
export function encodeRootKey({ curve, rootKey, chainCode }: CurveResult): string {
  const [place, prefix] = [new Uint8Array(9), new Uint8Array(33 - curve.pointSize)];
  return createBase58check(sha256).encode(concat(u32(VERSION), place, chainCode, prefix, rootKey.toBytes()));
}

function childTweak(curve: Curve, key: Bytes, chainCode: Bytes, step: number): [bigint, Bytes] {
  requireParameter(step < 2 ** 31, "a hardened child cannot be derived from a public key");
  if (curve === SECP256K1) {
    const digest = hmac(sha512, chainCode, concat(key, u32(step)));
    return [curve.parseScalar(digest.subarray(0, 32)), digest.subarray(32)];
  }
  const digest = (prefix: number) => hmac(sha512, chainCode, concat(u8(prefix), key, u32(step).reverse()));
  return [8n * curve.decodeInt(digest(2).subarray(0, 28)), digest(3).subarray(32)];
}

/** Return the key at `path`, and the offset that turns each share of the root key into a share of it. */
export function derive(root: CurveResult, path: number[]) {
  const children = childrenOf(root);
  const child = children.get(path.join()) ?? computeChild(root, path);
  children.set(path.join(), child);
  return child;
}

const childrenOf = memoized((_root: CurveResult) => new Map<string, ReturnType<typeof computeChild>>());

function computeChild({ curve, rootKey, chainCode }: CurveResult, path: number[]) {
  let child = { key: rootKey, offset: 0n, chainCode };
  for (const step of path) {
    const [tweak, nextCode] = childTweak(curve, child.key.toBytes(), child.chainCode, step);
    const key = child.key.add(curve.baseMultiply(tweak));
    child = { key, offset: curve.reduce(child.offset + tweak), chainCode: nextCode };
  }
  return child;
}
