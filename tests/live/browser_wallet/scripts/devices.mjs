// Devices in Node.js, with access to their storage and to their requests.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { connect, folderStorage } from "quorate-wallet/node";
import { internal, toHex } from "./internals.mjs";
import { settings, token } from "./settings.mjs";

const { encodeRecords, parseRecords } = await internal("wallets/records");
const { taggedHash } = await internal("mpc/encoding");
const { STATUS_PATIENCE_MS } = await internal("sets/open");

// On a busy machine, openWallet would otherwise skip its repairs.
const timeout = AbortSignal.timeout.bind(AbortSignal);
AbortSignal.timeout = (milliseconds) => timeout(milliseconds === STATUS_PATIENCE_MS ? 120_000 : milliseconds);

export const noBackup = { dangerouslySkipBackup: true };

export function device({
  user = randomUUID(),
  storage = folderStorage(`devices/${randomUUID()}`, randomBytes(32)),
  ...options
} = {}) {
  const name = `${settings.client.environmentId}/${user}`;
  const owner = [settings.client.environmentId, settings.issuer, user];
  const rules2Name = `v2/${toHex(taggedHash("quorate/wallet-user/v1", ...owner))}`;
  return {
    ...connect({ ...settings.client, getToken: () => token(user), storage, ...options }),
    user,
    storage,
    records: async () => parseRecords(await storage.read(name)),
    setRecords: (records) => storage.write(name, encodeRecords(records)),
    states: async () => parseRecords((await storage.read(rules2Name)) ?? encodeRecords([], 2), 2),
    setStates: (records) => storage.write(rules2Name, encodeRecords(records, 2)),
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

/** Cancel a call at its last message, and return a function that delivers the message late. */
export async function withholdingCommit(call, expected = { code: "cancelled" }) {
  const [end, original] = [new AbortController(), globalThis.fetch];
  let deliver;
  const withhold = async ({ url, body, request, forward }) => {
    if (body.round === 10) {
      deliver = async () => (await original(url, { ...request, signal: undefined })).json();
      end.abort();
    }
    end.signal.throwIfAborted();
    return forward();
  };
  // The room stays open, because the cancellation is dropped too.
  const handle = (given) => (deliver ? Response.json({}) : withhold(given));
  await assert.rejects(
    intercepting(handle, () => call(end.signal)),
    expected,
  );
  return deliver;
}
