/** The check of a room's purpose (protocol.md, section 10; R32). */
import { ceremonyFailed, noShare, WalletError } from "../errors.js";
import { parsePartyId, roomParty } from "../rooms/party.js";
import { fetchPurpose } from "../rooms/relay_client.js";
import { DOMAIN } from "../rooms/session_params.js";
import { asText, canonicalJson, field, parseJson } from "../wire/json.js";
import type { Call } from "./call.js";
import { CHAINS } from "./chains.js";
import { hashOf, statementOf, type WalletRecord } from "./records.js";

const DEFAULT_TERMS = {
  threshold: 0,
  old_threshold: 0,
  client_ids: [] as string[],
  server_shares: 0,
  message_hash: "",
  formatted: false,
  recipient: "",
};

export type Terms = { operation: "create" | "refresh" | "sign" | "export" } & Partial<typeof DEFAULT_TERMS>;

/**
 * Write the invitation that the caller's request implies, and require the room to have exactly that text. The
 * coordinator chooses only among this device's share sets, and a new wallet's peer, who must prove itself.
 */
export async function acceptInvitation(call: Call, wallet: WalletRecord, roomId: string, terms: Terms) {
  const text = await fetchPurpose(call.options.url, roomId, call.signal);
  const claimed = parseJson(text);
  // The room has a hello, so another device has moved the wallet to rules 2.
  if (field(claimed, "signature") && !wallet.isDraft) throw noShare(wallet.id);
  const setHash = asText(field(parseJson(asText(field(claimed, "order"))), "share_set"));
  const serverId = asText(field(claimed, "server_ids", 0));
  const { name, addressType } = CHAINS[wallet.chain];
  const order = canonicalJson({
    v: 1,
    domain: DOMAIN,
    environment_id: call.options.environmentId,
    wallet_id: wallet.id,
    room_id: roomId,
    chain: name,
    address_type: addressType,
    imported: false,
    share_set: wallet.isDraft ? "" : setHash,
    ...DEFAULT_TERMS,
    ...terms,
  });
  if (text !== canonicalJson({ v: 1, order, server_ids: [serverId] })) {
    throw ceremonyFailed("bad_invitation", "The room is not for the operation that this device requested.");
  }
  parsePartyId(serverId);
  const ownId = roomParty(wallet.party).id;
  const roster = [ownId, serverId].sort();
  const holders = wallet.sets.flatMap((set) => statementOf(set).context.participants);
  if (serverId === ownId || !holders.every(({ nodeId }) => roster.includes(nodeId))) {
    throw ceremonyFailed("wrong_roster", "The other party in the room is not this wallet's signer.");
  }
  return { room: { roomId, roster, order }, setHash };
}

export function requireSet(wallet: WalletRecord, setHash: string) {
  const set = wallet.sets.find((each) => hashOf(each) === setHash);
  if (!set)
    throw new WalletError("no_share", "This device lacks the wallet's active share. Restore the wallet.");
  return set;
}
