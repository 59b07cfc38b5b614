/** The file that wraps a backup's code under passkeys (WebAuthn PRF). Only a page can use WebAuthn. */
import { xchacha20poly1305 } from "@noble/ciphers/chacha.js";
import { randomBytes } from "@noble/hashes/utils.js";
import { WalletError } from "../errors.js";
import { type Bytes, fromHex, taggedHash, toHex, utf8 } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import type { PasskeyOptions } from "../types.js";
import { canonicalJson } from "../wire/json.js";

// The COSE numbers of ES256, EdDSA and RS256. The passkey's signatures are not used.
const ALGORITHMS = [-7, -8, -257];

type PasskeyFile = { rp_id: string; salt: string; passkeys: { id: string; nonce: string; sealed: string }[] };

export const hasWebAuthn = () => Boolean(globalThis.PublicKeyCredential);
const descriptors = (ids: string[]) =>
  ids.map((id) => ({ type: "public-key" as const, id: fromHex(id).slice() }));
const prfInput = ({ salt }: PasskeyFile) => ({ prf: { eval: { first: fromHex(salt).slice() } } });

/** Wait for a WebAuthn prompt, and return the passkey's id, and its wrapping key if it gave a PRF output. */
async function prompted(request: Promise<Credential | null>) {
  const credential = (await request.catch(({ name }: Error) => {
    if (["NotAllowedError", "AbortError"].includes(name))
      throw new WalletError("cancelled", "No passkey was used.");
    throw new WalletError("backup_failed", `The browser refused the passkey (${name}).`, name);
  })) as PublicKeyCredential;
  const [id, { prf }] = [new Uint8Array(credential.rawId), credential.getClientExtensionResults()];
  const output = new Uint8Array((prf?.results?.first ?? []) as ArrayBuffer);
  const key = output.length === 32 ? taggedHash("quorate/wallet-passkey/v1", output, id) : undefined;
  return { id: toHex(id), key, hasPrf: prf?.enabled };
}

function assertPasskey(file: PasskeyFile, ids: string[], signal: AbortSignal) {
  const publicKey: PublicKeyCredentialRequestOptions = {
    rpId: file.rp_id,
    challenge: randomBytes(32).slice(),
    allowCredentials: descriptors(ids),
    userVerification: "required",
    extensions: prfInput(file),
  };
  return prompted(navigator.credentials.get({ publicKey, signal }));
}

function createPasskey(file: PasskeyFile, name: string, signal: AbortSignal) {
  const publicKey: PublicKeyCredentialCreationOptions = {
    rp: { id: file.rp_id, name: file.rp_id },
    // A repeated user handle would overwrite the passkey of the current backup, or of the user's login.
    user: { id: randomBytes(32).slice(), name, displayName: name },
    challenge: randomBytes(32).slice(),
    pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: "public-key", alg })),
    authenticatorSelection: { residentKey: "required", userVerification: "required" },
    excludeCredentials: descriptors(file.passkeys.map(({ id }) => id)),
    extensions: prfInput(file),
  };
  return prompted(navigator.credentials.create({ publicKey, signal }));
}

const cipher = (key: Bytes, nonce: string) => xchacha20poly1305(key, fromHex(nonce));

/** Return the code, or undefined if the chosen passkey does not decrypt it. */
export async function unwrapCode(file: PasskeyFile, signal: AbortSignal): Promise<string | undefined> {
  const { id, key } = await assertPasskey(
    file,
    file.passkeys.map((each) => each.id),
    signal,
  );
  const entry = file.passkeys.find((each) => each.id === id);
  return (
    key &&
    entry &&
    attempt(() => new TextDecoder().decode(cipher(key, entry.nonce).decrypt(fromHex(entry.sealed))))
  );
}

/** Create and test the passkeys, and return their file. Return undefined if PRF does not work. */
export async function wrapCode(
  code: string,
  { userName, rpId, count = 1 }: PasskeyOptions,
  signal: AbortSignal,
) {
  if (!hasWebAuthn()) return undefined;
  if ((await PublicKeyCredential.getClientCapabilities?.())?.["extension:prf"] === false) return undefined;
  const file: PasskeyFile = { rp_id: rpId ?? location.hostname, salt: toHex(randomBytes(32)), passkeys: [] };
  while (file.passkeys.length < count) {
    const { id, hasPrf, key: firstKey } = await createPasskey(file, userName, signal);
    // Many security keys give their PRF output only in an assertion.
    const key = firstKey ?? (hasPrf ? (await assertPasskey(file, [id], signal)).key : undefined);
    if (!key) return undefined;
    const nonce = toHex(randomBytes(24));
    const entry = { id, nonce, sealed: toHex(cipher(key, nonce).encrypt(utf8(code))) };
    if ((await unwrapCode({ ...file, passkeys: [entry] }, signal)) !== code) return undefined;
    file.passkeys.push(entry);
  }
  return canonicalJson({ v: 1, type: "quorate-wallet-passkeys", ...file });
}
