/** The hashes H and H2, which bind an oblivious transfer's session and roles (protocol.md, "ECDSA"). */
import { sha512 } from "@noble/hashes/sha2.js";
import { type Bytes, encodeFields, taggedHash, u16 } from "./encoding.js";

export class OtContext {
  constructor(
    readonly session: Bytes,
    readonly sender: number,
    readonly receiver: number,
  ) {}

  hash(tag: string, ...fields: Bytes[]): Bytes {
    return taggedHash(tag, this.session, u16(this.sender), u16(this.receiver), ...fields);
  }

  uniform(tag: string, ...fields: Bytes[]): Bytes {
    return sha512(encodeFields(tag, this.session, u16(this.sender), u16(this.receiver), ...fields));
  }
}
