/** Transfers on EVM chains and Bitcoin (docs/api/transfers.md). */

import { type Connection, type Filters, HOUR_MS, poll } from "./connection.js";
import { QuorateError } from "./errors.js";
import type * as api from "./schema.js";
import { pathId } from "./validation.js";

const FINAL_STATES = ["Confirmed", "Reverted", "Replaced", "Cancelled"];

type AnyData = api.Transfer | api.BitcoinTransfer;
type Replacement<Data> = Data extends api.BitcoinTransfer ? api.BitcoinTransferReplacement : api.TransferReplacement;

/** A snapshot of a transfer. `data` is the API's response. */
export class Transfer<Data extends AnyData = api.Transfer> {
  readonly #connection: Connection;
  // A replacement signs this id, so it comes from the caller and never from a response.
  readonly #externalId: string | undefined;
  readonly id: string;

  constructor(connection: Connection, readonly data: Data, externalId?: string) {
    this.#connection = connection;
    this.#externalId = externalId;
    this.id = pathId(data.transfer_id);
  }

  get isFinal(): boolean {
    return FINAL_STATES.includes(this.data.state);
  }

  /** Why the transfer is in its state, and which earlier nonce it waits for. */
  get reason(): string {
    return `${this.data.state_reason} ${(this.data as Partial<api.Transfer>).waits_for?.reason ?? ""}`.trim();
  }

  /** Wait until the transfer is paid in a final block. Throws `TransferPending` or `TransferNotPaid`. */
  async wait(timeoutMs = HOUR_MS): Promise<Transfer<Data>> {
    const fetchOne = (wait: number) => getTransfer<Data>(this.#connection, this.id, this.#externalId, wait);
    const transfer = await poll(fetchOne, timeoutMs);
    if (!transfer.isFinal) throw new TransferPending(transfer);
    if (transfer.data.state !== "Confirmed") throw new TransferNotPaid(transfer);
    return transfer;
  }

  /** Request higher fees. For a transfer that was fetched by its id, rules with `requesters` need `external_id`. */
  speedUp(changes?: Replacement<Data>): Promise<Transfer<Data>> {
    return this.#replace("speed_up", changes);
  }

  /** Request the cancellation. Once signing has begun, the transfer may still be paid: `wait()` tells. */
  cancel(changes?: Replacement<Data>): Promise<Transfer<Data>> {
    return this.#replace("cancel", changes);
  }

  async #replace(action: string, changes: api.TransferReplacement = {}): Promise<Transfer<Data>> {
    const body = { ...changes, external_id: changes.external_id ?? this.#externalId };
    const data = await this.#connection.send<Data>("POST", `/transfers/${this.id}/${action}`, { body });
    return new Transfer(this.#connection, data, body.external_id);
  }
}

export async function getTransfer<Data extends AnyData = api.Transfer>(
  connection: Connection,
  id: string,
  externalId?: string,
  waitSeconds = 0,
): Promise<Transfer<Data>> {
  const data = await connection.send<Data>("GET", `/transfers/${pathId(id)}`, { waitSeconds });
  return new Transfer(connection, data, externalId);
}

export async function listTransfers<Data extends AnyData>(
  connection: Connection,
  vaultPath: string,
  filters: Filters<"/vaults/{vault_id}/transfers"> & { network?: string },
): Promise<Transfer<Data>[]> {
  // With several ids in the filter, only the coordinator says which transfer has which.
  const [externalId, ...others] = [filters.external_id].flat();
  const rows = await connection.list<Data>(`${vaultPath}/transfers`, filters);
  // The filter also finds a batch by the id of an output, which does not name the transfer.
  const isOutput = (row: AnyData) => "outputs" in row && row.outputs.some((each) => each.external_id === externalId);
  return rows.map((row) => new Transfer(connection, row, others.length || isOutput(row) ? undefined : externalId));
}

/** The wait timed out, and the transfer may still be paid. */
export class TransferPending<Data extends AnyData = api.Transfer> extends QuorateError {
  constructor(readonly transfer: Transfer<Data>) {
    super(
      `Transfer ${transfer.id} is not final yet (${transfer.data.state}). ${transfer.reason}`,
      "Wait again. Do not send it with a new external_id, because it may still be paid.",
    );
  }
}

/** The transfer ended as Reverted, Replaced or Cancelled. */
export class TransferNotPaid<Data extends AnyData = api.Transfer> extends QuorateError {
  constructor(readonly transfer: Transfer<Data>) {
    super(
      `Transfer ${transfer.id} was not paid (${transfer.data.state}). ${transfer.reason}`,
      "If the payment is still due, send it with a new external_id.",
    );
  }
}
