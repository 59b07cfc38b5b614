/** The checks of a dealing's messages, and their blame (protocol.md, section 6, "Faults" and "Result"). */
import type { Statement } from "./certificate.js";
import { at, range, without } from "./collections.js";
import { encodePoints, isSigned, type Point } from "./curves.js";
import { type Complaint, type Deal, type Hello, type Signed, sessionKeyFor } from "./dealing_messages.js";
import type { Rules } from "./dealing_rules.js";
import { type Bytes, encodeFields, equal, parseRecord, taggedHash, toHex, u16 } from "./encoding.js";
import { attempt, ProtocolAbort } from "./errors.js";
import { evaluateCommitment } from "./polynomial.js";
import { publicKey, unseal } from "./sealing.js";
import { dealerIndices, receiverIndices, type SessionContext, sessionId, verifyKey } from "./session.js";

type Opening = { entropy: Bytes; salt: Bytes; curves: { commitment: Point[] }[] };

export function dealCommitment(
  context: SessionContext,
  index: number,
  { entropy, salt, curves }: Opening,
): Bytes {
  const points = curves.map(({ commitment }) => encodePoints(commitment));
  return taggedHash("quorate/deal-commitment/v1", sessionId(context), u16(index), entropy, salt, ...points);
}

export function checkOpening(context: SessionContext, hello: Hello, deal: Deal): void {
  if (!equal(dealCommitment(context, deal.sender, deal), hello.commitment)) {
    throw new ProtocolAbort(deal.sender, "commitment_opening", "the deal does not match its commitment");
  }
}

export function checkDistinct(deals: Deal[]): void {
  const seen = new Set<string>();
  for (const { sender, curves } of deals) {
    for (const constant of curves.map(({ commitment }) => toHex(at(commitment, 0).toBytes()))) {
      if (seen.has(constant))
        throw new ProtocolAbort(sender, "duplicate_commitment", "two dealers have the same secret");
      seen.add(constant);
    }
  }
}

export function deriveStatement(
  context: SessionContext,
  rules: Rules,
  ssid: Bytes,
  messages: Deal[],
): Statement {
  const deals = dealerIndices(context).map((index) => at(messages, index - 1));
  const curves = context.curves.map((curve, position) => {
    const term = (deal: Deal, k: number) =>
      at(at(deal.curves, position).commitment, k).multiplyUnsafe(rules.weight(curve, deal.sender));
    const total = range(context.threshold).map((k) => curve.sum(deals.map((deal) => term(deal, k))));
    const publicShares = receiverIndices(context).map((index) => evaluateCommitment(total, index));
    if ([...total, ...publicShares].some((point) => point.is0())) {
      throw new ProtocolAbort(0, "degenerate_sum", "a coefficient or a public share is the identity element");
    }
    const rootKey = at(total, 0);
    return { curve, rootKey, publicShares, chainCode: rules.chainCode(curve, rootKey, ssid, deals) };
  });
  const pairSetupHash = taggedHash("quorate/pair-setup/v1", ...messages.map((deal) => deal.pairSetup));
  return { context, ssid, curves, pairSetupHash };
}

export function sealingContext(ssid: Bytes, dealer: number, recipient: number): Bytes {
  return encodeFields("quorate/sealed-share/v1", ssid, u16(dealer), u16(recipient));
}

/** Return the recipient's shares, or undefined unless they decrypt and pass Feldman's check. */
export function openShares(context: SessionContext, ssid: Bytes, deal: Deal, recipient: number, key: Bytes) {
  const sealed = at(deal.sealedShares, without(receiverIndices(context), deal.sender).indexOf(recipient));
  const plaintext = unseal(sealed, key, sealingContext(ssid, deal.sender, recipient));
  const shares =
    plaintext &&
    attempt(() =>
      parseRecord(plaintext, (reader) => context.curves.map((curve) => curve.readScalar(reader))),
    );
  const fit =
    shares &&
    deal.curves.every(({ curve, commitment }, position) =>
      curve.baseMultiply(at(shares, position)).equals(evaluateCommitment(commitment, recipient)),
    );
  return fit ? shares : undefined;
}

/** Judge a complaint from the accuser's hello and the accused dealer's deal (R22). */
export function blameForComplaint(context: SessionContext, hello: Hello, deal: Deal, complaint: Complaint) {
  const { sender, accused, revealedKey } = complaint;
  const isOwnKey = equal(publicKey(revealedKey), sessionKeyFor(context, hello, accused));
  return isOwnKey && !openShares(context, deal.echo, deal, sender, revealedKey)
    ? new ProtocolAbort(accused, "bad_share", "a share does not match the dealer's commitment")
    : new ProtocolAbort(sender, "false_complaint", "the complaint shows no invalid share");
}

export function checkSignatures(context: SessionContext, message: Bytes, answers: Signed[], code: string) {
  return answers.map(({ sender, signature }) => {
    if (!isSigned(verifyKey(context, sender), message, signature)) {
      throw new ProtocolAbort(sender, code, "the signature is not valid for this transcript");
    }
    return signature;
  });
}
