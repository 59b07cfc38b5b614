/** The broadcast of a signed EVM transaction, which can reach the node although its request fails. */
import { BaseError, type Client, type Hex, keccak256, UnknownNodeError } from "viem";
import { sendRawTransaction } from "viem/actions";
import { getNodeError } from "viem/utils";
import { field } from "../wire/json.js";

// JSON-RPC has no code for this answer, and nodes word it differently.
const ALREADY_KNOWN = /already ?(known|imported)|^known transaction/i;

export const findTransaction = (client: Client, hash: Hex): Promise<unknown> =>
  client.request({ method: "eth_getTransactionByHash", params: [hash] });

/** Return the transaction's hash, or throw the first error. Sending the same bytes twice cannot pay twice. */
export async function broadcast(client: Client, serializedTransaction: Hex): Promise<Hex> {
  const hash = keccak256(serializedTransaction);
  const send = () =>
    sendRawTransaction(client, { serializedTransaction }).catch((error) =>
      ALREADY_KNOWN.test(error.details) ? hash : Promise.reject(error),
    );
  try {
    return await send();
  } catch (error) {
    if (isRefusal(error)) throw error;
    return send().catch(async () =>
      (await findTransaction(client, hash).catch(() => null)) ? hash : Promise.reject(error),
    );
  }
}

/** Return whether an error shows that the node has not accepted the transaction. */
export function isRefusal(error: unknown): boolean {
  // A proxy reports its own time-out as a JSON-RPC error.
  if (!(error instanceof BaseError) || /timed? ?out|deadline/i.test(error.details)) return false;
  const isAnswer = (cause: unknown) => {
    const [code, status] = [field(cause, "code"), Number(field(cause, "status"))];
    // viem gives the code -1 to every error that it does not know. A DOMException has a code too.
    if (cause instanceof DOMException) return false;
    // A gateway can report an internal error (-32603) or a time-out (408) after it has forwarded a request.
    if (code === -32603 || status === 408) return false;
    return (typeof code === "number" && code !== -1) || (status >= 400 && status < 500);
  };
  return Boolean(error.walk(isAnswer)) || !(getNodeError(error, {}) instanceof UnknownNodeError);
}
