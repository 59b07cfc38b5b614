/** Encryption to an X25519 key (protocol.md, section 6, "Rounds"). */
import { chacha20poly1305 } from "@noble/ciphers/chacha.js";
import { x25519 } from "@noble/curves/ed25519.js";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { memoized } from "./collections.js";
import { type Bytes, concat, encodeFields } from "./encoding.js";
import { attempt, EncodingError } from "./errors.js";

export const OVERHEAD = 32 + 16;
export const publicKey = memoized((privateKey: Bytes): Bytes => x25519.getPublicKey(privateKey));
/** Return the cipher of a key that encrypts only one message, so that the nonce can be zero. */
export const singleUseCipher = (key: Bytes, context: Bytes) =>
  chacha20poly1305(key, new Uint8Array(12), context);

function deriveCipher(shared: Bytes, ephemeral: Bytes, recipient: Bytes, context: Bytes) {
  const info = encodeFields("quorate/seal/v1", ephemeral, recipient, context);
  return singleUseCipher(hkdf(sha256, shared, undefined, info, 32), context);
}

export function seal(plaintext: Bytes, recipient: Bytes, context: Bytes, ephemeral: Bytes): Bytes {
  const shared = attempt(() => x25519.getSharedSecret(ephemeral, recipient));
  if (!shared) throw new EncodingError("the X25519 key has small order");
  const sender = publicKey(ephemeral);
  return concat(sender, deriveCipher(shared, sender, recipient, context).encrypt(plaintext));
}

/** Return the plaintext, or undefined if the message is not authentic. */
export function unseal(sealed: Bytes, privateKey: Bytes, context: Bytes): Bytes | undefined {
  return attempt(() => {
    const sender = sealed.subarray(0, 32);
    const shared = x25519.getSharedSecret(privateKey, sender);
    return deriveCipher(shared, sender, publicKey(privateKey), context).decrypt(sealed.subarray(32));
  });
}
