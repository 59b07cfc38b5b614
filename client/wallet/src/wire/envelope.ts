/** One signed protocol message (protocol.md, section 4). */
import { sha256 } from "@noble/hashes/sha2.js";
import { type Bytes, concat, parseRecord, taggedHash, u8, u16, variable } from "../mpc/encoding.js";
import { EncodingError } from "../mpc/errors.js";
import type { Sign } from "../mpc/protocol.js";

export const ROUND_MESSAGE = 1;
export const ABORT = 2;
const MAX_BODY = 3 << 20;

export type Envelope = ReturnType<typeof parseEnvelope>;
type Unsigned = Omit<Envelope, "signature">;

function encodeHeader({ type, sessionId, protocol, round, sender, recipient }: Unsigned): Bytes {
  return concat(u8(1), u8(type), sessionId, variable(protocol), u8(round), u16(sender), u16(recipient));
}

export function signedBytes(envelope: Unsigned): Bytes {
  return taggedHash("quorate/envelope/v1", encodeHeader(envelope), sha256(envelope.body));
}

export function signEnvelope(envelope: Unsigned, sign: Sign): Bytes {
  return concat(encodeHeader(envelope), variable(envelope.body), sign(signedBytes(envelope)));
}

export function parseEnvelope(data: Bytes) {
  return parseRecord(data, (reader) => {
    reader.version();
    const type = reader.u8();
    if (type !== ROUND_MESSAGE && type !== ABORT) throw new EncodingError("the envelope's type is unknown");
    const [sessionId, protocol] = [reader.fixed(32), reader.text(64)];
    const slot = { type, round: reader.u8(), sender: reader.u16(), recipient: reader.u16() };
    return { ...slot, sessionId, protocol, body: reader.variable(MAX_BODY), signature: reader.fixed(64) };
  });
}
