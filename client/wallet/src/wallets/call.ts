/** One call of the public API: its user, the user's stored wallets, and its end. */
import { randomBytes } from "@noble/hashes/utils.js";
import type { Secrets } from "../backups/secrets.js";
import { noShare, signerRefused, WalletError } from "../errors.js";
import { type Bytes, taggedHash, toHex } from "../mpc/encoding.js";
import { roomParty } from "../rooms/party.js";
import { RoomConnection } from "../rooms/relay_client.js";
import { PeerLeft, RoomChannel } from "../rooms/room_channel.js";
import type { RoomParams } from "../rooms/session_params.js";
import type { Note } from "../sets/notes.js";
import type { StateRecord } from "../sets/records.js";
import type { ClientOptions, Progress } from "../types.js";
import { isNote, isRules1Record, isRules2Record, isValid } from "./damage.js";
import type { WalletRecord } from "./records.js";
import { StoredValue, type WalletStorage } from "./stored_value.js";
import type { WalletApi } from "./wallet_api.js";

/** The signer's refusals under rules 1. Its other reasons to leave a room mean that a check has failed. */
const REFUSALS = [
  ...["refresh_needed", "banned_peer", "second_store_down", "signer_behind"],
  ...["wallet_not_active", "wallet_upgraded", "operation_not_allowed", "token_expired"],
];

export class Call {
  /** The wallets under rules 1. They have their own stored value, which a tab of release 0.5.0 can read. */
  wallets: WalletRecord[] = [];
  /** The wallets under rules 2. */
  records: StateRecord[] = [];
  readonly notes: StoredValue<Note>;
  secrets: Secrets = { current: {} };
  /** The backups that this call has decrypted, by file. A slow device's room can end during scrypt. */
  readonly opened = new Map<string, WalletRecord>();
  /** The wallet whose new backup this call has asked the signer to commit. */
  backedUp?: StateRecord;
  private connection?: RoomConnection;
  private readonly rules1: StoredValue<WalletRecord>;
  private readonly rules2: StoredValue<StateRecord>;

  /** The user must be logged in to `api`. */
  constructor(
    readonly options: ClientOptions,
    readonly api: WalletApi,
    storage: WalletStorage,
    readonly signal: AbortSignal,
    readonly report: (progress: Progress) => void,
  ) {
    const user = taggedHash("quorate/wallet-user/v1", options.environmentId, api.issuer, api.subject);
    this.rules1 = new StoredValue(storage, api.user, 1, isRules1Record);
    this.rules2 = new StoredValue(storage, `v2/${toHex(user)}`, 2, isRules2Record);
    this.notes = new StoredValue(storage, `notes/${toHex(user)}`, 1, isNote);
  }

  /** Read the user's wallets. A damaged wallet is left out, as if it were lost. */
  async load(): Promise<void> {
    this.wallets = await this.rules1.read();
    // A move writes this value first, so a query without the lock finds the wallet in at least one of them.
    this.records = await this.rules2.read();
  }

  /** Also leave out the wallets whose damage only a verification shows. */
  dropInvalid(): void {
    this.wallets = this.rules1.keep(this.wallets, isValid);
    this.records = this.rules2.keep(this.records, isValid);
  }

  async saveRecord(record: StateRecord): Promise<void> {
    if (!this.records.includes(record)) this.records.push(record);
    // A damaged value stays in its place until the backup has opened and there is a share to store.
    if (!this.rules2.isDamaged || record.sets.length || record.isConfirmed)
      await this.rules2.write(this.records);
  }

  save(): Promise<void> {
    return this.rules1.write(this.wallets);
  }

  wallet(id: string): WalletRecord {
    const wallet = this.wallets.find((each) => each.id === id && !each.isDraft);
    if (!wallet) throw noShare(id);
    return wallet;
  }

  connect(wallet: { party: Bytes }, room: RoomParams, sessionId: Bytes, protocol: string): RoomConnection {
    const channel = new RoomChannel(
      roomParty(wallet.party),
      room.roster,
      { sessionId, protocol },
      randomBytes,
    );
    this.api.openRoomId = room.roomId;
    this.connection = new RoomConnection(this.options.url, room, channel, this.signal);
    return this.connection;
  }

  /** Forget a finished ceremony, so that a later failure does not cancel it. */
  forgetRoom(): void {
    [this.connection, this.api.openRoomId] = [undefined, ""];
  }

  /** Return the failure of a room under rules 1, with the condition that rules 2 would report. */
  async explainRules1(failure: WalletError): Promise<WalletError> {
    // The coordinator closes the room when the signer leaves, perhaps before the device has read the reason.
    const reported = failure.reason === "unknown_room" ? await this.api.fetchFailure() : "";
    const code = failure instanceof PeerLeft ? failure.peerCode : reported;
    if (!REFUSALS.includes(code)) return failure;
    const refusal = signerRefused(code);
    // A condition without a code of its own keeps the code that programs know from 0.6.0.
    return refusal.code === "refused" ? new WalletError(failure.code, refusal.message, code) : refusal;
  }

  /** Tell the wallet signer and the coordinator that this device has left the ceremony. */
  async leave(reason: WalletError): Promise<void> {
    if (reason.code === "ceremony_failed") await this.connection?.sendAbort(reason);
    this.connection = undefined;
    await this.api.cancelCeremony();
  }
}
