/** The operations that change a wallet's signed state. */
import { randomBytes } from "@noble/hashes/utils.js";
import { readBackup, writeBackup } from "../backups/contents.js";
import { parseFile } from "../backups/file_format.js";
import { type BackupSecret, SecretNeeded } from "../backups/secrets.js";
import { ceremonyFailed, noShare, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import { PeerLeft } from "../rooms/room_channel.js";
import type { Call } from "../wallets/call.js";
import { hashOf } from "../wallets/records.js";
import type { ListedSet, Terms } from "../wire/wallet_state.js";
import { addFiles, openBackup, requireStored, syncFiles } from "./backup_files.js";
import { dealSet } from "./dealing.js";
import { earlierDevices, noteWallet } from "./notes.js";
import {
  backupHash,
  counterOf,
  fileHash,
  hasPendingSet,
  listedDevices,
  listedSets,
  liveDevice,
  ownDevices,
  type StateRecord,
  stateOf,
  type UserSet,
  usableDevice,
} from "./records.js";
import {
  asDevice,
  fetchStatus,
  type Order,
  openAsDevice,
  openRoom,
  type Room,
  retrying,
  startSession,
  stateChanged,
} from "./room.js";

/** Deal new sets, make the user's halves durable beside the current ones, and only then let the signer commit. */
async function change(
  room: Room,
  kinds: ListedSet["kind"][],
  { keepsPassword, ...order }: Order & { source?: UserSet; keepsPassword?: boolean },
): Promise<void> {
  const { call, record } = room;
  const secret = kinds.includes("backup") ? await newSecret(call, record, keepsPassword) : undefined;
  const newParties = kinds.map(() => randomBytes(64));
  const session = startSession(room, { ...order, newParties });
  const [base, sets] = [counterOf(record), [] as UserSet[]];
  for (const [position, kind] of kinds.entries()) {
    sets.push(
      await dealSet(room, session, { position, kind }, at(newParties, position), order.source ?? sets[0]),
    );
  }
  const files = secret
    ? await storeBackup(room, at(sets, sets.length - 1), secret, order.source?.backup)
    : [];
  const stored = { sets: sets.map(hashOf), backup_files: files.map(fileHash) };
  if (kinds.includes("device")) record.sets.push({ ...at(sets, 0), base });
  if (secret) Object.assign(record, { intended: at(stored.backup_files, 0), attemptedAt: base });
  record.files.push(...files);
  await noteWallet(call, record);
  await call.saveRecord(record);
  if (secret) call.backedUp = record;
  await session.commit(stored);
  if (!stored.sets.every((hash) => listedSets(record).some((set) => set.hash === hash))) {
    throw ceremonyFailed("disagreement", "The wallet signer's state lacks the new share set.");
  }
}

/** This runs after the hello, so that the user writes down no code for a change that the signer refuses. */
async function newSecret(call: Call, record: StateRecord, keepsPassword = false): Promise<BackupSecret> {
  const { next, offersPasskey } = call.secrets;
  if (offersPasskey || !keepsPassword) {
    // An earlier attempt can still commit while the user is shown another code.
    record.intended = "?";
    await call.saveRecord(record);
  }
  if (!next) throw new SecretNeeded({ need: "next", walletId: record.id, keepsPassword });
  return next;
}

async function storeBackup({ call, record }: Room, set: UserSet, secret: BackupSecret, rules1File?: string) {
  call.report({ step: "backing_up" });
  const wallet = { ...record, party: set.party, exported: Boolean(stateOf(record)?.exported) };
  const file = await writeBackup(wallet, set, secret.password);
  await readBackup(parseFile(file), record.id, secret.password);
  const files = secret.passkeyFile ? [file, secret.passkeyFile] : [file];
  const current = await syncFiles(call, record, rules1File);
  try {
    await addFiles(call, record.id, files);
    await requireStored(call, record.id, [...current, ...files]);
  } catch (error) {
    // A store that keeps only its last file has just lost the backup that still counts.
    await syncFiles(call, record, rules1File);
    throw error;
  }
  return files;
}

/** Make a wallet's first state: of a new key, or of the key that `source` shares under rules 1. */
export async function establish(
  call: Call,
  record: StateRecord,
  terms: Terms,
  source?: UserSet,
): Promise<void> {
  const { next } = call.secrets;
  // Otherwise a typing error would become the password of the only usable backup.
  if (source?.backup && next && !next.passkeyFile)
    await readBackup(parseFile(source.backup), record.id, next.password);
  const room = await openRoom(call, record, source ? "upgrade" : "create");
  if (record.state) throw stateChanged();
  await change(room, ["device", "backup"], { ...terms, source, keepsPassword: Boolean(source?.backup) });
}

/** Open the backup, and deal a set from it unless this device has one. The state must be fresh. */
export async function addDevice(
  call: Call,
  record: StateRecord,
  label = "",
  files?: string[],
): Promise<void> {
  const source = await openBackup(call, record, files);
  if (usableDevice(record)) return;
  const listed = () => listedSets(record).find(({ hash }) => hash === hashOf(source));
  const room = await openRoom(call, record, "restore", listed()?.id);
  if (usableDevice(record) || !listed()) throw stateChanged();
  // A damaged value stays in the storage, and may still have the share of this device's earlier set.
  record.revoking = [...new Set([...record.revoking, ...(await earlierDevices(call, record))])];
  await change(room, ["device"], { source, label });
}

export const refreshDevice = (call: Call, record: StateRecord, joinsOpenRoom = false) =>
  asDevice(
    call,
    record,
    "refresh",
    (room, own) => change(room, ["device"], { source: own.set }),
    joinsOpenRoom,
  );

export const openIfGuarded = async (call: Call, record: StateRecord) =>
  stateOf(record)?.guarded ? openBackup(call, record) : undefined;

/** Replace the backup. With `replaces`, which is the hash of a backup's set, leave any other backup alone. */
export const changeBackup = (call: Call, record: StateRecord, keepsPassword = false, replaces = "") =>
  asDevice(call, record, "backup", async (room, own) => {
    // An earlier attempt of this call has committed, so the old secret would no longer open the backup.
    if (call.backedUp && !record.intended) return call.api.cancelCeremony();
    if (replaces && replaces !== backupHash(record)) return call.api.cancelCeremony();
    await change(room, ["backup"], {
      source: own.set,
      backup: await openIfGuarded(call, record),
      keepsPassword,
    });
  });

export const setGuard = (call: Call, record: StateRecord, guarded: boolean) =>
  asDevice(call, record, "guard", async (room, own) =>
    startSession(room, { source: own.set, backup: await openBackup(call, record), guarded }).commit(),
  );

/** Revoke a device. With `provesBackup`, a logout first shows that the stored backup opens. */
export async function revoke(call: Call, record: StateRecord, target: string, provesBackup = false) {
  const remember = (isWanted: boolean) => {
    record.revoking = [...record.revoking.filter((id) => id !== target), ...(isWanted ? [target] : [])];
    return call.saveRecord(record);
  };
  const isListed = () => listedDevices(record).some(({ device_id }) => device_id === target);
  const isOwn = ownDevices(record).some(({ device_id }) => device_id === target);
  if (!isOwn && !usableDevice(record)) throw noShare(record.id);
  if (target === usableDevice(record)?.device_id) await finishRevocations(call, record);
  // A revocation that needs the secret is remembered only once the user has given it.
  if (!isOwn && !stateOf(record)?.guarded) await remember(true);
  await retrying(call, async (isRetry) => {
    if (isRetry || hasPendingSet(record)) await fetchStatus(call, record);
    if (isOwn && (!isListed() || record.blocked.includes(target))) return;
    const { room, own } = await openAsDevice(call, record, "revoke", { select: liveDevice });
    const remains = ({ device_id }: ListedSet) => ![target, ...record.blocked].includes(device_id);
    const isLogout = own.device_id === target;
    const needsBackup = isLogout
      ? provesBackup || !listedDevices(record).some(remains)
      : stateOf(record)?.guarded;
    const backup = needsBackup ? await openBackup(call, record) : undefined;
    if (isLogout && backup) await requireStored(call, record.id, await syncFiles(call, record));
    await remember(true);
    try {
      await startSession(room, { source: own.set, backup, target }).commit();
    } catch (error) {
      if (isLogout && error instanceof PeerLeft) await remember(false);
      throw error;
    }
  });
  return { confirmed: !isListed() };
}

/** After a logout, this device could no longer repeat its unconfirmed revocations of other devices. */
async function finishRevocations(call: Call, record: StateRecord): Promise<void> {
  for (const target of record.revoking) await revoke(call, record, target);
  if (record.revoking.length) {
    const message = "The revocation of another device is not confirmed yet. Log out later.";
    throw new WalletError("refused", message, "second_store_down");
  }
}

export async function logOut(call: Call, record: StateRecord, provesBackup: boolean) {
  await retrying(call, () => fetchStatus(call, record));
  for (const { device_id } of ownDevices(record)) await revoke(call, record, device_id, provesBackup);
  return { confirmed: !record.sets.length };
}
