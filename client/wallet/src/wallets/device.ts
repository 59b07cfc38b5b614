/** The user's device, which runs each operation with a time limit, under the lock, on freshly read state. */
import { toWalletError, WalletError, type WalletErrorCode } from "../errors.js";
import type { CallOptions, ClientOptions } from "../types.js";
import { Call } from "./call.js";
import { OPERATIONS, QUERIES } from "./operations.js";
import { storageFailed, type WalletStorage } from "./stored_value.js";
import { WalletApi } from "./wallet_api.js";

const DEFAULT_TIMEOUT_MS = 120_000;

export type Operations = typeof OPERATIONS;
/** A device in this thread or in a worker. */
export type Device = (
  name: keyof Operations,
  parameters: unknown[],
  options: CallOptions,
) => Promise<unknown>;

export function createDevice(clientOptions: ClientOptions, storage: WalletStorage): Device {
  return async (name, parameters, { signal: callerSignal, onProgress }) => {
    const end = new AbortController();
    const cancel = () => end.abort(new WalletError("cancelled", "The call was cancelled."));
    const expire = () => end.abort(new WalletError("timed_out", "The call did not finish in time."));
    const timer = setTimeout(expire, clientOptions.timeoutMs ?? DEFAULT_TIMEOUT_MS);
    callerSignal?.addEventListener("abort", cancel);
    if (callerSignal?.aborted) cancel();
    const options = guardCallbacks(clientOptions, end.signal);
    const api = new WalletApi(options, end.signal);
    const run = async () => {
      try {
        const call = new Call(options, api, storage, end.signal, (progress) => onProgress?.(progress));
        await call.load();
        return await Reflect.apply(OPERATIONS[name], undefined, [call, ...parameters]);
      } catch (error) {
        throw toWalletError(error);
      }
    };
    try {
      await api.logIn();
      if (name in QUERIES) return await run();
      onProgress?.({ step: "waiting" });
      return await storage.withLock(api.user, end.signal, run).catch(storageFailed);
    } finally {
      clearTimeout(timer);
      callerSignal?.removeEventListener("abort", cancel);
    }
  };
}

/** Give the application's callbacks typed errors, and keep them from holding the lock after the call ends. */
function guardCallbacks(options: ClientOptions, signal: AbortSignal): ClientOptions {
  const guard = <T>(code: WalletErrorCode, name: string, callback: () => T | Promise<T>) =>
    new Promise<T>((resolve, reject) => {
      signal.throwIfAborted();
      signal.addEventListener("abort", () => reject(signal.reason));
      const fail = () => reject(new WalletError(code, `The application's function ${name} failed.`));
      Promise.resolve().then(callback).then(resolve, fail);
    });
  const { backups } = options;
  return {
    ...options,
    getToken: () => guard("unauthorized", "getToken", () => options.getToken()),
    backups: backups && {
      add: (walletId, file) => guard("backup_failed", "backups.add", () => backups.add(walletId, file)),
      list: (walletId) =>
        guard("backup_failed", "backups.list", async () => [...(await backups.list(walletId))]),
    },
  };
}
