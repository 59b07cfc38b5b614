/** A vault's coins on a Bitcoin network (docs/api/transfers.md). */

import type { Connection, Filters, Query } from "./connection.js";
import { type Addresses, requireOwner, requireXpub } from "./derivation.js";
import { ApiError, NotVerified, QuorateError } from "./errors.js";
import type { ExpectedGroups } from "./groups.js";
import type * as api from "./schema.js";
import { listTransfers, Transfer } from "./transfers.js";
import { pathId } from "./validation.js";

export type BitcoinNetwork = api.NewBitcoinTransfer["network"];
export type BitcoinTransfer = Transfer<api.BitcoinTransfer>;
type Params<T> = Omit<T, "network" | "chain_id" | "from">;
type Order = Omit<Params<api.NewBitcoinTransfer>, "to" | "amount" | "outputs" | "consolidate">;

// The coordinator says whether coins are left, and must not get signed orders without end.
const MAX_PARTS = 20;
// An id has at most 255 characters, and those of later parts need room for ":20".
const MAX_FIRST_ID = 252;

/** A vault on one network. The methods work like those of `Vault` with the same names. */
export class BitcoinAccount {
  readonly #connection: Connection;
  readonly #groups: ExpectedGroups;
  readonly #addresses: Addresses | undefined;
  readonly #isDeclined: boolean;
  readonly #path: string;

  constructor(
    connection: Connection,
    readonly vaultId: string,
    readonly network: BitcoinNetwork,
    groups: ExpectedGroups,
    addresses?: Addresses | false,
  ) {
    if (!network) throw new TypeError('network must name a Bitcoin network, such as "btc"');
    this.#connection = connection;
    this.#groups = groups;
    this.#addresses = addresses || undefined;
    this.#isDeclined = addresses === false;
    this.#path = `/vaults/${vaultId}`;
  }

