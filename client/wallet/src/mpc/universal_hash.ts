/** The hash h of the OT extension's check, which is linear over GF(2) (protocol.md, "OT request"). */
import { gcm } from "@noble/ciphers/aes.js";
import { xor } from "./bits.js";
import { type Bytes, concat, EMPTY, split } from "./encoding.js";

/** Return h for messages of `size` bytes. An AES-GCM tag without plaintext is GHASH plus a constant. */
export function linearHash(key: Bytes, size: number): (message: Bytes) => Bytes {
  const tags = (message: Bytes) =>
    concat(...split(key, 32).map((half) => gcm(half, new Uint8Array(12), message).encrypt(EMPTY)));
  const constant = tags(new Uint8Array(size));
  return (message) => xor(tags(message), constant);
}
