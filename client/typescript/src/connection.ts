/** The HTTP layer: signed requests, retries, pagination and polling. */

import { randomUUID } from "node:crypto";

import { ApiError, NotVerified, Unreachable } from "./errors.js";
import type * as api from "./schema.js";
import { Credentials } from "./signing.js";
import { refuseUnknown } from "./validation.js";

export const HOUR_MS = 3_600_000;
const TRIES = 5;
const FIRST_PAUSE_MS = 500;
// A long poll stays below the usual time-outs of proxies.
const MAX_LONG_POLL_S = 20;
const FIRST_POLL_MS = 100;
const MAX_POLL_MS = 5000;
const PAGE_SIZE = 50;

type Scalar = string | number | boolean;
export type Query = Record<string, Scalar | Scalar[] | undefined>;
type Filter<T> = [T] extends ["true" | "false"] ? boolean : [T] extends [string] ? T | T[] : T;

/** The filters of a list. An array matches any of its elements. Without `limit`, all pages are fetched. */
export type Filters<Path extends keyof api.Queries> = {
  [Name in Exclude<keyof api.Queries[Path], "before" | "after" | "network">]?: Filter<
    NonNullable<api.Queries[Path][Name]>
  >;
};

export interface ClientOptions {
  /** The coordinator's URL, with or without /v2. */
  url: string;
  /** The API key's secret, an Ed25519 seed in hex. It belongs on a server, never in a browser. */
  key: string;
  /** The public key with which the coordinator signs its responses, in hex. */
  responseKey: string;
  /** The time limit of one HTTP request, in addition to any long poll. The default is 30 seconds. */
  timeoutMs?: number;
  /** A replacement for the global `fetch`, to use a proxy or custom certificates. */
  fetch?: typeof fetch;
}

export interface SendOptions {
  query?: Query;
  body?: unknown;
  /** The default is a random key, which all tries of the request share. */
  idempotencyKey?: string;
  /** For how long the coordinator may wait for a final state before it responds. */
  waitSeconds?: number;
}

type Outcome = { status: number; headers: Headers; text: string } | Unreachable;

export class Connection {
  readonly #api: string;
  readonly #credentials: Credentials;
  readonly #timeoutMs: number;
  readonly #fetch: typeof fetch;

  constructor({ url, key, responseKey, timeoutMs = 30_000, fetch = globalThis.fetch, ...rest }: ClientOptions) {
    refuseUnknown(rest);
    this.#api = `${url.replace(/(\/v2)?\/*$/, "")}/v2`;
    this.#credentials = new Credentials(key, responseKey);
    this.#timeoutMs = timeoutMs;
    this.#fetch = fetch;
  }

