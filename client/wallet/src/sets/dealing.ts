/** The dealing of one independent 2-of-2 share set to fresh parties. */
import { randomBytes } from "@noble/hashes/utils.js";
import { certificateHash, type Statement } from "../mpc/certificate.js";
import { at } from "../mpc/collections.js";
import { type Curve, SECP256K1 } from "../mpc/curves.js";
import { Dealing, ROUND_ACTIVATED } from "../mpc/dealing.js";
import { type Bytes, concat, EMPTY, parseMessage, taggedHash, u8, variable } from "../mpc/encoding.js";
import { allIndices, KEYGEN, RESHARE, type SessionContext } from "../mpc/session.js";
import { parsePartyId, roomParty } from "../rooms/party.js";
import { DOMAIN, ROLE, THRESHOLD } from "../rooms/session_params.js";
import { CHAINS } from "../wallets/chains.js";
import { shareOf } from "../wallets/records.js";
import type { ListedSet } from "../wire/wallet_state.js";
import type { UserSet } from "./records.js";
import type { Room, Session } from "./room.js";

const ROUNDS = ROUND_ACTIVATED + 1;
const [USER, SIGNER] = [1, 2];

/** `position` counts the room's dealings from 0. */
type Plan = { position: number; kind: ListedSet["kind"] };

/** The receivers are participants 1 and 2. The holders of `source` only deal, as participants 3 and 4. */
export function setContext(
  digest: Bytes,
  { position, kind }: Plan,
  receivers: string[],
  curve: Curve,
  source?: Statement,
): SessionContext {
  const holders = source?.context.participants.slice(0, THRESHOLD) ?? [];
  const ids = [...receivers, ...holders.map(({ nodeId }) => nodeId)];
  return {
    domain: DOMAIN,
    protocol: source ? RESHARE : KEYGEN,
    digest: taggedHash("quorate/wallet-dealing/v1", digest, u8(position)),
    attempt: 1,
    role: ROLE,
    epoch: (source?.context.epoch ?? 0) + 1,
    manifestHash: taggedHash("quorate/room-roster/v1", ...ids),
    previousCertificateHash: source ? certificateHash(source) : EMPTY,
    threshold: THRESHOLD,
    participants: ids.map((nodeId, k) => ({
      index: k + 1,
      nodeId,
      verifyKey: parsePartyId(nodeId).verifyKey,
    })),
    curves: [curve],
    dealers: holders.map(({ index }) => ({ index: THRESHOLD + index, sourceIndex: index })),
    pureDealers: holders.length,
    pairSetup: Number(kind === "device" && curve === SECP256K1),
  };
}

export async function dealSet(
  { call, record, hello }: Room,
  session: Session,
  plan: Plan,
  party: Bytes,
  source?: UserSet,
): Promise<UserSet> {
  const share = source && shareOf(source);
  const receivers = [roomParty(party).id, at(hello.new_parties, plan.position)];
  const context = setContext(session.digest, plan, receivers, CHAINS[record.chain].curve, share?.statement);
  const start = (index: number, secret: Bytes) => {
    const dealing = new Dealing(context, index, roomParty(secret).sign, share?.statement);
    return { index, dealing, state: dealing.start(randomBytes, index === USER ? undefined : share) };
  };
  const machines = [start(USER, party), ...(source ? [start(THRESHOLD + source.index, source.party)] : [])];
  const peers = allIndices(context).filter((index) => machines.every((own) => own.index !== index));
  for (let step = 1; step <= ROUNDS; step++) {
    const round = plan.position * ROUNDS + step;
    call.report({ step: "dealing", round, rounds: hello.new_parties.length * ROUNDS });
    const sent = machines.map(({ index, state }) => [index, state.body] as const);
    const message = await session.exchange(round, concat(...sent.map(([, body]) => variable(body))));
    const received = parseMessage(SIGNER, message, (reader) =>
      peers.map((index) => [index, reader.variable(message.length)] as const),
    );
    for (const own of machines) {
      const bodies = new Map([...sent, ...received].filter(([index]) => index !== own.index));
      own.state = own.dealing.receive(own.state, bodies);
    }
  }
  const { certificate = EMPTY, secretShares = [], pairs } = at(machines, 0).state;
  return { certificate, index: USER, secretShare: at(secretShares, 0), party, pairs, banned: 0 };
}
