/** The entry point for browsers. */
export { type BrowserOptions, connect } from "./browser/connect.js";
export type { Wallet, WalletClient } from "./client.js";
export { WalletError, type WalletErrorCode } from "./errors.js";
export type { Signature } from "./mpc/signing.js";
export type * from "./types.js";
