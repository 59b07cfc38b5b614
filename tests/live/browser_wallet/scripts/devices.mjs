// Devices in Node.js, with access to their storage and to their requests.
import { randomBytes, randomUUID } from "node:crypto";
import { connect, folderStorage } from "quorate-wallet/node";
import { internal } from "./internals.mjs";
import { settings, token } from "./settings.mjs";

const { encodeRecords, parseRecords } = await internal("wallets/records");

export const noBackup = { dangerouslySkipBackup: true };

export function device({
  user = randomUUID(),
  storage = folderStorage(`devices/${randomUUID()}`, randomBytes(32)),
  ...options
} = {}) {
  const name = `${settings.client.environmentId}/${user}`;
  return {
    ...connect({ ...settings.client, getToken: () => token(user), storage, ...options }),
    user,
    storage,
    records: async () => parseRecords(await storage.read(name)),
    setRecords: (records) => storage.write(name, encodeRecords(records)),
  };
}

export function memoryBackups(files = []) {
  return { files, add: async (_walletId, file) => void files.push(file), list: async () => files };
}

/** Run `work` while `handle` answers all requests. Its argument `forward` gets the coordinator's response. */
export async function intercepting(handle, work) {
  const original = globalThis.fetch;
  globalThis.fetch = (url, request) => {
    const body = request.body ? JSON.parse(request.body) : {};
    const forward = (changed) =>
      original(url, changed ? { ...request, body: JSON.stringify(changed) } : request);
    return handle({ url, body, forward, request });
  };
  try {
    return await work();
  } finally {
    globalThis.fetch = original;
  }
}

export const changing =
  (pattern, change) =>
  async ({ url, forward }) => {
    if (!pattern.test(url)) return forward();
    const body = await (await forward()).json();
    return Response.json({ ...body, ...change(body) });
  };
