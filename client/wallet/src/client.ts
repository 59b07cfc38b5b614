/** The objects that an application uses. They hold no share, and pass every call to a device. */
import { type LastErrors, type Prompts, withSecrets } from "./backups/prompts.js";
import type { SecretRequest } from "./backups/secrets.js";
import { refuseUnknown, requireArgument } from "./errors.js";
import { attempt } from "./mpc/errors.js";
import type { Signature } from "./mpc/signing.js";
import type {
  AddDeviceOptions,
  CallOptions,
  ClientOptions,
  CreateOptions,
  DeviceInfo,
  DeviceOptions,
  NewSecret,
  OpenOptions,
  RefreshOptions,
  RestoreOptions,
  Revocation,
  Secret,
  WalletInfo,
  WalletStatus,
} from "./types.js";
import type { Device, Operations } from "./wallets/device.js";
import { isUuid } from "./wire/json.js";

type Result<Name extends keyof Operations> = Exclude<Awaited<ReturnType<Operations[Name]>>, SecretRequest>;
/** What a browser adds to a client. */
interface Platform {
  beforeCall?(): void;
  /** This runs once the device has stored a wallet. */
  afterOpening?(): void;
  /** Run `work` while no other tab opens a wallet of the chain. */
  withOpeningLock?<T>(chain: string, signal: AbortSignal, work: () => Promise<T>): Promise<T>;
  close?(): void;
}

const SECRET = ["password", "code", "askAgain"];
const NEW_SECRET = ["password", "passkey", "askAgain"];
const DEVICE = ["deviceLabel", "requireBackupSecret"];

export interface Wallet extends WalletInfo {
  /**
   * Sign up to 32 KiB, with the prefix of EIP-191 on EVM chains, and the bytes themselves on Solana. An EVM
   * message needs `sign-digest` unless it is nonempty text in NFC, without U+0000 and U+FFFD.
   */
  signMessage(message: string | Uint8Array, options?: CallOptions): Promise<Signature>;
  /**
   * Sign a hash of 32 bytes with an EVM or Bitcoin wallet: with ECDSA, or with BIP 340 for Taproot. The
   * wallet signer must allow `sign-digest`.
   */
  signDigest(digest: Uint8Array, options?: CallOptions): Promise<Signature>;
  /**
   * Replace this device's share set, in the room of Dynamic's `refresh` if one is open. A `password` is
   * checked, and `newPassword` also changes the backup. Under rules 1, the call needs one of the options, and
   * replaces the backup too.
   */
  refresh(options?: (RefreshOptions & CallOptions) | CallOptions): Promise<void>;
  /**
   * Return the whole key: hex for EVM chains, WIF for Bitcoin, and for Solana a little-endian scalar, which
   * most wallets cannot import. The wallet signer must allow `export`.
   */
  exportPrivateKey(options?: Secret & CallOptions): Promise<string>;
  status(options?: CallOptions): Promise<WalletStatus>;
  /** Move the wallet to rules 2, with a new backup. The methods below need rules 2. */
  upgrade(options: NewSecret & DeviceOptions & CallOptions): Promise<void>;
  listDevices(options?: CallOptions): Promise<DeviceInfo[]>;
  /**
   * Make the signer erase its half of a device's set. While its second store is down, `confirmed` is false,
   * and the device stays in `pendingRevocations`. `openWallet` then sends the revocation again if the signer
   * lacks it, which shows a prompt if revocations need the backup's secret.
   */
  revokeDevice(id: string, options?: Secret & CallOptions): Promise<Revocation>;
  /**
   * Test the backup, revoke this device, and erase its share. The call fails until this device's earlier
   * revocations are confirmed.
   *
   * The backup is tested because another listed device may be a cleared browser. `anotherDeviceWorks` skips
   * the test, except on the last device. If `confirmed` is false, the share is still stored, but is neither
   * listed nor used. Call `logOut` again to erase it.
   */
  logOut(options?: { anotherDeviceWorks?: boolean } & Secret & CallOptions): Promise<Revocation>;
  /** Make a backup under a new secret, and retire the old backup's share set. */
  changeBackup(options: NewSecret & { current?: Secret } & CallOptions): Promise<void>;
  /** Set whether an export, a new backup and the revocation of another device need the backup's secret. */
  requireBackupSecret(required: boolean, options?: Secret & CallOptions): Promise<void>;
}

export interface WalletClient {
  /**
   * Return the user's first wallet of a chain, and create, restore, move or repair it if needed.
   *
   * Concurrent calls from two tabs or devices get the same wallet, and no error leads to a second wallet. A
   * device that has not yet opened the wallet needs the coordinator's list. The call never replaces a backup
   * that this device has neither made nor opened.
   */
  openWallet(options: OpenOptions & CallOptions): Promise<Wallet>;
  /** Create a wallet under rules 1, or finish an interrupted creation for the same chain. */
  createWallet(options: CreateOptions & CallOptions): Promise<Wallet>;
  /** Add this device to a wallet. Under rules 1, the shares of other devices then no longer sign. */
  restoreWallet(options: (RestoreOptions | AddDeviceOptions) & CallOptions): Promise<Wallet>;
  /** Return the user's wallets on this device, without asking the coordinator. */
  listWallets(options?: CallOptions): Promise<Wallet[]>;
  /** Return the ids of the user's wallets that the coordinator knows and this device lacks. */
  listMissingWallets(options?: CallOptions): Promise<string[]>;
  /** Cancel all calls, and end the worker. */
  close(): void;
}

