/** 128 endemic oblivious transfers (ePrint 2019/706 and 2021/682; protocol.md, "Pairwise set-up"). */
import { shake256 } from "@noble/hashes/sha3.js";
import { bitAt, xor } from "./bits.js";
import { at } from "./collections.js";
import { type Point, SECP256K1 } from "./curves.js";
import { type Bytes, concat, encodeFields, Reader, split } from "./encoding.js";
import { diffieHellman, pointFromUniform } from "./secp256k1.js";
import type { OtContext } from "./transfer.js";

export const TRANSFERS = 128;
const PAIR_SIZE = 2 * 33;
export const OFFER_SIZE = TRANSFERS * PAIR_SIZE;

export type OtReceiverSeeds = { choices: Bytes; seeds: Bytes[] };
export type OtSenderSeeds = { zeros: Bytes[]; ones: Bytes[] };

function hashToPoint(transfer: OtContext, k: number, choice: number, other: Bytes): Point {
  return pointFromUniform(transfer.uniform("quorate/base-ot-point/v1", Uint8Array.of(k, choice), other));
}

function hashToSeed(transfer: OtContext, k: number, choice: number, pair: Bytes, secret: Bytes): Bytes {
  return transfer.hash("quorate/base-ot-seed/v1", Uint8Array.of(k, choice), pair, secret);
}

function receiverSecrets(transfer: OtContext, seed: Bytes) {
  const input = encodeFields("quorate/base-ot-secrets/v1", seed, transfer.hash("quorate/base-ot/v1"));
  const stream = new Reader(shake256(input, { dkLen: TRANSFERS / 8 + 2 * TRANSFERS * 64 }));
  return {
    choices: stream.fixed(TRANSFERS / 8),
    scalars: stream.vector(TRANSFERS, 64).map((uniform) => SECP256K1.scalarFromUniform(uniform)),
    others: stream.vector(TRANSFERS, 64),
  };
}

/** Return the receiver's offer: r_0 and r_1 of each transfer. */
export function choose(transfer: OtContext, seed: Bytes): Bytes {
  const { choices, scalars, others } = receiverSecrets(transfer, seed);
  const pairs = scalars.map((scalar, k) => {
    const choice = bitAt(choices, k);
    const other = pointFromUniform(at(others, k)).toBytes();
    const chosen = SECP256K1.baseMultiply(scalar)
      .subtract(hashToPoint(transfer, k, choice, other))
      .toBytes();
    // Anybody can time both hashes of a pair, so computing only the needed hash would reveal the choice.
    hashToPoint(transfer, k, 1 - choice, chosen);
    const swap = xor(chosen, other);
    return concat(xor(chosen, swap, choice), xor(other, swap, choice));
  });
  return concat(...pairs);
}

/** Return the chosen seeds, from the receiver's own offer and the sender's point B. */
export function receive(transfer: OtContext, seed: Bytes, offer: Bytes, sender: Point): OtReceiverSeeds {
  const { choices, scalars } = receiverSecrets(transfer, seed);
  sender.precompute(6);
  const seeds = split(offer, PAIR_SIZE).map((pair, k) =>
    hashToSeed(transfer, k, bitAt(choices, k), pair, diffieHellman(at(scalars, k), sender)),
  );
  return { choices, seeds };
}

/** Return both seeds of each transfer, from the sender's scalar b and the points of the receiver's offer. */
export function send(transfer: OtContext, secret: bigint, offer: Point[]): OtSenderSeeds {
  const pairs = split(concat(...offer.map((point) => point.toBytes())), PAIR_SIZE);
  const seedsFor = (choice: number) =>
    pairs.map((pair, k) => {
      const other = at(split(pair, 33), 1 - choice);
      const point = at(offer, 2 * k + choice).add(hashToPoint(transfer, k, choice, other));
      // A receiver whose points cancel only makes its own seed public.
      const exchanged = point.is0() ? new Uint8Array(32) : diffieHellman(secret, point);
      return hashToSeed(transfer, k, choice, pair, exchanged);
    });
  return { zeros: seedsFor(0), ones: seedsFor(1) };
}
