/** Restoring a wallet from its backups, which a refresh completes (R30). */
import { readBackup } from "../backups/contents.js";
import { parseFile } from "../backups/file_format.js";
import { toWalletError, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import { equal } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import type { Call } from "./call.js";
import { hashOf, statementOf, type WalletRecord } from "./records.js";
import { listBackups, refresh } from "./share_change.js";

type OpenedBackups = Awaited<ReturnType<typeof openBackups>>;

export async function restore(call: Call, { walletId, password, opened, failure }: OpenedBackups) {
  // Anybody who knows the password can write a backup. A wallet that is new to this device therefore stays in
  // memory until the refresh has shown that the pinned wallet signer has the other share.
  const wallet = call.wallets.find(({ id }) => id === walletId) ?? at(opened, 0);
  for (const restored of opened) merge(wallet, restored);
  await call.save();
  return refresh(call, wallet, password).catch((error) => {
    // The code no_share means that the backups are outdated.
    throw toWalletError(error).code === "no_share" ? failure : error;
  });
}

/** Open the backups of the last two epochs, because the newest set may never have been activated. */
export async function openBackups(call: Call, walletId: string, password: string, given?: string[]) {
  call.report({ step: "restoring" });
  const texts = given ?? (await listBackups(call, walletId));
  const files = texts.flatMap((text) => attempt(() => parseFile(text)) ?? []);
  const opened: WalletRecord[] = [];
  let failure = new WalletError(
    "bad_backup",
    `No intact and current backup of wallet ${walletId} was found.`,
  );
  let newestEpoch = 0;
  for (const file of files.toSorted((left, right) => right.epoch - left.epoch)) {
    if (file.epoch < newestEpoch - 1) break;
    call.signal.throwIfAborted();
    try {
      const wallet = await readBackup(file, walletId, password);
      // A failed move leaves a backup under rules 2, which counts only if a state names it.
      if (statementOf(at(wallet.sets, 0)).context.pureDealers) continue;
      opened.push(wallet);
      newestEpoch ||= file.epoch;
    } catch (error) {
      if (!opened.length) failure = toWalletError(error);
    }
  }
  if (!opened.length) throw failure;
  return { walletId, password, opened, failure };
}

/** Add a restored set. An old backup must neither remove a newer share nor lift a ban. */
function merge(wallet: WalletRecord, restored: WalletRecord): void {
  if (!equal(wallet.party, restored.party)) {
    throw new WalletError("bad_backup", "The backup is of another key than this device has for the wallet.");
  }
  const known = wallet.sets.map(hashOf);
  wallet.sets.push(...restored.sets.filter((set) => !known.includes(hashOf(set))));
  wallet.sets.sort((left, right) => statementOf(right).context.epoch - statementOf(left).context.epoch);
  wallet.exported ||= restored.exported;
  Object.assign(wallet, { isDraft: false, isRestored: true, checkpoint: undefined });
}
