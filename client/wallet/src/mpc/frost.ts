/** The two rounds of FROST that BIP 340 and Ed25519 share (protocol.md, "FROST"). */
import { at, byIndex, get } from "./collections.js";
import { type Curve, encodePoints, type Point } from "./curves.js";
import { type Bytes, concat, parseMessage, taggedHash, u16 } from "./encoding.js";
import { ProtocolAbort } from "./errors.js";
import { type Bodies, BROADCAST, checkEcho, checkSenders, type Random } from "./protocol.js";
import type { Signature, SigningItem, SigningMachine, SigningSession } from "./signing.js";

export type PublicNonces = ReadonlyMap<number, { hiding: Point; binding: Point }>;

/** One item's signature, once all public nonces are known. */
export interface FrostSession {
  publicKey: Bytes;
  ownPartial: bigint;
  /** Return the point that a signer's partial signature must be the logarithm of. */
  expectedPartial(index: number): Point;
  /** Return the signature for the sum of the partial signatures, if an ordinary verifier accepts it. */
  aggregate(sum: bigint): Bytes | undefined;
}

export type FrostItem = (
  session: SigningSession,
  item: SigningItem,
  rand: Bytes,
  extraIn: Bytes,
) => {
  pubnonce: Point[];
  sign(nonces: PublicNonces): FrostSession;
};

export function* frost(
  session: SigningSession,
  curve: Curve,
  startItem: FrostItem,
  random: Random,
): SigningMachine {
  const { indices, id } = session;
  function* broadcast(body: Bytes): Generator<Bodies, Bodies, Bodies> {
    const bodies = yield new Map([[BROADCAST, body]]);
    checkSenders(bodies, session.others);
    return byIndex(indices, (index) => bodies.get(index) ?? body);
  }

  const items = session.context.items.map((item, k) =>
    startItem(session, item, random(32), concat(id, u16(k))),
  );
  const first = yield* broadcast(encodePoints(items.flatMap((item) => item.pubnonce)));
  const nonces = byIndex(indices, (index) =>
    parseMessage(index, get(first, index), (reader) =>
      items.map(() => ({ hiding: curve.readPoint(reader), binding: curve.readPoint(reader) })),
    ),
  );
  const signed = items.map((item, k) => item.sign(byIndex(indices, (index) => at(get(nonces, index), k))));
  if (
    !signed.every((each) => curve.baseMultiply(each.ownPartial).equals(each.expectedPartial(session.index)))
  ) {
    throw new ProtocolAbort(0, "computation_fault", "this signer's own partial signature is invalid");
  }

  const echo = taggedHash("quorate/frost-echo/v1", id, ...first.values());
  const second = yield* broadcast(concat(echo, ...signed.map((each) => curve.encodeInt(each.ownPartial))));
  const partials = byIndex(indices, (index) => {
    const fields = parseMessage(index, get(second, index), (reader) => reader.vector(1 + items.length, 32));
    checkEcho(index, at(fields, 0), echo);
    return fields.slice(1).map(curve.decodeInt);
  });
  return signed.map((each, k) =>
    aggregate(
      curve,
      each,
      byIndex(indices, (index) => at(get(partials, index), k)),
    ),
  );
}

function aggregate(curve: Curve, session: FrostSession, partials: Map<number, bigint>): Signature {
  const values = [...partials.values()];
  const signature =
    values.every((value) => value < curve.order) && session.aggregate(curve.scalarSum(values));
  if (signature) return { signature, publicKey: session.publicKey, recoveryId: 0 };
  for (const [index, partial] of partials) {
    if (partial >= curve.order || !curve.baseMultiply(partial).equals(session.expectedPartial(index))) {
      throw new ProtocolAbort(index, "bad_partial_signature", "the partial signature is invalid");
    }
  }
  throw new ProtocolAbort(0, "bad_signature", "every partial signature is valid, but their sum is invalid");
}
