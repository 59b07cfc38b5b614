// The TypeScript party takes each victim's place in the attacks that attack_recorder.py has recorded.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fromHex, internal, parseSigningContext, replayRandom } from "./internals.mjs";
import { settings } from "./settings.mjs";

const { parseStatement, verifyCertificate } = await internal("mpc/certificate");
const { Dealing } = await internal("mpc/dealing");
const { BannedParticipant, MpcError } = await internal("mpc/errors");
const { openExport } = await internal("mpc/export");
const { accept } = await internal("mpc/ot_extension");
const { start } = await internal("mpc/schemes");
const { parseContext } = await internal("mpc/session");
const { OtContext } = await internal("mpc/transfer");
const { complete } = await internal("mpc/vole");

const BANNING = ["ot_extension_check", "product_check", "gamma_check"];
const REPLAYS = {
  dealing({ context, index, source, state, bodies }) {
    const sign = () => new Uint8Array(64);
    return new Dealing(parseContext(context), index, sign, source && parseStatement(source)).receive(
      state,
      new Map(bodies),
    );
  },
  signing({ context, statement, index, secretShares, pairs, drawn, signatures, received }) {
    const share = { index, statement: parseStatement(statement), secretShares };
    const peers = Object.entries(pairs?.by_index ?? {}).map(([peer, seeds]) => ({
      index: Number(peer),
      ...seeds,
    }));
    const setup = { certificateHash: pairs?.certificate_hash, index, peers };
    const machine = start(
      parseSigningContext(context),
      share,
      () => signatures[0],
      replayRandom(drawn),
      setup,
    );
    machine.next();
    for (const bodies of received) machine.next(new Map(bodies));
  },
  export: ({ digest, statement, key, sealed }) =>
    openExport(digest, parseStatement(statement), key, new Map(sealed)),
  certificate: ({ certificate }) => verifyCertificate(certificate),
  request: ({ transfer, parameters }) => accept(new OtContext(...transfer), ...parameters),
  product: ({ transfer, parameters }) => complete(new OtContext(...transfer), ...parameters),
};

const revive = (_name, value) => (typeof value?.hex === "string" ? fromHex(value.hex) : value);
const attacks = readFileSync(settings.attacks, "utf8")
  .split("\n")
  .map((line) => JSON.parse(line, revive));
assert.deepEqual(new Set(attacks.map(({ kind }) => kind)), new Set(Object.keys(REPLAYS)));

for (const { kind, verdict, ...attack } of attacks) {
  test(`${kind} ${verdict.code ?? ""} ${attack.test}`, () => {
    const replay = () => REPLAYS[kind](attack);
    if (verdict.complaint) return assert.deepEqual(replay().body, verdict.complaint);
    assert.throws(replay, (error) => {
      if (verdict.code) assert.deepEqual({ code: error.code, index: error.index }, verdict);
      return (
        error instanceof MpcError && error instanceof BannedParticipant === BANNING.includes(verdict.code)
      );
    });
  });
}
