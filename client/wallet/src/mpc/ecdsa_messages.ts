/** The messages of the first two ECDSA rounds (protocol.md, "Signing rounds"). */
import { at } from "./collections.js";
import { isSigned, SECP256K1 } from "./curves.js";
import { type Bytes, equal, parseMessage, split, taggedHash, u16 } from "./encoding.js";
import { EncodingError, ProtocolAbort } from "./errors.js";
import { requestSize } from "./ot_extension.js";
import { checkEcho } from "./protocol.js";
import type { SigningSession } from "./signing.js";
import { PRODUCT_SIZE, TRANSFERS } from "./vole.js";

const ANNOUNCEMENT_SIZE = 32 + 33 + 32;
const SIGNED_SIZE = ANNOUNCEMENT_SIZE + 64;
const { readPoint, readScalar } = SECP256K1;

export type Factor = ReturnType<typeof parseMultiplication>["factors"][number];

export const withoutSignature = (announcement: Bytes) => announcement.subarray(0, ANNOUNCEMENT_SIZE);

export function announcedBytes(session: SigningSession, index: number, announcement: Bytes): Bytes {
  return taggedHash("quorate/ecdsa-announcement/v1", session.id, u16(index), withoutSignature(announcement));
}

function isAnnounced(session: SigningSession, index: number, signed: Bytes): boolean {
  const { verifyKey } = at(session.context.signers, session.indices.indexOf(index));
  return isSigned(verifyKey, announcedBytes(session, index, signed), signed.subarray(ANNOUNCEMENT_SIZE));
}

export function parseRequest(session: SigningSession, sender: number, body: Bytes) {
  return parseMessage(sender, body, (reader) => {
    const [nonce, ephemeral, commitment] = [reader.fixed(32), readPoint(reader), reader.fixed(32)];
    const signature = reader.fixed(64);
    const announcement = body.subarray(0, ANNOUNCEMENT_SIZE + signature.length);
    if (!isAnnounced(session, sender, announcement)) {
      throw new EncodingError("the announcement is not signed for this session");
    }
    const transfers = reader.fixed(requestSize(TRANSFERS * session.context.items.length));
    return { nonce, ephemeral, commitment, announcement, transfers };
  });
}

export function parseMultiplication(session: SigningSession, sender: number, body: Bytes) {
  return parseMessage(sender, body, (reader) => ({
    echo: reader.fixed(session.indices.length * SIGNED_SIZE),
    salt: reader.fixed(32),
    factors: session.context.items.map(() => ({
      noncePoint: readPoint(reader),
      publicShare: readPoint(reader),
      gammas: [readPoint(reader), readPoint(reader)],
      psi: readScalar(reader),
      product: reader.fixed(PRODUCT_SIZE),
    })),
  }));
}

/** Check that `sender` saw the same announcements. */
export function checkAnnouncements(
  session: SigningSession,
  sender: number,
  echo: Bytes,
  ownEcho: Bytes,
): void {
  for (const [position, echoed] of split(echo, SIGNED_SIZE).entries()) {
    const seen = withoutSignature(at(split(ownEcho, SIGNED_SIZE), position));
    const author = at(session.indices, position);
    if (!equal(withoutSignature(echoed), seen) && isAnnounced(session, author, echoed)) {
      throw new ProtocolAbort(author, "two_announcements", "the signer announced two different nonces");
    }
    checkEcho(sender, withoutSignature(echoed), seen);
  }
}
