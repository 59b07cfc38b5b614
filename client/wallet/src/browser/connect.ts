/** The page's side of the wallet, which starts the worker and answers its callbacks. */
import { checkClientOptions, createClient, type WalletClient } from "../client.js";
import { requireArgument, WalletError } from "../errors.js";
import type { CallOptions, ClientOptions, Progress } from "../types.js";
import type { Device } from "../wallets/device.js";
import { requireFeatures } from "./features.js";
import { Rpc } from "./rpc.js";

export interface BrowserOptions extends ClientOptions {
  /** Start a module worker that imports `quorate-wallet/worker`, as a page with Trusted Types must do. */
  worker?: () => Worker;
}

// Bundlers recognize exactly this expression.
const defaultWorker = () => new Worker(new URL("./worker.js", import.meta.url), { type: "module" });
const workerFailed = () =>
  new WalletError("internal", "The worker failed. Check the bundler, the CSP and the option worker.");

/** Return a client. Its worker starts at the first call, so a server can render a page that has a client. */
export function connect(options: BrowserOptions): WalletClient {
  const { worker: createWorker = defaultWorker, ...clientOptions } = { ...options };
  const { getToken, backups, ...settings } = checkClientOptions(clientOptions);
  requireArgument(typeof createWorker === "function", "worker must be a function that returns a Worker.");
  const listeners = new Map<string, CallOptions["onProgress"]>();
  const callbacks = {
    getToken,
    addBackup: async (walletId: string, file: string) => void (await backups?.add(walletId, file)),
    listBackups: (walletId: string) => backups?.list(walletId),
    progress: (callId: string, progress: Progress) => void listeners.get(callId)?.(progress),
  };
  let running: { worker: Worker; rpc: Rpc } | undefined;
  let closedBy: WalletError | undefined;
  const stop = (error: WalletError) => {
    running?.worker.terminate();
    running?.rpc.close(error);
    running = undefined;
  };
  const start = () => {
    if (closedBy) throw closedBy;
    try {
      const worker = createWorker();
      // The next call starts another worker, because the script may only have failed to download.
      worker.addEventListener("error", () => stop(workerFailed()), { once: true });
      return { worker, rpc: new Rpc(worker, callbacks) };
    } catch {
      throw workerFailed();
    }
  };

  const device: Device = async (name, parameters, { signal, onProgress }) => {
    if (signal?.aborted) throw new WalletError("cancelled", "The call was cancelled.");
    running ??= start();
    const { rpc } = running;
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
  const close = () => {
    closedBy = new WalletError("cancelled", "The client was closed.");
    stop(closedBy);
  };
  return createClient(device, {
    beforeCall: () => requireFeatures("page", createWorker === defaultWorker ? ["Worker"] : []),
    afterOpening: requestPersistence,
    withOpeningLock,
    close,
  });
}

/** Ask the browser not to evict the share. Firefox asks the user, so nothing waits for the answer. */
function requestPersistence(): void {
  globalThis.navigator?.storage?.persist?.().catch(() => {});
}

/** The worker's lock is free during a prompt. This lock keeps two tabs from showing two recovery codes. */
async function withOpeningLock<T>(chain: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  // Without locks, the worker says what the browser lacks.
  if (!globalThis.navigator?.locks) return work();
  return navigator.locks.request(`quorate-wallet/opening/${chain}`, { signal }, work).catch((error) => {
    if (error instanceof WalletError) throw error;
    if (signal.aborted) throw new WalletError("cancelled", "The call was cancelled.");
    throw new WalletError("storage_failed", "The browser denies this page its storage.");
  });
}
