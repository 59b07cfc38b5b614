/** OT extension (ePrint 2015/546, with the check of 2022/192; protocol.md, "OT request"). */
import { shake128 } from "@noble/hashes/sha3.js";
import { type OtReceiverSeeds, type OtSenderSeeds, TRANSFERS } from "./base_ot.js";
import { bitAt, transpose, xor } from "./bits.js";
import { at } from "./collections.js";
import { type Bytes, concat, equal, split } from "./encoding.js";
import { BannedParticipant } from "./errors.js";
import type { OtContext } from "./transfer.js";
import { linearHash } from "./universal_hash.js";

export const MASK_SIZE = 32;

/** One side's secret output. `choices` is x for the receiver, and D for the sender. */
export type Extension = { choices: Bytes; rows: Bytes[]; challenge: Bytes; transcript: Bytes };

export const requestSize = (transfers: number) => TRANSFERS * (transfers / 8 + MASK_SIZE) + 64;

export function request(
  transfer: OtContext,
  nonce: Bytes,
  seeds: OtSenderSeeds,
  choices: Bytes,
  mask: Bytes,
) {
  const vector = concat(choices, mask);
  const columns = expandSeeds(transfer, nonce, seeds.zeros, vector.length);
  const ones = expandSeeds(transfer, nonce, seeds.ones, vector.length);
  const corrections = concat(...columns.map((column, k) => xor(xor(column, at(ones, k)), vector)));
  const { challenge, hash, digest } = consistencyCheck(transfer, nonce, corrections);
  const message = concat(corrections, hash(vector), digest(columns.map(hash)));
  const rows = transpose(columns, 8 * choices.length);
  return { choices, rows, challenge, transcript: transcriptOf(transfer, nonce, message), message };
}

export function accept(
  transfer: OtContext,
  nonce: Bytes,
  { choices, seeds }: OtReceiverSeeds,
  message: Bytes,
): Extension {
  const corrections = message.subarray(0, -64);
  const size = corrections.length / TRANSFERS;
  const expanded = expandSeeds(transfer, nonce, seeds, size);
  const columns = split(corrections, size).map((u, k) => xor(at(expanded, k), u, bitAt(choices, k)));
  const { challenge, hash, digest } = consistencyCheck(transfer, nonce, corrections);
  const expected = columns.map((column, k) =>
    xor(hash(column), message.subarray(-64, -32), bitAt(choices, k)),
  );
  if (!equal(digest(expected), message.subarray(-32))) {
    throw new BannedParticipant(transfer.receiver, "ot_extension_check", "the choice bits are inconsistent");
  }
  const rows = transpose(columns, 8 * (size - MASK_SIZE));
  return { choices, rows, challenge, transcript: transcriptOf(transfer, nonce, message) };
}

function expandSeeds(transfer: OtContext, nonce: Bytes, seeds: Bytes[], size: number): Bytes[] {
  const binding = transfer.hash("quorate/ot-expansion/v1", nonce);
  return seeds.map((seed) => shake128(concat(binding, seed), { dkLen: size }));
}

function consistencyCheck(transfer: OtContext, nonce: Bytes, corrections: Bytes) {
  const challenge = transfer.hash("quorate/ot-extension/v1", nonce, corrections);
  const size = corrections.length / TRANSFERS - MASK_SIZE;
  const unmasked = linearHash(transfer.uniform("quorate/ot-extension-key/v1", challenge), size);
  return {
    challenge,
    hash: (vector: Bytes) => xor(unmasked(vector.subarray(0, size)), vector.subarray(size)),
    digest: (hashes: Bytes[]) => transfer.hash("quorate/ot-extension-check/v1", challenge, concat(...hashes)),
  };
}

function transcriptOf(transfer: OtContext, nonce: Bytes, message: Bytes): Bytes {
  return transfer.hash("quorate/ot-extension-transcript/v1", nonce, message);
}
