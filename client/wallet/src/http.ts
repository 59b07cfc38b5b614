/** JSON requests to the coordinator, which are repeated until they get an answer or the call ends. */
import { ceremonyFailed, WalletError } from "./errors.js";
import { field, parseJson, printable } from "./wire/json.js";

const MAX_RESPONSE_CHARACTERS = 8 << 20;
const MAX_PAUSE_MS = 3000;
const REQUEST_TIMEOUT_MS = 30_000;
const FAREWELL_TIMEOUT_MS = 3000;

export async function pause(milliseconds: number, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  await new Promise<void>((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, milliseconds);
    signal.addEventListener("abort", wake);
  });
  signal.throwIfAborted();
}

/** Run a last request of a failed or cancelled call, whose own failure changes nothing. */
export async function bestEffort(send: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
  await send(AbortSignal.timeout(FAREWELL_TIMEOUT_MS)).catch(() => {});
}

export async function requestJson(url: string, request: RequestInit, signal: AbortSignal): Promise<unknown> {
  for (let pauseMs = 100; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    const { status, body } = await send(url, request, signal);
    if (status >= 200 && status < 300) return body;
    const reason = printable(field(body, "code") ?? field(body, "error_code")) || `http_${status}`;
    const detail = printable(field(body, "error") ?? field(body, "error_message"));
    if (status && status < 500 && status !== 429 && reason !== "wallet_service_connection_error") {
      throw new WalletError(
        status === 401 ? "unauthorized" : "refused",
        `The request was refused: ${detail}`,
        reason,
      );
    }
    await pause(pauseMs, signal).catch((error) => {
      if (field(error, "code") !== "timed_out") throw error;
      const cause = status ? `answered with status ${status}. ${detail}` : "did not answer in time.";
      throw new WalletError("timed_out", `The coordinator ${cause}`, status ? reason : "");
    });
  }
}

/** Send one request. The status is 0 if no complete response arrived. */
async function send(url: string, request: RequestInit, callSignal: AbortSignal) {
  const signal = AbortSignal.any([callSignal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);
  try {
    const response = await fetch(url, { ...request, signal, credentials: "omit", redirect: "error" });
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    let text = "";
    while (text.length <= MAX_RESPONSE_CHARACTERS) {
      const chunk = await reader?.read();
      if (!chunk || chunk.done) return { status: response.status, body: parseJson(text) };
      text += chunk.value;
    }
    await reader?.cancel();
  } catch {
    return { status: 0, body: undefined };
  }
  throw ceremonyFailed("bad_response", "The coordinator's response is too large.");
}
