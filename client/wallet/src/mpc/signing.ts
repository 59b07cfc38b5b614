/** The context and the types that all signing protocols share (protocol.md, section 8). */
import { certificateHash } from "./certificate.js";
import { isAscending, without } from "./collections.js";
import { type Bytes, concat, equal, taggedHash, u8, u16, u32, variable } from "./encoding.js";
import { requireParameter } from "./errors.js";
import type { KeyShare } from "./keyshare.js";
import type { Bodies } from "./protocol.js";
import { type Participant, receiverIndices } from "./session.js";

export const SIGN_ECDSA = "sign-ecdsa/2";
export const SIGN_BIP340 = "sign-bip340/1";
export const SIGN_ED25519 = "sign-ed25519/1";
const MAX_ITEMS = 64;
const MAX_MESSAGE = 128 * 1024;

export type Tweak = { scalar: Bytes; xOnly: boolean };
export type SigningItem = { message: Bytes; path: number[]; tweaks: Tweak[] };

export interface SigningContext {
  domain: string;
  protocol: string;
  digest: Bytes;
  attempt: number;
  certificateHash: Bytes;
  signers: Participant[];
  items: SigningItem[];
}

/** A verified signature of 64 bytes. ECDSA has a low s, and is the only scheme with a recovery id. */
export type Signature = { signature: Bytes; publicKey: Bytes; recoveryId: number };

/**
 * A signing session, which yields each round's messages and receives those of the other signers. A generator
 * cannot be stored, repeated, or continued after an error, so no nonce is ever used twice (R23).
 */
export type SigningMachine = Generator<Bodies, Signature[], Bodies>;

export function signingSessionId(context: SigningContext): Bytes {
  const encodeItem = ({ message, path, tweaks }: SigningItem) =>
    concat(
      concat(variable(message), u8(path.length), ...path.map(u32), u8(tweaks.length)),
      ...tweaks.map(({ scalar, xOnly }) => concat(scalar, u8(Number(xOnly)))),
    );
  const encoded = concat(
    concat(u8(1), variable(context.domain), variable(context.protocol), context.digest, u32(context.attempt)),
    concat(context.certificateHash, u16(context.signers.length)),
    ...context.signers.map(({ index, nodeId, verifyKey }) => concat(u16(index), variable(nodeId), verifyKey)),
    concat(u16(context.items.length), ...context.items.map(encodeItem)),
  );
  return taggedHash("quorate/signing-session/v1", encoded);
}

export type SigningSession = ReturnType<typeof openSession>;

/** Check that enough holders of the share's own set sign valid items (R27). */
export function openSession(context: SigningContext, share: KeyShare) {
  const { statement, index } = share;
  const indices = context.signers.map((signer) => signer.index);
  const isSameSet = equal(context.certificateHash, certificateHash(statement));
  requireParameter(isSameSet && context.domain === statement.context.domain, "the share is of another set");
  requireParameter(
    isAscending(indices) &&
      indices.includes(index) &&
      indices.length >= statement.context.threshold &&
      indices.every((signer) => receiverIndices(statement.context).includes(signer)),
    "the signers must be at least t holders, including this holder",
  );
  const maxTweaks = context.protocol === SIGN_BIP340 ? 8 : 0;
  const fit = context.items.every(
    (item) => item.message.length <= MAX_MESSAGE && item.tweaks.length <= maxTweaks,
  );
  requireParameter(
    fit && context.items.length && context.items.length <= MAX_ITEMS,
    "the items exceed a limit",
  );
  return { context, share, index, indices, others: without(indices, index), id: signingSessionId(context) };
}
