/** Bit strings, counted from the most significant bit of the first byte. No function branches on a bit. */
import { at } from "./collections.js";
import { type Bytes, split } from "./encoding.js";
import { requireParameter } from "./errors.js";

export const bitAt = (data: Bytes, position: number) => (at(data, position >> 3) >> (7 - (position & 7))) & 1;

/** Return left + bit * right over GF(2). */
export function xor(left: Bytes, right: Bytes, bit = 1): Bytes {
  requireParameter(right.length >= left.length, "a bit string is too short");
  const sum = new Uint8Array(left.length);
  for (let k = 0; k < sum.length; k++) sum[k] = (left[k] as number) ^ ((right[k] as number) & -bit);
  return sum;
}

/** Return the first `count` rows of the matrix with these columns. */
export function transpose(columns: Bytes[], count: number): Bytes[] {
  const width = columns.length / 8;
  const rows = new Uint8Array(count * width);
  columns.forEach((column, k) => {
    requireParameter(8 * column.length >= count, "a bit string is too short");
    for (let row = 0, target = k >> 3; row < count; row++, target += width) {
      rows[target] =
        ((rows[target] as number) << 1) | (((column[row >> 3] as number) >> (7 - (row & 7))) & 1);
    }
  });
  return split(rows, width);
}
