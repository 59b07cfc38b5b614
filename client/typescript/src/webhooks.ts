/** Verification of webhook deliveries (docs/api/webhooks.md). */

import { createHmac, timingSafeEqual, verify } from "node:crypto";

import { NotVerified } from "./errors.js";
import type * as api from "./schema.js";
import { ed25519PublicKey } from "./signing.js";

const TOLERANCE_S = 300;

type EventType = api.WebhookPayload["type"];
type DepositType = Extract<EventType, `quorate.deposit.${string}`>;
type TransferType = Extract<EventType, `quorate.transfer.${string}`>;
type BitcoinType<Kind extends string> = Extract<EventType, `quorate.bitcoin_${Kind}.${string}`>;
type EventOf<Type, Data> = Omit<api.WebhookPayload, "type" | "data"> & {
  type: Type;
  data: { data_type: string } & ({ test: true } | (Data & { test?: undefined }));
};

/** An event. Check `type`, and that `data.test` is not set, to get the type of `data`. */
export type WebhookEvent =
  | EventOf<DepositType, api.Deposit>
  | EventOf<TransferType, api.Transfer>
  | EventOf<BitcoinType<"deposit">, api.BitcoinDeposit>
  | EventOf<BitcoinType<"transfer">, api.BitcoinTransfer>
  | EventOf<Exclude<EventType, DepositType | TransferType | BitcoinType<string>>, Record<string, unknown>>;

/**
 * Return the event in a delivery. Throws `NotVerified` unless it was signed within five minutes.
 *
 * `body` must be the exact bytes that arrived. `key` is the endpoint's `public_key` or its `secret`. An event can
 * arrive more than once.
 */
export function verifyWebhook(
  body: Uint8Array | string,
  headers: Headers | Record<string, string | string[] | undefined>,
  key: string,
): WebhookEvent {
  const [, kind, encodedKey] = /^(whpk|whsec)_([A-Za-z0-9+/]{43}=)$/.exec(key) ?? [];
  if (!kind || !encodedKey) {
    throw new TypeError("key must be the webhook endpoint's public_key (whpk_...) or secret (whsec_...)");
  }
  const entries = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  const header = (wanted: string) => String(entries.find(([name]) => name.toLowerCase() === wanted)?.[1] ?? "");
  const timestamp = header("webhook-timestamp");
  const bytes = Buffer.from(body);
  const message = Buffer.concat([Buffer.from(`${header("webhook-id")}.${timestamp}.`), bytes]);
  const signatures = header("webhook-signature").split(" ");
  if (!signatures.some((each) => isValid(each, message, kind, Buffer.from(encodedKey, "base64")))) {
    throw new NotVerified("The webhook has no valid signature.", "Check the key, and pass the unparsed body.");
  }
  if (!/^\d+$/.test(timestamp) || Math.abs(Date.now() / 1000 - Number(timestamp)) > TOLERANCE_S) {
    throw new NotVerified("The webhook's timestamp is over five minutes off.", "Check this machine's clock.");
  }
  return JSON.parse(bytes.toString());
}

/** Verify one signature. The key decides the algorithm, so a public key never acts as an HMAC secret. */
function isValid(entry: string, message: Buffer, kind: string, key: Buffer): boolean {
  const [version, encoded = ""] = entry.split(",");
  const signature = Buffer.from(encoded, "base64");
  if (kind === "whpk") return version === "v1a" && verify(null, message, ed25519PublicKey(key), signature);
  const expected = createHmac("sha256", key).update(message).digest();
  return version === "v1" && signature.length === expected.length && timingSafeEqual(signature, expected);
}
