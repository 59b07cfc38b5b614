/** Three-round threshold ECDSA (DKLs23, ePrint 2023/765, Protocol 3.6; protocol.md, "Signing rounds"). */
import { resultOn } from "./certificate.js";
import { at, byIndex, get } from "./collections.js";
import { SECP256K1 as curve, encodePoints, type Point } from "./curves.js";
import {
  announcedBytes,
  checkAnnouncements,
  type Factor,
  parseMultiplication,
  parseRequest,
  withoutSignature,
} from "./ecdsa_messages.js";
import { combine } from "./ecdsa_signature.js";
import { type Bytes, concat, equal, taggedHash, u16 } from "./encoding.js";
import { BannedParticipant, MpcError, ProtocolAbort, requireParameter } from "./errors.js";
import { secretShare } from "./keyshare.js";
import { accept } from "./ot_extension.js";
import type { Pairs } from "./pairs.js";
import { lagrangeCoefficient } from "./polynomial.js";
import { type Bodies, BROADCAST, checkSenders, type Random, type Sign } from "./protocol.js";
import { diffieHellman, residue } from "./secp256k1.js";
import type { SigningMachine, SigningSession } from "./signing.js";
import { OtContext } from "./transfer.js";
import * as vole from "./vole.js";
import { derive } from "./xpub.js";

type AfterRound0 = ReturnType<typeof announce>;
type AfterRound1 = ReturnType<typeof multiply>;

/** Sign. After a `BannedParticipant`, the runner must store the ban before it sends anything (R31). */
export function* ecdsa(session: SigningSession, sign: Sign, random: Random, pairs?: Pairs): SigningMachine {
  if (!pairs) throw new MpcError("refresh_needed", "this share set has no pairwise setup for ECDSA");
  // With the pairs of another set every check would fail, and honest holders would ban each other.
  const isOwn =
    equal(pairs.certificateHash, session.context.certificateHash) && pairs.index === session.index;
  requireParameter(isOwn, "the pairwise setup belongs to another share");
  const first = announce(session, pairs, sign, random);
  const second = multiply(session, first, yield first.outgoing, random);
  const partials = computePartials(session, first, second, yield second.outgoing);
  const last = yield new Map([[BROADCAST, partials]]);
  checkSenders(last, session.others);
  return combine(
    first.items,
    byIndex(session.indices, (index) => last.get(index) ?? partials),
  );
}

/** Round 0: commit to the nonce points, and request transfers from each other signer. */
function announce(session: SigningSession, pairs: Pairs, sign: Sign, random: Random) {
  const { share, index, others, id } = session;
  const randomScalar = () => curve.scalarFromUniform(random(64));
  const items = session.context.items.map(({ message, path }) => {
    // Anybody could forge the signature of a hash that is 0 modulo the order.
    requireParameter(message.length === 32 && residue(message), "ECDSA needs a nonzero hash of 32 bytes");
    const { key, offset } = derive(resultOn(share.statement, curve), path);
    const secret = (secretShare(share, curve) + offset) * lagrangeCoefficient(curve, session.indices, index);
    const [nonce, mask] = [randomScalar(), randomScalar()];
    return { message, key, secret, nonce, mask, noncePoint: curve.baseMultiply(nonce) };
  });
  const [salt, nonce, ephemeral] = [random(32), random(32), randomScalar()];
  const unsigned = concat(
    nonce,
    curve.baseMultiply(ephemeral).toBytes(),
    nonceCommitment(id, index, salt, items),
  );
  const announcement = concat(unsigned, sign(announcedBytes(session, index, unsigned)));
  const seeds = new Map(pairs.peers.map((peer) => [peer.index, peer]));
  const wanted = byIndex(others, (other) => {
    const transfer = new OtContext(id, other, index);
    return vole.want(transfer, nonce, get(seeds, other).offered, items.length, random);
  });
  const outgoing = byIndex(others, (other) => concat(announcement, get(wanted, other).message));
  return { items, salt, ephemeral, announcement, seeds, wanted, outgoing };
}

