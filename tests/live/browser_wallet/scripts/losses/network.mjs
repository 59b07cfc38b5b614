// Everything that a device sends or writes passes through here, so that a call can be parked at any step.
import { AsyncLocalStorage } from "node:async_hooks";

export const directFetch = globalThis.fetch;
const running = new AsyncLocalStorage();

/** One call of a user. At `step` it waits for `release`, which names the coordinator's trick. */
export class Attempt {
  parked = Promise.withResolvers();
  #released = Promise.withResolvers();
  release = this.#released.resolve;
  #end = new AbortController();
  #writes = 0;

  constructor(user, step) {
    Object.assign(this, { user, step, signal: this.#end.signal });
  }

  run = (work) => running.run(this, work, { signal: this.signal });
  /** End the call as a closed tab would: it writes nothing more, and the coordinator keeps what it sends. */
  crash = () => this.#end.abort();

  async reach(step) {
    if ((step === "write" ? `write ${++this.#writes}` : step) !== this.step) return "";
    this.step = undefined;
    this.parked.resolve(true);
    return this.#released.promise;
  }
}

/** Mark a step at which the device writes to its storage or to the backup store. */
export async function writing(step) {
  const attempt = running.getStore();
  await attempt?.reach(step);
  attempt?.signal.throwIfAborted();
}

globalThis.fetch = async (url, request) => {
  const attempt = running.getStore();
  const { user } = attempt;
  const body = JSON.parse(request.body ?? "{}");
  const name = body.round ?? (body.operation && body.operation !== "status" ? "opening" : "other");
  // A late message waits only for a commit, so that the state does not change during the checks.
  const late = "round" in body && name !== 10 ? JSON.stringify({ ...body, wait_ms: 0 }) : request.body;
  const sendLate = async () => (await directFetch(url, { ...request, body: late, signal: undefined })).text();

  if (url.endsWith("/keyShares/backup")) await attempt.reach("backup");
  const trick = await attempt.reach(`send ${name}`);
  if (attempt.signal.aborted) {
    user.withheld.push(sendLate);
    request.signal.throwIfAborted();
    return Response.json({});
  }
  const earlier = user.traffic.get(name);
  if (trick === "replay") for (const send of [earlier?.sendLate, sendLate]) await send?.();
  const response = await directFetch(url, request);
  const text = await response.text();
  if (response.ok && body.operation) user.sawState(JSON.parse(JSON.parse(JSON.parse(text).hello).body).state);
  if (response.ok) user.traffic.set(name, { sendLate, text });
  const isReplayed = (await attempt.reach(`receive ${name}`)) === "replay";
  return isReplayed && earlier ? new Response(earlier.text) : new Response(text || null, response);
};