  /** Send a request, retry transient failures with backoff, and return the verified JSON body. */
  async send<T>(method: string, path: string, options: SendOptions = {}): Promise<T> {
    const { query = {}, body, idempotencyKey, waitSeconds = 0, ...rest } = options;
    refuseUnknown(rest);
    const url = new URL(this.#api + path);
    for (const [name, value] of Object.entries(query)) {
      for (const each of [value ?? []].flat()) url.searchParams.append(name, String(each));
    }
    const text = body === undefined ? "" : JSON.stringify(body, refuseNonFinite);
    const headers = new Headers(text ? { "Content-Type": "application/json" } : {});
    if (method !== "GET") headers.set("Idempotency-Key", idempotencyKey || randomUUID());

    let outcome = await this.#sendOnce(method, url, headers, text, waitSeconds);
    for (let tries = 1; tries < TRIES && isTransient(outcome); tries++) {
      const retryAfter = outcome instanceof Unreachable ? 0 : Number(outcome.headers.get("Retry-After")) || 0;
      await sleep(Math.max(FIRST_PAUSE_MS * 2 ** (tries - 1), retryAfter * 1000));
      // A retry is no long poll, because a proxy that cuts those short may be the cause of the failure.
      outcome = await this.#sendOnce(method, url, headers, text, 0);
    }
    if (outcome instanceof Unreachable) throw outcome;
    if (outcome.status >= 400) throw new ApiError(outcome.status, JSON.parse(outcome.text));
    return JSON.parse(outcome.text);
  }

  async #sendOnce(method: string, url: URL, common: Headers, body: string, waitSeconds: number): Promise<Outcome> {
    const headers = { ...Object.fromEntries(common), ...this.#credentials.signRequest(method, url, body) };
    if (waitSeconds) headers.Prefer = `wait=${waitSeconds}`;
    const signal = AbortSignal.timeout(this.#timeoutMs + waitSeconds * 1000);
    let response: Response, bytes: Buffer;
    try {
      // Following a redirect would hand the signed request to another host.
      response = await this.#fetch(url, { method, headers, body: body || undefined, signal, redirect: "manual" });
      bytes = Buffer.from(await response.arrayBuffer());
    } catch (error) {
      return new Unreachable(String((error as Error).cause ?? error));
    }
    if (response.status >= 500 && !response.headers.get("BIZ-RESP-SIGNATURE")) {
      return new Unreachable(`a proxy in front of it responded with HTTP ${response.status}`);
    }
    if (!this.#credentials.isSignedResponse(bytes, response.headers)) {
      throw new NotVerified(
        `The response from ${url.host} (HTTP ${response.status}) has no valid signature of the coordinator.`,
        "Check the URL and responseKey with the coordinator's operator.",
      );
    }
    return { status: response.status, headers: response.headers, text: bytes.toString() };
  }

  /** Fetch all matching entries of a paginated list, or only the first `limit` entries. */
  async list<T>(path: string, { limit = Infinity, ...filters }: Query & { limit?: number }): Promise<T[]> {
    // The API would read an empty text or array as "no filter", and return every entry.
    for (const [name, value] of Object.entries(filters)) {
      const values = [value].flat();
      // A program that has lost a customer's id must not get the other customers' entries.
      const isLost = name === "external_id" && (value === undefined || value === null);
      if (isLost || values.includes("")) {
        throw new TypeError(`${name} must not be empty; leave it out to match every entry`);
      }
      if (!values.length) return [];
    }
    const entries: T[] = [];
    const query: Query = { ...filters, limit: Math.min(limit, PAGE_SIZE) };
    do {
      const page = await this.send<{ data: T[]; pagination: api.Cursors }>("GET", path, { query });
      entries.push(...page.data);
      query.after = page.pagination.after;
    } while (query.after && entries.length < limit);
    return entries.slice(0, limit);
  }
}

/** Fetch an object until it is final or the time is up, also through outages, and return its last snapshot. */
export async function poll<T extends { isFinal: boolean }>(
  fetchOne: (waitSeconds: number) => Promise<T>,
  timeoutMs: number,
): Promise<T> {
  const deadline = deadlineAfter(timeoutMs);
  for (let pause = FIRST_POLL_MS; ; pause = Math.min(pause * 1.5, MAX_POLL_MS)) {
    const polledAt = performance.now();
    try {
      const snapshot = await fetchOne(longPollSeconds(deadline - polledAt));
      if (snapshot.isFinal || performance.now() >= deadline) return snapshot;
    } catch (error) {
      if (!(error instanceof Unreachable) || performance.now() >= deadline) throw error;
    }
    await sleep(Math.min(polledAt + pause, deadline) - performance.now());
  }
}

export function deadlineAfter(timeoutMs: number): number {
  if (typeof timeoutMs !== "number" || Number.isNaN(timeoutMs)) throw new TypeError("timeoutMs must be a number");
  return performance.now() + timeoutMs;
}

export function longPollSeconds(remainingMs: number): number {
  return Math.floor(Math.max(0, Math.min(remainingMs / 1000, MAX_LONG_POLL_S)));
}

function isTransient(outcome: Outcome): boolean {
  return outcome instanceof Unreachable || outcome.status === 429 || outcome.status >= 500;
}

/** Refuse NaN, which JSON turns into null. The coordinator would then choose the nonce or the gas itself. */
function refuseNonFinite(name: string, value: unknown): unknown {
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`${name} must not be ${value}`);
  return value;
}

function sleep(milliseconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.max(0, milliseconds)));
}
