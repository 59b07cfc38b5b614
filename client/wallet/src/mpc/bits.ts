/** Bit strings, counted from the most significant bit of the first byte. No function branches on a bit. */
import { at, range } from "./collections.js";
import type { Bytes } from "./encoding.js";

export const bitAt = (data: Bytes, position: number) => (at(data, position >> 3) >> (7 - (position & 7))) & 1;

/** Return left + bit * right over GF(2). */
export function xor(left: Bytes, right: Bytes, bit = 1): Bytes {
  return left.map((byte, position) => byte ^ (at(right, position) & -bit));
}

/** Return the first `count` rows of the matrix with these columns. */
export function transpose(columns: Bytes[], count: number): Bytes[] {
  return range(count).map((row) =>
    new Uint8Array(columns.length / 8).map((_, position) => {
      let byte = 0;
      for (let bit = 0; bit < 8; bit++) byte = (byte << 1) | bitAt(at(columns, 8 * position + bit), row);
      return byte;
    }),
  );
}