/** Round 1: verify all requests, and then multiply r_i and sk_i with each other signer's random factor. */
function multiply(session: SigningSession, first: AfterRound0, bodies: Bodies, random: Random) {
  const { index, others, id } = session;
  checkSenders(bodies, others);
  const requests = byIndex(others, (other) => parseRequest(session, other, get(bodies, other)));
  const announcements = session.indices.map((signer) => (requests.get(signer) ?? first).announcement);
  const ssid = taggedHash("quorate/ecdsa-session/v1", id, ...announcements.map(withoutSignature));
  const echo = concat(...announcements);
  const extensions = byIndex(others, (other) => {
    const { nonce, transfers } = get(requests, other);
    return accept(new OtContext(id, index, other), nonce, get(first.seeds, other).chosen, transfers);
  });
  const common = byIndex(others, (other) => diffieHellman(first.ephemeral, get(requests, other).ephemeral));
  const items = first.items.map((item, k) => {
    const zeroShares = others.map((other) => zeroShare(ssid, index, other, k, get(common, other)));
    const secret = curve.scalarSum([item.secret, ...zeroShares]);
    return { ...item, secret, publicShare: curve.baseMultiply(secret) };
  });
  const products = byIndex(others, (other) =>
    items.map((item, k) => {
      const [transfer, inputs] = [new OtContext(ssid, index, other), [item.nonce, item.secret]];
      const { shares, message } = vole.multiply(transfer, get(extensions, other), k, inputs, random);
      const points = encodePoints([item.noncePoint, item.publicShare, ...shares.map(curve.baseMultiply)]);
      const psi = item.mask - at(get(first.wanted, other).factors, k);
      return { shares, factor: concat(points, curve.encodeInt(psi), message) };
    }),
  );
  const outgoing = byIndex(others, (other) =>
    concat(echo, first.salt, ...get(products, other).map(({ factor }) => factor)),
  );
  return { ssid, echo, requests, items, products, outgoing };
}

/** Round 2: verify the other signers' products, and return R, w_i and u_i of each item. */
function computePartials(
  session: SigningSession,
  first: AfterRound0,
  second: AfterRound1,
  bodies: Bodies,
): Bytes {
  const { others } = session;
  checkSenders(bodies, others);
  const received = byIndex(others, (other) => parseMultiplication(session, other, get(bodies, other)));
  for (const [other, { echo, salt, factors }] of received) {
    // This precedes the checks that ban, because an honest signer's products fail under another ssid.
    checkAnnouncements(session, other, echo, second.echo);
    if (!equal(nonceCommitment(session.id, other, salt, factors), get(second.requests, other).commitment)) {
      throw new ProtocolAbort(other, "nonce_opening", "the nonce points do not match their commitment");
    }
  }
  const completed = others.map((other) =>
    get(received, other).factors.map((factor, k) => {
      const [transfer, wanted] = [new OtContext(second.ssid, other, session.index), get(first.wanted, other)];
      const shares = vole.complete(transfer, wanted, k, factor.product);
      checkGammas(other, factor, shares, at(wanted.factors, k));
      return { shares };
    }),
  );
  const partials = second.items.map((item, k) => {
    const factors = others.map((other) => at(get(received, other).factors, k));
    const shares = [...second.products.values(), ...completed].map((products) => at(products, k).shares);
    return partialSignature(item, factors, shares);
  });
  return concat(...partials);
}

function checkGammas(sender: number, factor: Factor, shares: bigint[], b: bigint): void {
  for (const [k, point] of [factor.noncePoint, factor.publicShare].entries()) {
    if (!point.multiply(b).equals(at(factor.gammas, k).add(curve.baseMultiply(at(shares, k))))) {
      throw new BannedParticipant(sender, "gamma_check", "the products do not match the announced points");
    }
  }
}

function partialSignature(item: AfterRound1["items"][number], factors: Factor[], shares: bigint[][]): Bytes {
  if (!curve.sum([item, ...factors].map((each) => each.publicShare)).equals(item.key)) {
    throw new ProtocolAbort(0, "wrong_shares", "the signers' shares do not add up to the key");
  }
  const R = curve.sum([item, ...factors].map((each) => each.noncePoint));
  if (R.is0()) throw new ProtocolAbort(0, "degenerate_nonce", "the nonce points cancel out");
  const mask = curve.scalarSum([item.mask, ...factors.map(({ psi }) => psi)]);
  const u = curve.scalarSum([item.nonce * mask, ...shares.map((pair) => at(pair, 0))]);
  const v = curve.scalarSum([item.secret * mask, ...shares.map((pair) => at(pair, 1))]);
  const w = residue(item.message) * item.mask + residue(R.toBytes().subarray(1)) * v;
  return concat(R.toBytes(), curve.encodeInt(w), curve.encodeInt(u));
}

function zeroShare(ssid: Bytes, index: number, other: number, item: number, secret: Bytes): bigint {
  const pair = new OtContext(ssid, Math.min(index, other), Math.max(index, other));
  const part = curve.scalarFromUniform(pair.uniform("quorate/zero-share/v1", u16(item), secret));
  return index < other ? part : -part;
}

function nonceCommitment(session: Bytes, index: number, salt: Bytes, items: { noncePoint: Point }[]): Bytes {
  const points = items.map(({ noncePoint }) => noncePoint.toBytes());
  return taggedHash("quorate/nonce-commitment/v1", session, u16(index), salt, ...points);
}
