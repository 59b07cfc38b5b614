/** The room of one operation under rules 2. It exists only in memory, and is never resumed. */
import { randomBytes } from "@noble/hashes/utils.js";
import { ceremonyFailed, noShare, signerRefused, toWalletError, WalletError } from "../errors.js";
import { at, get } from "../mpc/collections.js";
import { type Bytes, toHex, utf8 } from "../mpc/encoding.js";
import { BROADCAST } from "../mpc/protocol.js";
import { proveShare } from "../mpc/share_proof.js";
import { roomParty } from "../rooms/party.js";
import { PeerLeft } from "../rooms/room_channel.js";
import type { Call } from "../wallets/call.js";
import { CHAINS } from "../wallets/chains.js";
import { hashOf, type ShareSet, shareOf } from "../wallets/records.js";
import { asList, asText, canonicalJson, field, parseJson } from "../wire/json.js";
import {
  channelId,
  type Operation,
  orderDigest,
  type Terms,
  UNUSED_TERMS,
  verifyHello,
} from "../wire/wallet_state.js";
import {
  applyState,
  counterOf,
  hasPendingSet,
  type OwnDevice,
  type StateRecord,
  usableDevice,
} from "./records.js";

const PROTOCOL = "wallet/2";
const ROUND_STORED = 9;
const ROUND_COMMITTED = 10;
const MAX_RETRIES = 3;
/** After these refusals, a new room or the current state lets the device decide better. */
const RETRIED = [
  ...["given_up", "unknown_room", "room_full", "token_expired", "token_used"],
  ...[
    "state_changed",
    "set_not_live",
    "refresh_needed",
    "backup_required",
    "backup_missing",
    "wallet_exists",
    "wallet_upgraded",
  ],
];

export type Room = Awaited<ReturnType<typeof openRoom>>;
export type Session = ReturnType<typeof startSession>;
/** `source` is the acting set. Only a creation has none. */
export type Order = Terms & { source?: ShareSet; backup?: ShareSet; newParties?: Bytes[] };

export const stateChanged = () =>
  new WalletError("refused", "The wallet has changed during the call. Repeat the call.", "state_changed");

/**
 * Get the signer's hello, and apply its state. The nonce shows that the hello is fresh. With `joinsOpenRoom`,
 * the room can be one that Dynamic's call has opened.
 */
export async function openRoom(
  call: Call,
  record: StateRecord,
  operation: Operation,
  shareSetId = "",
  { signal = call.signal, joinsOpenRoom = false } = {},
) {
  call.report({ step: "connecting" });
  const { name: chain, addressType } = CHAINS[record.chain];
  const { roomId, nonce, text } = await call.api.openRoom(
    record.id,
    { operation, chain, addressType, shareSetId, joinsOpenRoom: joinsOpenRoom || undefined },
    signal,
  );
  const hello = verifyHello(text, call.options.walletSigner);
  const ids = { environment_id: call.options.environmentId, wallet_id: record.id, room_id: roomId };
  const opening = { v: 2, operation, ...ids, chain, address_type: addressType };
  const isFor = (setId: string, challenge: string) =>
    hello.opening === canonicalJson({ ...opening, share_set_id: setId, nonce: challenge });
  if (isFor(shareSetId, nonce)) {
    await applyState(call, record, hello);
  } else if (joinsOpenRoom && (isFor(shareSetId, "") || isFor("", ""))) {
    // This hello may be old, so the device learns nothing from it.
    if (hello.state !== record.state) await fetchStatus(call, record);
    if (hello.state !== record.state) throw stateChanged();
  } else {
    throw ceremonyFailed("bad_invitation", "The room is not for the operation that this device requested.");
  }
  return { call, record, roomId, hello, text };
}

export async function fetchStatus(call: Call, record: StateRecord, signal = call.signal) {
  return (await openRoom(call, record, "status", "", { signal })).hello;
}

