/** The operations of the public API, with the checks of their arguments. */
import { readBackup } from "../backups/contents.js";
import { normalizePassword, parseFile } from "../backups/file_format.js";
import { refuseUnknown, requireArgument, WalletError } from "../errors.js";
import { at } from "../mpc/collections.js";
import type { Bytes } from "../mpc/encoding.js";
import type {
  Chain,
  CreateOptions,
  RefreshOptions,
  RestoreOptions,
  WalletInfo,
  WalletStatus,
} from "../types.js";
import { field, isUuid } from "../wire/json.js";
import type { Call } from "./call.js";
import { addressOf, CHAINS, digestPayload, isChain, messagePayload, walletKey } from "./chains.js";
import { statementOf, type WalletRecord } from "./records.js";
import { restore } from "./restore.js";
import { create, refresh } from "./share_change.js";
import { exportPrivateKey, sign } from "./signing.js";

const MIN_PASSWORD_LENGTH = 12;
const PASSWORD_RULE = `The password needs at least ${MIN_PASSWORD_LENGTH} characters, and no control characters.`;
const SKIP_BACKUP = "dangerouslySkipBackup";

function describe({ id, chain, sets }: WalletRecord): WalletInfo {
  const { publicKey } = walletKey(chain, statementOf(at(sets, 0)));
  return { id, chain, publicKey, address: addressOf(chain, publicKey) };
}

/** Return the password for the new backup, or undefined if the developer has opted out by name. */
function backupPassword(options: object, choices: string[]): string | undefined {
  refuseUnknown(options, choices);
  const given = Object.values(options).filter((value) => value !== undefined);
  requireArgument(given.length === 1, `Pass exactly one of these options: ${choices.join(", ")}.`);
  if (field(options, SKIP_BACKUP) === true) return undefined;
  return requirePassword(field(options, "password") ?? field(options, "newPassword"));
}

function isPassword(password: unknown): password is string {
  return (
    typeof password === "string" &&
    password.isWellFormed() &&
    [...normalizePassword(password)].length >= MIN_PASSWORD_LENGTH &&
    !/[\p{Cc}\ufeff\u2028\u2029]/u.test(password)
  );
}

function requirePassword(password: unknown): string {
  requireArgument(isPassword(password), PASSWORD_RULE);
  return password;
}

function requireChain(chain: unknown): void {
  requireArgument(isChain(chain), `The chain must be one of: ${Object.keys(CHAINS).join(", ")}.`);
}

function findWallet(call: Call, chain: Chain): WalletRecord | undefined {
  requireChain(chain);
  return call.wallets.find((wallet) => wallet.chain === chain && !wallet.isDraft);
}

/** These operations change nothing, so they do not wait for the lock. */
export const QUERIES = {
  listWallets: async (call: Call) => call.wallets.filter(({ isDraft }) => !isDraft).map(describe),

  /** Return the wallet that `openWallet` would return, if that needs no password. */
  async findOpenWallet(call: Call, chain: Chain) {
    const wallet = findWallet(call, chain);
    return wallet && !wallet.isRestored ? describe(wallet) : undefined;
  },

  async listMissingWallets(call: Call): Promise<string[]> {
    const ids = [...(await call.api.activeShareSets()).keys()];
    return ids.filter((id) => !call.wallets.some((wallet) => wallet.id === id && !wallet.isDraft));
  },

  async status(call: Call, id: string): Promise<WalletStatus> {
    const { checkpoint, isRestored, exported, sets } = call.wallet(id);
    const needsRefresh = Boolean(checkpoint || isRestored || at(sets, 0).banned);
    return { needsRefresh, exported, backupFiles: sets.flatMap(({ backup }) => backup ?? []) };
  },
};

export const OPERATIONS = {
  ...QUERIES,

  async openWallet(call: Call, chain: Chain, given: unknown): Promise<WalletInfo> {
    const present = findWallet(call, chain);
    if (present) {
      if (present.isRestored)
        await OPERATIONS.refresh(call, present.id, { password: requirePassword(given) });
      return describe(present);
    }
    const password = requirePassword(given);
    const [walletId] = (await call.api.activeShareSets(chain)).keys();
    const wallet = await (walletId ? restore(call, { walletId, password }) : create(call, chain, password));
    if (wallet.chain !== chain)
      throw new WalletError("bad_backup", "The backup is of another chain's wallet.");
    return describe(wallet);
  },

  async createWallet(call: Call, { chain, ...options }: CreateOptions) {
    requireChain(chain);
    return describe(await create(call, chain, backupPassword(options, ["password", SKIP_BACKUP])));
  },

  async restoreWallet(call: Call, options: RestoreOptions) {
    refuseUnknown(options, ["walletId", "password", "files"]);
    const { walletId, password, files = [] } = options;
    requireArgument(
      isUuid(walletId) && typeof password === "string",
      "Pass the wallet's id and its password.",
    );
    requireArgument(Array.isArray(files), "The option files must be a list of strings.");
    // This package writes no such backup, but the coordinator could offer one for a cancelled prompt's "".
    if (!isPassword(password)) throw new WalletError("wrong_password", PASSWORD_RULE);
    return describe(await restore(call, options));
  },

  async refresh(call: Call, id: string, options: RefreshOptions): Promise<void> {
    const wallet = call.wallet(id);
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
      await readBackup(parseFile(backup), id, password);
    }
    await refresh(call, wallet, password);
  },

  signMessage: (call: Call, id: string, message: string | Bytes) =>
    sign(call, call.wallet(id), messagePayload(call.wallet(id).chain, message)),
  signDigest: (call: Call, id: string, digest: Bytes) =>
    sign(call, call.wallet(id), digestPayload(call.wallet(id).chain, digest)),
  exportPrivateKey: (call: Call, id: string) => exportPrivateKey(call, call.wallet(id)),
};
