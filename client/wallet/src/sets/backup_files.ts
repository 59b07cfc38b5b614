/** The backup's files under rules 2: finding, opening and storing them. The state names them by hash. */
import { readBackup } from "../backups/contents.js";
import { exactText, parseFile } from "../backups/file_format.js";
import { isPassword, PASSWORD_RULE } from "../backups/password.js";
import { SecretNeeded } from "../backups/secrets.js";
import { WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import type { Call } from "../wallets/call.js";
import { hashOf } from "../wallets/records.js";
import { backupHash, counterOf, fileHash, type StateRecord, stateOf, type UserSet } from "./records.js";

export async function listFiles({ options, api }: Call, id: string): Promise<string[]> {
  const files = options.backups ? await options.backups.list(id) : (await api.fetchState(id)).files;
  return files.filter((file) => typeof file === "string");
}

export async function addFiles({ options, api }: Call, id: string, files: string[]): Promise<void> {
  for (const file of files)
    await (options.backups ? options.backups.add(id, file) : api.storeBackup(id, file));
}

/** Return those of `files` that the state names, in its order. */
export function currentFiles(record: StateRecord, files = record.files): string[] {
  return (stateOf(record)?.backup_files ?? []).flatMap(
    (hash) => files.find((file) => fileHash(file) === hash) ?? [],
  );
}

async function keepFiles(call: Call, record: StateRecord, offered: string[]): Promise<void> {
  const found = currentFiles(record, offered.map(exactText)).filter((file) => !record.files.includes(file));
  record.files.push(...found);
  if (found.length) await call.saveRecord(record);
}

export async function requireStored(call: Call, id: string, files: string[]): Promise<void> {
  const stored = await listFiles(call, id);
  if (!files.every((file) => stored.includes(file))) {
    throw new WalletError(
      "backup_failed",
      "A backup could not be read back. The store must keep every file.",
    );
  }
}

/** Give the device and the backup store each current file that only the other has, and return the files. */
export async function syncFiles(call: Call, record: StateRecord, rules1File?: string): Promise<string[]> {
  const stored = await listFiles(call, record.id);
  await keepFiles(call, record, stored);
  const files = rules1File ? [rules1File] : currentFiles(record);
  await addFiles(
    call,
    record.id,
    files.filter((file) => !stored.includes(file)),
  );
  return files;
}

/** Return the password, or with `hash` the code of that backup. The page asks for a missing secret. */
export function currentSecret(call: Call, walletId: string, hash = "", passkeyFile = ""): string {
  const secret = call.secrets.current[hash];
  if (secret === undefined) throw new SecretNeeded({ need: "current", walletId, hash, passkeyFile });
  // This package writes no such backup, but a coordinator with a token could, for a cancelled prompt's "".
  if (!isPassword(secret)) throw new WalletError("wrong_password", PASSWORD_RULE);
  return secret;
}

/** Return the backup's set, which must stay in memory. `given` replaces the backup store. */
export async function openBackup(call: Call, record: StateRecord, given?: string[]): Promise<UserSet> {
  const hashes = stateOf(record)?.backup_files ?? [];
  if (currentFiles(record).length < hashes.length)
    await keepFiles(call, record, given ?? (await listFiles(call, record.id)));
  const [file, passkeyFile] = hashes.map((hash) => record.files.find((each) => fileHash(each) === hash));
  if (!file) throw new WalletError("bad_backup", `The current backup of wallet ${record.id} was not found.`);
  const secret = currentSecret(call, record.id, hashes.length > 1 ? fileHash(file) : "", passkeyFile);
  call.report({ step: "restoring" });
  const wallet = call.opened.get(file) ?? (await readBackup(parseFile(file), record.id, secret));
  call.opened.set(file, wallet);
  const { sets, party } = wallet;
  if (hashOf(at(sets, 0)) !== backupHash(record))
    throw new WalletError("bad_backup", "The file does not have the backup's share.");
  if (record.attemptedAt !== counterOf(record)) {
    Object.assign(record, { intended: "", isConfirmed: true });
    await call.saveRecord(record);
  }
  return { ...at(sets, 0), party };
}
