/** The signed and encrypted messages of one session between two parties (protocol.md, section 9). */
import { ceremonyFailed, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import { isSigned } from "../mpc/curves.js";
import { type Bytes, concat, encodeFields, equal } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { BROADCAST, type Random } from "../mpc/protocol.js";
import { OVERHEAD, seal, singleUseCipher, unseal } from "../mpc/sealing.js";
import {
  ABORT,
  type Envelope,
  parseEnvelope,
  ROUND_MESSAGE,
  signEnvelope,
  signedBytes,
} from "../wire/envelope.js";
import { field, parseJson, printable } from "../wire/json.js";
import { parsePartyId, type RoomParty } from "./party.js";

const SEALED_KEY_SIZE = 32 + OVERHEAD;
type Slot = Pick<Envelope, "type" | "round" | "sender" | "recipient">;

/** The other party's signed abort. */
export class PeerLeft extends WalletError {
  constructor(readonly peerCode: string) {
    super(
      "ceremony_failed",
      `The other party left the ceremony: ${peerCode || "no reason given"}.`,
      "peer_left",
    );
  }
}

export class RoomChannel {
  readonly index: number;
  readonly peer: { index: number; id: string; verifyKey: Bytes; encryptionKey: Bytes };

  constructor(
    readonly party: RoomParty,
    roster: string[],
    readonly session: { sessionId: Bytes; protocol: string },
    private readonly random: Random,
  ) {
    this.index = roster.indexOf(party.id) + 1;
    const position = roster.findIndex((id) => id !== party.id);
    this.peer = { index: position + 1, id: at(roster, position), ...parsePartyId(at(roster, position)) };
  }

  seal(round: number, recipient: number, message: Bytes, type = ROUND_MESSAGE): Bytes {
    const slot = { type, round, sender: this.index, recipient };
    const [key, context] = [this.random(32), this.encryptionContext(slot)];
    const sealedKey = attempt(() => seal(key, this.peer.encryptionKey, context, this.random(32)));
    if (!sealedKey) throw ceremonyFailed("bad_party_id", "The other party's X25519 key has small order.");
    const body = concat(sealedKey, singleUseCipher(key, context).encrypt(message));
    return signEnvelope({ ...slot, ...this.session, body }, this.party.sign);
  }

  /** Return the peer's message of `round` among the relay's envelopes, if it has arrived. */
  open(round: number, encoded: Bytes[]): Bytes | undefined {
    const envelopes = attempt(() => encoded.map(parseEnvelope));
    if (!envelopes) throw ceremonyFailed("relay_cheats", "The relay delivered a malformed message.");
    const messages = envelopes.filter(({ type }) => type === ROUND_MESSAGE);
    // A late abort cannot undo a complete round (R25).
    const first = messages[0] ?? envelopes[0];
    if (!first) return undefined;
    for (const envelope of new Set([first, ...messages])) {
      this.verify(envelope, round);
      if (!equal(envelope.signature, first.signature)) {
        throw ceremonyFailed("equivocation", "The other party signed two messages for one round.");
      }
    }
    const body = this.decrypt(first);
    if (first.type !== ABORT) return body;
    throw new PeerLeft(printable(field(parseJson(new TextDecoder().decode(body)), "code")));
  }

  private verify(envelope: Envelope, round: number): void {
    const isAddressed =
      envelope.sender === this.peer.index && [BROADCAST, this.index].includes(envelope.recipient);
    if (!isAddressed || !isSigned(this.peer.verifyKey, signedBytes(envelope), envelope.signature)) {
      throw ceremonyFailed("relay_cheats", "The other party did not sign this message for this device.");
    }
    if (!equal(envelope.sessionId, this.session.sessionId) || envelope.protocol !== this.session.protocol) {
      throw ceremonyFailed("disagreement", "The other party is running a different session.");
    }
    if (envelope.type === ROUND_MESSAGE && envelope.round !== round) {
      throw ceremonyFailed("relay_cheats", "The relay delivered a message of another round.");
    }
  }

  private decrypt(envelope: Envelope): Bytes {
    const context = this.encryptionContext(envelope);
    const key = unseal(envelope.body.subarray(0, SEALED_KEY_SIZE), this.party.decryptionKey, context);
    const body =
      key && attempt(() => singleUseCipher(key, context).decrypt(envelope.body.subarray(SEALED_KEY_SIZE)));
    if (!body) throw ceremonyFailed("bad_sealing", "The other party's message cannot be decrypted.");
    return body;
  }

  private encryptionContext({ type, round, sender, recipient }: Slot): Bytes {
    const slot = Uint8Array.of(type, round, sender, recipient);
    return encodeFields("quorate/room-message/v1", this.session.sessionId, slot);
  }
}
