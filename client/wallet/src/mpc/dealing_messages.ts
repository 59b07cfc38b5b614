/** The parsers of a dealing's four rounds (protocol.md, section 6, "Rounds"). Rooms use no share proofs. */
import { OFFER_SIZE } from "./base_ot.js";
import { at, without } from "./collections.js";
import type { Curve } from "./curves.js";
import { type Bytes, parseMessage, type Reader } from "./encoding.js";
import { attempt, EncodingError, ProtocolAbort } from "./errors.js";
import { OVERHEAD } from "./sealing.js";
import { dealerIndices, KEYGEN, receiverIndices, type SessionContext } from "./session.js";

export const PREPARED = 1;
export const COMPLAINT = 2;
const MAX_NOTES = 64 * 1024;

export type Hello = ReturnType<typeof parseHello>;
export type Deal = ReturnType<typeof parseDeal>;
export type Signed = { sender: number; echo: Bytes; signature: Bytes };
export type Complaint = { sender: number; echo: Bytes; accused: number; revealedKey: Bytes };

export function parseHello(context: SessionContext, sender: number, body: Bytes) {
  const receives = receiverIndices(context).includes(sender);
  return parseMessage(sender, body, (reader) => {
    const echo = reader.fixed(32);
    reader.version();
    return {
      sender,
      echo,
      nonce: reader.fixed(32),
      commitment: reader.fixed(dealerIndices(context).includes(sender) ? 32 : 0),
      sessionKeys: reader.vector(receives ? without(dealerIndices(context), sender).length : 0, 32),
      notes: reader.variable(MAX_NOTES),
      pairSetup: reader.fixed(receives && context.pairSetup ? 33 : 0),
    };
  });
}

export function parseDeal(context: SessionContext, sender: number, body: Bytes) {
  const deals = dealerIndices(context).includes(sender);
  const pairs = context.pairSetup && receiverIndices(context).includes(sender);
  const recipients = without(receiverIndices(context), sender).length;
  return parseMessage(sender, body, (reader) => ({
    sender,
    echo: reader.fixed(32),
    entropy: reader.fixed(context.protocol === KEYGEN ? 32 : 0),
    salt: reader.fixed(deals ? 32 : 0),
    curves: deals ? context.curves.map((curve) => readCurveDeal(reader, context, sender, curve)) : [],
    sealedShares: reader.vector(deals ? recipients : 0, OVERHEAD + 32 * context.curves.length),
    pairSetup: reader.fixed(pairs ? recipients * OFFER_SIZE : 0),
  }));
}

function readCurveDeal(reader: Reader, context: SessionContext, sender: number, curve: Curve) {
  // One more point would raise the threshold.
  if (reader.u16() !== context.threshold) {
    throw new ProtocolAbort(sender, "commitment_length", "the commitment does not have t points");
  }
  const encoded = reader.vector(context.threshold, curve.pointSize);
  const commitment = attempt(() => encoded.map((point) => curve.parsePoint(point)));
  if (!commitment) throw new ProtocolAbort(sender, "invalid_point", "the commitment has an invalid point");
  return { curve, commitment, proof: reader.fixed(context.protocol === KEYGEN ? curve.pointSize + 32 : 0) };
}

export function parsePrepared(context: SessionContext, sender: number, body: Bytes): Signed | Complaint {
  return parseMessage(sender, body, (reader) => {
    const [echo, kind] = [reader.fixed(32), reader.u8()];
    if (kind === PREPARED) return { sender, echo, signature: reader.fixed(64) };
    if (kind !== COMPLAINT) throw new EncodingError("the kind of message is unknown");
    const accused = reader.u16();
    if (
      !receiverIndices(context).includes(sender) ||
      !without(dealerIndices(context), sender).includes(accused)
    ) {
      throw new EncodingError("the accused participant dealt no share to the accuser");
    }
    return { sender, echo, accused, revealedKey: reader.fixed(32) };
  });
}

export function parseActivated(_context: SessionContext, sender: number, body: Bytes): Signed {
  return parseMessage(sender, body, (reader) => ({
    sender,
    echo: reader.fixed(32),
    signature: reader.fixed(64),
  }));
}

export function sessionKeyFor(context: SessionContext, hello: Hello, dealer: number): Bytes {
  return at(hello.sessionKeys, without(dealerIndices(context), hello.sender).indexOf(dealer));
}
