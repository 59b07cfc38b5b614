/** One value of the device's storage, which has one kind of record for each of a user's wallets. */
import { WalletError } from "../errors.js";
import type { Bytes } from "../mpc/encoding.js";
import { DamagedValue } from "./damage.js";
import { encodeRecords, parseRecords } from "./records.js";

export interface WalletStorage {
  read(name: string): Promise<Bytes | undefined>;
  /** Encrypt and replace a value atomically. The promise resolves once the value is durable. */
  write(name: string, value: Bytes): Promise<void>;
  /** Run `work` while no other tab or process has the lock. A crash releases the lock. */
  withLock<T>(name: string, signal: AbortSignal, work: () => Promise<T>): Promise<T>;
  /** Copy a value without decrypting it. Only a storage whose `read` throws `DamagedValue` needs this. */
  copy?(name: string, newName: string): Promise<void>;
}

export function storageFailed(error: unknown): never {
  if (error instanceof WalletError) throw error;
  const reason = error instanceof Error ? error.name : "";
  throw new WalletError("storage_failed", `The wallets cannot be read or stored (${reason}).`, reason);
}

export class StoredValue<T> {
  /** True while the stored value has more than the records that were returned. */
  isDamaged = false;
  private bytes?: Bytes;

  constructor(
    private readonly storage: WalletStorage,
    private readonly name: string,
    private readonly version: number,
    private readonly isWellFormed: (record: unknown) => boolean,
  ) {}

  /** Return the well-formed records. Blocked storage and a newer version are errors, and not damage. */
  async read(): Promise<T[]> {
    try {
      this.bytes = await this.storage.read(this.name);
    } catch (error) {
      if (!(error instanceof DamagedValue && this.storage.copy)) storageFailed(error);
      this.isDamaged = true;
    }
    const records = this.bytes ? parseRecords<T>(this.bytes, this.version) : [];
    this.isDamaged ||= !records;
    return this.keep(records ?? [], this.isWellFormed);
  }

  keep(records: T[], isIntact: (record: T) => boolean): T[] {
    const intact = records.filter(isIntact);
    this.isDamaged ||= intact.length < records.length;
    return intact;
  }

  /** Replace the value. A damaged value is first set aside, because it may still have a share. */
  async write(records: T[]): Promise<void> {
    const { storage, name, bytes } = this;
    if (this.isDamaged) {
      const aside = `damaged/${crypto.randomUUID()}/${name}`;
      await (bytes ? storage.write(aside, bytes) : storage.copy?.(name, aside))?.catch(storageFailed);
      this.isDamaged = false;
    }
    await storage.write(name, encodeRecords(records, this.version)).catch(storageFailed);
  }
}
