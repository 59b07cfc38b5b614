/** The secrets that follow from a participant's two seeds (protocol.md, section 6, "Randomness"; R23). */
import { hmac } from "@noble/hashes/hmac.js";
import { sha512 } from "@noble/hashes/sha2.js";
import { range } from "./collections.js";
import { type Bytes, EMPTY, encodeFields, type Field, u16 } from "./encoding.js";
import { KEYGEN, type SessionContext } from "./session.js";

export function derive(seed: Bytes, label: string, ...fields: Field[]): Bytes {
  return hmac(sha512, seed, encodeFields(`quorate/dealing/${label}/v1`, ...fields));
}

export const sessionKey = (seed: Bytes, dealer: number) =>
  derive(seed, "session-key", u16(dealer)).slice(0, 32);
export const pairSeed = (seed: Bytes) => derive(seed, "pair-setup").slice(0, 32);

/** Return a dealer's polynomials and random values. `constants` are its shares in a reshare. */
export function drawDeal(context: SessionContext, seed: Bytes, constants: Bytes[]) {
  const curves = context.curves.map((curve, position) => {
    const coefficients = range(context.threshold).map((k) =>
      curve.scalarFromUniform(derive(seed, "coefficient", curve.name, u16(k))),
    );
    if (constants[position]) coefficients[0] = curve.parseScalar(constants[position]);
    return { curve, coefficients, commitment: coefficients.map(curve.baseMultiply) };
  });
  const entropy = context.protocol === KEYGEN ? derive(seed, "entropy").slice(0, 32) : EMPTY;
  return { curves, entropy, salt: derive(seed, "salt").slice(0, 32) };
}
