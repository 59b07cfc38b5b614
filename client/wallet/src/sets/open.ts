/** The decision of `openWallet`: return, repair, move, restore or create. No error leads to a creation. */
import { SecretNeeded, type SecretRequest } from "../backups/secrets.js";
import { noShare, requireArgument, toWalletError, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import type { Chain, WalletInfo } from "../types.js";
import type { Call } from "../wallets/call.js";
import { describe } from "../wallets/chains.js";
import { hashOf, type WalletRecord } from "../wallets/records.js";
import { openBackups, restore } from "../wallets/restore.js";
import type { Terms } from "../wire/wallet_state.js";
import { currentSecret, openBackup, syncFiles } from "./backup_files.js";
import { addDevice, changeBackup, establish, refreshDevice, revoke } from "./changes.js";
import { firstWalletId, noteWallet } from "./notes.js";
import {
  backupHash,
  counterOf,
  fileHash,
  findRecord,
  recordFor,
  rootKeyOf,
  type StateRecord,
  stateOf,
  usableDevice,
} from "./records.js";
import { fetchStatus, retrying } from "./room.js";

/** A device that has its share waits only this long for the signer's state. */
export const STATUS_PATIENCE_MS = 5000;
const MAX_KNOWN = 256;

/** Return the wallets on this device that are still under rules 1. */
export const rules1Wallets = (call: Call) =>
  call.wallets.filter(({ id, isDraft }) => !isDraft && !findRecord(call, id)?.state);

type Opening = { chain: Chain; terms: Terms; files?: string[]; walletId?: string };

/** Open the wallet `walletId`, or else the user's first wallet of the chain, whatever this device has. */
export function openWallet(call: Call, opening: Opening): Promise<WalletInfo> {
  const { chain, terms, files, walletId } = opening;
  const first = <T extends { chain?: Chain }>(all: T[]) => all.find((each) => each.chain === chain);
  return retrying(call, async () => {
    const chosen = walletId ?? (await firstWalletId(call, chain));
    const listed = chosen ? [] : await call.api.listWallets();
    // A restored coordinator can lack the newest wallets.
    const stored = [...call.records.filter(({ state }) => state), ...rules1Wallets(call)];
    const id = chosen ?? first([...listed, ...stored])?.id;
    if (!id && files?.length)
      throw new WalletError("bad_backup", "The coordinator lists no wallet for these files.");
    // All attempts to create the wallet use one id, so at most one of them commits.
    const record = recordFor(call, id ?? first(call.records)?.id ?? crypto.randomUUID(), chain);
    if (!id) {
      await call.saveRecord(record);
      await establish(call, record, { ...terms, known: listed.map((each) => each.id).slice(0, MAX_KNOWN) });
    }
    const opened = await (id ? openExisting(call, record, opening) : confirm(call, record));
    await noteWallet(call, recordFor(call, record.id, chain), !walletId);
    return opened;
  });
}

async function openExisting(call: Call, record: StateRecord, { terms, files }: Opening): Promise<WalletInfo> {
  const unmoved = rules1Wallets(call).find(({ id }) => id === record.id);
  if (unmoved) {
    requireArgument(unmoved.chain === record.chain, `Wallet ${record.id} is of another chain.`);
    const opened = await openRules1(call, unmoved, terms);
    if (opened) return opened;
  } else if (record.sets.length) {
    const status = usableDevice(record)
      ? tolerate(fetchStatus(call, record, impatient(call)))
      : fetchStatus(call, record);
    if (await status) await repair(call, record);
    if (usableDevice(record)) return confirm(call, record);
  }
  return restoreDevice(call, recordFor(call, record.id, record.chain), terms, files);
}

const impatient = (call: Call) => AbortSignal.any([call.signal, AbortSignal.timeout(STATUS_PATIENCE_MS)]);
const isFatal = (error: unknown) => ["cancelled", "storage_failed"].includes(toWalletError(error).code);
const lacksStore = (error: unknown) => toWalletError(error).reason === "second_store_down";

/** Return whether a step has succeeded. The wallet opens without it, and the next page load repeats it. */
const tolerate = (step: Promise<unknown>) =>
  step.then(
    () => true,
    (error) => (isFatal(error) ? Promise.reject(error) : false),
  );

/** Return what the user can do about the failure of a step without which the wallet still opens. */
function asRequest(error: unknown, walletId: string): SecretRequest | undefined {
  if (error instanceof SecretNeeded) return error.request;
  return toWalletError(error).code === "wrong_password"
    ? { need: "current", walletId, isWrong: true }
    : undefined;
}

async function repair(call: Call, record: StateRecord): Promise<void> {
  let needed: SecretRequest | undefined;
  for (const target of record.revoking.filter((id) => !record.blocked.includes(id))) {
    try {
      await revoke(call, record, target);
    } catch (error) {
      if (isFatal(error)) throw error;
      needed = asRequest(error, record.id) ?? needed;
    }
  }
  const own = usableDevice(record);
  if (!own) return;
  if (record.stale.includes(own.hash) && !own.set.banned) await tolerate(refreshDevice(call, record));
  await tolerate(syncFiles(call, record));
  // The revoked device still signs, which justifies a prompt.
  if (needed) throw new SecretNeeded({ ...needed, fallback: await confirm(call, record) });
}

/** Return the wallet once the user is known to have the secret of its backup. */
export async function confirm(call: Call, record: StateRecord): Promise<WalletInfo> {
  const own = usableDevice(record);
  if (!own) throw noShare(record.id);
  if (record.isConfirmed) return describe(record, own.set);
  // The first state has only the sets that this device has dealt, so no other device relies on its backup.
  const mayReplace = counterOf(record) === 1 && (call.secrets.isChosen || call.backedUp);
  if (!mayReplace) {
    if (record.attemptedAt !== counterOf(record)) refuseUnusedCode(call, record);
    await openBackup(call, record);
  }
  // An attempt of this device can still commit, or has a secret that the user was told to replace.
  const known = backupHash(record);
  if (!record.isConfirmed)
    await changeBackup(call, record, Boolean(call.opened.size && call.secrets.current[""]), known);
  // Another device may have changed the backup meanwhile, and then the user must know that secret.
  return known === backupHash(record) ? describe(record, own.set) : confirm(call, record);
}

function heldSet(wallets: WalletRecord[], held: string[]) {
  const sets = wallets.flatMap(({ sets, party }) => sets.map((set) => ({ ...set, party })));
  return sets.find((set) => held.includes(hashOf(set)));
}

/** Move a wallet of this device to rules 2, unless it has moved or the signer holds none of its sets. */
export function upgrade(call: Call, wallet: WalletRecord, terms: Terms, patience = () => call.signal) {
  return retrying(call, async () => {
    const record = recordFor(call, wallet.id, wallet.chain);
    const source = heldSet([wallet], (await fetchStatus(call, record, patience())).held);
    if (source && !record.state) await establish(call, record, terms, source);
    return record;
  });
}

async function openRules1(call: Call, wallet: WalletRecord, terms: Terms): Promise<WalletInfo | undefined> {
  try {
    const record = await upgrade(call, wallet, terms, () => impatient(call));
    return usableDevice(record) && (await confirm(call, record));
  } catch (error) {
    // A rules-1 record names no issuer, so it can be the wallet of another issuer's user with this subject.
    const isForeign = toWalletError(error).reason === "wallet_not_found";
    if (isFatal(error) || isForeign || !rules1Wallets(call).includes(wallet)) throw error;
    // An interrupted restore must finish, because its share alone may not sign.
    if (wallet.isRestored && lacksStore(error)) return undefined;
    const fallback = describe(wallet, at(wallet.sets, 0));
    const request = asRequest(error, wallet.id);
    if (request) throw new SecretNeeded({ ...request, fallback });
    return fallback;
  }
}

/** Add this device to a wallet from its backup. */
export async function restoreDevice(call: Call, record: StateRecord, terms: Terms, files?: string[]) {
  const { held } = await fetchStatus(call, record);
  if (record.state) {
    refuseUnusedCode(call, record);
    await addDevice(call, record, terms.label, files);
  } else {
    const unmoved = await restoreRules1(call, record, terms, held, files);
    if (unmoved) return describe(unmoved, at(unmoved.sets, 0));
  }
  call.forgetRoom();
  await repair(call, record);
  return confirm(call, record);
}

/** A synced passkey would open the existing backup, and leave the user with a code that opens nothing. */
function refuseUnusedCode(call: Call, record: StateRecord): void {
  const file = call.secrets.next?.passkeyFile;
  if (file && !stateOf(record)?.backup_files.includes(fileHash(file))) {
    const message =
      "The wallet already has a backup. Discard the new code, keep the earlier secret, and retry.";
    throw new WalletError("refused", message, "code_unused");
  }
}

/** Move a wallet from its backup. If the signer has no second store, restore it under rules 1 and return it. */
async function restoreRules1(
  call: Call,
  record: StateRecord,
  terms: Terms,
  held: string[],
  files?: string[],
) {
  const backups = await openBackups(call, record.id, currentSecret(call, record.id), files);
  const [{ id, chain }, { opened, failure }] = [record, backups];
  const source = heldSet(opened, held);
  if (!source) throw failure;
  const stored = call.wallets.find((wallet) => wallet.id === id)?.sets ?? [];
  if (
    opened.some((each) => each.chain !== chain) ||
    stored.some((set) => rootKeyOf(set) !== rootKeyOf(source))
  ) {
    throw new WalletError("bad_backup", "The backup is of another chain's wallet, or of another key.");
  }
  return establish(call, record, terms, source).catch((error) =>
    lacksStore(error) ? restore(call, backups) : Promise.reject(error),
  );
}
