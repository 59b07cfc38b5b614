/** FROST(Ed25519, SHA-512). The section numbers are those of RFC 9591. */
import { sha512 } from "@noble/hashes/sha2.js";
import { resultOn } from "./certificate.js";
import { at, byIndex, get } from "./collections.js";
import { ED25519 as curve, encodePoints, isSigned } from "./curves.js";
import { type Bytes, concat, taggedHash } from "./encoding.js";
import { ProtocolAbort } from "./errors.js";
import type { FrostItem, FrostSession, PublicNonces } from "./frost.js";
import { secretShare } from "./keyshare.js";
import { lagrangeCoefficient } from "./polynomial.js";
import { derive } from "./xpub.js";

const hash = (label: string, ...parts: Bytes[]) => sha512(concat("FROST-ED25519-SHA512-v1", label, ...parts));
const identifier = (index: number) => curve.encodeInt(BigInt(index));

export const ed25519Item: FrostItem = ({ share, indices }, { message, path }, rand, extraIn) => {
  const result = resultOn(share.statement, curve);
  const { key, offset } = derive(result, path);
  const [publicKey, secret] = [key.toBytes(), secretShare(share, curve) + offset];
  // 4.1, with the further inputs of protocol.md, "FROST".
  const nonceGenerate = (name: string) => {
    const randomBytes = taggedHash("quorate/ed25519-nonce/v1", rand, name, extraIn, message);
    return curve.scalarFromUniform(hash("nonce", randomBytes, curve.encodeInt(secret)));
  };
  const [hiding, binding] = [nonceGenerate("hiding"), nonceGenerate("binding")];

  function sign(nonces: PublicNonces): FrostSession {
    // 4.3 and 4.4: the binding factors.
    const list = [...nonces].map(([index, nonce]) =>
      concat(identifier(index), encodePoints([nonce.hiding, nonce.binding])),
    );
    const prefix = concat(publicKey, hash("msg", message), hash("com", ...list));
    const rho = (index: number) => curve.scalarFromUniform(hash("rho", prefix, identifier(index)));
    // 4.5 and 4.6: the group commitment and the challenge.
    const commitments = byIndex(indices, (index) =>
      get(nonces, index).hiding.add(get(nonces, index).binding.multiplyUnsafe(rho(index))),
    );
    const R = curve.sum([...commitments.values()]);
    if (R.is0()) throw new ProtocolAbort(0, "point_at_infinity", "the nonces cancel out");
    const challenge = curve.scalarFromUniform(sha512(concat(R.toBytes(), publicKey, message)));
    const factor = (index: number) => curve.reduce(lagrangeCoefficient(curve, indices, index) * challenge);
    const publicShare = (index: number) => at(result.publicShares, index - 1).add(curve.baseMultiply(offset));
    // 5.2 to 5.4.
    return {
      publicKey,
      ownPartial: curve.reduce(hiding + binding * rho(share.index) + secret * factor(share.index)),
      expectedPartial: (index) =>
        get(commitments, index).add(publicShare(index).multiplyUnsafe(factor(index))),
      aggregate(sum) {
        const signature = concat(R.toBytes(), curve.encodeInt(sum));
        return isSigned(publicKey, message, signature) ? signature : undefined;
      },
    };
  }
  return { pubnonce: [hiding, binding].map(curve.baseMultiply), sign };
};
