/** Key export: holders seal their shares for one recipient (protocol.md, "Export"; R19). */
import { certificateHash, type Statement } from "./certificate.js";
import { type Bytes, concat, EMPTY, encodeFields, split, u16 } from "./encoding.js";
import { MpcError, ProtocolAbort } from "./errors.js";
import { type KeyShare, matchesStatement, secretShare } from "./keyshare.js";
import { lagrangeCoefficient } from "./polynomial.js";
import type { Bodies } from "./protocol.js";
import { seal, unseal } from "./sealing.js";

export const EXPORT = "export/1";

function sealingContext(digest: Bytes, statement: Statement, index: number): Bytes {
  const { domain, curves } = statement.context;
  const names = curves.map(({ name }) => name);
  return encodeFields("quorate/export/v1", domain, digest, certificateHash(statement), u16(index), ...names);
}

export function sealShares(digest: Bytes, share: KeyShare, recipient: Bytes, ephemeral: Bytes): Bytes {
  const context = sealingContext(digest, share.statement, share.index);
  return seal(concat(...share.secretShares), recipient, context, ephemeral);
}

/** Return the root private key of each curve. */
export function openExport(digest: Bytes, statement: Statement, privateKey: Bytes, sealed: Bodies): bigint[] {
  const shares = [...sealed].map(([index, message]) => {
    const plaintext = unseal(message, privateKey, sealingContext(digest, statement, index)) ?? EMPTY;
    const share = { index, statement, secretShares: split(plaintext, 32) };
    if (plaintext.length !== 32 * statement.curves.length || !matchesStatement(share)) {
      throw new ProtocolAbort(index, "bad_share", "the exported share does not match the certificate");
    }
    return share;
  });
  return statement.curves.map(({ curve, rootKey }) => {
    const weight = (share: KeyShare) => lagrangeCoefficient(curve, [...sealed.keys()], share.index);
    const root = curve.scalarSum(shares.map((share) => secretShare(share, curve) * weight(share)));
    if (!curve.baseMultiply(root).equals(rootKey)) {
      throw new MpcError("invalid_certificate", "the shares do not add up to the root key");
    }
    return root;
  });
}
