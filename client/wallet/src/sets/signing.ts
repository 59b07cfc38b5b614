/** Signing and export under rules 2. */
import { randomBytes } from "@noble/hashes/utils.js";
import { refreshNeeded } from "../errors.js";
import { certificateHash } from "../mpc/certificate.js";
import { at } from "../mpc/collections.js";
import { attempt, BannedParticipant } from "../mpc/errors.js";
import { openExport, sealShares } from "../mpc/export.js";
import { start } from "../mpc/schemes.js";
import { SIGN_ECDSA, type Signature } from "../mpc/signing.js";
import { parsePartyId, roomParty } from "../rooms/party.js";
import { DOMAIN, THRESHOLD } from "../rooms/session_params.js";
import type { Call } from "../wallets/call.js";
import { CHAINS, formatPrivateKey, type Payload, walletKey } from "../wallets/chains.js";
import { shareOf } from "../wallets/records.js";
import { openIfGuarded, refreshDevice } from "./changes.js";
import { type StateRecord, type UserSet, usableDevice } from "./records.js";
import { asDevice, type Room, startSession, stateChanged } from "./room.js";

const SIGNER = 2;
const REQUEST_LEAVES_MS = 10;

export function signAsDevice(call: Call, record: StateRecord, payload: Payload): Promise<Signature> {
  let hasRefreshed = false;
  // These results are cached, so the device computes them while it waits for the signer's hello.
  const own = usableDevice(record)?.set;
  const prepare = () => own && [walletKey(record.chain, shareOf(own).statement), roomParty(own.party)];
  setTimeout(() => attempt(prepare), REQUEST_LEAVES_MS);
  return asDevice(call, record, "sign", async (room, { set, hash }) => {
    // An automatic refresh would give a cheating signer any number of tries (R31).
    const reason = set.banned ? "banned_peer" : record.stale.includes(hash) && "restored";
    if (!reason) return runSigning(room, set, payload);
    if (set.banned || hasRefreshed) throw refreshNeeded(reason);
    await call.api.cancelCeremony();
    await refreshDevice(call, record);
    hasRefreshed = true;
    throw stateChanged();
  });
}

async function runSigning(
  room: Room,
  set: UserSet,
  { content, text, formatted }: Payload,
): Promise<Signature> {
  const { call, record } = room;
  const [{ protocol }, share] = [CHAINS[record.chain], shareOf(set)];
  const { digest, exchange } = startSession(room, { source: set, message: text, formatted });
  const { path, tweaks } = walletKey(record.chain, share.statement);
  const context = {
    domain: DOMAIN,
    protocol,
    digest,
    attempt: 1,
    certificateHash: certificateHash(share.statement),
    signers: share.statement.context.participants.slice(0, THRESHOLD),
    items: [{ message: content, path, tweaks }],
  };
  const machine = start(context, share, roomParty(set.party).sign, randomBytes, set.pairs);
  let step = machine.next();
  for (let round = 1; !step.done; round++) {
    call.report({ step: "signing", round, rounds: protocol === SIGN_ECDSA ? 3 : 2 });
    const body = await exchange(round, at([...step.value.values()], 0));
    try {
      step = machine.next(new Map([[SIGNER, body]]));
    } catch (error) {
      if (error instanceof BannedParticipant) set.banned = 1;
      throw error;
    } finally {
      // Passed checks are stored too, so that a failed write tells a cheating peer nothing (R31).
      // The last round uses no pairwise secret.
      if (protocol === SIGN_ECDSA && round < 3) await call.saveRecord(record);
    }
  }
  return at(step.value, 0);
}

export function exportAsDevice(call: Call, record: StateRecord): Promise<string> {
  return asDevice(call, record, "export", async (room, { set }) => {
    const backup = await openIfGuarded(call, record);
    call.report({ step: "exporting", round: 1, rounds: 1 });
    record.exported = true;
    await call.saveRecord(record);
    const [share, { party, digest, exchange }] = [shareOf(set), startSession(room, { source: set, backup })];
    const own = sealShares(digest, share, parsePartyId(party.id).encryptionKey, randomBytes(32));
    const sealed = new Map([[share.index, own]]).set(SIGNER, await exchange(1));
    const root = at(openExport(digest, share.statement, party.decryptionKey, sealed), 0);
    return formatPrivateKey(record.chain, root + walletKey(record.chain, share.statement).offset);
  });
}
