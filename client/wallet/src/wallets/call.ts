/** One call of the public API: its user, the user's stored wallets, and its end. */
import { randomBytes } from "@noble/hashes/utils.js";
import type { Secrets } from "../backups/secrets.js";
import { noShare, WalletError } from "../errors.js";
import { type Bytes, taggedHash, toHex } from "../mpc/encoding.js";
import { roomParty } from "../rooms/party.js";
import { RoomConnection } from "../rooms/relay_client.js";
import { RoomChannel } from "../rooms/room_channel.js";
import type { RoomParams } from "../rooms/session_params.js";
import type { StateRecord } from "../sets/records.js";
import type { ClientOptions, Progress } from "../types.js";
import { encodeRecords, parseRecords, type WalletRecord } from "./records.js";
import type { WalletApi } from "./wallet_api.js";

export interface WalletStorage {
  read(name: string): Promise<Bytes | undefined>;
  /** Encrypt and replace a value atomically. The promise resolves once the value is durable. */
  write(name: string, value: Bytes): Promise<void>;
  /** Run `work` while no other tab or process has the lock. A crash releases the lock. */
  withLock<T>(name: string, signal: AbortSignal, work: () => Promise<T>): Promise<T>;
}

export function storageFailed(error: unknown): never {
  if (error instanceof WalletError) throw error;
  const reason = error instanceof Error ? error.name : "";
  throw new WalletError("storage_failed", `The wallets cannot be read or stored (${reason}).`, reason);
}

export class Call {
  /** The wallets under rules 1. They have their own stored value, which a tab of release 0.5.0 can read. */
  wallets: WalletRecord[] = [];
  /** The wallets under rules 2. */
  records: StateRecord[] = [];
  secrets: Secrets = { current: {} };
  /** The backups that this call has decrypted, by file. A slow device's room can end during scrypt. */
  readonly opened = new Map<string, WalletRecord>();
  /** The wallet whose new backup this call has asked the signer to commit. */
  backedUp?: StateRecord;
  private connection?: RoomConnection;

  constructor(
    readonly options: ClientOptions,
    readonly api: WalletApi,
    private readonly storage: WalletStorage,
    readonly signal: AbortSignal,
    readonly report: (progress: Progress) => void,
  ) {}

  async load(): Promise<void> {
    const stored = await this.storage.read(this.api.user).catch(storageFailed);
    this.wallets = stored ? parseRecords(stored) : [];
    // A move writes this value first, so a query without the lock finds the wallet in at least one of them.
    const records = await this.storage.read(this.recordsName).catch(storageFailed);
    this.records = records ? parseRecords(records, 2) : [];
  }

  private get recordsName(): string {
    const { issuer, subject } = this.api;
    return `v2/${toHex(taggedHash("quorate/wallet-user/v1", this.options.environmentId, issuer, subject))}`;
  }

  saveRecord(record: StateRecord): Promise<void> {
    if (!this.records.includes(record)) this.records.push(record);
    return this.storage.write(this.recordsName, encodeRecords(this.records, 2)).catch(storageFailed);
  }

  save(): Promise<void> {
    return this.storage.write(this.api.user, encodeRecords(this.wallets)).catch(storageFailed);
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

  /** Tell the wallet signer and the coordinator that this device has left the ceremony. */
  async leave(reason: WalletError): Promise<void> {
    if (reason.code === "ceremony_failed") await this.connection?.sendAbort(reason);
    this.connection = undefined;
    await this.api.cancelCeremony();
  }
}
