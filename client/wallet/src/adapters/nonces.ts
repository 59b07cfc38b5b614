/** The nonces of a page's transactions, which a lagging node would otherwise give out twice. */
import type { Account, Chain, Hex, SendTransactionParameters, Transport, WalletClient } from "viem";
import { field } from "../wire/json.js";

// A transaction needs far less than this time to reach all of a provider's nodes.
const SPREAD_MS = 60_000;

type Client = WalletClient<Transport, Chain, Account>;
type Sent = { hash: Hex; time: number };

/** The transactions of one account on one chain. */
class Sender {
  private readonly sent = new Map<number, Sent>();
  private next = 0;
  private queue: Promise<unknown> = Promise.resolve();

  send(client: Client, transaction: SendTransactionParameters<Chain>): Promise<unknown> {
    this.queue = this.queue.catch(() => {}).then(() => this.sendNow(client, transaction));
    return this.queue;
  }

  private async sendNow(client: Client, transaction: SendTransactionParameters<Chain>): Promise<Hex> {
    const nonce = transaction.nonce ?? (await this.nextNonce(client));
    const hash = await client.sendTransaction({ ...transaction, nonce } as never);
    // A failed call keeps no nonce, so that its repetition cannot pay a second time.
    this.sent.set(nonce, { hash, time: Date.now() });
    if (transaction.nonce === undefined) this.next = nonce + 1;
    return hash;
  }

  private async nextNonce(client: Client): Promise<number> {
    const count = Number(await ask(client, "eth_getTransactionCount", client.account.address, "pending"));
    // A dropped transaction would block all later ones, and must not be paid beside its repetition.
    for (const [nonce, sent] of this.sent) {
      if (nonce < count || !(await wasDropped(client, sent))) continue;
      this.sent.delete(nonce);
      this.next = Math.min(this.next, nonce);
    }
    let nonce = Math.max(count, this.next);
    while (this.sent.has(nonce)) nonce++;
    return nonce;
  }
}

const ask = (client: Client, method: string, ...params: unknown[]): Promise<unknown> =>
  client.request({ method, params } as never);

/** Return whether the node lacks a transaction although it has a much later block, and so does not lag. */
async function wasDropped(client: Client, { hash, time }: Sent): Promise<boolean> {
  if (Date.now() < time + SPREAD_MS) return false;
  const headTime =
    1000 * Number(field(await ask(client, "eth_getBlockByNumber", "latest", false), "timestamp"));
  return headTime > time + SPREAD_MS && (await ask(client, "eth_getTransactionByHash", hash)) === null;
}

// Providers share these, because frameworks make a new provider for each render.
const senders = new Map<string, Sender>();

export function sendInTurn(client: Client, transaction: SendTransactionParameters<Chain>): Promise<unknown> {
  const name = `${client.chain.id}/${client.account.address}`;
  const sender = senders.get(name) ?? new Sender();
  senders.set(name, sender);
  return sender.send(client, transaction);
}
