/** The entry point for Node.js, where the computation runs in the calling thread. */
import { checkClientOptions, createClient, type WalletClient } from "../client.js";
import { requireArgument } from "../errors.js";
import type { ClientOptions } from "../types.js";
import { createDevice } from "../wallets/device.js";
import type { WalletStorage } from "../wallets/stored_value.js";

export * from "../index.js";
export { folderStorage } from "./folder_storage.js";
export type { WalletStorage };

export function connect({ storage, ...options }: ClientOptions & { storage: WalletStorage }): WalletClient {
  requireArgument(storage?.withLock, "Pass a storage, such as folderStorage(folder, key).");
  return createClient(createDevice(checkClientOptions(options), storage));
}
