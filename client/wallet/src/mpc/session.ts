/** The parameters on which the participants of a dealing agree (protocol.md, section 6, "Session"). */
import { at, isAscending, isDistinct, range } from "./collections.js";
import { CURVES, type Curve, SECP256K1 } from "./curves.js";
import { type Bytes, concat, parseRecord, taggedHash, toHex, u8, u16, u32, variable } from "./encoding.js";
import { requireParameter } from "./errors.js";

export const KEYGEN = "keygen/1";
export const RESHARE = "reshare/1";
const MAX_PARTICIPANTS = 100;
const MAX_PAIRED = 32;

export interface Participant {
  index: number;
  nodeId: string;
  verifyKey: Bytes;
}

export interface SessionContext {
  domain: string;
  protocol: string;
  digest: Bytes;
  attempt: number;
  role: string;
  epoch: number;
  manifestHash: Bytes;
  previousCertificateHash: Bytes;
  threshold: number;
  participants: Participant[];
  curves: Curve[];
  dealers: { index: number; sourceIndex: number }[];
  pureDealers: number;
  pairSetup: number;
}

export const allIndices = (context: SessionContext) => range(context.participants.length, 1);
export const receiverIndices = (context: SessionContext) =>
  range(context.participants.length - context.pureDealers, 1);
export const verifyKey = (context: SessionContext, index: number) =>
  at(context.participants, index - 1).verifyKey;
export const sessionId = (context: SessionContext) =>
  taggedHash("quorate/session/v1", encodeContext(context));

export function dealerIndices(context: SessionContext): number[] {
  if (context.protocol === KEYGEN) return allIndices(context);
  return context.dealers.map(({ index }) => index).sort((left, right) => left - right);
}

export function encodeContext(context: SessionContext): Bytes {
  const { participants, curves, dealers } = context;
  return concat(
    concat(u8(1), variable(context.domain), variable(context.protocol), context.digest, u32(context.attempt)),
    concat(variable(context.role), u32(context.epoch), context.manifestHash),
    concat(variable(context.previousCertificateHash), u16(context.threshold), u16(participants.length)),
    ...participants.map((member) => concat(variable(member.nodeId), member.verifyKey)),
    concat(u8(curves.length), ...curves.map(({ name }) => variable(name)), u16(dealers.length)),
    ...dealers.map((dealer) => concat(u16(dealer.index), u16(dealer.sourceIndex))),
    concat(u16(context.pureDealers), u8(context.pairSetup)),
  );
}

export function parseContext(data: Bytes): SessionContext {
  const context = parseRecord(data, (reader) => {
    reader.version();
    return {
      domain: reader.text(64),
      protocol: reader.text(64),
      digest: reader.fixed(32),
      attempt: reader.u32(),
      role: reader.text(64),
      epoch: reader.u32(),
      manifestHash: reader.fixed(32),
      previousCertificateHash: reader.variable(32),
      threshold: reader.u16(),
      participants: range(reader.u16(), 1).map((index) => ({
        index,
        nodeId: reader.text(128),
        verifyKey: reader.fixed(32),
      })),
      curves: range(reader.u8()).map(() => curveNamed(reader.text(64))),
      dealers: range(reader.u16()).map(() => ({ index: reader.u16(), sourceIndex: reader.u16() })),
      pureDealers: reader.u16(),
      pairSetup: reader.u8(),
    };
  });
  checkRoster(context);
  checkDealers(context);
  return context;
}

function curveNamed(name: string): Curve {
  const curve = CURVES.find((each) => each.name === name);
  requireParameter(curve, "the curve must be secp256k1 or ed25519");
  return curve;
}

function checkRoster(context: SessionContext): void {
  const { participants, curves, threshold } = context;
  const holders = receiverIndices(context).length;
  const identities = participants.flatMap((member) => [member.nodeId, toHex(member.verifyKey)]);
  requireParameter(
    participants.length <= MAX_PARTICIPANTS && isDistinct(identities),
    "the roster is invalid",
  );
  requireParameter(threshold >= 2 && threshold <= holders, "the threshold must be between 2 and n");
  requireParameter(context.attempt >= 1, "attempts count from 1");
  const isOrdered = isAscending(curves.map((curve) => CURVES.indexOf(curve)));
  requireParameter(curves.length && isOrdered, "the curves are missing or out of order");
  const canPair = curves.includes(SECP256K1) && holders <= MAX_PAIRED;
  requireParameter(context.pairSetup <= Number(canPair), "this pairwise setup is not possible");
}

function checkDealers(context: SessionContext): void {
  const isReshare = context.protocol === RESHARE;
  requireParameter(isReshare || context.protocol === KEYGEN, "the protocol is not supported");
  const dealers = context.dealers.map(({ index }) => index);
  const pureDealers = allIndices(context).slice(receiverIndices(context).length);
  requireParameter(
    context.previousCertificateHash.length === (isReshare ? 32 : 0) &&
      Boolean(dealers.length) === isReshare &&
      isDistinct(dealers) &&
      isAscending([0, ...context.dealers.map(({ sourceIndex }) => sourceIndex)]) &&
      dealers.every((index) => allIndices(context).includes(index)) &&
      pureDealers.every((index) => dealers.includes(index)),
    "the dealers do not fit the protocol",
  );
}
