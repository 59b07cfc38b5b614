/** The secrets that encrypt a backup: a user's password, or a code as in signers/backups/password.py. */
import { WalletError } from "../errors.js";

const MIN_PASSWORD_LENGTH = 12;
export const PASSWORD_RULE = `The password needs at least ${MIN_PASSWORD_LENGTH} characters, and no control characters.`;
export const WEAK_PASSWORD = "weak_password";
const CODE_PREFIX = "quorate-backup";
// Crockford's base32 has no I, L, O or U. A code has 140 bits.
const ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const CODE_LENGTH = 28;

/** Return the form that a node derives its key from (RFC 8265, OpaqueString, without outer spaces). */
export function normalizePassword(password: string): string {
  return password
    .replace(/\p{Zs}/gu, " ")
    .normalize()
    .trim();
}

export function isPassword(password: unknown): password is string {
  return (
    typeof password === "string" &&
    password.isWellFormed() &&
    [...normalizePassword(password)].length >= MIN_PASSWORD_LENGTH &&
    !/[\p{Cc}\ufeff\u2028\u2029]/u.test(password)
  );
}

export function requirePassword(password: unknown): string {
  if (!isPassword(password)) throw new WalletError("invalid_argument", PASSWORD_RULE, WEAK_PASSWORD);
  return password;
}

const formatCode = (characters: string) => CODE_PREFIX + characters.replace(/.{4}/g, "-$&");
const compact = (text: string) =>
  text
    .replace(/[\s\u2010-\u2015\u2212-]/g, "")
    .toUpperCase()
    .replace(/O/g, "0")
    .replace(/[IL]/g, "1");

export function generateCode(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(CODE_LENGTH));
  return formatCode(Array.from(bytes, (byte) => ALPHABET[byte % ALPHABET.length]).join(""));
}

/** Return a code in its exact form, however it was typed from paper. Other text is returned unchanged. */
export function correctCode(typed: string): string {
  const match = new RegExp(`^${compact(CODE_PREFIX)}([${ALPHABET}]{${CODE_LENGTH}})$`).exec(compact(typed));
  return match?.[1] ? formatCode(match[1]) : typed;
}
