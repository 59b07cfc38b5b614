/** Storage in IndexedDB. Each value has its own non-extractable AES key, which is replaced with the value. */
import { DamagedValue } from "../wallets/damage.js";
import type { WalletStorage } from "../wallets/stored_value.js";

const DATABASE = "quorate-wallet";
const STORE = "users";

type Stored = { key: CryptoKey; ciphertext: ArrayBuffer };

// A key encrypts only one value, so the nonce can be zero.
const cipher = (name: string) => ({
  name: "AES-GCM",
  iv: new Uint8Array(12),
  additionalData: new TextEncoder().encode(name),
});

/** Run one request, and wait for its commit. No connection stays open, because eviction would close it. */
async function transact<T>(
  mode: IDBTransactionMode,
  send: (store: IDBObjectStore) => IDBRequest<T>,
): Promise<T> {
  const database = await new Promise<IDBDatabase>((resolve, reject) => {
    const opening = indexedDB.open(DATABASE, 1);
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    opening.onsuccess = () => resolve(opening.result);
    opening.onerror = () => reject(opening.error);
  });
  return new Promise<T>((resolve, reject) => {
    const transaction = database.transaction(STORE, mode, { durability: "strict" });
    const request = send(transaction.objectStore(STORE));
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  }).finally(() => database.close());
}

export const indexedDbStorage: WalletStorage = {
  async read(name) {
    const stored = await transact<Stored | undefined>("readonly", (store) => store.get(name));
    if (stored === undefined) return undefined;
    try {
      return new Uint8Array(await crypto.subtle.decrypt(cipher(name), stored.key, stored.ciphertext));
    } catch {
      throw new DamagedValue();
    }
  },
  async copy(name, newName) {
    const stored = await transact("readonly", (store) => store.get(name));
    await transact("readwrite", (store) => store.add(stored, newName));
  },
  async write(name, value) {
    const key = await crypto.subtle.generateKey({ name: "AES-GCM", length: 256 }, false, [
      "encrypt",
      "decrypt",
    ]);
    const ciphertext = await crypto.subtle.encrypt(cipher(name), key, value.slice());
    await transact("readwrite", (store) => store.put({ key, ciphertext }, name));
  },
  withLock: async (name, signal, work) => navigator.locks.request(`${DATABASE}/${name}`, { signal }, work),
};
