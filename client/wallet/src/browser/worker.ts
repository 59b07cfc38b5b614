/** The Web Worker, which holds the shares and does all computation, storage and requests. */
import type { BackupStore, ClientOptions, Progress } from "../types.js";
import { createDevice, type Operations } from "../wallets/device.js";
import { requireFeatures } from "./features.js";
import { indexedDbStorage } from "./indexed_db.js";
import { Rpc } from "./rpc.js";

type Settings = Omit<ClientOptions, "getToken" | "backups"> & { hasBackupStore: boolean };

const running = new Map<string, AbortController>();
const getToken = () => page.call<string>("getToken");
const pageBackups: BackupStore = {
  add: (walletId, file) => page.call("addBackup", walletId, file),
  list: (walletId) => page.call("listBackups", walletId),
};

const page: Rpc = new Rpc(self, {
  run(callId: string, settings: Settings, name: keyof Operations, parameters: unknown[]) {
    requireFeatures("worker");
    const backups = settings.hasBackupStore ? pageBackups : undefined;
    const device = createDevice({ ...settings, getToken, backups }, indexedDbStorage);
    const controller = new AbortController();
    const onProgress = (progress: Progress) => page.notify("progress", callId, progress);
    running.set(callId, controller);
    return device(name, parameters, { signal: controller.signal, onProgress }).finally(() =>
      running.delete(callId),
    );
  },
  cancel: (callId: string) => running.get(callId)?.abort(),
});
