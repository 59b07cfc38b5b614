/** Create and refresh: the order of dealing, backup and activation, and what remains after a failure. */
import { randomBytes } from "@noble/hashes/utils.js";
import { writeBackup } from "../backups/contents.js";
import { toWalletError, WalletError } from "../errors.js";
import { toHex } from "../mpc/encoding.js";
import type { Chain } from "../types.js";
import type { Call } from "./call.js";
import { deal } from "./dealing_run.js";
import { eraseSuperseded, hashOf, type ShareSet, statementOf, type WalletRecord } from "./records.js";
import { requireId } from "./wallet_api.js";

export function create(call: Call, chain: Chain, password?: string): Promise<WalletRecord> {
  return changeShares(call, password, () => {
    const draft = call.wallets.find((wallet) => wallet.isDraft && wallet.chain === chain);
    if (draft) return { wallet: draft, isResumed: true };
    const flags = { isDraft: true, isRestored: false, exported: false };
    const wallet = { id: "", chain, party: randomBytes(64), sets: [], ...flags };
    call.wallets.push(wallet);
    return { wallet, isResumed: false };
  });
}

export function refresh(call: Call, wallet: WalletRecord, password?: string): Promise<WalletRecord> {
  return changeShares(call, password, () => ({ wallet, isResumed: Boolean(wallet.checkpoint) }));
}

/** Run a change. If an earlier tab or device has left a ceremony that cannot finish, replace it once. */
async function changeShares(
  call: Call,
  password: string | undefined,
  select: () => { wallet: WalletRecord; isResumed: boolean },
) {
  for (let isFirstTry = true; ; isFirstTry = false) {
    const { wallet, isResumed } = select();
    try {
      await (wallet.isDraft ? finishCreate : finishRefresh)(call, wallet, password);
      Object.assign(wallet, { isDraft: false, isRestored: false, checkpoint: undefined });
      await call.save();
      return wallet;
    } catch (error) {
      const failure = toWalletError(error);
      if (isResumable(failure, wallet)) throw failure;
      const explained = await call.explainRules1(failure);
      await abandon(call, wallet, failure);
      const isLeftOver = ["slot_taken", "unknown_room", "peer_left"].includes(failure.reason);
      if (!isFirstTry || !(isLeftOver || (isResumed && failure.code === "refused"))) throw explained;
    }
  }
}

function isResumable({ code }: WalletError, wallet: WalletRecord): boolean {
  if (code === "cancelled") return Boolean(wallet.checkpoint?.state.certificate);
  return ["timed_out", "unauthorized", "storage_failed", "backup_failed"].includes(code);
}

/** Forget the ceremony. A set whose last signature may have left stays in `wallet.sets` (R26). */
async function abandon(call: Call, wallet: WalletRecord, failure: WalletError): Promise<void> {
  wallet.checkpoint = undefined;
  if (wallet.isDraft) call.wallets = call.wallets.filter((other) => other !== wallet);
  await call.save();
  await call.leave(failure);
}

async function finishCreate(call: Call, wallet: WalletRecord, password?: string): Promise<void> {
  const { set, shareSetId, release } = await deal(call, wallet);
  // No old set is at stake. A restore shows the address, so no backup may precede the signer's receipt.
  await release();
  const locations = password ? await backUp(call, wallet, set, password, shareSetId) : [];
  call.report({ step: "activating" });
  await call.api.register(wallet.id, shareSetId, locations);
  wallet.sets = [set];
}

async function finishRefresh(call: Call, wallet: WalletRecord, password?: string): Promise<void> {
  const { set: dealt, shareSetId, release } = await deal(call, wallet);
  const set = wallet.sets.find((each) => hashOf(each) === hashOf(dealt)) ?? dealt;
  const locations = password ? await backUp(call, wallet, set, password) : [];
  if (set === dealt) wallet.sets.unshift(set);
  // A restored wallet is first stored here, after the wallet signer has dealt from its share.
  if (!call.wallets.includes(wallet)) call.wallets.push(wallet);
  eraseSuperseded(wallet, toHex(statementOf(set).context.previousCertificateHash));
  await call.save();
  call.report({ step: "activating" });
  await release();
  await call.api.register(wallet.id, shareSetId, locations);
}

export function listBackups({ options, api }: Call, walletId: string): Promise<string[]> {
  return options.backups ? options.backups.list(walletId) : api.listBackups(walletId);
}

/** Store a backup of `set`, read it back as a restore would, and return its locations for the coordinator. */
async function backUp(
  call: Call,
  wallet: WalletRecord,
  set: ShareSet,
  password: string,
  firstSetId?: string,
) {
  const { api, options } = call;
  call.report({ step: "backing_up" });
  const file = await writeBackup(wallet, set, password);
  let location: object = { location: "external", passwordEncrypted: true };
  if (options.backups) {
    await options.backups.add(wallet.id, file);
  } else {
    location = await api.storeBackup(wallet.id, file);
    // A refresh first attaches its backup to the old set, because that activates nothing.
    const setId =
      firstSetId ?? requireId((await api.listWallets()).find(({ id }) => id === wallet.id)?.shareSetId);
    await api.register(wallet.id, setId, [location]);
  }
  if (!(await listBackups(call, wallet.id)).includes(file)) {
    throw new WalletError("backup_failed", "The new backup could not be read back. Repeat the call.");
  }
  set.backup = file;
  return [location];
}
