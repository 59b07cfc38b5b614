/** What the device stores of a wallet under rules 2, and how a signed state changes it. */
import { sha256 } from "@noble/hashes/sha2.js";
import { ceremonyFailed, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import { type Bytes, toHex, utf8 } from "../mpc/encoding.js";
import { encodeRootKey } from "../mpc/xpub.js";
import type { Chain } from "../types.js";
import type { Call } from "../wallets/call.js";
import { findChain } from "../wallets/chains.js";
import { hashOf, type ShareSet, statementOf } from "../wallets/records.js";
import { bodyOf, type Hello, type State, verifyState } from "../wire/wallet_state.js";

/** The user's half of a share set, with the secret of its party. */
export type UserSet = ShareSet & { party: Bytes };

export interface StateRecord {
  id: string;
  chain: Chain;
  /** The newest verified state, or "". It stays after a logout, to prevent a return to rules 1. */
  state: string;
  /** `base` is the counter of the order that dealt the set. Only the next counter can add the set. */
  sets: (UserSet & { base: number })[];
  /** The encrypted files of the current backup and of unfinished attempts. */
  files: string[];
  /** The ids of the devices whose revocation this device has requested, until a state omits them. */
  revoking: string[];
  /** While the user may not know which secret counts: the hash of the latest secret's file, or "?". */
  intended: string;
  /** The counter at which the last attempt to replace the backup can still commit. */
  attemptedAt?: number;
  /** True once the user has known the secret of a backup that a state names. The address waits for that. */
  isConfirmed: boolean;
  /** True if this device has requested an export, which the stored state may not show yet. */
  exported?: boolean;
  /** The signer's last report: its blocked devices, its sets without OT state, and the sets that it lacks. */
  blocked: string[];
  stale: string[];
  lost: string[];
}

export const fileHash = (text: string) => toHex(sha256(utf8(text)));
export const rootKeyOf = (set: ShareSet) => encodeRootKey(at(statementOf(set).curves, 0));
export const stateOf = (record: StateRecord) => bodyOf(record.state) as State | undefined;
export const counterOf = (record: StateRecord) => stateOf(record)?.counter ?? 0;
export const listedSets = (record: StateRecord) => stateOf(record)?.sets ?? [];
export const listedDevices = (record: StateRecord) =>
  listedSets(record).filter(({ kind }) => kind === "device");
export const backupHash = (record: StateRecord) =>
  listedSets(record).find(({ kind }) => kind === "backup")?.hash ?? "";
export const hasPendingSet = (record: StateRecord) =>
  record.sets.some(({ base }) => base >= counterOf(record));
export const findRecord = (call: Call, id: string) => call.records.find((record) => record.id === id);

/** Return the wallet's record. A new record is stored by the first `saveRecord`. */
export function recordFor(call: Call, id: string, chain: Chain): StateRecord {
  const lists = { sets: [], files: [], revoking: [], blocked: [], stale: [], lost: [] };
  const record = findRecord(call, id) ?? { id, chain, state: "", intended: "", isConfirmed: false, ...lists };
  if (record.chain !== chain) throw ceremonyFailed("bad_response", `Wallet ${id} is of another chain.`);
  return record;
}

/** Return this device's sets that the state lists, oldest first. */
export function ownDevices(record: StateRecord) {
  return listedDevices(record).flatMap((listed) =>
    record.sets.filter((set) => hashOf(set) === listed.hash).map((set) => ({ ...listed, set })),
  );
}

export type OwnDevice = ReturnType<typeof ownDevices>[number];

/** Return the set with which the signer lets this device act. */
export const liveDevice = (record: StateRecord) =>
  ownDevices(record).findLast(
    (own) => !record.lost.includes(own.hash) && !record.blocked.includes(own.device_id),
  );

/** Return the live set, unless the user has begun to log out. */
export function usableDevice(record: StateRecord): OwnDevice | undefined {
  const own = liveDevice(record);
  return own && !record.revoking.includes(own.device_id) ? own : undefined;
}

/** Store a fresh report of the signer. No other code erases a share under rules 2 (R26). */
export async function applyState(
  call: Call,
  record: StateRecord,
  { state: text, blocked, held, stale = record.stale }: Pick<Hello, "state" | "blocked"> & Partial<Hello>,
): Promise<void> {
  const isNew = text !== record.state;
  const state = isNew ? verifySuccessor(call, record, text) : stateOf(record);
  if (!state) return;
  const hashes = state.sets.map(({ hash }) => hash);
  const isListed = (set: ShareSet) => hashes.includes(hashOf(set));
  const older = call.wallets.find(({ id, isDraft }) => id === record.id && !isDraft);
  const keys = [...(older?.sets ?? []), ...record.sets.filter(isListed)].map(rootKeyOf);
  if ([...keys, (stateOf(record) ?? state).root_key].some((key) => key !== state.root_key)) {
    throw new WalletError(
      "refused",
      "The signer has another key under this wallet's id.",
      "wallet_ambiguous",
    );
  }
  if (isNew) {
    record.state = text;
    record.sets = record.sets.filter((set) => isListed(set) || set.base >= state.counter);
    record.files = record.files.filter((file) => state.backup_files.includes(fileHash(file)));
    if (state.backup_files.includes(record.intended))
      Object.assign(record, { intended: "", isConfirmed: true });
  }
  const revoking = record.revoking.filter((id) => state.sets.some((set) => set.device_id === id));
  const lost = held ? hashes.filter((hash) => !held.includes(hash)) : record.lost;
  const summary = () => JSON.stringify([record.revoking, record.blocked, record.stale, record.lost]);
  const before = summary();
  Object.assign(record, { revoking, blocked, stale, lost });
  if (isNew || summary() !== before) await call.saveRecord(record);
  if (older) {
    call.wallets = call.wallets.filter((wallet) => wallet !== older);
    await call.save();
  }
}

function verifySuccessor({ api, options }: Call, record: StateRecord, text: string): State {
  const state = text ? verifyState(text, options.walletSigner) : undefined;
  if (!state || state.counter <= counterOf(record)) {
    const message = "The wallet signer has an older state than this device. Its operator must restore it.";
    throw new WalletError("refused", message, "signer_behind");
  }
  if (
    state.environment_id !== options.environmentId ||
    state.wallet_id !== record.id ||
    findChain(state) !== record.chain ||
    state.issuer !== api.issuer ||
    state.subject !== api.subject
  ) {
    throw ceremonyFailed("bad_response", "The state is of another wallet, another chain or another user.");
  }
  return state;
}
