/** The rules in which a key generation and a reshare differ (protocol.md, section 6). */
import { certificateHash, resultOn, type Statement } from "./certificate.js";
import { at, get } from "./collections.js";
import type { Curve, Point } from "./curves.js";
import type { Deal } from "./dealing_messages.js";
import { type Bytes, equal, taggedHash } from "./encoding.js";
import { ProtocolAbort, requireParameter } from "./errors.js";
import { lagrangeCoefficient } from "./polynomial.js";
import { isValid } from "./pop.js";
import { RESHARE, receiverIndices, type SessionContext } from "./session.js";

export interface Rules {
  checkDeal(ssid: Bytes, deal: Deal): void;
  /** Return the factor of a dealer's polynomial in the sum. */
  weight(curve: Curve, dealer: number): bigint;
  chainCode(curve: Curve, root: Point, ssid: Bytes, deals: Deal[]): Bytes;
}

export function rulesOf(context: SessionContext, source: Statement | undefined): Rules {
  requireParameter(Boolean(source) === (context.protocol === RESHARE), "only a reshare has a source set");
  return source ? reshareRules(context, source) : KEYGEN_RULES;
}

const KEYGEN_RULES: Rules = {
  checkDeal(ssid, { sender, curves }) {
    if (
      !curves.every(({ curve, commitment, proof }) => isValid(curve, ssid, sender, at(commitment, 0), proof))
    ) {
      throw new ProtocolAbort(sender, "proof_of_possession", "the proof of possession is invalid");
    }
  },
  weight: () => 1n,
  chainCode(curve, _root, ssid, deals) {
    const entropy = taggedHash("quorate/entropy/v1", ...deals.map((deal) => deal.entropy));
    return taggedHash("quorate/chaincode/v1", curve.name, ssid, entropy);
  },
};

function reshareRules(context: SessionContext, source: Statement): Rules {
  checkSource(context, source);
  const sourceIndices = new Map(context.dealers.map((dealer) => [dealer.index, dealer.sourceIndex]));
  return {
    checkDeal(_ssid, { sender, curves }) {
      for (const { curve, commitment } of curves) {
        const certified = at(resultOn(source, curve).publicShares, get(sourceIndices, sender) - 1);
        if (!at(commitment, 0).equals(certified)) {
          throw new ProtocolAbort(sender, "foreign_constant", "the dealer did not deal its certified share");
        }
      }
    },
    weight: (curve, dealer) =>
      lagrangeCoefficient(curve, [...sourceIndices.values()], get(sourceIndices, dealer)),
    chainCode(curve, root) {
      const { rootKey, chainCode } = resultOn(source, curve);
      if (!root.equals(rootKey)) throw new ProtocolAbort(0, "root_changed", "the shares are of another key");
      return chainCode;
    },
  };
}

function checkSource(context: SessionContext, source: Statement): void {
  const previous = source.context;
  const curveNames = ({ curves }: SessionContext) => curves.map(({ name }) => name).join();
  requireParameter(
    equal(certificateHash(source), context.previousCertificateHash) &&
      previous.domain === context.domain &&
      curveNames(previous) === curveNames(context) &&
      context.dealers.length === previous.threshold,
    "the reshare does not fit its source set",
  );
  for (const { index, sourceIndex } of context.dealers) {
    const [dealer, holder] = [
      at(context.participants, index - 1),
      at(previous.participants, sourceIndex - 1),
    ];
    const isSame = dealer.nodeId === holder.nodeId && equal(dealer.verifyKey, holder.verifyKey);
    requireParameter(isSame && receiverIndices(previous).includes(sourceIndex), "a dealer is not a holder");
  }
}
