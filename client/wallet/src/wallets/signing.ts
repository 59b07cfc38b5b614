/** The ceremonies that use a share set: signing and export. Their sessions live only in memory (R23). */
import { sha256 } from "@noble/hashes/sha2.js";
import { randomBytes } from "@noble/hashes/utils.js";
import { refreshNeeded, toWalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import { toHex, utf8 } from "../mpc/encoding.js";
import { BannedParticipant } from "../mpc/errors.js";
import { EXPORT, openExport, sealShares } from "../mpc/export.js";
import { BROADCAST } from "../mpc/protocol.js";
import { start } from "../mpc/schemes.js";
import { SIGN_ECDSA, type Signature, signingSessionId } from "../mpc/signing.js";
import { parsePartyId, roomParty } from "../rooms/party.js";
import { exportDigest, type RoomParams, signingContext } from "../rooms/session_params.js";
import type { Call } from "./call.js";
import { CHAINS, formatPrivateKey, type Payload, walletKey } from "./chains.js";
import { acceptInvitation, requireSet, type Terms } from "./invitation.js";
import { eraseSuperseded, type ShareSet, shareOf, type WalletRecord } from "./records.js";

// The wallet signer begins ECDSA at this round of a room.
const ECDSA_ROUNDS = { firstRound: 16, rounds: 3 };
const FROST_ROUNDS = { firstRound: 0, rounds: 2 };

export function sign(
  call: Call,
  wallet: WalletRecord,
  { content, text, formatted }: Payload,
): Promise<Signature> {
  const terms: Terms = { operation: "sign", message_hash: toHex(sha256(utf8(text))), formatted };
  const request = { path: "signMessage", body: { message: text, isFormatted: formatted }, terms };
  return runCeremony(call, wallet, request, async (room, set) => {
    const { protocol } = CHAINS[wallet.chain];
    const isEcdsa = protocol === SIGN_ECDSA;
    if (isEcdsa && (set.banned || !set.pairs)) throw refreshNeeded(set.banned ? "banned_peer" : "restored");
    const share = shareOf(set);
    const { path, tweaks } = walletKey(wallet.chain, share.statement);
    const context = signingContext(room, share.statement, protocol, { message: content, path, tweaks });
    const connection = call.connect(wallet, room, signingSessionId(context), protocol);
    const machine = start(context, share, connection.channel.party.sign, randomBytes, set.pairs);
    const { firstRound, rounds } = isEcdsa ? ECDSA_ROUNDS : FROST_ROUNDS;
    let step = machine.next();
    for (let round = firstRound; !step.done; round++) {
      call.report({ step: "signing", round: round - firstRound + 1, rounds });
      const envelopes = [...step.value].map(([to, body]) => connection.channel.seal(round, to, body));
      const bodies = await connection.exchange(round, envelopes);
      step = isEcdsa ? await checkOrBan(call, wallet, set, () => machine.next(bodies)) : machine.next(bodies);
    }
    return at(step.value, 0);
  });
}

/**
 * Store the outcome of the round's checks, even if they passed (R31). A browser cannot reserve space for a
 * ban. This way a failed write silences the device in both cases, so a cheating peer learns nothing.
 */
async function checkOrBan<T>(call: Call, wallet: WalletRecord, set: ShareSet, receive: () => T) {
  try {
    return receive();
  } catch (error) {
    if (error instanceof BannedParticipant) {
      set.banned = 1;
      // An interrupted refresh may have a copy of the same pairwise secrets.
      wallet.checkpoint = undefined;
    }
    throw error;
  } finally {
    await call.save();
  }
}

export function exportPrivateKey(call: Call, wallet: WalletRecord): Promise<string> {
  const { id, decryptionKey } = roomParty(wallet.party);
  const terms: Terms = { operation: "export", recipient: id };
  const request = { path: "privateKey/export", body: { exportId: id }, terms };
  return runCeremony(call, wallet, request, async (room, set) => {
    call.report({ step: "exporting", round: 1, rounds: 1 });
    const share = shareOf(set);
    const digest = exportDigest(room, share.statement, id);
    const connection = call.connect(wallet, room, digest, EXPORT);
    wallet.exported = true;
    await call.save();
    const sealed = sealShares(digest, share, parsePartyId(id).encryptionKey, randomBytes(32));
    const bodies = await connection.exchange(0, [connection.channel.seal(0, BROADCAST, sealed)]);
    const roots = openExport(
      digest,
      share.statement,
      decryptionKey,
      new Map(bodies).set(share.index, sealed),
    );
    return formatPrivateKey(wallet.chain, at(roots, 0) + walletKey(wallet.chain, share.statement).offset);
  });
}

async function runCeremony<T>(
  call: Call,
  wallet: WalletRecord,
  { path, body, terms }: { path: string; body: object; terms: Terms },
  run: (room: RoomParams, set: ShareSet) => Promise<T>,
): Promise<T> {
  let set: ShareSet | undefined;
  try {
    call.report({ step: "connecting" });
    const { roomId } = await call.api.startCeremony(`${wallet.id}/${path}`, body);
    const { room, setHash } = await acceptInvitation(call, wallet, roomId, terms);
    set = requireSet(wallet, setHash);
    const result = await run(room, set);
    // The flag below can come from the coordinator's claim, which this signature has disproved.
    const wasStale = set.isStale && terms.operation === "sign";
    if (wasStale) set.isStale = undefined;
    // An export has no fresh nonce, so it does not show which set the wallet signer has now.
    if (terms.operation === "sign" && (wallet.sets.length > 1 || wasStale)) {
      eraseSuperseded(wallet, setHash);
      await call.save();
    }
    return result;
  } catch (error) {
    const failure = await call.explainRules1(toWalletError(error));
    if (failure.code !== "storage_failed") await call.leave(failure);
    if (set && failure.code === "refresh_needed") {
      set.isStale = true;
      await call.save();
    }
    throw failure;
  }
}
