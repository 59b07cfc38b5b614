/** Format 1 of a node's backup: checksum, label and encrypted contents (signers/backups/file_format.py). */
import { xchacha20poly1305 } from "@noble/ciphers/chacha.js";
import { scryptAsync } from "@noble/hashes/scrypt.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { randomBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import { WalletError, wrongPassword } from "../errors.js";
import { type Bytes, concat, fromHex, toHex, utf8 } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { asText, canonicalJson, field, parseJson } from "../wire/json.js";
import { normalizePassword } from "./password.js";

// Each password guess takes 128 MiB. A file cannot ask for more, because its store is not trusted.
const SCRYPT_COST = 17;
const NONCE_SIZE = 24;
const MAX_FILE_CHARACTERS = 64 * 1024;

export type BackupFile = ReturnType<typeof parseFile>;

function deriveKey(password: string, salt: Bytes): Promise<Bytes> {
  return scryptAsync(normalizePassword(password), salt, { N: 2 ** SCRYPT_COST, r: 8, p: 1, dkLen: 32 });
}

const firstLine = (label: string, sealed: string) =>
  `quorate-backup/1 ${toHex(sha256(utf8(`${label}\n${sealed}\n`)))}`;
const formatFile = (label: string, sealed: string) => `${firstLine(label, sealed)}\n${label}\n${sealed}\n`;

export async function encryptFile(summary: object, contents: object, password: string): Promise<string> {
  const [salt, nonce] = [randomBytes(32), randomBytes(NONCE_SIZE)];
  const label = canonicalJson({ ...summary, v: 1, cost: SCRYPT_COST, salt: toHex(salt) });
  const cipher = xchacha20poly1305(await deriveKey(password, salt), nonce, utf8(label));
  const sealed = base64.encode(concat(nonce, cipher.encrypt(utf8(JSON.stringify(contents)))));
  return formatFile(label, sealed);
}

/** Parse a file, whose line ends an e-mail program may have changed. Nothing is authenticated yet. */
export function parseFile(text: string) {
  const lines = text.length <= MAX_FILE_CHARACTERS ? text.split(/[\r\n]/) : [];
  const [first, label = "", ...rest] = lines.map((line) => line.trim()).filter(Boolean);
  const [sealed, fields] = [rest.join(""), parseJson(label)];
  const epoch = field(fields, "sets", 0, "epoch");
  if (
    first !== firstLine(label, sealed) ||
    field(fields, "cost") !== SCRYPT_COST ||
    typeof epoch !== "number"
  ) {
    throw new WalletError("bad_backup", "The file is damaged, or is not a wallet's backup.");
  }
  return { text, label, epoch, salt: fromHex(asText(field(fields, "salt"))), sealed: base64.decode(sealed) };
}

/** Return a backup file or a passkey file with the line ends that it was written with. */
export function exactText(text: string): string {
  const file = attempt(() => parseFile(text));
  return file ? formatFile(file.label, base64.encode(file.sealed)) : text.trim();
}

export async function decryptFile({ label, salt, sealed }: BackupFile, password: string): Promise<unknown> {
  const key = await deriveKey(password, salt);
  const [nonce, ciphertext] = [sealed.subarray(0, NONCE_SIZE), sealed.subarray(NONCE_SIZE)];
  const contents = attempt(() => xchacha20poly1305(key, nonce, utf8(label)).decrypt(ciphertext));
  if (!contents) throw wrongPassword();
  return parseJson(new TextDecoder().decode(contents));
}
