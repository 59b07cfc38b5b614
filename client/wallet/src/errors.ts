/** The one error type that the wallet's callers see. docs/api/wallet-reference.md explains each code. */
import { MpcError, ProtocolAbort } from "./mpc/errors.js";

export type WalletErrorCode =
  | "invalid_argument"
  | "cancelled"
  | "timed_out"
  | "unauthorized"
  | "refused"
  | "ceremony_failed"
  | "no_share"
  | "refresh_needed"
  | "wrong_password"
  | "bad_backup"
  | "backup_failed"
  | "storage_failed"
  | "unsupported_browser"
  | "internal";

export class WalletError extends Error {
  override readonly name = "WalletError";

  /** `reason` is the more specific code of the coordinator or of the protocol, if there is one. */
  constructor(
    readonly code: WalletErrorCode,
    message: string,
    readonly reason = "",
  ) {
    super(message);
  }
}

export const ceremonyFailed = (reason: string, message: string) =>
  new WalletError("ceremony_failed", message, reason);

export const noShare = (walletId: string) =>
  new WalletError("no_share", `This device has no share of wallet ${walletId}. Restore it.`);

export const wrongPassword = () =>
  new WalletError("wrong_password", "The password does not open the wallet's backup.");

export const refreshNeeded = (reason: string) =>
  new WalletError("refresh_needed", `The wallet must be refreshed before it signs (${reason}).`, reason);

/** Return the error for the code with which the wallet signer has left a room, under either rules. */
export function signerRefused(code: string): WalletError {
  if (code === "refresh_needed") return refreshNeeded("restored");
  if (code === "banned_peer") return refreshNeeded(code);
  return new WalletError("refused", `The wallet signer refused: ${code}.`, code);
}

export function requireArgument(condition: unknown, message: string): asserts condition {
  if (!condition) throw new WalletError("invalid_argument", message);
}

export function refuseUnknown(options: object, known: string[]): void {
  requireArgument(typeof options === "object" && options, "The options must be an object.");
  const unknown = Object.entries(options).find(
    ([name, value]) => value !== undefined && !known.includes(name),
  );
  requireArgument(!unknown, `The option ${unknown?.[0]} is not supported. Use only: ${known.join(", ")}.`);
}

export function toWalletError(error: unknown): WalletError {
  if (error instanceof WalletError) return error;
  if (error instanceof MpcError) {
    const culprit = error instanceof ProtocolAbort && error.index ? ` because of party ${error.index}` : "";
    return ceremonyFailed(error.code, `The ceremony failed${culprit}: ${error.message}.`);
  }
  // The message is dropped, because a library may quote a secret in it.
  return new WalletError(
    "internal",
    `An unexpected ${error instanceof Error ? error.name : "error"} occurred.`,
  );
}
