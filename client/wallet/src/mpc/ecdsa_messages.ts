/** The messages of the first two ECDSA rounds, in both protocol versions (protocol.md, "Signing rounds"). */
import { at } from "./collections.js";
import { isSigned, SECP256K1 } from "./curves.js";
import { type Bytes, equal, parseMessage, split, taggedHash, u16 } from "./encoding.js";
import { EncodingError, ProtocolAbort, requireParameter } from "./errors.js";
import { requestSize } from "./ot_extension.js";
import { checkEcho } from "./protocol.js";
import { SIGN_ECDSA, SIGN_ECDSA_1, type SigningSession } from "./signing.js";
import { Products } from "./vole.js";

const ANNOUNCEMENT_SIZE = 32 + 33 + 32;
const SIGNED_SIZE = ANNOUNCEMENT_SIZE + 64;
const { readPoint, readScalar } = SECP256K1;

export type EcdsaSession = SigningSession & ReturnType<typeof versionOf>;
export type Factor = ReturnType<typeof parseMultiplication>["factors"][number];

export function versionOf(protocol: string) {
  const signed = protocol === SIGN_ECDSA;
  requireParameter(signed || protocol === SIGN_ECDSA_1, "the signing protocol is unknown");
  return { signed, products: new Products(signed ? 456 : 416, signed) };
}

export const withoutSignature = (announcement: Bytes) => announcement.subarray(0, ANNOUNCEMENT_SIZE);

export function announcedBytes(session: EcdsaSession, index: number, announcement: Bytes): Bytes {
  return taggedHash("quorate/ecdsa-announcement/v1", session.id, u16(index), withoutSignature(announcement));
}

function isAnnounced(session: EcdsaSession, index: number, signed: Bytes): boolean {
  const { verifyKey } = at(session.context.signers, session.indices.indexOf(index));
  return isSigned(verifyKey, announcedBytes(session, index, signed), signed.subarray(ANNOUNCEMENT_SIZE));
}

export function parseRequest(session: EcdsaSession, sender: number, body: Bytes) {
  return parseMessage(sender, body, (reader) => {
    const [nonce, ephemeral, commitment] = [reader.fixed(32), readPoint(reader), reader.fixed(32)];
    const signature = reader.fixed(session.signed ? 64 : 0);
    const announcement = body.subarray(0, ANNOUNCEMENT_SIZE + signature.length);
    if (session.signed && !isAnnounced(session, sender, announcement)) {
      throw new EncodingError("the announcement is not signed for this session");
    }
    const transfers = reader.fixed(requestSize(session.products.transfers * session.context.items.length));
    return { nonce, ephemeral, commitment, announcement, transfers };
  });
}

export function parseMultiplication(session: EcdsaSession, sender: number, body: Bytes) {
  return parseMessage(sender, body, (reader) => ({
    echo: reader.fixed(session.signed ? session.indices.length * SIGNED_SIZE : 32),
    salt: reader.fixed(32),
    factors: session.context.items.map(() => ({
      noncePoint: readPoint(reader),
      publicShare: readPoint(reader),
      gammas: [readPoint(reader), readPoint(reader)],
      psi: readScalar(reader),
      product: reader.fixed(session.products.size),
    })),
  }));
}

/** Check that `sender` saw the same announcements. An echo of version 1 is a single hash. */
export function checkAnnouncements(session: EcdsaSession, sender: number, echo: Bytes, ownEcho: Bytes): void {
  for (const [position, echoed] of split(echo, SIGNED_SIZE).entries()) {
    const seen = withoutSignature(at(split(ownEcho, SIGNED_SIZE), position));
    const author = at(session.indices, position);
    if (session.signed && !equal(withoutSignature(echoed), seen) && isAnnounced(session, author, echoed)) {
      throw new ProtocolAbort(author, "two_announcements", "the signer announced two different nonces");
    }
    checkEcho(sender, withoutSignature(echoed), seen);
  }
}
