/** What the device notes of its wallets in a value of its own, which outlasts damage to their records. */
import type { Chain } from "../types.js";
import type { Call } from "../wallets/call.js";
import { hashOf } from "../wallets/records.js";
import { listedDevices, type StateRecord } from "./records.js";

export interface Note {
  id: string;
  chain: Chain;
  /** True for the wallet that `openWallet` returns for its chain. */
  isFirst: boolean;
  /** The hashes of the sets that this device has stored. */
  sets: string[];
}

export const firstWalletId = async (call: Call, chain: Chain) =>
  (await call.notes.read()).find((note) => note.chain === chain && note.isFirst)?.id;

/** Note a wallet's sets before the signer commits them, and with `isFirst` that `openWallet` has chosen it. */
export async function noteWallet(call: Call, record: StateRecord, isFirst = false): Promise<void> {
  const { id, chain } = record;
  const notes = await call.notes.read();
  const old = notes.find((note) => note.id === id);
  const isListed = (hash: string) => listedDevices(record).some((set) => set.hash === hash);
  const sets = [...new Set([...(old?.sets.filter(isListed) ?? []), ...record.sets.map(hashOf)])];
  const note = { id, chain, isFirst: isFirst || Boolean(old?.isFirst), sets };
  if (old?.isFirst !== note.isFirst || !sets.every((hash) => old.sets.includes(hash)))
    await call.notes.write([...notes.filter((other) => other !== old), note]);
}

/** Return the ids of the listed devices whose set this device has stored, and no longer has. */
export async function earlierDevices(call: Call, record: StateRecord): Promise<string[]> {
  const noted = (await call.notes.read()).find(({ id }) => id === record.id)?.sets ?? [];
  const lost = noted.filter((hash) => !record.sets.some((set) => hashOf(set) === hash));
  return listedDevices(record).flatMap((set) => (lost.includes(set.hash) ? set.device_id : []));
}
