/** One party's requests to a room (protocol.md, section 9). Without headers, they need no preflight. */
import { base64 } from "@scure/base";
import { ceremonyFailed, type WalletError } from "../errors.js";
import { bestEffort, pause, requestJson } from "../http.js";
import { type Bytes, toHex, utf8 } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { type Bodies, BROADCAST } from "../mpc/protocol.js";
import { ABORT } from "../wire/envelope.js";
import { asList, asText, canonicalJson, field, printable } from "../wire/json.js";
import type { RoomChannel } from "./room_channel.js";
import type { RoomParams } from "./session_params.js";

// A long poll must be shorter than the response timeout of common proxies.
const POLL_MS = 20_000;
// This pause keeps a relay that answers at once from causing a busy loop.
const PAUSE_MS = 100;
const MAX_ENVELOPES = 200;
const NO_ROUND = -1;

export async function fetchPurpose(url: string, roomId: string, signal: AbortSignal): Promise<string> {
  const response = await requestJson(`${url}/relay/v1/rooms/${roomId}/purpose`, { method: "POST" }, signal);
  return asText(field(response, "purpose"));
}

/** The first request joins the room, in which the wallet signer is already waiting. */
export class RoomConnection {
  private readonly ticket: string;
  private round = 0;

  constructor(
    private readonly url: string,
    private readonly room: RoomParams,
    readonly channel: RoomChannel,
    private readonly signal: AbortSignal,
  ) {
    this.ticket = toHex(channel.party.ticket(room.roomId));
  }

  /** Send `envelopes`, and wait for the peer's message of the round. */
  async exchange(round: number, envelopes: Bytes[]): Promise<Bodies> {
    this.round = round;
    for (let unsent = envelopes; ; unsent = []) {
      const body = this.channel.open(round, await this.poll(round, unsent, this.signal));
      if (body) return new Map([[this.channel.peer.index, body]]);
      await pause(PAUSE_MS, this.signal);
    }
  }

  async send(envelope: Bytes, signal = this.signal): Promise<void> {
    await this.poll(NO_ROUND, [envelope], signal);
  }

  sendAbort({ code, reason, message }: WalletError): Promise<void> {
    const body = utf8(canonicalJson({ v: 1, code: reason || code, message: printable(message), blamed: 0 }));
    return bestEffort(async (signal) =>
      this.send(this.channel.seal(this.round, BROADCAST, body, ABORT), signal),
    );
  }

  private async poll(round: number, envelopes: Bytes[], signal: AbortSignal): Promise<Bytes[]> {
    const { roomId, roster } = this.room;
    const request = { party: this.channel.party.id, ticket: this.ticket, round, wait_ms: POLL_MS };
    const body = JSON.stringify({ ...request, envelopes: envelopes.map((data) => base64.encode(data)) });
    const response = await requestJson(
      `${this.url}/relay/v1/rooms/${roomId}`,
      { method: "POST", body },
      signal,
    );
    if (
      field(response, "size") !== roster.length ||
      JSON.stringify(field(response, "parties")) !== JSON.stringify(roster)
    ) {
      throw ceremonyFailed("wrong_roster", "The room has other parties than the invitation lists.");
    }
    const texts = asList(field(response, "envelopes"));
    const received =
      texts.length <= MAX_ENVELOPES && attempt(() => texts.map((text) => base64.decode(asText(text))));
    if (!received) throw ceremonyFailed("relay_cheats", "The relay's response is malformed.");
    return received;
  }
}
