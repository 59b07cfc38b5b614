/** The operations on secp256k1 that only ECDSA needs. */
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { type Point, SECP256K1 } from "./curves.js";
import { type Bytes, concat, u8 } from "./encoding.js";
import { attempt } from "./errors.js";

const { Fp } = secp256k1.Point;
const ROOT_OF_MINUS_3 = Fp.pow(Fp.neg(3n), (Fp.ORDER + 1n) / 4n);
const HALF = Fp.inv(2n);

export const diffieHellman = (scalar: bigint, point: Point): Bytes =>
  sha256(point.multiply(scalar).toBytes());
export const residue = (data: Bytes) => SECP256K1.reduce(SECP256K1.decodeInt(data));

/** Map 64 bytes to a point with an unknown logarithm: x is XSwiftEC of BIP 324, and y has the parity of t. */
export function pointFromUniform(data: Bytes): Point {
  const u = Fp.create(SECP256K1.decodeInt(data.subarray(0, 32))) || 1n;
  const givenT = Fp.create(SECP256K1.decodeInt(data.subarray(32)));
  const lift = (x: bigint) =>
    SECP256K1.parsePoint(concat(u8(2 + Number(givenT & 1n)), Fp.toBytes(Fp.create(x))));
  let t = givenT || 1n;
  if (Fp.create(u ** 3n + t * t + 7n) === 0n) t = Fp.add(t, t);
  const X = Fp.div(Fp.create(u ** 3n + 7n - t * t), Fp.add(t, t));
  const Y = Fp.div(Fp.add(X, t), Fp.mul(ROOT_OF_MINUS_3, u));
  const first = attempt(() => lift(u + 4n * Y * Y));
  if (first) return first;
  const ratio = Fp.div(X, Y);
  return attempt(() => lift((-ratio - u) * HALF)) ?? lift((ratio - u) * HALF);
}
