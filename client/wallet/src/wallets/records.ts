/** What the device stores for one user under rules 1. All of it is one value, so every change is atomic. */
import { base64 } from "@scure/base";
import { WalletError } from "../errors.js";
import { certificateHash, parseCertificate } from "../mpc/certificate.js";
import { memoized } from "../mpc/collections.js";
import type { DealingState } from "../mpc/dealing.js";
import { type Bytes, toHex, utf8 } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { type KeyShare, matchesStatement } from "../mpc/keyshare.js";
import type { Pairs } from "../mpc/pairs.js";
import type { RoomParams } from "../rooms/session_params.js";
import type { Chain } from "../types.js";

export interface ShareSet {
  certificate: Bytes;
  index: number;
  secretShare: Bytes;
  pairs?: Pairs;
  /** 1 once the wallet signer has failed a check (R31). A digit keeps the stored size the same. */
  banned: number;
  backup?: string;
  /** True under rules 1 once the wallet signer has said that the set needs a refresh. */
  isStale?: boolean;
}

/** An unfinished create or refresh. `envelope` carries `state.body`, and is sent again unchanged (R23). */
export interface Checkpoint {
  room: RoomParams;
  shareSetId: string;
  sourceCertificate?: Bytes;
  state: DealingState;
  envelope: Bytes;
}

export interface WalletRecord {
  /** Empty until the coordinator has assigned an id. */
  id: string;
  chain: Chain;
  party: Bytes;
  /** A draft's address is withheld, because its backup or its activation is still missing. */
  isDraft: boolean;
  isRestored: boolean;
  exported: boolean;
  /** Every set that the wallet signer might use, newest first. */
  sets: ShareSet[];
  checkpoint?: Checkpoint;
}

// Parsing validates every point, which takes milliseconds.
const parsed = memoized(parseCertificate);
export const statementOf = (set: ShareSet) => parsed(set.certificate).statement;
export const hashOf = (set: ShareSet) => toHex(certificateHash(statementOf(set)));

export const shareOf = memoized((set: ShareSet): KeyShare => {
  const share = { index: set.index, statement: statementOf(set), secretShares: [set.secretShare] };
  if (!matchesStatement(share))
    throw new WalletError("storage_failed", "The stored share is invalid. Call openWallet.", "damaged");
  return share;
});

/** Keep only the set that the wallet signer has just used, and later epochs, as the signer does (R26). */
export function eraseSuperseded(wallet: WalletRecord, usedHash: string): void {
  const epochOf = (set: ShareSet) => statementOf(set).context.epoch;
  const used = wallet.sets.find((set) => hashOf(set) === usedHash);
  if (used) wallet.sets = wallet.sets.filter((set) => set === used || epochOf(set) > epochOf(used));
}

export function encodeRecords(wallets: unknown[], v = 1): Bytes {
  const replace = (_name: string, value: unknown) =>
    value instanceof Uint8Array ? { base64: base64.encode(value) } : value;
  return utf8(JSON.stringify({ v, wallets }, replace));
}

/** Return the records of a stored value, or undefined if it is damaged. */
export function parseRecords<T>(data: Bytes, version = 1): T[] | undefined {
  // A damaged field stays an object, which spoils only its own record.
  const revive = (_name: string, value?: { base64?: string }) =>
    (typeof value?.base64 === "string" && attempt(() => base64.decode(value.base64 ?? ""))) || value;
  const { v, wallets } = attempt(() => JSON.parse(new TextDecoder().decode(data), revive)) ?? {};
  if (Number.isInteger(v) && v > version)
    throw new WalletError("storage_failed", "A newer version stored the wallets. Reload the page.");
  return v === version && Array.isArray(wallets) ? wallets : undefined;
}
