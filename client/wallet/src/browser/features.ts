/** The browser features that the package needs. docs/api/wallets.md lists the versions that have them. */
import { requireArgument, WalletError } from "../errors.js";
import { field } from "../wire/json.js";

const LANGUAGE = [
  ...["AbortSignal.any", "AbortSignal.timeout", "Promise.withResolvers", "Object.hasOwn"],
  ...["Array.prototype.findLast", "Array.prototype.toSorted", "String.prototype.isWellFormed"],
  ...["crypto.randomUUID", "crypto.subtle", "TextDecoderStream"],
];
const FEATURES = { page: LANGUAGE, worker: [...LANGUAGE, "indexedDB", "navigator.locks"] };

export function requireFeatures(place: keyof typeof FEATURES, more: string[] = []): void {
  // An insecure page lacks several of the features, whatever its browser.
  requireArgument(
    globalThis.isSecureContext,
    "Use a page on https or localhost, or import quorate-wallet/node.",
  );
  const missing = [...FEATURES[place], ...more].filter((name) => !isPresent(name));
  if (missing.length) {
    const message = `This browser lacks ${missing.join(", ")}. Update it, or use another browser.`;
    throw new WalletError("unsupported_browser", message, missing[0]);
  }
}

function isPresent(name: string): boolean {
  try {
    return Boolean(field(globalThis, ...name.split(".")));
  } catch {
    // A browser that blocks the page's storage throws here. The first access then reports that.
    return true;
  }
}
