/** The base transfers between each two holders, which a dealing carries (protocol.md, "Pairwise set-up"). */
import { sha512 } from "@noble/hashes/sha2.js";
import {
  choose,
  OFFER_SIZE,
  type OtReceiverSeeds,
  type OtSenderSeeds,
  receive,
  send,
  TRANSFERS,
} from "./base_ot.js";
import { certificateHash, type Statement } from "./certificate.js";
import { at, range, without } from "./collections.js";
import { SECP256K1 } from "./curves.js";
import type { Deal, Hello } from "./dealing_messages.js";
import { type Bytes, concat, encodeFields, parseMessage, split } from "./encoding.js";
import { receiverIndices, type SessionContext } from "./session.js";
import { OtContext } from "./transfer.js";

/** One holder's secret seeds for one share set. They must never be in a backup (R30). */
export interface Pairs {
  certificateHash: Bytes;
  index: number;
  peers: { index: number; chosen: OtReceiverSeeds; offered: OtSenderSeeds }[];
}

const senderSecret = (seed: Bytes) =>
  SECP256K1.scalarFromUniform(sha512(encodeFields("quorate/base-ot-sender/v1", seed)));
export const helloSlot = (seed: Bytes) => SECP256K1.baseMultiply(senderSecret(seed)).toBytes();

export function dealSlot(context: SessionContext, ssid: Bytes, index: number, seed: Bytes): Bytes {
  const others = without(receiverIndices(context), index);
  return concat(...others.map((other) => choose(new OtContext(ssid, other, index), seed)));
}

export function pairUp(
  statement: Statement,
  index: number,
  seed: Bytes,
  hellos: Hello[],
  deals: Deal[],
): Pairs {
  const holders = receiverIndices(statement.context);
  const offer = (from: number, to: number) =>
    at(split(at(deals, from - 1).pairSetup, OFFER_SIZE), without(holders, from).indexOf(to));
  const peers = without(holders, index).map((other) => {
    const sender = parseMessage(other, at(hellos, other - 1).pairSetup, SECP256K1.readPoint);
    const points = parseMessage(other, offer(other, index), (reader) =>
      range(2 * TRANSFERS).map(() => SECP256K1.readPoint(reader)),
    );
    return {
      index: other,
      chosen: receive(new OtContext(statement.ssid, other, index), seed, offer(index, other), sender),
      offered: send(new OtContext(statement.ssid, index, other), senderSecret(seed), points),
    };
  });
  return { certificateHash: certificateHash(statement), index, peers };
}