export function checkClientOptions(options: ClientOptions): ClientOptions {
  refuseUnknown(options, ["url", "environmentId", "walletSigner", "getToken", "backups", "timeoutMs"]);
  const { url, environmentId, walletSigner, getToken, backups, timeoutMs = 1 } = options;
  const isSecure = /^(https:\/\/[^/?#@]+|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?)(\/[^?#]*)?$/.test(
    url,
  );
  requireArgument(
    isSecure && attempt(() => new URL(url)),
    "url must be an https URL, or an http URL on this machine.",
  );
  requireArgument(isUuid(environmentId), "environmentId must be a UUID in lower case.");
  requireArgument(/^quo[1-9A-HJ-NP-Za-km-z]{32,44}$/.test(walletSigner), "walletSigner must be a node id.");
  const callbacks = backups === undefined ? [getToken] : [getToken, backups?.add, backups?.list];
  const areFunctions = callbacks.every((callback) => typeof callback === "function");
  requireArgument(areFunctions, "getToken, backups.add and backups.list must be functions.");
  const isDuration = Number.isInteger(timeoutMs) && timeoutMs > 0 && timeoutMs < 2 ** 31;
  requireArgument(isDuration, "timeoutMs must be a positive integer below 2^31.");
  return { ...options, url: String(url).replace(/\/$/, "") };
}

export function createClient(device: Device, platform: Platform = {}): WalletClient {
  const closed = new AbortController();
  const lastErrors: LastErrors = new Map();
  /** Begin a call, and return the signal that ends it. */
  function begin({ signal }: CallOptions): AbortSignal {
    platform.beforeCall?.();
    return AbortSignal.any([closed.signal, signal ?? closed.signal]);
  }
  async function run<Name extends keyof Operations>(
    name: Name,
    options: CallOptions = {},
    ...parameters: unknown[]
  ): Promise<Result<Name>> {
    refuseUnknown(options, ["signal", "onProgress"]);
    const signal = begin(options);
    // Without a worker, the device would sign whatever the caller's buffer holds later.
    const copies = parameters.map((each) => (each instanceof Uint8Array ? Uint8Array.from(each) : each));
    return (await device(name, copies, { ...options, signal })) as Result<Name>;
  }
  /** Run an operation that may need secrets. Its last parameter is the options that are plain data. */
  async function ask<Name extends keyof Operations>(
    name: Name,
    known: string[],
    options: CallOptions & Secret & NewSecret & Pick<Prompts, "current"> = {},
    ...parameters: unknown[]
  ) {
    refuseUnknown(options, [...new Set(known), "signal", "onProgress"]);
    const { signal, onProgress, password, code, passkey, current, askAgain, ...data } = options;
    const prompts = {
      current: name === "changeBackup" ? current : { password, code },
      next: known.includes("passkey") ? { password, passkey } : {},
      isRestore: known.includes("files"),
      askAgain,
    };
    const step = (secrets: unknown) => run(name, { signal, onProgress }, secrets, ...parameters, data);
    return (await withSecrets(prompts, begin(options), lastErrors, step)) as Result<Name>;
  }
  const split = ({ signal, onProgress, ...rest }: CallOptions = {}) =>
    [{ signal, onProgress }, rest] as const;
  const toWallet = (info: WalletInfo): Wallet => ({
    ...info,
    signMessage: (message, options) => run("signMessage", options, info.id, message),
    signDigest: (digest, options) => run("signDigest", options, info.id, digest),
    async refresh(options) {
      const [callOptions, protection] = split(options);
      const { password, newPassword }: Record<string, string> = protection;
      const prompts = { current: { password }, next: { password: newPassword } };
      await withSecrets(prompts, begin(callOptions), lastErrors, (secrets) =>
        run("refresh", callOptions, secrets, info.id, protection),
      );
    },
    exportPrivateKey: (options) => ask("exportPrivateKey", SECRET, options, info.id),
    upgrade: (options) => ask("upgrade", [...NEW_SECRET, ...DEVICE], options, info.id),
    listDevices: (options) => run("listDevices", options, info.id),
    revokeDevice: (id, options) => ask("revokeDevice", SECRET, options, info.id, id),
    logOut: (options) => ask("logOut", ["anotherDeviceWorks", ...SECRET], options, info.id),
    changeBackup: (options) => ask("changeBackup", [...NEW_SECRET, "current"], options, info.id),
    requireBackupSecret: (required, options) =>
      ask("requireBackupSecret", SECRET, options, info.id, required),
    status: (options) => run("status", options, info.id),
  });
  function opened(info: WalletInfo): Wallet {
    platform.afterOpening?.();
    return toWallet(info);
  }
  return {
    async openWallet(options) {
      const open = () =>
        ask("openWallet", ["chain", "walletId", "files", ...SECRET, ...NEW_SECRET, ...DEVICE], options);
      const signal = begin({ ...options });
      return opened(await (platform.withOpeningLock?.(options?.chain, signal, open) ?? open()));
    },
    createWallet: async (options) => opened(await run("createWallet", ...split(options))),
    restoreWallet: async (options) =>
      opened(await ask("restoreWallet", ["walletId", "files", "deviceLabel", ...SECRET], options)),
    listWallets: async (options) => (await run("listWallets", options)).map(toWallet),
    listMissingWallets: (options) => run("listMissingWallets", options),
    close() {
      closed.abort();
      platform.close?.();
    },
  };
}
