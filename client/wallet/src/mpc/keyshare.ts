/** One holder's secret shares, one for each curve, with the statement that they belong to. */
import type { Statement } from "./certificate.js";
import { at } from "./collections.js";
import type { Curve } from "./curves.js";
import type { Bytes } from "./encoding.js";
import { attempt } from "./errors.js";

export interface KeyShare {
  index: number;
  statement: Statement;
  secretShares: Bytes[];
}

export function secretShare(share: KeyShare, curve: Curve): bigint {
  return curve.parseScalar(at(share.secretShares, share.statement.context.curves.indexOf(curve)));
}

export function matchesStatement(share: KeyShare): boolean {
  return share.statement.curves.every(({ curve, publicShares }) =>
    attempt(() => curve.baseMultiply(secretShare(share, curve)).equals(at(publicShares, share.index - 1))),
  );
}
