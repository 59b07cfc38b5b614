/** The objects that an application uses. They hold no secret, and pass every call to a device. */
import { refuseUnknown, requireArgument } from "./errors.js";
import type { Signature } from "./mpc/signing.js";
import type {
  CallOptions,
  ClientOptions,
  CreateOptions,
  OpenOptions,
  RefreshOptions,
  RestoreOptions,
  WalletInfo,
  WalletStatus,
} from "./types.js";
import type { Device, Operations } from "./wallets/device.js";
import { isUuid } from "./wire/json.js";

type Result<Name extends keyof Operations> = Awaited<ReturnType<Operations[Name]>>;

export interface Wallet extends WalletInfo {
  /** Sign with the prefix of EIP-191 on EVM chains, and the bytes themselves on Solana. */
  signMessage(message: string | Uint8Array, options?: CallOptions): Promise<Signature>;
  /** Sign a hash of 32 bytes with an EVM or Bitcoin wallet. The wallet signer must allow `sign-digest`. */
  signDigest(digest: Uint8Array, options?: CallOptions): Promise<Signature>;
  /** Replace both shares and the backup, or finish an interrupted refresh. */
  refresh(options: RefreshOptions & CallOptions): Promise<void>;
  /** Return the whole key: hex for EVM chains, WIF for Bitcoin, and a little-endian scalar for Solana. */
  exportPrivateKey(options?: CallOptions): Promise<string>;
  status(options?: CallOptions): Promise<WalletStatus>;
}

export interface WalletClient {
  /** Return the user's first wallet of a chain, and restore or create it if needed. Tabs get the same one. */
  openWallet(options: OpenOptions & CallOptions): Promise<Wallet>;
  /** Create a wallet, or finish an interrupted creation for the same chain. */
  createWallet(options: CreateOptions & CallOptions): Promise<Wallet>;
  /** Restore a wallet and refresh it, after which the shares of other devices no longer sign. */
  restoreWallet(options: RestoreOptions & CallOptions): Promise<Wallet>;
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
  requireArgument(isSecure && URL.canParse(url), "url must be an https URL, or an http URL on this machine.");
  requireArgument(isUuid(environmentId), "environmentId must be a UUID in lower case.");
  requireArgument(/^quo[1-9A-HJ-NP-Za-km-z]{32,44}$/.test(walletSigner), "walletSigner must be a node id.");
  const callbacks = backups === undefined ? [getToken] : [getToken, backups?.add, backups?.list];
  const areFunctions = callbacks.every((callback) => typeof callback === "function");
  requireArgument(areFunctions, "getToken, backups.add and backups.list must be functions.");
  const isDuration = Number.isInteger(timeoutMs) && timeoutMs > 0 && timeoutMs < 2 ** 31;
  requireArgument(isDuration, "timeoutMs must be a positive integer below 2^31.");
  return { ...options, url: String(url).replace(/\/$/, "") };
}

export function createClient(device: Device, onClose = () => {}): WalletClient {
  const closed = new AbortController();
  async function run<Name extends keyof Operations>(
    name: Name,
    options: CallOptions = {},
    ...parameters: unknown[]
  ): Promise<Result<Name>> {
    refuseUnknown(options, ["signal", "onProgress"]);
    const signal = AbortSignal.any([closed.signal, options.signal ?? closed.signal]);
    // Without a worker, the device would sign whatever the caller's buffer holds later.
    const copies = parameters.map((each) => (each instanceof Uint8Array ? Uint8Array.from(each) : each));
    return (await device(name, copies, { ...options, signal })) as Result<Name>;
  }
  const split = ({ signal, onProgress, ...rest }: CallOptions = {}) =>
    [{ signal, onProgress }, rest] as const;
  const toWallet = (info: WalletInfo): Wallet => ({
    ...info,
    signMessage: (message, options) => run("signMessage", options, info.id, message),
    signDigest: (digest, options) => run("signDigest", options, info.id, digest),
    refresh(options) {
      const [callOptions, protection] = split(options);
      return run("refresh", callOptions, info.id, protection);
    },
    exportPrivateKey: (options) => run("exportPrivateKey", options, info.id),
    status: (options) => run("status", options, info.id),
  });
  return {
    async openWallet(options) {
      refuseUnknown(options, ["chain", "password", "signal", "onProgress"]);
      const { chain, password, ...callOptions } = options;
      const open = await run("findOpenWallet", callOptions, chain);
      if (open) return toWallet(open);
      // The user types outside the lock and the time limit. The device then looks again under the lock.
      const typed = typeof password === "function" ? await password() : password;
      return toWallet(await run("openWallet", callOptions, chain, typed));
    },
    createWallet: async (options) => toWallet(await run("createWallet", ...split(options))),
    restoreWallet: async (options) => toWallet(await run("restoreWallet", ...split(options))),
    listWallets: async (options) => (await run("listWallets", options)).map(toWallet),
    listMissingWallets: (options) => run("listMissingWallets", options),
    close() {
      closed.abort();
      onClose();
    },
  };
}
