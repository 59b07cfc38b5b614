/** What the protocols need from their runner, which authenticates senders and does all input and output. */
import { type Bytes, equal } from "./encoding.js";
import { ProtocolAbort, requireParameter } from "./errors.js";

export const BROADCAST = 0;
/** The messages of one round: by sender if they are received, and by recipient if they are sent. */
export type Bodies = ReadonlyMap<number, Bytes>;
export type Random = (size: number) => Bytes;
/** A function that signs with the participant's Ed25519 identity key. */
export type Sign = (message: Bytes) => Bytes;

export function checkSenders(bodies: Bodies, others: number[]): void {
  const isComplete = bodies.size === others.length && others.every((index) => bodies.has(index));
  requireParameter(isComplete, "a round needs one message from each other participant");
}

export function checkEcho(sender: number, echo: Bytes, transcript: Bytes): void {
  if (!equal(echo, transcript)) {
    throw new ProtocolAbort(sender, "echo_mismatch", "the participant has seen different messages");
  }
}
