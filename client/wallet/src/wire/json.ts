/** JSON from untrusted sources, and the canonical form of RFC 8785 for integers and text. */
import { attempt } from "../mpc/errors.js";

export const parseJson = (text: string): unknown => attempt(() => JSON.parse(text));
export const asList = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
export const asText = (value: unknown): string => (typeof value === "string" ? value : "");
/** Return another party's text in a form that is safe to display or log. */
export const printable = (value: unknown) =>
  asText(value)
    .slice(0, 400)
    .replace(/[^ -~]/g, "?");

export function field(value: unknown, ...path: (string | number)[]): unknown {
  return path.reduce<unknown>((parent, name) => Object(parent)[name], value);
}

export function isUuid(value: unknown): value is string {
  return /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(asText(value));
}

export function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson)}]`;
  if (typeof value !== "object" || !value) return JSON.stringify(value);
  const names = Object.keys(value).sort();
  return `{${names.map((name) => `${JSON.stringify(name)}:${canonicalJson(field(value, name))}`)}}`;
}
