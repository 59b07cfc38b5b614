/** A party's identity in rooms: an Ed25519 key and an X25519 key for one wallet (protocol.md, section 9). */
import { ed25519 } from "@noble/curves/ed25519.js";
import { base58 } from "@scure/base";
import { ceremonyFailed } from "../errors.js";
import { memoized } from "../mpc/collections.js";
import { type Bytes, concat, taggedHash } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { publicKey } from "../mpc/sealing.js";

export type RoomParty = ReturnType<typeof roomParty>;

export const roomParty = memoized((secret: Bytes) => {
  const [signingKey, decryptionKey] = [secret.subarray(0, 32), secret.subarray(32)];
  const publicKeys = concat(ed25519.getPublicKey(signingKey), publicKey(decryptionKey));
  const sign = (message: Bytes): Bytes => ed25519.sign(message, signingKey);
  const ticket = (roomId: string) => sign(taggedHash("quorate/room-ticket/v1", roomId));
  return { id: base58.encode(publicKeys), publicKeys, decryptionKey, sign, ticket };
});

export function parsePartyId(id: string): { verifyKey: Bytes; encryptionKey: Bytes } {
  const keys = id.length <= 100 ? attempt(() => base58.decode(id)) : undefined;
  if (keys?.length !== 64) throw ceremonyFailed("bad_party_id", "A party's id is invalid.");
  return { verifyKey: keys.subarray(0, 32), encryptionKey: keys.subarray(32) };
}
