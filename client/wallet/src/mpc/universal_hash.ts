/** The hash h of the OT extension's check, which is linear over GF(2) (protocol.md, "OT request"). */
import { ghash } from "@noble/ciphers/_polyval.js";
import { ecb } from "@noble/ciphers/aes.js";
import { type Bytes, concat, split } from "./encoding.js";

const BLOCK = 16;

/**
 * Return h for messages of `size` bytes. The sum of the AES-GCM tags of a message and of zeros is the message's
 * GHASH with a zero block in place of the lengths (NIST SP 800-38D, 7.1).
 */
export function linearHash(key: Bytes, size: number): (message: Bytes) => Bytes {
  const subkeys = split(key, 32).map((half) =>
    ecb(half, { disablePadding: true }).encrypt(new Uint8Array(BLOCK)),
  );
  const padded = new Uint8Array(BLOCK * (Math.ceil(size / BLOCK) + 1));
  return (message) => {
    padded.fill(0).set(message);
    return concat(...subkeys.map((subkey) => ghash(padded, subkey)));
  };
}
