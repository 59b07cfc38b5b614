/** A vault's addresses, requests, transfers and deposits. */

import { randomUUID } from "node:crypto";

import { BitcoinAccount, type BitcoinNetwork } from "./bitcoin.js";
import { type Connection, deadlineAfter, type Filters, HOUR_MS, longPollSeconds, type Query } from "./connection.js";
import { type Addresses, requireOwner, requireXpub } from "./derivation.js";
import { ApiError } from "./errors.js";
import { ExpectedGroups } from "./groups.js";
import { type SignParams, signRequest } from "./payloads.js";
import { createRequest, type TssRequest } from "./requests.js";
import type * as api from "./schema.js";
import { getTransfer, listTransfers, Transfer } from "./transfers.js";
import { pathId, refuseUnknown } from "./validation.js";

interface Sender {
  /** The paying address. The default is the address at `from_index`, or the vault's first address. */
  from?: string;
  /** The index of the paying address. It is needed for an address after the first 100 that was not allocated. */
  from_index?: number;
}

export type TransferParams = Omit<api.NewTransfer, "from"> & Sender;
export type EstimateParams = Omit<api.NewTransferEstimate, "from"> & Sender;
export type BatchParams = Omit<api.NewTransferBatch, "from"> & Sender;

/** The transfer from each of `senders` gets the id "<external_id>:<sender in lower case>". */
export type SweepParams = { senders: string[] } & Pick<
  api.NewTransfer,
  "chain_id" | "to" | "asset" | "external_id" | "description" | "target_group_id"
>;

/** The transfer that empties `sender`, or its refusal. `missing_gas` is in the chain's coin. */
export type SweepResult =
  | { sender: string; transfer: Transfer; refusal?: undefined; missing_gas?: undefined }
  | { sender: string; transfer?: undefined; refusal: api.TransferRefusal; missing_gas: string | null };

type EvmQuery<Path extends keyof api.Queries> = Omit<api.Queries[Path], "network">;
type AddressQuery = api.Queries["/vaults/{vault_id}/addresses"];

/** A vault. `data` is the API's response. */
export class Vault {
  readonly #connection: Connection;
  readonly #groups: ExpectedGroups;
  readonly #addresses: Addresses | undefined;
  readonly #isDeclined: boolean;
  readonly #path: string;
  readonly id: string;

  constructor(connection: Connection, readonly data: api.Vault, addresses?: Addresses | false) {
    this.id = pathId(data.vault_id);
    this.#connection = connection;
    this.#groups = new ExpectedGroups(connection, data);
    this.#addresses = addresses || undefined;
    this.#isDeclined = addresses === false;
    this.#path = `/vaults/${this.id}`;
  }

  /** Return the address number `index` on `chain`. Only EVM and P2WPKH addresses are checked against `xpub`. */
  async address(chain: AddressQuery["chain"], index = 0, type?: AddressQuery["type"]): Promise<api.DerivedAddress> {
    const list = await this.#get<api.AddressList>("/addresses", { chain, from: index, count: 1, type });
    const found = list.addresses[0]!;
    if (chain.toLowerCase() === "eth") this.#addresses?.check(index, found);
    const isP2wpkh = /^btc/i.test(chain) && /^(p2wpkh)?$/i.test(type ?? "");
    if (isP2wpkh) this.#addresses?.on(chain.toLowerCase()).check(index, found);
    return found;
  }

