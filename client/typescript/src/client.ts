/** The entry point of the client. */

import { type ClientOptions, Connection, poll, type Query, type SendOptions } from "./connection.js";
import { Addresses } from "./derivation.js";
import { NotVerified, QuorateError } from "./errors.js";
import { TssRequest } from "./requests.js";
import type * as api from "./schema.js";
import { getTransfer, type Transfer } from "./transfers.js";
import { pathId, refuseUnknown } from "./validation.js";
import { Vault } from "./vault.js";

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/** A client for a coordinator's API that authenticates with one API key. */
export class Quorate {
  readonly #connection: Connection;

  constructor(options: ClientOptions) {
    this.#connection = new Connection(options);
  }

  /** Send a GET request to any endpoint, and return the JSON body. `path` is the part after /v2. */
  get<T = unknown>(path: string, query?: Query): Promise<T> {
    return this.#connection.send("GET", path, { query });
  }

  post<T = unknown>(path: string, body?: unknown, options?: Omit<SendOptions, "body">): Promise<T> {
    return this.#connection.send("POST", path, { ...options, body });
  }

  put<T = unknown>(path: string, body: unknown): Promise<T> {
    return this.#connection.send("PUT", path, { body });
  }

  /**
   * Look up a vault by its name or id.
   *
   * `xpub` is the vault's secp256k1 key, as `quorate-signer keys` prints it on a node. With it, the methods that
   * return EVM or P2WPKH addresses throw `NotVerified` for an address of any other key. `allocateAddress` and
   * `allocatedAddresses` need it, unless you decline the check with `xpub: false`.
   */
  async vault(name: string, options: { xpub?: string | false } = {}): Promise<Vault> {
    const { xpub, ...rest } = options;
    refuseUnknown(rest);
    // An unset environment variable gives `xpub: undefined`, which must not turn the check off.
    const addresses = "xpub" in options ? xpub !== false && new Addresses(xpub) : undefined;
    const data = await (UUID.test(name) ? this.#vaultById(name.toLowerCase()) : this.#vaultByName(name));
    return new Vault(this.#connection, data, addresses);
  }

  async request(id: string): Promise<TssRequest> {
    return new TssRequest(this.#connection, await this.get<api.TSSRequest>(`/requests/${pathId(id)}`));
  }

  /** Fetch a sweep when it has finished, or after `timeoutMs` at the latest. */
  async sweep(id: string, timeoutMs = 0): Promise<api.Sweep> {
    const fetchOne = async (waitSeconds: number) => {
      const data = await this.#connection.send<api.Sweep>("GET", `/sweeps/${pathId(id)}`, { waitSeconds });
      return { data, isFinal: data.state === "Finished" };
    };
    return (await poll(fetchOne, timeoutMs)).data;
  }

  /** Fetch a transfer, with the types of an EVM chain. `vault.bitcoin(network).transfers` has Bitcoin's. */
  transfer(id: string): Promise<Transfer> {
    return getTransfer(this.#connection, id);
  }

  async deposit(id: string): Promise<api.Deposit> {
    const found = await this.get<api.Deposit | api.BitcoinDeposit>(`/deposits/${pathId(id)}`);
    if (!("network" in found)) return found;
    throw new QuorateError(`Deposit ${id} is on ${found.network}.`, "Use `vault.bitcoin(network).deposit`.");
  }

  /** Save daily rates for the organisation's statements, and return their number. */
  async saveRates(rates: api.NewRates["rates"]): Promise<number> {
    return (await this.post<api.SavedRates>("/rates", { rates })).saved;
  }

  /** Delete an asset's daily rates from `first_day` through `last_day`, and return their number. */
  async deleteRates(rates: api.RateDeletion): Promise<number> {
    return (await this.post<api.DeletedRates>("/rates/delete", rates)).deleted;
  }

  async #vaultById(id: string): Promise<api.Vault> {
    const vault = await this.get<api.Vault>(`/wallets/mpc/vaults/${id}`);
    if (vault.vault_id !== id) {
      throw new NotVerified(`The coordinator returned another vault than ${id}.`, "Tell its operator.");
    }
    return vault;
  }

  async #vaultByName(name: string): Promise<api.Vault> {
    const query = { vault_type: ["Org-Controlled", "User-Controlled"] };
    const vaults = await this.#connection.list<api.Vault>("/wallets/mpc/vaults", query);
    const matches = vaults.filter((each) => each.name === name);
    if (matches.length !== 1) {
      throw new QuorateError(`${matches.length || "No"} vaults are named ${name}.`, "Use the vault's id instead.");
    }
    return matches[0]!;
  }
}
