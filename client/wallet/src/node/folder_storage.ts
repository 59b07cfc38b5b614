/** Storage in a folder. It uses SQLite, because Node.js has no other lock that a crash releases. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { xchacha20, xchacha20poly1305 } from "@noble/ciphers/chacha.js";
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
// This is the size of an empty list of wallets, with its nonce and its tag.
const MIN_SEALED_SIZE = 60;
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
  return {
    async read(name) {
      const sealed = select("users", name);
      const value = sealed && open(name, sealed);
      if (value || !sealed) return value;
      // An empty message under the value's key tells a wrong key from damage. Release 0.6.0 wrote none.
      const check = select("key_checks", name);
      if ((check && open(name, check)) || fitsKey(sealed, ownKey)) throw new DamagedValue();
      throw new WalletError("storage_failed", "The folder's wallets have another storage key.", "wrong_key");
    },
    async write(name, value) {
      query("REPLACE INTO users VALUES (?, ?)", name, seal(name, value));
      const check = select("key_checks", name);
      if (!check || !open(name, check))
        query("REPLACE INTO key_checks VALUES (?, ?)", name, seal(name, EMPTY));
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

/** Return whether a value that fails its authentication still decrypts in part, or is cut off. */
function fitsKey(sealed: Bytes, key: Bytes): boolean {
  if (sealed.length < MIN_SEALED_SIZE) return true;
  // The AEAD encrypts from the cipher's second block on (RFC 8439, section 2.8).
  const text = xchacha20(key, sealed.subarray(0, NONCE_SIZE), sealed.subarray(NONCE_SIZE), undefined, 1);
  return /"(wallets|base64)":/.test(new TextDecoder().decode(text));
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
