/** The operations of the public API, with the checks of their arguments. */
import { readBackup } from "../backups/contents.js";
import { parseFile } from "../backups/file_format.js";
import { requirePassword } from "../backups/password.js";
import { SecretNeeded, type Secrets } from "../backups/secrets.js";
import { noShare, refuseUnknown, requireArgument, toWalletError, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import { type Bytes, utf8 } from "../mpc/encoding.js";
import { currentFiles, currentSecret, openBackup } from "../sets/backup_files.js";
import { changeBackup, logOut, refreshDevice, revoke, setGuard } from "../sets/changes.js";
import { confirm, openWallet, restoreDevice, rules1Wallets, upgrade } from "../sets/open.js";
import {
  backupHash,
  findRecord,
  hasPendingSet,
  listedDevices,
  listedSets,
  liveDevice,
  ownDevices,
  recordFor,
  type StateRecord,
  stateOf,
  usableDevice,
} from "../sets/records.js";
import { fetchStatus, retrying } from "../sets/room.js";
import { exportAsDevice, signAsDevice } from "../sets/signing.js";
import type {
  AddDeviceOptions,
  Chain,
  CreateOptions,
  DeviceInfo,
  DeviceOptions,
  OpenOptions,
  WalletInfo,
  WalletStatus,
} from "../types.js";
import { field, isUuid } from "../wire/json.js";
import { verifyState } from "../wire/wallet_state.js";
import type { Call } from "./call.js";
import {
  CHAINS,
  describe,
  digestPayload,
  findChain,
  isChain,
  messagePayload,
  type Payload,
} from "./chains.js";
import type { WalletRecord } from "./records.js";
import { openBackups, restore } from "./restore.js";
import { create, refresh } from "./share_change.js";
import { exportPrivateKey, sign } from "./signing.js";

const SKIP_BACKUP = "dangerouslySkipBackup";
const MAX_LABEL_BYTES = 64;

const describeRules1 = (wallet: WalletRecord) => describe(wallet, at(wallet.sets, 0));

/** Return the password for the new backup, or undefined if the developer has opted out by name. */
function backupPassword(options: object, choices: string[]): string | undefined {
  refuseUnknown(options, choices);
  const given = Object.values(options).filter((value) => value !== undefined);
  requireArgument(given.length === 1, `Pass exactly one of these options: ${choices.join(", ")}.`);
  if (field(options, SKIP_BACKUP) === true) return undefined;
  return requirePassword(field(options, "password") ?? field(options, "newPassword"));
}

function requireChain(chain: unknown): void {
  requireArgument(isChain(chain), `The chain must be one of: ${Object.keys(CHAINS).join(", ")}.`);
}

function requireWalletId(walletId: unknown): void {
  requireArgument(isUuid(walletId), "walletId must be a UUID in lower case.");
}

function requireFlag(name: string, value: unknown): boolean {
  requireArgument(typeof value === "boolean", `${name} must be true or false.`);
  return value;
}

function requireFiles(files: unknown = []): void {
  requireArgument(
    Array.isArray(files) && files.every((file) => typeof file === "string"),
    "The option files must be a list of strings.",
  );
}

function deviceTerms({ deviceLabel = "", requireBackupSecret = false }: DeviceOptions) {
  requireArgument(typeof deviceLabel === "string", "deviceLabel must be a string.");
  const label = deviceLabel.normalize();
  requireArgument(
    utf8(label).length <= MAX_LABEL_BYTES && !/[\p{Cc}\p{Cs}"\\]/u.test(label),
    `deviceLabel must have at most ${MAX_LABEL_BYTES} bytes, and no control characters, " or \\.`,
  );
  return { label, guarded: requireFlag("requireBackupSecret", requireBackupSecret) };
}

const updateState = (call: Call, record: StateRecord) => retrying(call, () => fetchStatus(call, record));

/** Return the wallet's record if it is under rules 2. An interrupted move may have committed meanwhile. */
async function findRules2(call: Call, id: string): Promise<StateRecord | undefined> {
  const record = findRecord(call, id);
  if (record && !record.state && hasPendingSet(record)) await updateState(call, record);
  return record?.state ? record : undefined;
}

async function requireRules2(call: Call, id: string): Promise<StateRecord> {
  const record = await findRules2(call, id);
  if (record) return record;
  throw new WalletError(
    "refused",
    `Wallet ${call.wallet(id).id} is under rules 1. Call upgrade first.`,
    "upgrade_needed",
  );
}

/** Return a record for a wallet of which the coordinator has a signed state. Only its chain is used. */
async function discoverRules2(call: Call, id: string): Promise<StateRecord | undefined> {
  const copy = await call.api.fetchState(id).catch((error) => {
    // A restored coordinator can lack the wallet.
    if (toWalletError(error).code !== "refused") throw error;
  });
  const chain = copy?.state && findChain(verifyState(copy.state, call.options.walletSigner));
  return chain ? recordFor(call, id, chain) : undefined;
}

/** Return an operation that takes the call's secrets first, and returns its request for a missing secret. */
function asking<Rest extends unknown[], T>(operation: (call: Call, ...rest: Rest) => Promise<T>) {
  return async (call: Call, secrets: Secrets, ...rest: Rest) => {
    call.secrets = secrets;
    try {
      return await operation(call, ...rest);
    } catch (error) {
      if (error instanceof SecretNeeded) return error.request;
      if (!call.backedUp?.intended) throw error;
      const { code, message } = toWalletError(error);
      const advice =
        "The new backup may be in use. Keep the new secret and any old secret, and repeat the call.";
      throw new WalletError(code, `${message} ${advice}`, "outcome_unknown");
    }
  };
}

async function signPayload(call: Call, id: string, payload: (chain: Chain) => Payload) {
  const record = await findRules2(call, id);
  if (record) return signAsDevice(call, record, payload(record.chain));
  return sign(call, call.wallet(id), payload(call.wallet(id).chain));
}

async function refreshRules1(call: Call, wallet: WalletRecord, options: object): Promise<void> {
  const password = backupPassword(options, ["password", "newPassword", SKIP_BACKUP]);
  const { backup } = at(wallet.sets, 0);
  requireArgument(
    password || !backup,
    "A refresh makes the wallet's backup useless, so it needs a password.",
  );
  if (field(options, "newPassword")) {
    // The interrupted refresh may have a backup under the old password, so its shares are replaced too.
    if (wallet.checkpoint) await refresh(call, wallet, password);
  } else if (password && backup) {
    // Otherwise a typing error would become the password of the only usable backup.
    await readBackup(parseFile(backup), wallet.id, password);
  }
  await refresh(call, wallet, password);
}

/** These operations change nothing, so they do not wait for the lock. */
export const QUERIES = {
  async listWallets(call: Call): Promise<WalletInfo[]> {
    const shown = call.records.flatMap((record) => {
      const own = record.isConfirmed && usableDevice(record);
      return own ? describe(record, own.set) : [];
    });
    return [...shown, ...rules1Wallets(call).map(describeRules1)];
  },

  async listMissingWallets(call: Call): Promise<string[]> {
    const present = (await QUERIES.listWallets(call)).map(({ id }) => id);
    return (await call.api.listWallets()).map(({ id }) => id).filter((id) => !present.includes(id));
  },

  async status(call: Call, id: string): Promise<WalletStatus> {
    const record = findRecord(call, id);
    const state = record && stateOf(record);
    if (record && state) {
      const own = ownDevices(record).at(-1);
      if (!own) throw noShare(id);
      return {
        rules: 2,
        needsRefresh: Boolean(own.set.banned) || record.stale.includes(own.hash) || hasPendingSet(record),
        exported: state.exported || Boolean(record.exported),
        backupFiles: currentFiles(record),
        requiresBackupSecret: state.guarded,
        needsBackup: Boolean(record.intended) || record.lost.includes(backupHash(record)),
        pendingRevocations: [...new Set([...record.revoking, ...record.blocked])],
      };
    }
    const { checkpoint, isRestored, exported, sets } = call.wallet(id);
    return {
      rules: 1,
      needsRefresh: Boolean(checkpoint || isRestored || at(sets, 0).banned || at(sets, 0).isStale),
      exported,
      backupFiles: sets.flatMap(({ backup }) => backup ?? []),
      requiresBackupSecret: false,
      needsBackup: Boolean(record?.intended) || !at(sets, 0).backup,
      pendingRevocations: [],
    };
  },
};

export const OPERATIONS = {
  ...QUERIES,

  openWallet: asking((call, options: OpenOptions) => {
    const { chain, files, walletId } = options;
    requireChain(chain);
    requireFiles(files);
    if (walletId !== undefined) requireWalletId(walletId);
    call.dropInvalid();
    return openWallet(call, { chain, terms: deviceTerms(options), files, walletId });
  }),

  async createWallet(call: Call, { chain, ...options }: CreateOptions) {
    requireChain(chain);
    return describeRules1(await create(call, chain, backupPassword(options, ["password", SKIP_BACKUP])));
  },

  restoreWallet: asking(async (call, { walletId, files, ...options }: AddDeviceOptions) => {
    requireWalletId(walletId);
    requireFiles(files);
    const terms = deviceTerms(options);
    call.dropInvalid();
    const record = (await findRules2(call, walletId)) ?? (await discoverRules2(call, walletId));
    if (record) return retrying(call, () => restoreDevice(call, record, terms, files));
    return describeRules1(
      await restore(call, await openBackups(call, walletId, currentSecret(call, walletId), files)),
    );
  }),

  upgrade: asking(async (call, id: string, options: DeviceOptions) => {
    const terms = deviceTerms(options);
    const record = (await findRules2(call, id)) ?? (await upgrade(call, call.wallet(id), terms));
    await confirm(call, record);
  }),

  refresh: asking(async (call, id: string, options: { password?: string; newPassword?: string }) => {
    const record = await findRules2(call, id);
    if (!record) return refreshRules1(call, call.wallet(id), options);
    refuseUnknown(options, ["password", "newPassword"]);
    if (options.password !== undefined) {
      await updateState(call, record);
      await openBackup(call, record);
    }
    if (options.newPassword !== undefined) await changeBackup(call, record);
    await refreshDevice(call, record, true);
  }),

  async listDevices(call: Call, id: string): Promise<DeviceInfo[]> {
    const record = await requireRules2(call, id);
    await updateState(call, record);
    return listedDevices(record).map((set) => ({
      id: set.device_id,
      shareSetId: set.id,
      label: set.label,
      createdAt: set.created_at,
      isCurrent: set.id === liveDevice(record)?.id,
      isRevoking: [...record.revoking, ...record.blocked].includes(set.device_id),
    }));
  },

  revokeDevice: asking(async (call, id: string, deviceId: string) => {
    const record = await requireRules2(call, id);
    const isSetId = listedSets(record).some((set) => set.id === deviceId && set.device_id !== deviceId);
    // The signer would confirm that no device has this id.
    requireArgument(isUuid(deviceId) && !isSetId, "Pass a device's id from listDevices, not a shareSetId.");
    return revoke(call, record, deviceId, true);
  }),
  logOut: asking(async (call, id: string, { anotherDeviceWorks = false }) =>
    logOut(call, await requireRules2(call, id), !requireFlag("anotherDeviceWorks", anotherDeviceWorks)),
  ),
  changeBackup: asking(async (call, id: string) => changeBackup(call, await requireRules2(call, id))),
  requireBackupSecret: asking(async (call, id: string, required: boolean) =>
    setGuard(call, await requireRules2(call, id), requireFlag("The first argument", required)),
  ),

  signMessage: (call: Call, id: string, message: string | Bytes) =>
    signPayload(call, id, (chain) => messagePayload(chain, message)),
  signDigest: (call: Call, id: string, digest: Bytes) =>
    signPayload(call, id, (chain) => digestPayload(chain, digest)),
  exportPrivateKey: asking(async (call, id: string) => {
    const record = await findRules2(call, id);
    return record ? exportAsDevice(call, record) : exportPrivateKey(call, call.wallet(id));
  }),
};
