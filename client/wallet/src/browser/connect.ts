/** The page's side of the wallet, which starts the worker and answers its callbacks. */
import { checkClientOptions, createClient, type WalletClient } from "../client.js";
import { requireArgument, WalletError } from "../errors.js";
import type { CallOptions, ClientOptions, Progress } from "../types.js";
import type { Device } from "../wallets/device.js";
import { Rpc } from "./rpc.js";

export function connect(options: ClientOptions): WalletClient {
  const { getToken, backups, ...settings } = checkClientOptions(options);
  requireArgument(
    globalThis.isSecureContext,
    "Use a page on https or localhost, or import quorate-wallet/node.",
  );
  // Bundlers recognize exactly this expression.
  const worker = new Worker(new URL("./worker.js", import.meta.url), { type: "module" });
  const listeners = new Map<string, CallOptions["onProgress"]>();
  const rpc = new Rpc(worker, {
    getToken,
    addBackup: async (walletId: string, file: string) => void (await backups?.add(walletId, file)),
    listBackups: (walletId: string) => backups?.list(walletId),
    progress: (callId: string, progress: Progress) => void listeners.get(callId)?.(progress),
  });
  const stop = (error: WalletError) => {
    worker.terminate();
    rpc.close(error);
  };
  worker.onerror = () =>
    stop(new WalletError("internal", "The worker failed. Check the bundler and the CSP's worker-src."));

  const device: Device = async (name, parameters, { signal, onProgress }) => {
    if (signal?.aborted) throw new WalletError("cancelled", "The call was cancelled.");
    const callId = crypto.randomUUID();
    const cancel = () => rpc.notify("cancel", callId);
    listeners.set(callId, onProgress);
    signal?.addEventListener("abort", cancel);
    try {
      return await rpc.call(
        "run",
        callId,
        { ...settings, hasBackupStore: Boolean(backups) },
        name,
        parameters,
      );
    } finally {
      listeners.delete(callId);
      signal?.removeEventListener("abort", cancel);
    }
  };
  return createClient(device, () => stop(new WalletError("cancelled", "The client was closed.")));
}
