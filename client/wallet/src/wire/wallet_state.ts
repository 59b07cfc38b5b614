/** The wallet signer's signed state and hello, and the device's order (wire/wallets/wallet_state.py). */
import { ceremonyFailed } from "../errors.js";
import { isSigned } from "../mpc/curves.js";
import { type Bytes, EMPTY, fromHex, taggedHash } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { asText, field, parseJson } from "./json.js";
import { nodeId } from "./signer_proof.js";

const MAX_SIGNED_CHARACTERS = 32 * 1024;

export type Operation =
  "status" | "create" | "upgrade" | "restore" | "refresh" | "backup" | "revoke" | "guard" | "sign" | "export";

export interface ListedSet {
  id: string;
  hash: string;
  kind: "device" | "backup";
  device_id: string;
  label: string;
  created_at: number;
}

export interface State {
  environment_id: string;
  wallet_id: string;
  issuer: string;
  subject: string;
  chain: string;
  address_type: string;
  root_key: string;
  counter: number;
  guarded: boolean;
  exported: boolean;
  /** The hash of the backup file, and then of the passkey file if there is one. */
  backup_files: string[];
  sets: ListedSet[];
}

export interface Hello {
  opening: string;
  party: string;
  new_parties: string[];
  state: string;
  held: string[];
  stale: string[];
  blocked: string[];
}

/** The fields of an order that only some operations use. */
export const UNUSED_TERMS = {
  label: "",
  guarded: false,
  known: [] as string[],
  target: "",
  message: "",
  formatted: false,
};
export type Terms = Partial<typeof UNUSED_TERMS>;

/** Return the body of a signed text without verifying it. */
export const bodyOf = (text: string) => parseJson(asText(field(parseJson(text), "body")));

function verify(tag: string, text: string, pinnedId: string): unknown {
  const signed = text.length <= MAX_SIGNED_CHARACTERS && parseJson(text);
  const bytes = (name: string) => attempt(() => fromHex(asText(field(signed, name)))) ?? EMPTY;
  const [keys, body] = [bytes("keys"), asText(field(signed, "body"))];
  if (
    nodeId(keys) !== pinnedId ||
    !isSigned(keys.subarray(0, 32), taggedHash(tag, body), bytes("signature"))
  ) {
    throw ceremonyFailed(
      "wrong_signer",
      `The response is not from ${pinnedId}. Check the option walletSigner.`,
    );
  }
  const fields = parseJson(body);
  if (field(fields, "v") !== 1)
    throw ceremonyFailed("bad_response", "The wallet signer needs a newer package.");
  return fields;
}

export const verifyState = (text: string, pinnedId: string) =>
  verify("quorate/wallet-state/v1", text, pinnedId) as State;
/** Return whether a stored state is intact, even if the application now pins another signer. */
export const isSelfSigned = (text: string) =>
  Boolean(attempt(() => verifyState(text, nodeId(fromHex(asText(field(parseJson(text), "keys")))))));
export const verifyHello = (text: string, pinnedId: string) =>
  verify("quorate/wallet-hello/v1", text, pinnedId) as Hello;
export const channelId = (hello: string, partyId: string) =>
  taggedHash("quorate/wallet-channel/v1", hello, partyId);
export const orderDigest = (channel: Bytes, order: string) =>
  taggedHash("quorate/wallet-order/v2", channel, order);
