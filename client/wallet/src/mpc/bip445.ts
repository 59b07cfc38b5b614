/** FROST for BIP 340 signatures. The names of the algorithms and values are those of BIP 445. */
import { schnorr } from "@noble/curves/secp256k1.js";
import { xor } from "./bits.js";
import { resultOn } from "./certificate.js";
import { at, get } from "./collections.js";
import { SECP256K1 as curve, type Point } from "./curves.js";
import { type Bytes, concat, u8, u32, variable } from "./encoding.js";
import { requireParameter } from "./errors.js";
import type { FrostItem, FrostSession, PublicNonces } from "./frost.js";
import { secretShare } from "./keyshare.js";
import { lagrangeCoefficient } from "./polynomial.js";
import { residue } from "./secp256k1.js";
import type { Tweak } from "./signing.js";
import { derive } from "./xpub.js";

export const bip340Hash = (tag: string, ...parts: Bytes[]): Bytes => schnorr.utils.taggedHash(tag, ...parts);
export const xbytes = (point: Point) => point.toBytes().slice(1);
const cbytesExt = (point: Point) => (point.is0() ? new Uint8Array(33) : point.toBytes());
/** Return the factor, 1 or -1, that gives the point an even y. */
const parity = (point: Point) => (point.toBytes()[0] === 2 ? 1n : -1n);
const withSign = (point: Point, factor: bigint) => (factor < 0n ? point.negate() : point);

/** Run ApplyTweak for each tweak. `offset` is the plain tweak that has already led to `key`. */
export function tweakedKey(key: Point, tweaks: Tweak[], offset = 0n) {
  let [Q, gacc, tacc] = [key, 1n, offset];
  for (const { scalar, xOnly } of tweaks) {
    const [g, t] = [xOnly ? parity(Q) : 1n, curve.decodeInt(scalar)];
    [Q, gacc, tacc] = [withSign(Q, g).add(curve.baseMultiply(t)), g * gacc, curve.reduce(t + g * tacc)];
    requireParameter(scalar.length === 32 && t < curve.order && !Q.is0(), "a tweak is invalid");
  }
  return { Q, gacc, tacc };
}

export const bip340Item: FrostItem = ({ share, indices }, { message, path, tweaks }, rand, extraIn) => {
  const result = resultOn(share.statement, curve);
  const { key, offset } = derive(result, path);
  const { Q, gacc, tacc } = tweakedKey(key, tweaks, offset);
  const [publicKey, secret] = [xbytes(Q), secretShare(share, curve)];
  const pubshare = (index: number) => at(result.publicShares, index - 1);
  // NonceGen. The message's length has 8 bytes.
  const nonceInput = concat(
    xor(curve.encodeInt(secret), bip340Hash("BIP0445/aux", rand)),
    concat(u8(33), pubshare(share.index).toBytes(), u8(32), publicKey),
    concat(u8(1), u32(0), variable(message), variable(extraIn)),
  );
  const nonceGen = (i: number) => curve.parseScalar(bip340Hash("BIP0445/nonce", nonceInput, u8(i)));
  const [k1, k2] = [nonceGen(0), nonceGen(1)];

  function sign(nonces: PublicNonces): FrostSession {
    // NonceAgg and GetSessionValues.
    const R1 = curve.sum([...nonces.values()].map((nonce) => nonce.hiding));
    const R2 = curve.sum([...nonces.values()].map((nonce) => nonce.binding));
    const ids = indices.map((index) => u32(index - 1));
    const b = residue(
      bip340Hash("BIP0445/noncecoef", ...ids, cbytesExt(R1), cbytesExt(R2), publicKey, message),
    );
    const total = R1.add(R2.multiplyUnsafe(b));
    const R = total.is0() ? curve.baseMultiply(1n) : total;
    const e = residue(bip340Hash("BIP0340/challenge", xbytes(R), publicKey, message));
    const factor = (index: number) =>
      curve.reduce(e * lagrangeCoefficient(curve, indices, index) * parity(Q) * gacc);
    // Sign, PartialSigVerifyInternal and PartialSigAgg.
    return {
      publicKey,
      ownPartial: curve.reduce(parity(R) * (k1 + b * k2) + factor(share.index) * secret),
      expectedPartial(index) {
        const { hiding, binding } = get(nonces, index);
        const nonce = withSign(hiding.add(binding.multiplyUnsafe(b)), parity(R));
        return nonce.add(pubshare(index).multiplyUnsafe(factor(index)));
      },
      aggregate(sum) {
        const signature = concat(xbytes(R), curve.encodeInt(sum + e * parity(Q) * tacc));
        return schnorr.verify(signature, message, publicKey) ? signature : undefined;
      },
    };
  }
  return { pubnonce: [k1, k2].map(curve.baseMultiply), sign };
};
