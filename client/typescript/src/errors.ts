/** The client's errors. Each one carries a hint about what to do next. */

import type * as api from "./schema.js";

const RETRY_IS_SAFE = "It is safe to retry with the same external_id or idempotency key.";
const HINTS: Record<number, string> = {
  2000: RETRY_IS_SAFE,
  2022: "Check whether a proxy in front of the coordinator removes request headers.",
  2023: "Check that the secret belongs to the API key, and that this machine's clock is correct.",
  2024: "Ask an administrator for an API key that is valid and allowed from this IP address.",
  2025: "Ask an administrator for the missing scope, or for a vault policy that allows this key's requests.",
  2026: "Send requests less often.",
  2028: "Check the id, and that the API key belongs to the same organisation.",
  12009: "Use a new external_id or idempotency key for a different request.",
};

/** The base class of the client's errors. `next` says what to do, or is empty if that is unknown. */
export class QuorateError extends Error {
  constructor(message: string, readonly next = "") {
    super(`${message.trim()} ${next}`.trim());
    this.name = new.target.name;
  }
}

/** The coordinator did not respond, even after several retries. */
export class Unreachable extends QuorateError {
  constructor(reason: string) {
    super(`The coordinator cannot be reached: ${reason}.`, RETRY_IS_SAFE);
  }
}

/** A response, an address or a signature failed verification. Do not act on it. */
export class NotVerified extends QuorateError {}

/** The coordinator returned an error (docs/reference/rest-api.md). */
export class ApiError extends QuorateError {
  readonly code: number;

  constructor(readonly status: number, readonly body: Omit<api.Error, "error_id"> & { error_id?: string }) {
    super(`${status} ${body.error_code}: ${body.error_message}`, HINTS[body.error_code]);
    this.code = body.error_code;
  }
}
