/**
 * The secrets of one call. A device that lacks one ends its run with a request. The page then asks the user,
 * outside the lock and the time limit, and runs the operation again.
 */
import { WalletError } from "../errors.js";
import type { WalletInfo } from "../types.js";

/** With a passkey file, `password` is the code that the file wraps. */
export type BackupSecret = { password: string; passkeyFile?: string };
/** `current` has the password under "", and each code under the hash of its backup file. */
export type Secrets = { current: Record<string, string>; next?: BackupSecret };
/** `fallback` is the call's result if the user gives no secret. */
export type SecretRequest = {
  need: "current" | "next";
  hash?: string;
  passkeyFile?: string;
  fallback?: WalletInfo;
};

export class SecretNeeded extends WalletError {
  constructor(readonly request: SecretRequest) {
    super("refused", "The call needs the backup's secret.");
  }
}
