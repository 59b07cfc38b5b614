/** TSS requests, such as Sign, KeyGen and Refresh. */

import { type Connection, HOUR_MS, poll, type SendOptions } from "./connection.js";
import { QuorateError } from "./errors.js";
import type * as api from "./schema.js";
import { sha256 } from "./signing.js";
import { pathId } from "./validation.js";

const FINAL_STATES = ["Succeeded", "Failed", "Rejected", "Expired", "Cancelled", "Unsatisfiable"];

/**
 * What the client knows about a request from its own caller, and never from a response.
 *
 * A replacement signs these values. If they came from a compromised coordinator, cancelling one payment could sign
 * the cancellation of another. They are missing for a request that was fetched by its id.
 */
export type Origin = Pick<api.Replacement, "external_id" | "replaces_hash">;

/** A snapshot of a request. `data` is the API's response. */
export class TssRequest {
  readonly #connection: Connection;
  readonly id: string;

  constructor(connection: Connection, readonly data: api.TSSRequest, readonly origin: Origin = {}) {
    this.#connection = connection;
    this.id = pathId(data.tss_request_id);
  }

  get isFinal(): boolean {
    return FINAL_STATES.includes(this.data.state);
  }

  /** Wait until the request has succeeded, and return its new snapshot. Throws `StillWaiting` or `Ended`. */
  async wait(timeoutMs = HOUR_MS): Promise<TssRequest> {
    const request = await poll((waitSeconds) => this.#send("GET", "", { waitSeconds }), timeoutMs);
    if (request.data.state === "Succeeded") return request;
    const explanation = await this.explain();
    throw request.isFinal ? new Ended(request, explanation) : new StillWaiting(request, explanation);
  }

  /** Return why the request is in its current state, and what to do next. */
  explain(): Promise<api.Explanation> {
    return this.#connection.send("GET", `/requests/${this.id}/explain`);
  }

  cancel(): Promise<TssRequest> {
    return this.#send("POST", "/cancel");
  }

  /** Run a failed request again. */
  retry(): Promise<TssRequest> {
    return this.#send("POST", "/retry");
  }

  /** Create a replacement with fees that are `rise` percent higher. With `call_off`, it cancels the payment. */
  replace(changes: api.Replacement = {}): Promise<TssRequest> {
    return createRequest(this.#connection, `/requests/${this.id}/replace`, {
      ...changes,
      external_id: changes.external_id ?? this.origin.external_id,
      replaces_hash: changes.replaces_hash ?? this.origin.replaces_hash,
    });
  }

  async #send(method: string, action: string, options?: SendOptions): Promise<TssRequest> {
    const data = await this.#connection.send<api.TSSRequest>(method, `/requests/${this.id}${action}`, options);
    return new TssRequest(this.#connection, data, this.origin);
  }
}

/** Send a POST request, and return the created request together with what this client has signed. */
export async function createRequest(
  connection: Connection,
  path: string,
  body: api.NewRequest | api.Replacement,
  options?: SendOptions,
): Promise<TssRequest> {
  const replaces_hash = sha256(`/v2${path}|${JSON.stringify(body)}`).toString("hex");
  const data = await connection.send<api.TSSRequest>("POST", path, { ...options, body });
  return new TssRequest(connection, data, { external_id: body.external_id, replaces_hash });
}

/** The wait timed out while the request is still in progress. */
export class StillWaiting extends QuorateError {
  constructor(readonly request: TssRequest, explanation: api.Explanation) {
    const summary = [explanation.summary, ...(request.data.notes ?? [])].join(" ");
    super(`${summary} Approvers can review it at ${request.data.url}`, "It is safe to wait again.");
  }
}

/** The request ended without success. `request.data.state` says how. */
export class Ended extends QuorateError {
  constructor(readonly request: TssRequest, explanation: api.Explanation) {
    super(explanation.summary, explanation.next);
  }
}
