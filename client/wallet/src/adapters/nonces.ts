/** The nonces of a page's transactions, which a lagging node would otherwise give out twice. */
import type { Account, Chain, Hex, SendTransactionParameters, Transport, WalletClient } from "viem";

// A node that still lacks a transaction after this time has probably dropped it.
const RESEND_AFTER_MS = 60_000;

type Client = WalletClient<Transport, Chain, Account>;

/** The transactions of one account on one chain. */
class Sender {
  private readonly sent = new Map<number, { raw: Hex; time: number }>();
  private next = 0;
  private queue: Promise<unknown> = Promise.resolve();

  send(client: Client, transaction: SendTransactionParameters<Chain>): Promise<unknown> {
    this.queue = this.queue.catch(() => {}).then(() => this.sendNow(client, transaction));
    return this.queue;
  }

  private async sendNow(client: Client, transaction: SendTransactionParameters<Chain>): Promise<Hex> {
    const nonce = transaction.nonce ?? (await this.nextNonce(client));
    const request = await client.prepareTransactionRequest({ ...transaction, nonce } as never);
    const raw = await client.signTransaction({ ...request, nonce } as never);
    const hash = await client.sendRawTransaction({ serializedTransaction: raw });
    // A failed call keeps no nonce, so that its repetition cannot pay a second time.
    this.sent.set(nonce, { raw, time: Date.now() });
    if (transaction.nonce === undefined) this.next = nonce + 1;
    return hash;
  }

  private async nextNonce(client: Client): Promise<number> {
    const params = [client.account.address, "pending"];
    const count = Number(await client.request({ method: "eth_getTransactionCount", params } as never));
    // A dropped transaction would block all later ones.
    for (const [nonce, { raw, time }] of this.sent) {
      if (nonce >= count && Date.now() - time > RESEND_AFTER_MS)
        await client.sendRawTransaction({ serializedTransaction: raw }).catch(() => {});
    }
    let nonce = Math.max(count, this.next);
    while (this.sent.has(nonce)) nonce++;
    return nonce;
  }
}

// Providers share these, because frameworks make a new provider for each render.
const senders = new Map<string, Sender>();

export function sendInTurn(client: Client, transaction: SendTransactionParameters<Chain>): Promise<unknown> {
  const name = `${client.chain.id}/${client.account.address}`;
  const sender = senders.get(name) ?? new Sender();
  senders.set(name, sender);
  return sender.send(client, transaction);
}
