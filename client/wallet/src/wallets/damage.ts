/**
 * The checks that tell a damaged stored wallet from an intact one.
 *
 * The wallets of a damaged value count as lost, and `openWallet` adds the device again from the backup. The
 * value is first copied to `damaged/ID/NAME`, and that copy is never deleted. It may still have a share, so
 * the device's earlier share set is revoked. A separate value names that set. Blocked or full storage, a
 * value of a newer package, and a wrong key for `folderStorage` are not damage.
 */
import { at } from "../mpc/collections.js";
import { attempt } from "../mpc/errors.js";
import { roomParty } from "../rooms/party.js";
import type { StateRecord } from "../sets/records.js";
import { field, isUuid } from "../wire/json.js";
import { isSelfSigned } from "../wire/wallet_state.js";
import { isChain } from "./chains.js";
import { shareOf, type WalletRecord } from "./records.js";

/** A storage throws this if it has read a value that does not decrypt under the right key. */
export class DamagedValue extends Error {}

const LISTS = ["files", "revoking", "blocked", "stale", "lost"];

const isSet = (set: unknown) =>
  ["certificate", "secretShare"].every((name) => field(set, name) instanceof Uint8Array);

function hasCommonFields(record: unknown, isItem: (item: unknown) => boolean): boolean {
  const [id, sets] = [field(record, "id"), field(record, "sets")];
  return (
    Array.isArray(sets) && sets.every(isItem) && (id === "" || isUuid(id)) && isChain(field(record, "chain"))
  );
}

/** These return whether a record has the fields that every call reads. */
export const isRules1Record = (record: unknown) =>
  hasCommonFields(record, isSet) &&
  field(record, "party") instanceof Uint8Array &&
  Boolean(field(record, "isDraft") || field(record, "sets", 0));
export const isRules2Record = (record: unknown) =>
  hasCommonFields(record, isSet) &&
  typeof field(record, "state") === "string" &&
  LISTS.every((name) => Array.isArray(field(record, name)));
export const isNote = (record: unknown) => hasCommonFields(record, (hash) => typeof hash === "string");

/** Return whether a record's shares and state are valid. This takes milliseconds, so a signature skips it. */
export function isValid(record: WalletRecord | StateRecord): boolean {
  const hasValidShares = attempt(() =>
    record.sets.every((set) => {
      const holder = at(shareOf(set).statement.context.participants, set.index - 1);
      return holder.nodeId === roomParty((field(set, "party") ?? field(record, "party")) as Uint8Array).id;
    }),
  );
  return Boolean(hasValidShares) && (!("state" in record && record.state) || isSelfSigned(record.state));
}
