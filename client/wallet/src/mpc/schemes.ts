/** The entry point for threshold signing, which dispatches on the protocol's name. */
import { bip340Item } from "./bip445.js";
import { ED25519, SECP256K1 } from "./curves.js";
import { ecdsa } from "./ecdsa.js";
import { requireParameter } from "./errors.js";
import { frost } from "./frost.js";
import type { KeyShare } from "./keyshare.js";
import type { Pairs } from "./pairs.js";
import type { Random, Sign } from "./protocol.js";
import { ed25519Item } from "./rfc9591.js";
import { openSession, SIGN_BIP340, SIGN_ECDSA, SIGN_ED25519, type SigningContext } from "./signing.js";

export function start(context: SigningContext, share: KeyShare, sign: Sign, random: Random, pairs?: Pairs) {
  const session = openSession(context, share);
  if (context.protocol === SIGN_BIP340) return frost(session, SECP256K1, bip340Item, random);
  if (context.protocol === SIGN_ED25519) return frost(session, ED25519, ed25519Item, random);
  requireParameter(context.protocol === SIGN_ECDSA, "the signing protocol is unknown");
  return ecdsa(session, sign, random, pairs);
}
