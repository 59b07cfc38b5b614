/** A dealer's Schnorr proof of its constant term, against rogue keys (protocol.md, section 6, "Rounds"). */
import type { Curve, Point } from "./curves.js";
import { type Bytes, concat, equal, taggedHash, u8, u16 } from "./encoding.js";
import { attempt } from "./errors.js";

function challenge(curve: Curve, ssid: Bytes, index: number, key: Point, commitment: Bytes): bigint {
  const fields = [ssid, u16(index), curve.name, key.toBytes(), commitment];
  const halves = [0, 1].map((half) => taggedHash("quorate/pop/v1", u8(half), ...fields));
  return curve.scalarFromUniform(concat(...halves));
}

export function prove(curve: Curve, ssid: Bytes, index: number, secret: bigint, nonce: bigint): Bytes {
  const commitment = curve.baseMultiply(nonce).toBytes();
  const factor = challenge(curve, ssid, index, curve.baseMultiply(secret), commitment);
  return concat(commitment, curve.encodeInt(nonce + factor * secret));
}

export function isValid(curve: Curve, ssid: Bytes, index: number, key: Point, proof: Bytes): boolean {
  const commitment = proof.subarray(0, curve.pointSize);
  const response = attempt(() => curve.parseScalar(proof.subarray(curve.pointSize)));
  if (!response) return false;
  const factor = challenge(curve, ssid, index, key, commitment);
  const expected = curve.baseMultiply(response).subtract(key.multiplyUnsafe(factor));
  return !expected.is0() && equal(expected.toBytes(), commitment);
}
