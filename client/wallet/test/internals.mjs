// Access to the package's private modules, and to the formats of recorded protocol runs.
import assert from "node:assert/strict";

export const internal = (name) => import(new URL(`${name}.js`, import.meta.resolve("quorate-wallet")));
export const { fromHex, toHex, parseRecord } = await internal("mpc/encoding");

/** Return recorded random values in order, without the draws of 8 bytes that change no result. */
export function replayRandom(values) {
  const left = values.filter((value) => value.length !== 8);
  return (size) => {
    assert.equal(left[0].length, size);
    return left.shift();
  };
}

export function parseSigningContext(data) {
  const list = (length, read) => Array.from({ length }, read);
  return parseRecord(data, (reader) => ({
    version: reader.u8(),
    domain: reader.text(64),
    protocol: reader.text(64),
    digest: reader.fixed(32),
    attempt: reader.u32(),
    certificateHash: reader.fixed(32),
    signers: list(reader.u16(), () => ({
      index: reader.u16(),
      nodeId: reader.text(128),
      verifyKey: reader.fixed(32),
    })),
    items: list(reader.u16(), () => ({
      message: reader.variable(1 << 20),
      path: list(reader.u8(), reader.u32),
      tweaks: list(reader.u8(), () => ({ scalar: reader.fixed(32), xOnly: reader.u8() === 1 })),
    })),
  }));
}
