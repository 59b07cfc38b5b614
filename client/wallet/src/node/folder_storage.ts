/** Storage in a folder. It uses SQLite, because Node.js has no other lock that a crash releases. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { xchacha20poly1305 } from "@noble/ciphers/chacha.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { randomBytes } from "@noble/hashes/utils.js";
import { requireArgument, WalletError } from "../errors.js";
import { pause } from "../http.js";
import { type Bytes, concat, EMPTY, toHex, utf8 } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { DamagedValue } from "../wallets/damage.js";
import type { WalletStorage } from "../wallets/stored_value.js";
import { field } from "../wire/json.js";

const NONCE_SIZE = 24;
const WRONG_KEY =
  "The folder's wallets have another storage key. If the key is right, they are damaged: use a new folder.";
const SQLITE_BUSY = 5;
const LOCK_POLL_MS = 50;
const SETUP = `PRAGMA busy_timeout = 10000; PRAGMA synchronous = EXTRA; PRAGMA secure_delete = ON;
  CREATE TABLE IF NOT EXISTS users (name TEXT PRIMARY KEY, sealed BLOB NOT NULL);
  CREATE TABLE IF NOT EXISTS key_checks (name TEXT PRIMARY KEY, sealed BLOB NOT NULL)`;

/** `key` has 32 secret bytes, which encrypt the shares. Keep it outside the folder. */
export function folderStorage(folder: string, key: Uint8Array): WalletStorage {
  requireArgument(key instanceof Uint8Array && key.length === 32, "The storage key must have 32 bytes.");
  // The caller may wipe its buffer, which would leave the shares encrypted under zeros.
  const ownKey = Uint8Array.from(key);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  function query(sql: string, ...values: (string | Uint8Array)[]) {
    const database = new DatabaseSync(join(folder, "wallets.sqlite3"));
    try {
      database.exec(SETUP);
      return database.prepare(sql).all(...values)[0];
    } finally {
      database.close();
    }
  }
  const select = (table: string, name: string) =>
    query(`SELECT sealed FROM ${table} WHERE name = ?`, name)?.sealed as Bytes | undefined;
  const cipher = (name: string, nonce: Bytes) => xchacha20poly1305(ownKey, nonce, utf8(name));
  const open = (name: string, sealed: Bytes) =>
    attempt(() => cipher(name, sealed.subarray(0, NONCE_SIZE)).decrypt(sealed.subarray(NONCE_SIZE)));
  const seal = (name: string, value: Bytes, nonce = randomBytes(NONCE_SIZE)) =>
    concat(nonce, cipher(name, nonce).encrypt(value));
  // An empty message under the value's key tells a wrong key from damage.
  const hasCheck = (name: string) => Boolean(open(name, select("key_checks", name) ?? EMPTY));
  function storeCheck(name: string): void {
    if (!hasCheck(name)) query("REPLACE INTO key_checks VALUES (?, ?)", name, seal(name, EMPTY));
  }
  return {
    async read(name) {
      const sealed = select("users", name);
      if (!sealed) return undefined;
      const value = open(name, sealed);
      if (!value && hasCheck(name)) throw new DamagedValue();
      if (!value) throw new WalletError("storage_failed", WRONG_KEY, "wrong_key");
      // A folder of release 0.6.0 has no check. A full disk must not keep the wallets from being read.
      attempt(() => storeCheck(name));
      return value;
    },
    async write(name, value) {
      storeCheck(name);
      query("REPLACE INTO users VALUES (?, ?)", name, seal(name, value));
    },
    async copy(name, newName) {
      query("INSERT INTO users SELECT ?, sealed FROM users WHERE name = ?", newName, name);
    },
    async withLock(name, signal, work) {
      const lock = new DatabaseSync(join(folder, `${toHex(sha256(utf8(name)))}.lock`));
      try {
        while (!tryLock(lock)) await pause(LOCK_POLL_MS, signal);
        return await work();
      } finally {
        lock.close();
      }
    },
  };
}

function tryLock(database: DatabaseSync): boolean {
  try {
    database.exec("BEGIN EXCLUSIVE");
    return true;
  } catch (error) {
    if (field(error, "errcode") === SQLITE_BUSY) return false;
    throw error;
  }
}
