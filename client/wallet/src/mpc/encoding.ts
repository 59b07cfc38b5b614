/** The injective encoding of everything that is hashed, signed or sent (protocol.md, section 1). */
import { bytesToNumberBE } from "@noble/curves/utils.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { range } from "./collections.js";
import { EncodingError, ProtocolAbort } from "./errors.js";

export { equalBytes as equal } from "@noble/curves/utils.js";
export { bytesToHex as toHex, hexToBytes as fromHex } from "@noble/hashes/utils.js";

export type Bytes = Uint8Array;
/** A field of a hash. Text stands for its UTF-8 bytes. */
export type Field = Bytes | string;
export const EMPTY: Bytes = new Uint8Array();

export const utf8 = (value: string): Bytes => utf8ToBytes(value);
const toBytes = (field: Field) => (typeof field === "string" ? utf8(field) : field);
export const concat = (...fields: Field[]): Bytes => concatBytes(...fields.map(toBytes));

function unsigned(value: number, size: number): Bytes {
  if (!Number.isInteger(value) || value < 0 || value >= 256 ** size) {
    throw new EncodingError(`a number does not fit into ${size} bytes`);
  }
  return new Uint8Array(size).map((_, position) => value >>> (8 * (size - 1 - position)));
}

export const u8 = (value: number) => unsigned(value, 1);
export const u16 = (value: number) => unsigned(value, 2);
export const u32 = (value: number) => unsigned(value, 4);
export const variable = (field: Field) => concat(u32(toBytes(field).length), field);

export function encodeFields(tag: string, ...fields: Field[]): Bytes {
  return concat(u16(tag.length), tag, u32(fields.length), ...fields.map(variable));
}

export const taggedHash = (tag: string, ...fields: Field[]): Bytes => sha256(encodeFields(tag, ...fields));

export function split(data: Bytes, size: number): Bytes[] {
  return range(Math.ceil(data.length / size)).map((k) => data.subarray(k * size, (k + 1) * size));
}

/** A parser that accepts exactly one encoding of each value. */
export class Reader {
  constructor(private unread: Bytes) {}

  get remaining(): number {
    return this.unread.length;
  }

  fixed(size: number): Bytes {
    if (size > this.remaining) throw new EncodingError("the record is truncated");
    const taken = this.unread.subarray(0, size);
    this.unread = this.unread.subarray(size);
    return taken;
  }

  u8 = () => Number(bytesToNumberBE(this.fixed(1)));
  u16 = () => Number(bytesToNumberBE(this.fixed(2)));
  u32 = () => Number(bytesToNumberBE(this.fixed(4)));
  vector = (count: number, size: number) => split(this.fixed(count * size), size);

  version(): void {
    if (this.u8() !== 1) throw new EncodingError("the record's version is not supported");
  }

  variable(limit: number): Bytes {
    const size = this.u32();
    if (size > limit) throw new EncodingError(`a field is longer than ${limit} bytes`);
    return this.fixed(size);
  }

  text(limit: number): string {
    const value = String.fromCharCode(...this.variable(limit));
    if (!/^[ -~]+$/.test(value)) throw new EncodingError("a name is empty or is not printable ASCII");
    return value;
  }
}

export function parseRecord<T>(data: Bytes, read: (reader: Reader) => T): T {
  const reader = new Reader(data);
  const value = read(reader);
  if (reader.remaining) throw new EncodingError("the record has trailing bytes");
  return value;
}

/** Parse a message, and blame its sender if it is malformed. */
export function parseMessage<T>(sender: number, body: Bytes, read: (reader: Reader) => T): T {
  try {
    return parseRecord(body, read);
  } catch (error) {
    throw error instanceof EncodingError
      ? new ProtocolAbort(sender, "malformed_message", error.message)
      : error;
  }
}
