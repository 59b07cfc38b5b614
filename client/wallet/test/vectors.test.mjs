// The wallet's protocol code reproduces docs/vectors.json byte for byte.
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fromHex, internal, parseSigningContext, replayRandom, toHex } from "./internals.mjs";

const { certificateHash, verifyCertificate } = await internal("mpc/certificate");
const { SECP256K1 } = await internal("mpc/curves");
const { Dealing } = await internal("mpc/dealing");
const { taggedHash } = await internal("mpc/encoding");
const { start } = await internal("mpc/schemes");
const { parseContext, sessionId } = await internal("mpc/session");
const { roomParty } = await internal("rooms/party");
const { RoomChannel } = await internal("rooms/room_channel");
const { dealingContext } = await internal("rooms/session_params");
const { checkSignerProof } = await internal("wire/signer_proof");

const vectors = JSON.parse(readFileSync(new URL("../../../docs/vectors.json", import.meta.url)));
const published = (body) => (body.length > 2048 ? `sha256:${hash("sha256", body)}` : toHex(body));
const inbox = (bodies, own) => new Map(bodies.flatMap((body, k) => (k === own ? [] : [[k + 1, body]])));

/** Run a dealing, compare all its messages, and return each holder with its state before each round. */
function deal(vector, source) {
  const context = parseContext(fromHex(vector.context));
  const holders = vector.signing_seeds.map((seed, k) => {
    const { sign } = roomParty(fromHex(seed + seed));
    const dealing = new Dealing(context, k + 1, sign, source?.[k].share.statement);
    const share = context.dealers.some(({ index }) => index === k + 1) ? source[k].share : undefined;
    const random = replayRandom(vector.drawn[k].map(fromHex));
    return { sign, dealing, states: [dealing.start(random, share, fromHex(vector.notes))] };
  });
  for (const [round, expected] of vector.bodies.entries()) {
    const bodies = holders.map(({ states }) => states[round].body);
    assert.deepEqual(bodies.map(published), expected);
    holders.forEach(({ dealing, states }, k) =>
      states.push(dealing.receive(states[round], inbox(bodies, k))),
    );
  }
  return holders.map((holder, k) => {
    const { certificate, secretShares, pairs } = holder.states.at(-1);
    const statement = verifyCertificate(certificate);
    assert.equal(published(certificate), vector.certificate);
    assert.equal(toHex(certificateHash(statement)), vector.certificate_hash);
    assert.deepEqual(secretShares.map(toHex), vector.shares[k]);
    return { ...holder, pairs, share: { index: k + 1, statement, secretShares } };
  });
}

test("hashes", () => {
  for (const { tag, fields, tagged_hash } of vectors.hashes)
    assert.equal(toHex(taggedHash(tag, ...fields.map(fromHex))), tagged_hash);
});

test("key generation, refresh and refusals", () => {
  const keygen = deal(vectors.keygen);
  const runs = { keygen, refresh: deal(vectors.refresh, keygen) };
  for (const { run, round, byte, code, blamed } of vectors.refusals) {
    const bodies = inbox(vectors[run].bodies[round].map(fromHex), 0);
    bodies.get(2)[byte] ^= 1;
    const [{ dealing, states }] = runs[run];
    assert.throws(() => dealing.receive(states[round], bodies), { code, index: blamed });
  }
});

test("signing", () => {
  const [secp256k1, ed25519] = [deal(vectors.signing.sets.secp256k1), deal(vectors.signing.sets.ed25519)];
  for (const [protocol, run] of Object.entries(vectors.signing.runs)) {
    const context = parseSigningContext(fromHex(run.context));
    const machines = (protocol.includes("ed25519") ? ed25519 : secp256k1).map(({ share, sign, pairs }, k) =>
      start(context, share, sign, replayRandom(run.drawn[k].map(fromHex)), pairs),
    );
    let outputs = machines.map((machine) => machine.next().value);
    for (const expected of run.bodies) {
      const bodies = outputs.flatMap((outgoing) => [...outgoing.values()]);
      assert.deepEqual(bodies.map(published), expected, protocol);
      outputs = machines.map((machine, k) => machine.next(inbox(bodies, k)).value);
    }
    const signatures = run.signatures.map((each) => ({
      signature: fromHex(each.signature),
      publicKey: fromHex(each.public_key),
      recoveryId: each.recovery_id,
    }));
    assert.deepEqual(outputs, [signatures, signatures]);
  }
});

test("a room's session and envelopes", () => {
  const { room_id: roomId, order, parties, session_id, drawn, deliveries } = vectors.room;
  const roster = parties.map(({ id }) => id);
  const session = {
    sessionId: sessionId(dealingContext({ roomId, order, roster }, SECP256K1)),
    protocol: "keygen/1",
  };
  assert.equal(toHex(session.sessionId), session_id);
  const [own, peer] = parties.map(({ secret, id, ticket }) => {
    const party = roomParty(fromHex(secret));
    assert.deepEqual([party.id, toHex(party.ticket(roomId))], [id, ticket]);
    return new RoomChannel(party, roster, session, replayRandom(drawn.map(fromHex)));
  });
  assert.equal(toHex(peer.seal(0, 0, fromHex(deliveries.valid.body))), deliveries.valid.envelopes[0]);
  for (const [name, { envelopes, body, code }] of Object.entries(deliveries)) {
    const open = () => own.open(0, envelopes.map(fromHex));
    if (code) assert.throws(open, { reason: code }, name);
    else assert.equal(toHex(open()), body, name);
  }
});

test("the wallet signer's proof holds for one node, session and party", () => {
  const { wallet_signer, session_id, parties } = vectors.room;
  const valid = [wallet_signer.node_id, fromHex(session_id), parties[1].id, fromHex(wallet_signer.proof)];
  checkSignerProof(...valid);
  for (const [k, other] of ["quoOther", new Uint8Array(32), parties[0].id, new Uint8Array()].entries()) {
    assert.throws(() => checkSignerProof(...valid.with(k, other)), { reason: "wrong_signer" });
  }
});
