/** The sum of the last round's messages, released only as a valid signature (protocol.md, "Result"). */
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { at } from "./collections.js";
import { SECP256K1 as curve, type Point } from "./curves.js";
import { type Bytes, concat, equal, parseMessage, type Reader, u8 } from "./encoding.js";
import { attempt, ProtocolAbort } from "./errors.js";
import type { Bodies } from "./protocol.js";
import type { Signature } from "./signing.js";

function readPartial(reader: Reader) {
  return { R: curve.readPoint(reader).toBytes(), w: curve.readScalar(reader), u: curve.readScalar(reader) };
}

export function combine(items: { message: Bytes; key: Point }[], bodies: Bodies): Signature[] {
  const parsed = [...bodies].map(([index, body]) =>
    parseMessage(index, body, (reader) => items.map(() => readPartial(reader))),
  );
  return items.map(({ message, key }, k) => {
    const partials = parsed.map((ofSigner) => at(ofSigner, k));
    const { R } = at(partials, 0);
    if (!partials.every((partial) => equal(partial.R, R))) {
      throw new ProtocolAbort(0, "nonce_mismatch", "the signers used different nonce points");
    }
    const x = curve.decodeInt(R.subarray(1));
    const numerator = curve.scalarSum(partials.map(({ w }) => w));
    const denominator = curve.scalarSum(partials.map(({ u }) => u));
    if (!curve.reduce(x) || !numerator || !denominator) {
      throw new ProtocolAbort(0, "degenerate_signature", "r, s or the denominator of s is 0");
    }
    const s = curve.reduce(numerator * curve.invert(denominator));
    const isHigh = s > curve.order / 2n;
    // Bit 0 is the parity of R's y, and bit 1 says that R's x is not below the order (SEC 1, 4.1.6).
    const recoveryId = ((at(R, 0) & 1) ^ Number(isHigh)) | (Number(x >= curve.order) << 1);
    const signature = concat(curve.encodeInt(x), curve.encodeInt(isHigh ? -s : s));
    const recovered = attempt(() =>
      secp256k1.recoverPublicKey(concat(u8(recoveryId), signature), message, { prehash: false }),
    );
    if (!recovered || !equal(recovered, key.toBytes())) {
      throw new ProtocolAbort(0, "invalid_signature", "a signer did not follow the protocol");
    }
    return { signature, publicKey: recovered, recoveryId };
  });
}
