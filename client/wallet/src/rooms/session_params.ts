/** The protocol contexts of a wallet's room, which has the device and the wallet signer (protocol.md, 9). */
import { certificateHash, type Statement } from "../mpc/certificate.js";
import { type Curve, SECP256K1 } from "../mpc/curves.js";
import { type Bytes, EMPTY, encodeFields, taggedHash, toHex } from "../mpc/encoding.js";
import { EXPORT } from "../mpc/export.js";
import { KEYGEN, RESHARE, type SessionContext } from "../mpc/session.js";
import type { SigningContext, SigningItem } from "../mpc/signing.js";
import { parsePartyId } from "./party.js";

export const DOMAIN = "wallet";
export const ROLE = "user";
export const THRESHOLD = 2;

/** `roster` has both party ids, sorted. `order` is the canonical text that the session is bound to (R32). */
export type RoomParams = { roomId: string; roster: string[]; order: string };

function digest({ order, roomId, roster }: RoomParams, protocol: string): Bytes {
  return taggedHash("quorate/room-session/v1", order, DOMAIN, ROLE, protocol, roomId, ...roster);
}

/** Return the context of a key generation, or of a refresh of `source`. */
export function dealingContext(room: RoomParams, curve: Curve, source?: Statement): SessionContext {
  const protocol = source ? RESHARE : KEYGEN;
  const participants = room.roster.map((nodeId, position) => ({
    index: position + 1,
    nodeId,
    verifyKey: parsePartyId(nodeId).verifyKey,
  }));
  return {
    domain: DOMAIN,
    protocol,
    digest: digest(room, protocol),
    attempt: 1,
    role: ROLE,
    epoch: (source?.context.epoch ?? 0) + 1,
    manifestHash: taggedHash("quorate/room-roster/v1", ...room.roster),
    previousCertificateHash: source ? certificateHash(source) : EMPTY,
    threshold: THRESHOLD,
    participants,
    curves: [curve],
    dealers: source ? participants.map(({ index }) => ({ index, sourceIndex: index })) : [],
    pureDealers: 0,
    pairSetup: Number(curve === SECP256K1),
  };
}

export function signingContext(
  room: RoomParams,
  statement: Statement,
  protocol: string,
  item: SigningItem,
): SigningContext {
  const set = { certificateHash: certificateHash(statement), signers: statement.context.participants };
  return { domain: DOMAIN, protocol, digest: digest(room, protocol), attempt: 1, ...set, items: [item] };
}

export function exportDigest(room: RoomParams, statement: Statement, recipient: string): Bytes {
  return digest(room, toHex(encodeFields(EXPORT, certificateHash(statement), recipient)));
}
