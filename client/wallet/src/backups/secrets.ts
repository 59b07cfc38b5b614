/**
 * The secrets of one call. A device that lacks one ends its run with a request. The page then asks the user,
 * outside the lock and the time limit, and runs the operation again.
 */
import { WalletError } from "../errors.js";
import type { WalletInfo } from "../types.js";

/** With a passkey file, `password` is the code that the file wraps. */
export type BackupSecret = { password: string; passkeyFile?: string };
/** `current` has the password under "", and each code under the hash of its backup file. */
export type Secrets = {
  current: Record<string, string>;
  next?: BackupSecret;
  /** `next` answers a request to choose a secret. Otherwise it may only be a guess at the current password. */
  isChosen?: boolean;
  offersPasskey?: boolean;
};
export type SecretRequest = {
  need: "current" | "next";
  walletId: string;
  hash?: string;
  passkeyFile?: string;
  /** The next backup keeps the current password, so the user enters it instead of choosing one. */
  keepsPassword?: boolean;
  /** The secret that the call had is wrong. */
  isWrong?: boolean;
  /** The call's result if the user gives no secret. */
  fallback?: WalletInfo;
};

export class SecretNeeded extends WalletError {
  constructor(readonly request: SecretRequest) {
    super("refused", "The call needs the backup's secret.");
  }
}
