/** The rounds of a create or a refresh. Each message is stored before it is sent (R23). */
import { randomBytes } from "@noble/hashes/utils.js";
import { ceremonyFailed } from "../errors.js";
import { parseCertificate } from "../mpc/certificate.js";
import { at, get } from "../mpc/collections.js";
import { Dealing, ROUND_ACTIVATED, ROUND_HELLO } from "../mpc/dealing.js";
import { parseHello } from "../mpc/dealing_messages.js";
import { type Bytes, equal } from "../mpc/encoding.js";
import { BROADCAST } from "../mpc/protocol.js";
import { sessionId } from "../mpc/session.js";
import { roomParty } from "../rooms/party.js";
import { dealingContext, type RoomParams, THRESHOLD } from "../rooms/session_params.js";
import { checkSignerProof } from "../wire/signer_proof.js";
import type { Call } from "./call.js";
import { CHAINS } from "./chains.js";
import { acceptInvitation, requireSet } from "./invitation.js";
import { type Checkpoint, type ShareSet, shareOf, type WalletRecord } from "./records.js";
import { requireId } from "./wallet_api.js";

const ROUND_RECEIPT = 4;

/**
 * Start or resume a dealing, and return the certified set. Until `release` sends this device's `activated`
 * signature, nobody else has the certificate, so nobody can make the wallet signer erase the old set (R25).
 */
export async function deal(call: Call, wallet: WalletRecord) {
  const checkpoint = wallet.checkpoint ?? (await begin(call, wallet));
  const { connection, dealing } = join(call, wallet, checkpoint.room, checkpoint.sourceCertificate);
  const { peer, session } = connection.channel;
  while (!checkpoint.state.certificate) {
    const round = checkpoint.state.rounds.length;
    call.report({ step: "dealing", round: round + 1, rounds: ROUND_ACTIVATED + 1 });
    const bodies = await connection.exchange(round, round < ROUND_ACTIVATED ? [checkpoint.envelope] : []);
    if (round === ROUND_HELLO) {
      const { notes } = parseHello(dealing.context, peer.index, get(bodies, peer.index));
      checkSignerProof(call.options.walletSigner, session.sessionId, peer.id, notes);
    }
    checkpoint.state = dealing.receive(checkpoint.state, bodies);
    if (round < ROUND_ACTIVATED)
      checkpoint.envelope = connection.channel.seal(round + 1, BROADCAST, checkpoint.state.body);
    await call.save();
  }
  const { certificate, secretShares = [], pairs } = checkpoint.state;
  const set: ShareSet = {
    certificate,
    index: dealing.index,
    secretShare: at(secretShares, 0),
    pairs,
    banned: 0,
  };
  async function release(): Promise<void> {
    if (!wallet.isDraft) return connection.send(checkpoint.envelope);
    // If the relay dropped this signature, the signer could never use its share, and there is no older set.
    const receipts = await connection.exchange(ROUND_RECEIPT, [checkpoint.envelope]);
    if (!equal(get(receipts, peer.index), set.certificate))
      throw ceremonyFailed("disagreement", "The wallet signer has stored another certificate.");
  }
  return { set, shareSetId: checkpoint.shareSetId, release };
}

async function begin(call: Call, wallet: WalletRecord): Promise<Checkpoint> {
  call.report({ step: "connecting" });
  const partyId = roomParty(wallet.party).id;
  const { roomId, shareSetId } = await requestRoom(call, wallet, partyId);
  const operation = wallet.isDraft ? "create" : "refresh";
  const layout = { threshold: THRESHOLD, client_ids: [partyId], server_shares: 1 };
  const { room, setHash } = await acceptInvitation(call, wallet, roomId, { operation, ...layout });
  const source = wallet.isDraft ? undefined : requireSet(wallet, setHash);
  const sourceCertificate = source?.certificate;
  const { connection, dealing } = join(call, wallet, room, sourceCertificate);
  const state = dealing.start(randomBytes, source && shareOf(source));
  const envelope = connection.channel.seal(ROUND_HELLO, BROADCAST, state.body);
  wallet.checkpoint = { room, shareSetId: requireId(shareSetId), sourceCertificate, state, envelope };
  await call.save();
  return wallet.checkpoint;
}

async function requestRoom(call: Call, wallet: WalletRecord, partyId: string) {
  if (!wallet.isDraft) return call.api.startCeremony(`${wallet.id}/refresh`, {});
  // The stored party's id is the idempotency key, so a reopened tab gets the same wallet.
  await call.save();
  const { name, addressType } = CHAINS[wallet.chain];
  const body = { chain: name, addressType, clientKeygenIds: [partyId] };
  const ceremony = await call.api.startCeremony("create", body, partyId);
  if (call.wallets.some((other) => other !== wallet && other.id === ceremony.walletId)) {
    throw ceremonyFailed("bad_response", "The coordinator gave the new wallet the id of an existing wallet.");
  }
  wallet.id = ceremony.walletId;
  return ceremony;
}

function join(call: Call, wallet: WalletRecord, room: RoomParams, sourceCertificate?: Bytes) {
  const source = sourceCertificate && parseCertificate(sourceCertificate).statement;
  const context = dealingContext(room, CHAINS[wallet.chain].curve, source);
  const connection = call.connect(wallet, room, sessionId(context), context.protocol);
  const { index, party } = connection.channel;
  return { connection, dealing: new Dealing(context, index, party.sign, source) };
}
