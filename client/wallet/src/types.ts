/** The options and results of the public API. */

export type Chain = "evm" | "solana" | "bitcoin-taproot" | "bitcoin-segwit";
export type Step =
  "waiting" | "connecting" | "dealing" | "signing" | "exporting" | "backing_up" | "restoring" | "activating";
/** The step that begins. In a ceremony, `round` counts from 1 to `rounds`. */
export type Progress = { step: Step; round?: number; rounds?: number };

export interface CallOptions {
  signal?: AbortSignal;
  onProgress?: (progress: Progress) => void;
}

/** The application's own place for encrypted backups. */
export interface BackupStore {
  /** Store a file durably, and keep the wallet's earlier files. */
  add(walletId: string, file: string): Promise<void>;
  list(walletId: string): Promise<string[]>;
}

export interface ClientOptions {
  /** The coordinator's URL. */
  url: string;
  environmentId: string;
  /** The wallet signer's node id. Get it from the signer's operator, and never from the coordinator. */
  walletSigner: string;
  /** Return the user's JWT. It is called again for each ceremony. */
  getToken: () => string | Promise<string>;
  /** By default, the coordinator stores the backups. */
  backups?: BackupStore;
  /** The time limit of each call, in milliseconds. The default is two minutes. */
  timeoutMs?: number;
}

/** A function is called only if the password is needed. Its null, as from a cancelled prompt, is refused. */
export type OpenOptions = { chain: Chain; password: string | (() => string | null | Promise<string | null>) };
export type CreateOptions = { chain: Chain } & ({ password: string } | { dangerouslySkipBackup: true });
export type RefreshOptions = { password: string } | { newPassword: string } | { dangerouslySkipBackup: true };
export type RestoreOptions = { walletId: string; password: string; files?: string[] };

export interface WalletInfo {
  readonly id: string;
  readonly chain: Chain;
  readonly address: string;
  /** The key that verifies signatures: compressed for ECDSA, and the x-only output key for Taproot. */
  readonly publicKey: Uint8Array;
}

export interface WalletStatus {
  /** A refresh was interrupted, or the shares were restored, or the wallet signer is banned. */
  needsRefresh: boolean;
  exported: boolean;
  /** The encrypted backups of the share sets on this device, newest first. */
  backupFiles: string[];
}