/** Run `work`, leave its room if it fails, and start again if the failure allows that. */
export async function retrying<T>(call: Call, work: (isRetry: boolean) => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      const result = await work(retries > 0);
      call.forgetRoom();
      return result;
    } catch (error) {
      const failure = error instanceof PeerLeft ? signerRefused(error.peerCode) : toWalletError(error);
      // A device that could not store the outcome of a check stays silent (R31).
      if (failure.code !== "storage_failed") await call.leave(failure);
      const code = error instanceof PeerLeft ? error.peerCode : failure.reason;
      if (retries === MAX_RETRIES || !RETRIED.includes(code)) throw failure;
    }
  }
}

/** Open a room in which this device's own set acts. */
export async function openAsDevice(
  call: Call,
  record: StateRecord,
  operation: Operation,
  { select = usableDevice, joinsOpenRoom = false } = {},
) {
  const own = select(record);
  if (!own) throw noShare(record.id);
  const room = await openRoom(call, record, operation, own.id, { joinsOpenRoom });
  const current = select(record);
  if (current?.id !== own.id) throw current ? stateChanged() : noShare(record.id);
  return { room, own };
}

/** Run one operation of this device's set, with retries. */
export function asDevice<T>(
  call: Call,
  record: StateRecord,
  operation: Operation,
  work: (room: Room, own: OwnDevice) => Promise<T>,
  joinsOpenRoom = false,
): Promise<T> {
  return retrying(call, async (isRetry) => {
    if (isRetry || hasPendingSet(record) || !usableDevice(record)) await fetchStatus(call, record);
    const { room, own } = await openAsDevice(call, record, operation, {
      joinsOpenRoom: joinsOpenRoom && !isRetry,
    });
    return work(room, own);
  });
}

/** Write and prove the order, which then leaves with the session's first request. */
export function startSession(
  { call, record, roomId, hello, text }: Room,
  { source, backup, newParties = [], ...terms }: Order,
) {
  const secret = randomBytes(64);
  const party = roomParty(secret);
  const order = canonicalJson({
    v: 2,
    issuer: call.api.issuer,
    subject: call.api.subject,
    counter: counterOf(record),
    share_set: source ? hashOf(source) : "",
    new_parties: newParties.map((each) => roomParty(each).id),
    ...UNUSED_TERMS,
    ...terms,
  });
  const sessionId = channelId(text, party.id);
  const digest = orderDigest(sessionId, order);
  const prove = (set: ShareSet) => toHex(proveShare(shareOf(set), digest));
  const proof = source ? prove(source) : toHex(roomParty(at(newParties, 0)).sign(digest));
  const roster = [party.id, hello.party].sort();
  const connection = call.connect({ party: secret }, { roomId, roster, order }, sessionId, PROTOCOL);
  const seal = (round: number, body: Bytes) => connection.channel.seal(round, BROADCAST, body);
  const unsent = [seal(0, utf8(canonicalJson({ order, proof, backup_proof: backup ? prove(backup) : "" })))];

  /** Send this device's message of a round, if it has one, and return the signer's. */
  async function exchange(round: number, body?: Bytes): Promise<Bytes> {
    if (body) unsent.push(seal(round, body));
    return get(await connection.exchange(round, unsent.splice(0)), connection.channel.peer.index);
  }

  /** Wait for the signer's commit, and apply its state. After dealings, first say what the user has stored. */
  async function commit(stored?: { sets: string[]; backup_files: string[] }): Promise<void> {
    call.report({ step: "activating" });
    if (stored) unsent.push(seal(ROUND_STORED, utf8(canonicalJson(stored))));
    const result = parseJson(new TextDecoder().decode(await exchange(ROUND_COMMITTED)));
    const blocked = asList(field(result, "blocked")).map(asText);
    await applyState(call, record, { state: asText(field(result, "state")), blocked });
  }
  return { party, digest, exchange, commit };
}
