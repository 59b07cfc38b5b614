/** Key generation and resharing by commit-reveal Feldman dealing (protocol.md, section 6). */
import {
  activatedMessage,
  encodeCertificate,
  encodeStatement,
  parseStatement,
  preparedMessage,
  type Statement,
} from "./certificate.js";
import { at, get, without } from "./collections.js";
import { encodePoints } from "./curves.js";
import {
  blameForComplaint,
  checkDistinct,
  checkOpening,
  checkSignatures,
  dealCommitment,
  deriveStatement,
  openShares,
  sealingContext,
} from "./dealing_checks.js";
import {
  COMPLAINT,
  type Hello,
  PREPARED,
  parseActivated,
  parseDeal,
  parseHello,
  parsePrepared,
  type Signed,
  sessionKeyFor,
} from "./dealing_messages.js";
import { type Rules, rulesOf } from "./dealing_rules.js";
import { derive, drawDeal, pairSeed, sessionKey } from "./dealing_secrets.js";
import { type Bytes, concat, EMPTY, taggedHash, u8, u16, variable } from "./encoding.js";
import { attempt, ProtocolAbort, requireParameter } from "./errors.js";
import { type KeyShare, matchesStatement } from "./keyshare.js";
import { dealSlot, helloSlot, type Pairs, pairUp } from "./pairs.js";
import { evaluate } from "./polynomial.js";
import { prove } from "./pop.js";
import { type Bodies, checkEcho, checkSenders, type Random, type Sign } from "./protocol.js";
import { publicKey, seal } from "./sealing.js";
import {
  allIndices,
  dealerIndices,
  KEYGEN,
  receiverIndices,
  type SessionContext,
  sessionId,
} from "./session.js";

export const ROUND_HELLO = 0;
export const ROUND_DEAL = 1;
export const ROUND_PREPARED = 2;
export const ROUND_ACTIVATED = 3;
const MAX_BODY = 392_960;

/** A participant's secret state. The runner must store it before it broadcasts `body` (R23). */
export interface DealingState {
  /** The bodies of each complete round, in index order. Its length is the current round. */
  rounds: Bytes[][];
  body: Bytes;
  dealingSeed?: Bytes;
  receivingSeed?: Bytes;
  constants?: Bytes[];
  ownShares?: Bytes[];
  statement?: Bytes;
  secretShares?: Bytes[];
  pairs?: Pairs;
  certificate?: Bytes;
}

type Parser<T> = (context: SessionContext, sender: number, body: Bytes) => T;

/** One participant's steps. Each step returns a new state, without the secrets that are no longer needed. */
export class Dealing {
  private readonly rules: Rules;

  constructor(
    readonly context: SessionContext,
    readonly index: number,
    private readonly sign: Sign,
    private readonly source?: Statement,
  ) {
    requireParameter(allIndices(context).includes(index), "the index must be between 1 and n");
    this.rules = rulesOf(context, source);
  }

  /** Draw all randomness, and return the state with the hello. A reshare's dealer passes its `share`. */
  start(random: Random, share?: KeyShare, notes = EMPTY): DealingState {
    const { context, index, source } = this;
    const sourceIndex = context.dealers.find((dealer) => dealer.index === index)?.sourceIndex;
    const isCertified = !share || (source && matchesStatement({ ...share, statement: source }));
    requireParameter(share?.index === sourceIndex && isCertified, "this is not the share to deal");
    const [firstSeed, secondSeed, nonce] = [random(32), random(32), random(32)];
    const dealingSeed = dealerIndices(context).includes(index) ? firstSeed : undefined;
    const receivingSeed = receiverIndices(context).includes(index) ? secondSeed : undefined;
    const constants = share?.secretShares ?? [];
    const dealers = without(dealerIndices(context), index);
    const body = concat(
      concat(sessionId(context), u8(1), nonce),
      dealingSeed ? dealCommitment(context, index, drawDeal(context, dealingSeed, constants)) : EMPTY,
      ...(receivingSeed ? dealers.map((dealer) => publicKey(sessionKey(receivingSeed, dealer))) : []),
      variable(notes),
      receivingSeed && context.pairSetup ? helloSlot(pairSeed(receivingSeed)) : EMPTY,
    );
    return { rounds: [], body, dealingSeed, receivingSeed, constants };
  }

  receive(state: DealingState, bodies: Bodies): DealingState {
    const indices = allIndices(this.context);
    checkSenders(bodies, without(indices, this.index));
    const round = indices.map((index) => (index === this.index ? state.body : get(bodies, index)));
    const steps = [this.receiveHellos, this.receiveDeals, this.receivePrepared, this.receiveActivated];
    return at(steps, state.rounds.length).call(this, { ...state, rounds: [...state.rounds, round] });
  }

  private receiveHellos({ rounds, dealingSeed, receivingSeed, constants = [] }: DealingState): DealingState {
    const { context, index } = this;
    const hellos = this.parseRound(rounds, ROUND_HELLO, parseHello);
    const ssid = this.transcript(rounds);
    const deal = dealingSeed && this.deal(ssid, hellos, dealingSeed, constants);
    const offers =
      receivingSeed && context.pairSetup ? dealSlot(context, ssid, index, pairSeed(receivingSeed)) : EMPTY;
    const ownShares = receivingSeed && deal?.ownShares;
    return { rounds, body: concat(ssid, deal?.body ?? EMPTY, offers), receivingSeed, ownShares };
  }