  async allocateAddress({ ...body }: Params<api.NewBitcoinAddress>): Promise<api.AllocatedBitcoinAddress> {
    if (!this.#isDeclined) requireXpub(this.#addresses);
    return requireOwner(this.#check(await this.#post("/addresses", body)), body.external_id);
  }

  async allocatedAddresses(
    filters: Filters<"/vaults/{vault_id}/addresses/allocated"> = {},
  ): Promise<api.AllocatedBitcoinAddress[]> {
    if (!this.#isDeclined) requireXpub(this.#addresses);
    const path = `${this.#path}/addresses/allocated`;
    const rows = await this.#connection.list<api.AllocatedBitcoinAddress>(path, this.#onNetwork(filters));
    return rows.map((row) => requireOwner(this.#check(row), `${filters.external_id ?? row.external_id}`));
  }

  async balance(): Promise<api.BitcoinTotal> {
    const query = this.#onNetwork({});
    return (await this.#connection.send<api.BitcoinTotals>("GET", `${this.#path}/balances/total`, { query })).data[0]!;
  }

  /** Return the addresses with coins, including change. `xpub` checks those with an `external_id`. */
  async addressBalances(filters: { limit?: number } = {}): Promise<api.BitcoinAddressBalance[]> {
    const path = `${this.#path}/balances/addresses`;
    const rows = await this.#connection.list<api.BitcoinAddressBalance>(path, this.#onNetwork(filters));
    for (const row of rows) if (row.external_id !== null) this.#addresses?.check(row.address_index, row);
    return rows;
  }

  async deposit(id: string): Promise<api.BitcoinDeposit> {
    const found = await this.#connection.send<api.BitcoinDeposit>("GET", `/deposits/${pathId(id)}`);
    // The API calls test coins BTC too.
    if (found.vault_id === this.vaultId && found.network === this.network) return found;
    throw new QuorateError(`Deposit ${id} is not this vault's on ${this.network}.`, "Do not credit it here.");
  }

  async deposits(filters: Params<Filters<"/vaults/{vault_id}/deposits">> = {}): Promise<api.BitcoinDeposit[]> {
    return this.#connection.list(`${this.#path}/deposits`, this.#onNetwork(filters));
  }

  rescan(body: Params<api.NewBitcoinRescan>): Promise<api.BitcoinRescan> {
    return this.#post("/deposits/rescan", body);
  }

  estimateRescan(body: Params<api.NewBitcoinRescan>): Promise<api.BitcoinRescan> {
    return this.#post("/deposits/rescan/estimate", body);
  }

  cancelRescan(): Promise<api.RescanCancellation> {
    return this.#post("/deposits/rescan/cancel", {});
  }

  estimate(params: Params<api.NewBitcoinTransferEstimate>): Promise<api.BitcoinTransferEstimate> {
    return this.#post("/transfers/estimate", params);
  }

  async transfer(params: Params<api.NewBitcoinTransfer>): Promise<BitcoinTransfer> {
    const body = structuredClone(params);
    const data = await this.#post<api.BitcoinTransfer>("/transfers", body, await this.#groups.query(body));
    return new Transfer(this.#connection, data, body.external_id);
  }

  /**
   * Pay all spendable coins to one recipient, in up to 20 transfers. The second gets the id "<external_id>:2", and so
   * on. It is safe to repeat the call.
   */
  async sendAll({ ...params }: Order & { to: string }): Promise<BitcoinTransfer[]> {
    if ("amount" in params) throw new TypeError("sendAll takes no amount; use transfer instead");
    if (String(params.external_id).length > MAX_FIRST_ID) {
      throw new RangeError(`external_id must have at most ${MAX_FIRST_ID} characters in sendAll`);
    }
    const parts = [await this.transfer({ ...params, amount: "all" })];
    while (parts.at(-1)!.data.coins_left && parts.length < MAX_PARTS) {
      const external_id = `${params.external_id}:${parts.length + 1}`;
      try {
        parts.push(await this.transfer({ ...params, amount: "all", external_id }));
      } catch (error) {
        // The last coins may not be worth a transaction, or another transfer has taken them.
        if (error instanceof ApiError && error.body.error_message.includes("insufficient funds")) break;
        throw error;
      }
    }
    return parts;
  }

  /** Merge the smallest coins into one coin, unless the fee rate is above `max_fee_rate`. */
  consolidate(params: Order & NonNullable<api.NewBitcoinTransfer["consolidate"]>): Promise<BitcoinTransfer> {
    const { max_fee_rate, max_coins, ...order } = params;
    return this.transfer({ ...order, consolidate: { max_fee_rate, max_coins } });
  }

  /** Return the unspent coins, newest first. */
  async coins(filters: Params<Filters<"/vaults/{vault_id}/coins">> = {}): Promise<api.BitcoinCoin[]> {
    return this.#connection.list(`${this.#path}/coins`, this.#onNetwork(filters));
  }

  /** Keep transfers and uploaded PSBTs from spending a coin. */
  freezeCoin(body: Params<api.NewBitcoinCoinFreeze>): Promise<api.BitcoinCoinFreeze> {
    return this.#post("/coins/freeze", body);
  }

  unfreezeCoin(body: Params<api.BitcoinCoinUnfreeze>): Promise<api.BitcoinCoinFreeze> {
    return this.#post("/coins/unfreeze", body);
  }

  async transfers(filters: Params<Filters<"/vaults/{vault_id}/transfers">> = {}): Promise<BitcoinTransfer[]> {
    return listTransfers(this.#connection, this.#path, this.#onNetwork(filters));
  }

  #check(row: api.AllocatedBitcoinAddress): api.AllocatedBitcoinAddress {
    this.#addresses?.check(row.index, row);
    // Watch-only wallets give out the lower indexes, and the recovery script ends before the higher ones.
    if (row.index >= 1000 && row.index < 1_000_000) return row;
    throw new NotVerified(`The index of ${row.address} is not one for customers.`, "Do not use it.");
  }

  #onNetwork<T extends object>(fields: T): T & { network: string } {
    if (Object.hasOwn(fields, "network")) throw new TypeError("name the network in vault.bitcoin(network) instead");
    return { ...fields, network: this.network };
  }

  async #post<T>(path: string, body: object, query?: Query): Promise<T> {
    return this.#connection.send("POST", this.#path + path, { body: this.#onNetwork(body), query });
  }
}
