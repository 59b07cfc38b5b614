// The protocol code refuses invalid contexts, shares and signatures that no recorded attack contains.
import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fromHex, internal } from "./internals.mjs";

const { activatedMessage, certificateHash, encodeCertificate, preparedMessage, verifyCertificate } =
  await internal("mpc/certificate");
const { ED25519, SECP256K1, isSigned } = await internal("mpc/curves");
const { Dealing } = await internal("mpc/dealing");
const { parsePrepared } = await internal("mpc/dealing_messages");
const { combine } = await internal("mpc/ecdsa_signature");
const { concat } = await internal("mpc/encoding");
const { openExport } = await internal("mpc/export");
const { start } = await internal("mpc/schemes");
const { encodeContext, parseContext } = await internal("mpc/session");
const { roomParty } = await internal("rooms/party");
const { RoomChannel } = await internal("rooms/room_channel");
const { ed25519 } = await internal("../node_modules/@noble/curves/ed25519");
const { base58 } = await internal("../node_modules/@scure/base/index");

const { keygen, refresh } = JSON.parse(readFileSync(new URL("../../../docs/vectors.json", import.meta.url)));
const statement = verifyCertificate(fromHex(keygen.certificate));
const share = { index: 1, statement, secretShares: keygen.shares[0].map(fromHex) };
const context = parseContext(fromHex(refresh.context));
const parties = keygen.signing_seeds.map((seed) => roomParty(fromHex(seed + seed)));
const [[first, second, third], [{ sign }]] = [context.participants, parties];

test("an invalid context is not parsed", () => {
  for (const [changes, expected] of [
    [{ role: "\n" }, /printable/],
    [{ role: "x".repeat(65) }, /longer/],
    [{ epoch: 2 ** 32 }, /fit into/],
    [{ participants: [first, first] }, /roster/],
    [{ threshold: 1 }, /threshold/],
    [{ threshold: 4 }, /threshold/],
    [{ attempt: 0 }, /attempts/],
    [{ curves: [ED25519, SECP256K1] }, /order/],
    [{ curves: [{ name: "p256" }] }, /must be secp/],
    [{ curves: [ED25519], pairSetup: 1 }, /pairwise/],
    [{ protocol: "import/1" }, /not supported/],
    [{ dealers: context.dealers.toReversed() }, /dealers/],
    [{ pureDealers: 1 }, /dealers/],
  ])
    assert.throws(() => parseContext(encodeContext({ ...context, ...changes })), expected);
});

test("a reshare needs its source set, that set's holders and their shares", () => {
  const dealing = (changes, index = 1) => new Dealing({ ...context, ...changes }, index, sign, statement);
  assert.throws(() => new Dealing(context, 1, sign), /only a reshare/);
  assert.throws(() => dealing({}, 4), /index/);
  assert.throws(() => dealing({ previousCertificateHash: new Uint8Array(32) }), /source set/);
  assert.throws(() => dealing({ participants: [third, second, first] }), /not a holder/);
  const otherShare = { ...share, secretShares: keygen.shares[1].map(fromHex) };
  assert.throws(() => dealing().start(randomBytes, otherShare), /share to deal/);
  assert.throws(() => dealing().receive(dealing().start(randomBytes, share), new Map()), /one message/);
});

test("signing needs the right set, enough holders and valid items", () => {
  const setHash = certificateHash(statement);
  const items = (changes) => ({ items: [{ message: setHash, path: [], tweaks: [], ...changes }] });
  const valid = {
    ...context,
    protocol: "sign-bip340/1",
    certificateHash: setHash,
    signers: [first, second],
    ...items(),
  };
  const [ecdsa, ownPairs] = [{ protocol: "sign-ecdsa/2" }, { certificateHash: setHash, index: 1 }];
  for (const [changes, expected, pairs] of [
    [{ domain: "wallet" }, /another set/],
    [{ signers: [first] }, /at least t/],
    [{ signers: [first, first] }, /at least t/],
    [{ items: [] }, /limit/],
    [items({ path: [2 ** 31] }), /hardened/],
    [items({ tweaks: [{ scalar: fromHex("ff".repeat(32)), xOnly: true }] }), /tweak/],
    [{ protocol: "other/1" }, /unknown/],
    [ecdsa, /no pairwise/],
    [ecdsa, /another share/, { ...ownPairs, index: 2 }],
    [{ ...ecdsa, ...items({ message: new Uint8Array(32) }) }, /nonzero/, ownPairs],
  ])
    assert.throws(() => start({ ...valid, ...changes }, share, sign, randomBytes, pairs).next(), expected);
});

test("a damaged share never yields a partial signature", () => {
  const items = [{ message: fromHex("00"), path: [], tweaks: [] }];
  const signing = {
    ...context,
    protocol: "sign-ed25519/1",
    certificateHash: certificateHash(statement),
    signers: [first, second],
    items,
  };
  const machine = start(
    signing,
    { ...share, secretShares: keygen.shares[1].map(fromHex) },
    sign,
    randomBytes,
  );
  const nonces = machine.next().value.get(0);
  assert.throws(() => machine.next(new Map([[2, nonces]])), { code: "computation_fault" });
});

test("degenerate results are refused", () => {
  const key = SECP256K1.baseMultiply(1n);
  const partial = (value) => concat(key.toBytes(), SECP256K1.encodeInt(1n), SECP256K1.encodeInt(value));
  const bodies = new Map().set(1, partial(1n)).set(2, partial(-1n));
  assert.throws(() => combine([{ message: context.digest, key }], bodies), { code: "degenerate_signature" });
  assert.throws(() => openExport(context.digest, statement, randomBytes(32), new Map()), /do not add up/);
  const other = { ...statement, curves: statement.curves.with(0, { ...statement.curves[0], rootKey: key }) };
  const prepared = parties.map((party) => party.sign(preparedMessage(other)));
  const activated = parties.map((party) => party.sign(activatedMessage(other, prepared)));
  assert.throws(() => verifyCertificate(encodeCertificate(other, prepared, activated)), /not a sharing/);
  const roster = [parties[0].id, base58.encode(new Uint8Array(64))];
  const channel = new RoomChannel(parties[0], roster, { sessionId: context.digest }, randomBytes);
  assert.throws(() => channel.seal(0, 0, context.digest), { reason: "bad_party_id" });
});

test("a signature that is valid only with the cofactor is refused, as libsodium refuses it", () => {
  const [key, message] = [ED25519.baseMultiply(5n).toBytes(), context.digest];
  const orderFour = ed25519.Point.fromBytes(new Uint8Array(32));
  const nonce = ED25519.baseMultiply(7n).add(orderFour).toBytes();
  const challenge = ED25519.decodeInt(hash("sha512", concat(nonce, key, message), "buffer"));
  const signature = concat(nonce, ED25519.encodeInt(7n + 5n * challenge));
  assert.deepEqual(
    [ed25519.verify(signature, message, key), isSigned(key, message, signature)],
    [true, false],
  );
});

test("a scalar has one encoding, and so has a complaint", () => {
  for (const scalar of ["00".repeat(32), "ff".repeat(32), "01"]) {
    assert.throws(() => ED25519.parseScalar(fromHex(scalar)), /scalar/);
  }
  const complaint = (kind) => concat(context.digest, Uint8Array.of(kind, 0, 1), context.digest);
  assert.equal(parsePrepared(context, 2, complaint(2)).accused, 1);
  assert.throws(() => parsePrepared(context, 2, complaint(4)), { code: "malformed_message" });
});
