/** A holder's proof that it has its key share, as in mpc/share_proof.py. */
import { certificateHash } from "./certificate.js";
import { at } from "./collections.js";
import { type Bytes, concat, taggedHash, u8, u16 } from "./encoding.js";
import { type KeyShare, secretShare } from "./keyshare.js";
import { prove } from "./pop.js";

export function proveShare(share: KeyShare, message: Bytes): Bytes {
  const { curve } = at(share.statement.curves, 0);
  const context = taggedHash("quorate/share-proof/v1", certificateHash(share.statement), message);
  // As in RFC 8032, the nonce follows from the secret and all that is signed (R23).
  const inputs = [at(share.secretShares, 0), context, u16(share.index)];
  const halves = [0, 1].map((half) => taggedHash("quorate/share-proof-nonce/v1", u8(half), ...inputs));
  const nonce = curve.scalarFromUniform(concat(...halves));
  return prove(curve, context, share.index, secretShare(share, curve), nonce);
}