  /** Return the vault's addresses, deposits, balance and transfers on a Bitcoin network. */
  bitcoin(network: BitcoinNetwork = "btc"): BitcoinAccount {
    const addresses = !this.#isDeclined && this.#addresses?.on(network);
    return new BitcoinAccount(this.#connection, this.id, network, this.#groups, addresses);
  }

  /** Allocate the next unused EVM address. The same `external_id` returns the same address. */
  async allocateAddress({ ...body }: api.NewAddress): Promise<api.AllocatedAddress> {
    if (!this.#isDeclined) requireXpub(this.#addresses);
    const found = await this.#post<api.AllocatedAddress>("/addresses", body);
    this.#addresses?.check(found.index, found);
    return requireOwner(found, body.external_id);
  }

  async allocatedAddresses(
    filters: Filters<"/vaults/{vault_id}/addresses/allocated"> = {},
  ): Promise<api.AllocatedAddress[]> {
    if (!this.#isDeclined) requireXpub(this.#addresses);
    const rows = await this.#connection.list<api.AllocatedAddress>(`${this.#path}/addresses/allocated`, filters);
    for (const row of rows) this.#addresses?.check(row.index, row);
    return rows.map((row) => requireOwner(row, `${filters.external_id ?? row.external_id}`));
  }

  deposits(filters: Filters<"/vaults/{vault_id}/deposits"> = {}): Promise<api.Deposit[]> {
    return this.#connection.list(`${this.#path}/deposits`, filters);
  }

  /** Start a search for deposits in earlier blocks. `totalBalances` shows its progress. */
  rescan(body: api.NewRescan): Promise<api.Rescan> {
    return this.#post("/deposits/rescan", body);
  }

  /** Return the size of a rescan without starting it. */
  estimateRescan(body: api.NewRescan): Promise<api.Rescan> {
    return this.#post("/deposits/rescan/estimate", body);
  }

  cancelRescan(body: api.RescanToCancel): Promise<api.RescanCancellation> {
    return this.#post("/deposits/rescan/cancel", body);
  }

  /** Return an EVM address's balances. The defaults are all chains, and the vault's first address. */
  async balances(query: EvmQuery<"/vaults/{vault_id}/balances"> = {}): Promise<api.AccountBalances[]> {
    return (await this.#get<api.Balances>("/balances", query)).data;
  }

  /** Return the total of each asset over all watched addresses, with one entry for each chain. */
  async totalBalances(query: EvmQuery<"/vaults/{vault_id}/balances/total"> = {}): Promise<api.ChainTotal[]> {
    return (await this.#get<api.Totals>("/balances/total", query)).data;
  }

  /** Return each asset's balances and totals for a period. */
  statement(query: api.Queries["/vaults/{vault_id}/statement"]): Promise<api.Statement> {
    return this.#get("/statement", query);
  }

  /** Return the movements of a period, the oldest first: all, or at most `limit`. */
  statementMovements(
    query: Omit<api.Queries["/vaults/{vault_id}/statement/movements"], "after">,
  ): Promise<api.StatementMovement[]> {
    return this.#connection.list(`${this.#path}/statement/movements`, query);
  }

  /** Return the watched addresses that hold something, with one entry for each asset. */
  async addressBalances(filters: Filters<"/vaults/{vault_id}/balances/addresses"> = {}): Promise<api.AddressBalance[]> {
    const rows = await this.#connection.list<api.AddressBalance>(`${this.#path}/balances/addresses`, filters);
    // Callers send gas to these addresses before a sweep.
    for (const row of rows) this.#addresses?.check(row.address_index, row);
    return rows;
  }

  /** Create a TSS request of any type, and return it without waiting. `external_id` is its idempotency key. */
  createRequest(body: api.NewRequest): Promise<TssRequest> {
    return this.#createRequest(body, 0);
  }

  /** Create a Sign request, and return it without waiting. */
  async sign(params: SignParams): Promise<TssRequest> {
    return this.createRequest(signRequest(params));
  }

  /** Create a Sign request and wait until it has succeeded, in one round trip if rules approve it. */
  async signed(params: SignParams, timeoutMs = HOUR_MS): Promise<TssRequest> {
    const deadline = deadlineAfter(timeoutMs);
    const request = await this.#createRequest(signRequest(params), longPollSeconds(timeoutMs));
    return request.data.state === "Succeeded" ? request : request.wait(deadline - performance.now());
  }

  /** Pay a coin or token, and return without waiting. The same `external_id` returns the same transfer. */
  async transfer(params: TransferParams): Promise<Transfer> {
    const { body, query } = await this.#withSender(params);
    if (body.amount !== "all") return this.#createTransfer(body, query);
    const result = await this.#sendAll(body, query);
    if (result.refusal) throw new ApiError(400, result.refusal);
    return result.transfer;
  }

  /** Return the fee of a transfer and any refusal, without creating anything. */
  async estimate(params: EstimateParams): Promise<api.TransferEstimate> {
    const { body, query } = await this.#withSender(params);
    return this.#post("/transfers/estimate", body, query);
  }

  /** Create up to 64 transfers with one approval. Rules with `requesters` do not approve a batch. */
  async transferBatch(params: BatchParams): Promise<Transfer[]> {
    const { body, query } = await this.#withSender(structuredClone(params));
    const { data } = await this.#post<api.TransferBatch>("/transfers/batch", body, query);
    return body.transfers.map((row, at) => new Transfer(this.#connection, data[at]!, row.external_id));
  }

  /** Start to fund and empty many addresses. The same `external_id` returns the same sweep. */
  async startSweep(params: api.NewSweep): Promise<api.Sweep> {
    const body = structuredClone(params);
    return this.#post("/sweeps", body, await this.#groups.query(body));
  }

  /**
   * Send each sender's whole balance of one asset to `to`, and return without waiting.
   *
   * The same `external_id` returns the existing transfers, and tries the refused senders again.
   */
  async sweep(params: SweepParams): Promise<SweepResult[]> {
    const { senders, external_id, chain_id, to, asset, description, target_group_id, ...rest } = params;
    refuseUnknown(rest);
    if (!external_id || !to) throw new TypeError("a sweep needs external_id and to");
    if (new Set([...senders, to].map((each) => each.toLowerCase())).size <= senders.length) {
      throw new TypeError("senders must be an array of different addresses, without the address in `to`");
    }
    const common = { chain_id, to, asset, amount: "all", description, target_group_id };
    const results = [];
    for (const from of senders) {
      results.push(await this.#sendAll({ ...common, from, external_id: `${external_id}:${from.toLowerCase()}` }, {}));
    }
    return results;
  }

  /** Return the vault's transfers that match the filters, newest first. */
  async transfers(filters: Filters<"/vaults/{vault_id}/transfers"> = {}): Promise<Transfer[]> {
    return listTransfers(this.#connection, this.#path, filters);
  }

  async #createRequest(given: api.NewRequest, waitSeconds: number): Promise<TssRequest> {
    // The request signature does not cover the Idempotency-Key header, so nodes see the key only in the body.
    const body = { ...given, external_id: given.external_id ?? randomUUID() };
    const query = body.type === "Sign" ? await this.#groups.query(body) : {};
    const options = { query, idempotencyKey: body.external_id, waitSeconds };
    return createRequest(this.#connection, `${this.#path}/requests`, body, options);
  }

  async #createTransfer(body: api.NewTransfer, query: Query): Promise<Transfer> {
    const data = await this.#post<api.Transfer>("/transfers", body, { ...query, ...(await this.#groups.query(body)) });
    return new Transfer(this.#connection, data, body.external_id);
  }

  /** Send a whole balance as a concrete amount, because rules with `requesters` do not approve "all". */
  async #sendAll(body: api.NewTransfer, query: Query): Promise<SweepResult> {
    const sender = body.from;
    const estimate = () => this.#post<api.TransferEstimate>("/transfers/estimate", body, query);
    let found = await estimate();
    let refusal = found.refusal;
    if (!found.transfer_id && !refusal) {
      // Only these four values come from the coordinator. The amount of a coin is the balance less the maximum
      // fee, so it is valid only together with the other three.
      const concrete = {
        ...body,
        amount: found.amount!,
        gas: body.gas ?? found.gas,
        max_fee_per_gas: body.max_fee_per_gas ?? found.max_fee_per_gas,
        max_priority_fee_per_gas: body.max_priority_fee_per_gas ?? found.max_priority_fee_per_gas,
      };
      try {
        return { sender, transfer: await this.#createTransfer(concrete, query) };
      } catch (error) {
        if (!(error instanceof ApiError) || error.status !== 400) throw error;
        refusal = { reason: "other", error_code: error.code, error_message: error.body.error_message };
      }
      // Another run of the same sweep may just have created the transfer, with another amount.
      found = await estimate();
    }
    if (found.transfer_id) {
      return { sender, transfer: await getTransfer(this.#connection, found.transfer_id, body.external_id) };
    }
    return { sender, refusal: found.refusal ?? refusal!, missing_gas: found.missing_gas };
  }

  /** Return a body that has `from`, and a query with the sender's index, which nodes refuse in the body. */
  async #withSender<T extends Sender>({ from, from_index, ...rest }: T) {
    return { body: { ...rest, from: from ?? (await this.address("eth", from_index)).address }, query: { from_index } };
  }

  #get<T>(path: string, query: Query): Promise<T> {
    return this.#connection.send("GET", this.#path + path, { query });
  }

  #post<T>(path: string, body: unknown, query?: Query): Promise<T> {
    return this.#connection.send("POST", this.#path + path, { body, query });
  }
}
