/** The checks that tell a damaged stored wallet from an intact one. */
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

/** Return whether a record has the fields that every call reads. */
export function isWellFormed(record: unknown, version: number): boolean {
  const [id, sets] = [field(record, "id"), field(record, "sets")];
  const isSet = (set: unknown) =>
    ["certificate", "secretShare"].every((name) => field(set, name) instanceof Uint8Array);
  const hasOwnFields =
    version === 1
      ? field(record, "party") instanceof Uint8Array && (field(record, "isDraft") || field(sets, 0))
      : typeof field(record, "state") === "string" &&
        LISTS.every((name) => Array.isArray(field(record, name)));
  const hasSets = Array.isArray(sets) && sets.every(isSet);
  return Boolean(hasOwnFields) && hasSets && (id === "" || isUuid(id)) && isChain(field(record, "chain"));
}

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
