/** One interface for both curves (protocol.md, section 6). BigInt arithmetic is not constant-time. */
import { invert, mod } from "@noble/curves/abstract/modular.js";
import { ed25519 } from "@noble/curves/ed25519.js";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { bytesToNumberBE, bytesToNumberLE, numberToBytesBE, numberToBytesLE } from "@noble/curves/utils.js";
import { sha512 } from "@noble/hashes/sha2.js";
import { type Bytes, concat, equal, type Reader } from "./encoding.js";
import { attempt, EncodingError } from "./errors.js";

export interface Point {
  add(other: Point): Point;
  subtract(other: Point): Point;
  negate(): Point;
  multiply(secret: bigint): Point;
  /** Multiply faster, in a time that reveals the scalar. */
  multiplyUnsafe(publicScalar: bigint): Point;
  precompute(window: number): Point;
  equals(other: Point): boolean;
  is0(): boolean;
  isTorsionFree(): boolean;
  toBytes(): Bytes;
}

export class Curve {
  readonly order: bigint;

  constructor(
    readonly name: string,
    readonly pointSize: number,
    private readonly littleEndian: boolean,
    private readonly group: {
      BASE: Point;
      ZERO: Point;
      Fn: { ORDER: bigint };
      fromBytes(data: Bytes): Point;
    },
  ) {
    this.order = group.Fn.ORDER;
  }

  reduce = (value: bigint) => mod(value, this.order);
  invert = (value: bigint) => invert(this.reduce(value), this.order);
  scalarSum = (values: bigint[]) => this.reduce(values.reduce((total, value) => total + value, 0n));
  sum = (points: Point[]) => points.reduce((total, point) => total.add(point), this.group.ZERO);
  /** Decode an integer without checking its range. */
  decodeInt = (data: Bytes) => (this.littleEndian ? bytesToNumberLE : bytesToNumberBE)(data);
  readPoint = (reader: Reader) => this.parsePoint(reader.fixed(this.pointSize));
  readScalar = (reader: Reader) => this.parseScalar(reader.fixed(32));

  encodeInt = (value: bigint): Bytes =>
    (this.littleEndian ? numberToBytesLE : numberToBytesBE)(this.reduce(value), 32);

  baseMultiply = (scalar: bigint): Point =>
    this.reduce(scalar) ? this.group.BASE.multiply(this.reduce(scalar)) : this.group.ZERO;

  parseScalar(data: Bytes): bigint {
    const value = data.length === 32 ? this.decodeInt(data) : 0n;
    if (!value || value >= this.order) throw new EncodingError("a scalar is not in [1, order - 1]");
    return value;
  }

  /** Return the specification's `uniform` of 64 bytes. */
  scalarFromUniform(data: Bytes): bigint {
    if (this.littleEndian) return this.parseScalar(this.encodeInt(this.decodeInt(data)));
    return attempt(() => this.parseScalar(data.subarray(0, 32))) ?? this.parseScalar(data.subarray(32));
  }

  parsePoint(data: Bytes): Point {
    const point = data.length === this.pointSize && attempt(() => this.group.fromBytes(data));
    if (!point || point.is0() || !point.isTorsionFree()) {
      throw new EncodingError(`a point is not in the prime-order group of ${this.name}`);
    }
    return point;
  }
}

export const SECP256K1 = new Curve("secp256k1", 33, false, secp256k1.Point);
export const ED25519 = new Curve("ed25519", 32, true, ed25519.Point);
export const CURVES = [SECP256K1, ED25519];

export const encodePoints = (points: Point[]) => concat(...points.map((point) => point.toBytes()));

/**
 * Verify an Ed25519 signature without the cofactor (RFC 8032, 5.1.7), as libsodium does. The library's own
 * verifier accepts more, so a peer could sign a certificate that no node would restore from a backup.
 */
export function isSigned(verifyKey: Bytes, message: Bytes, signature: Bytes): boolean {
  const key = attempt(() => ed25519.Point.fromBytes(verifyKey));
  const response = attempt(() => ED25519.parseScalar(signature.subarray(32)));
  if (!key || !response || key.isSmallOrder()) return false;
  const nonce = signature.subarray(0, 32);
  const challenge = ED25519.reduce(ED25519.decodeInt(sha512(concat(nonce, verifyKey, message))));
  const expected = ed25519.Point.BASE.multiplyUnsafe(response).subtract(key.multiplyUnsafe(challenge));
  return !expected.isSmallOrder() && equal(expected.toBytes(), nonce);
}
