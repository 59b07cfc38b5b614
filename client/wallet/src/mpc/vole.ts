/** Two-party multiplication (DKLs23, ePrint 2023/765, Protocol 5.2; protocol.md, "Product"). */
import { shake128, shake256 } from "@noble/hashes/sha3.js";
import type { OtSenderSeeds } from "./base_ot.js";
import { bitAt, xor } from "./bits.js";
import { at, range } from "./collections.js";
import { SECP256K1 } from "./curves.js";
import { type Bytes, concat, encodeFields, equal, u16, u32 } from "./encoding.js";
import { BannedParticipant } from "./errors.js";
import { type Extension, MASK_SIZE, request } from "./ot_extension.js";
import type { Random } from "./protocol.js";
import type { OtContext } from "./transfer.js";

const PAD_SIZE = 96;
export const TRANSFERS = 456;
export const PRODUCT_SIZE = TRANSFERS * PAD_SIZE + 64;
const { decodeInt, encodeInt, scalarSum } = SECP256K1;

/** Decode a list of scalars. A signature has over 5,000, for which `decodeInt` would build hex strings. */
function scalars(data: Bytes): bigint[] {
  const view = new DataView(data.buffer, data.byteOffset, data.length);
  const half = (start: number) => (view.getBigUint64(start) << 64n) | view.getBigUint64(start + 8);
  const values = [];
  for (let start = 0; start < data.length; start += 32) values.push((half(start) << 128n) | half(start + 16));
  return values;
}

let gadget: bigint[] | undefined;

/** Run Bob's first step: return his request, with his random factor b for each item. */
export function want(transfer: OtContext, nonce: Bytes, seeds: OtSenderSeeds, items: number, random: Random) {
  const extension = request(transfer, nonce, seeds, random((items * TRANSFERS) / 8), random(MASK_SIZE));
  return { ...extension, factors: range(items).map((item) => gadgetSum(choiceBits(extension, item))) };
}

/** Run Alice's step: return her shares of both `inputs` times b, and her message. */
export function multiply(
  transfer: OtContext,
  extension: Extension,
  item: number,
  inputs: bigint[],
  random: Random,
) {
  const zeros = itemPads(transfer, extension, item, (row) => row);
  const ones = itemPads(transfer, extension, item, (row) => xor(row, extension.choices));
  const added = [...inputs, decodeInt(random(32))];
  const corrections = concat(
    ...zeros.flatMap((pad, j) => pad.map((zero, k) => encodeInt(zero - at(at(ones, j), k) + at(added, k)))),
  );
  const combine = checkCombination(transfer, extension, item, corrections);
  const message = concat(
    corrections,
    encodeInt(combine(added)),
    checkDigest(transfer, item, zeros.map(combine)),
  );
  return { shares: productShares(zeros).map((share) => SECP256K1.reduce(-share)), message };
}

/** Run Bob's last step: check Alice's message, and return his shares of both products. */
export function complete(transfer: OtContext, extension: Extension, item: number, message: Bytes): bigint[] {
  const [corrections, opened] = [message.subarray(0, -64), decodeInt(message.subarray(-64, -32))];
  const [bits, offsets] = [choiceBits(extension, item), scalars(corrections)];
  const pads = itemPads(transfer, extension, item, (row) => row);
  const rows = pads.map((pad, j) => pad.map((value, k) => value + at(bits, j) * at(offsets, 3 * j + k)));
  const combine = checkCombination(transfer, extension, item, corrections);
  const checks = rows.map((row, j) => combine(row) - at(bits, j) * opened);
  if (!equal(checkDigest(transfer, item, checks), message.subarray(-32))) {
    throw new BannedParticipant(transfer.sender, "product_check", "the transfers use different scalars");
  }
  return productShares(rows);
}

function choiceBits({ choices }: Extension, item: number): bigint[] {
  return range(TRANSFERS, item * TRANSFERS).map((j) => BigInt(bitAt(choices, j)));
}

function itemPads(transfer: OtContext, extension: Extension, item: number, shift: (row: Bytes) => Bytes) {
  const binding = transfer.hash("quorate/product-pads/v1", extension.challenge, u16(item));
  const rows = extension.rows.slice(item * TRANSFERS, (item + 1) * TRANSFERS);
  return rows.map((row, j) => scalars(shake128(concat(binding, u32(j), shift(row)), { dkLen: PAD_SIZE })));
}

function gadgetSum(values: bigint[]): bigint {
  gadget ??= scalars(shake256(encodeFields("quorate/gadget/v1"), { dkLen: 32 * TRANSFERS }));
  return scalarSum(gadget.map((factor, j) => factor * at(values, j)));
}

function productShares(rows: bigint[][]): bigint[] {
  return [0, 1].map((k) => gadgetSum(rows.map((row) => at(row, k))));
}

function checkCombination(transfer: OtContext, { transcript }: Extension, item: number, corrections: Bytes) {
  const e = scalars(transfer.uniform("quorate/product-challenge/v2", transcript, u16(item), corrections));
  return (row: bigint[]) => at(row, 2) + at(e, 0) * at(row, 0) + at(e, 1) * at(row, 1);
}

function checkDigest(transfer: OtContext, item: number, checks: bigint[]): Bytes {
  return transfer.hash("quorate/product-check/v1", u16(item), concat(...checks.map(encodeInt)));
}
