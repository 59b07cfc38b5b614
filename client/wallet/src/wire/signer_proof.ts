/** The wallet signer's proof that a one-time party is its own (protocol.md, section 10). */
import { sha256 } from "@noble/hashes/sha2.js";
import { base58 } from "@scure/base";
import { ceremonyFailed } from "../errors.js";
import { isSigned } from "../mpc/curves.js";
import { type Bytes, taggedHash } from "../mpc/encoding.js";

export const nodeId = (publicKeys: Bytes) => `quo${base58.encode(sha256(publicKeys))}`;

export function checkSignerProof(pinnedId: string, sessionId: Bytes, partyId: string, proof: Bytes): void {
  const message = taggedHash("quorate/wallet-signer/v1", sessionId, partyId);
  if (
    nodeId(proof.subarray(0, 64)) !== pinnedId ||
    !isSigned(proof.subarray(0, 32), message, proof.subarray(64))
  ) {
    const advice = "Check the option walletSigner, and that the signer is up to date.";
    throw ceremonyFailed("wrong_signer", `The other party did not prove that it is ${pinnedId}. ${advice}`);
  }
}
