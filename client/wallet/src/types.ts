/** The options and results of the public API. */
import type { WalletErrorCode } from "./errors.js";

export type Chain = "evm" | "solana" | "bitcoin-taproot" | "bitcoin-segwit";
export type Step =
  "waiting" | "connecting" | "dealing" | "signing" | "exporting" | "backing_up" | "restoring" | "activating";
/** The step that begins. In a ceremony, `round` counts from 1 to `rounds`. */
export type Progress = { step: Step; round?: number; rounds?: number };

export interface CallOptions {
  /** A cancellation takes effect when the current computation ends. */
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
  /** The time limit of each call, in milliseconds. The default is two minutes. A prompt restarts it. */
  timeoutMs?: number;
}

/** What a prompt is for. As a string, it is a short English text for the user. */
export interface SecretPrompt {
  /** The user chooses a new secret, which nothing can check, or enters the secret of an existing backup. */
  purpose: "choose" | "enter";
  secret: "password" | "code";
  walletId: string;
  /** Why this client could not use the last secret or passkey for the wallet. */
  lastError?: { code: WalletErrorCode; message: string };
}

type Answer = string | null | Promise<string | null>;
/** A function is called only if the secret is needed. It returns null if the user cancels. */
export type Ask = string | (() => Answer);
/** An `Ask`, or a function that reads what the prompt is for. */
export type AskWithPrompt = Ask | ((prompt: SecretPrompt) => Answer);
/** With `askAgain`, a function is called again after a wrong or too short answer, up to five times in all. */
export type AskOptions = { askAgain?: boolean };
/** The secret of the current backup. The backup's passkeys are tried first, without an option. */
export type Secret = { password?: AskWithPrompt; code?: AskWithPrompt } & AskOptions;

export interface PasskeyOptions {
  /** The name under which the user's password manager lists the passkey. */
  userName: string;
  /** The domain whose pages can use the passkey. The default is the page's host name. */
  rpId?: string;
  /** The number of passkeys, each on another authenticator: 1 (the default) to 8. */
  count?: number;
  /**
   * Show the recovery code, and return once the user has written it down. Throw to cancel. If an attempt
   * fails and the next attempt shows another code, the last code counts. In a typed code, case, spaces and
   * dashes do not matter.
   */
  showCode(code: string, prompt?: SecretPrompt): void | Promise<void>;
}

/** The secret of a new backup. With both options, the password serves only where passkeys lack PRF. */
export type NewSecret = { password?: AskWithPrompt; passkey?: PasskeyOptions } & AskOptions;
/** `requireBackupSecret` applies when the call creates or moves a wallet. A label has at most 64 bytes. */
export type DeviceOptions = { deviceLabel?: string; requireBackupSecret?: boolean };

/** `walletId` selects another wallet than the user's first of the chain, and never creates one. */
export type OpenOptions = { chain: Chain; walletId?: string; files?: string[] } & Secret &
  NewSecret &
  DeviceOptions;
export type CreateOptions = { chain: Chain } & ({ password: string } | { dangerouslySkipBackup: true });
export type RefreshOptions = { password: string } | { newPassword: string } | { dangerouslySkipBackup: true };
export type RestoreOptions = { walletId: string; password: string; files?: string[] };
export type AddDeviceOptions = { walletId: string; files?: string[]; deviceLabel?: string } & Secret;
/** A revocation stops the device at once. It is confirmed when it would also survive the signer's restore. */
export type Revocation = { confirmed: boolean };

export interface DeviceInfo {
  id: string;
  /** The id of the device's current share set, which each refresh changes. */
  shareSetId: string;
  label: string;
  /** Unix time in milliseconds. */
  createdAt: number;
  isCurrent: boolean;
  isRevoking: boolean;
}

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
  /** The encrypted backup and its passkey file. Under rules 1: the backups of this device's sets, newest first. */
  backupFiles: string[];
  /** Under rules 2, each device has its own share set, and the wallet signer keeps a signed state. */
  rules: 1 | 2;
  requiresBackupSecret: boolean;
  /** The wallet has no usable backup, or a change of its secret was interrupted. */
  needsBackup: boolean;
  /** The ids of the devices whose revocation is not confirmed yet. */
  pendingRevocations: string[];
}