  private deal(ssid: Bytes, hellos: Hello[], seed: Bytes, constants: Bytes[]) {
    const { context, index } = this;
    const { curves, entropy, salt } = drawDeal(context, seed, constants);
    const sharesOf = (recipient: number) =>
      curves.map(({ curve, coefficients }) => curve.encodeInt(evaluate(curve, coefficients, recipient)));
    const commitments = curves.map(({ curve, coefficients, commitment }) => {
      const nonce = curve.scalarFromUniform(derive(seed, "pop-nonce", ssid, curve.name));
      const proof =
        context.protocol === KEYGEN ? prove(curve, ssid, index, at(coefficients, 0), nonce) : EMPTY;
      return concat(u16(commitment.length), encodePoints(commitment), proof);
    });
    const sealedShares = without(receiverIndices(context), index).map((recipient) => {
      const key = sessionKeyFor(context, at(hellos, recipient - 1), index);
      const ephemeral = derive(seed, "ephemeral", ssid, u16(recipient)).slice(0, 32);
      const shares = concat(...sharesOf(recipient));
      const sealed = attempt(() => seal(shares, key, sealingContext(ssid, index, recipient), ephemeral));
      if (!sealed) throw new ProtocolAbort(recipient, "weak_session_key", "the X25519 key has small order");
      return sealed;
    });
    return { body: concat(entropy, salt, ...commitments, ...sealedShares), ownShares: sharesOf(index) };
  }

  private receiveDeals({ rounds, receivingSeed, ownShares }: DealingState): DealingState {
    const { context, index, rules } = this;
    const hellos = this.parseRound(rounds, ROUND_HELLO, parseHello);
    const deals = this.parseRound(rounds, ROUND_DEAL, parseDeal);
    const [ssid, echo] = [this.transcript(rounds.slice(0, ROUND_DEAL)), this.transcript(rounds)];
    const otherDeals = without(dealerIndices(context), index).map((dealer) => at(deals, dealer - 1));
    for (const deal of otherDeals) {
      checkOpening(context, at(hellos, deal.sender - 1), deal);
      rules.checkDeal(ssid, deal);
    }
    if (context.protocol === KEYGEN) checkDistinct(deals);
    const statement = deriveStatement(context, rules, ssid, deals);
    const body = concat(echo, u8(PREPARED), this.sign(preparedMessage(statement)));
    const prepared = { rounds, body, statement: encodeStatement(statement) };
    if (!receivingSeed) return prepared;

    const received = new Map<number, bigint[]>();
    if (ownShares)
      received.set(
        index,
        context.curves.map((curve, position) => curve.parseScalar(at(ownShares, position))),
      );
    for (const deal of otherDeals) {
      const key = sessionKey(receivingSeed, deal.sender);
      const shares = openShares(context, ssid, deal, index, key);
      // The revealed key decrypts this dealer's message and no other (R22).
      if (!shares) return { rounds, body: concat(echo, u8(COMPLAINT), u16(deal.sender), key) };
      received.set(deal.sender, shares);
    }
    const secretShares = context.curves.map((curve, position) => {
      const terms = [...received].map(
        ([dealer, shares]) => at(shares, position) * rules.weight(curve, dealer),
      );
      return curve.encodeInt(curve.scalarSum(terms));
    });
    if (!matchesStatement({ index, statement, secretShares })) {
      throw new ProtocolAbort(0, "inconsistent_sum", "every share is valid, but their sum is invalid");
    }
    const pairs = context.pairSetup
      ? pairUp(statement, index, pairSeed(receivingSeed), hellos, deals)
      : undefined;
    return { ...prepared, secretShares, pairs };
  }

  private receivePrepared(state: DealingState): DealingState {
    const answers = this.preparedAnswers(state.rounds);
    const statement = parseStatement(state.statement ?? EMPTY);
    const prepared = checkSignatures(this.context, preparedMessage(statement), answers, "prepared_signature");
    const signature = this.sign(activatedMessage(statement, prepared));
    return { ...state, body: concat(this.transcript(state.rounds), signature) };
  }

  private receiveActivated(state: DealingState): DealingState {
    const statement = parseStatement(state.statement ?? EMPTY);
    const prepared = this.preparedAnswers(state.rounds).map(({ signature }) => signature);
    const answers = this.parseRound(state.rounds, ROUND_ACTIVATED, parseActivated);
    const message = activatedMessage(statement, prepared);
    const activated = checkSignatures(this.context, message, answers, "activated_signature");
    return { ...state, certificate: encodeCertificate(statement, prepared, activated) };
  }

  /** Return the messages of round 2. A complaint ends the run, with blame for the dealer or the accuser. */
  private preparedAnswers(rounds: Bytes[][]): Signed[] {
    return this.parseRound(rounds, ROUND_PREPARED, parsePrepared).map((answer) => {
      if ("signature" in answer) return answer;
      const hello = at(this.parseRound(rounds, ROUND_HELLO, parseHello), answer.sender - 1);
      const deal = at(this.parseRound(rounds, ROUND_DEAL, parseDeal), answer.accused - 1);
      throw blameForComplaint(this.context, hello, deal, answer);
    });
  }

  /** Parse all messages of a round, and check their echoes. */
  private parseRound<T extends { sender: number; echo: Bytes }>(
    rounds: Bytes[][],
    round: number,
    parse: Parser<T>,
  ): T[] {
    const messages = at(rounds, round).map((body, position) => {
      if (body.length > MAX_BODY)
        throw new ProtocolAbort(position + 1, "malformed_message", "the message is too long");
      return parse(this.context, position + 1, body);
    });
    const transcript = this.transcript(rounds.slice(0, round));
    for (const { sender, echo } of messages) checkEcho(sender, echo, transcript);
    return messages;
  }

  private transcript(rounds: Bytes[][]): Bytes {
    return rounds.reduce<Bytes>(
      (hash, bodies, round) => taggedHash("quorate/transcript/v1", hash, u8(round), ...bodies),
      sessionId(this.context),
    );
  }
}
