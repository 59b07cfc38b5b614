/** Transfers on EVM chains (docs/api/transfers.md). */

import { type Connection, HOUR_MS, poll } from "./connection.js";
import { QuorateError } from "./errors.js";
import type * as api from "./schema.js";
import { pathId } from "./validation.js";

const FINAL_STATES = ["Confirmed", "Reverted", "Replaced", "Cancelled"];

/** A snapshot of a transfer. `data` is the API's response. */
export class Transfer {
  readonly #connection: Connection;
  // A replacement signs this id, so it comes from the caller and never from a response.
  readonly #externalId: string | undefined;
  readonly id: string;

  constructor(connection: Connection, readonly data: api.Transfer, externalId?: string) {
    this.#connection = connection;
    this.#externalId = externalId;
    this.id = pathId(data.transfer_id);
  }

  get isFinal(): boolean {
    return FINAL_STATES.includes(this.data.state);
  }

  /** Why the transfer is in its state, and which earlier nonce it waits for. */
  get reason(): string {
    return `${this.data.state_reason} ${this.data.waits_for?.reason ?? ""}`.trim();
  }

  /** Wait until the transfer is paid in a final block. Throws `TransferPending` or `TransferNotPaid`. */
  async wait(timeoutMs = HOUR_MS): Promise<Transfer> {
    const transfer = await poll((wait) => getTransfer(this.#connection, this.id, this.#externalId, wait), timeoutMs);
    if (!transfer.isFinal) throw new TransferPending(transfer);
    if (transfer.data.state !== "Confirmed") throw new TransferNotPaid(transfer);
    return transfer;
  }

  /** Request higher fees. For a transfer that was fetched by its id, rules with `requesters` need `external_id`. */
  speedUp(changes: api.TransferReplacement = {}): Promise<Transfer> {
    return this.#replace("speed_up", changes);
  }

  /** Request the cancellation. Once signing has begun, the transfer may still be paid: `wait()` tells. */
  cancel(changes: api.TransferReplacement = {}): Promise<Transfer> {
    return this.#replace("cancel", changes);
  }

  async #replace(action: string, changes: api.TransferReplacement): Promise<Transfer> {
    const body = { ...changes, external_id: changes.external_id ?? this.#externalId };
    const data = await this.#connection.send<api.Transfer>("POST", `/transfers/${this.id}/${action}`, { body });
    return new Transfer(this.#connection, data, body.external_id);
  }
}

export async function getTransfer(
  connection: Connection,
  id: string,
  externalId?: string,
  waitSeconds = 0,
): Promise<Transfer> {
  const data = await connection.send<api.Transfer>("GET", `/transfers/${pathId(id)}`, { waitSeconds });
  return new Transfer(connection, data, externalId);
}

/** The wait timed out, and the transfer may still be paid. */
export class TransferPending extends QuorateError {
  constructor(readonly transfer: Transfer) {
    super(
      `Transfer ${transfer.id} is not final yet (${transfer.data.state}). ${transfer.reason}`,
      "Wait again. Do not send it with a new external_id, because it may still be paid.",
    );
  }
}

/** The transfer ended as Reverted, Replaced or Cancelled. */
export class TransferNotPaid extends QuorateError {
  constructor(readonly transfer: Transfer) {
    super(
      `Transfer ${transfer.id} was not paid (${transfer.data.state}). ${transfer.reason}`,
      "If the payment is still due, send it with a new external_id.",
    );
  }
}
