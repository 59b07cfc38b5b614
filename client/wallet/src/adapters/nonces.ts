/** The nonces of an origin's transactions, which a lagging node would otherwise give out twice. */
import {
  type Account,
  type Chain,
  type Hex,
  isHash,
  keccak256,
  type SendTransactionParameters,
  stringToHex,
  type Transport,
  type WalletClient,
} from "viem";
import { sendTransaction } from "viem/actions";
import { WalletError } from "../errors.js";
import { attempt } from "../mpc/errors.js";
import { asList, asText, field, parseJson } from "../wire/json.js";
import { broadcast, findTransaction, isRefusal } from "./broadcast.js";

// A transaction needs far less than this time to reach all of a provider's nodes.
const SPREAD_MS = 60_000;
// A chain that makes blocks only on demand never shows that it has dropped a transaction. Another page's
// nonces, and those of failed calls, therefore count only for this time.
const TRUST_MS = 600_000;

type Client = WalletClient<Transport, Chain, Account>;
type Transaction = SendTransactionParameters<Chain>;
/** `isNext` means that all lower nonces were in use. `doubtful` names a payment that may be lost. */
type Sent = { nonce: number; hash: Hex; time: number; isNext?: boolean; doubtful?: Hex };

/** The transactions of one account on one chain. */
class Sender {
  private readonly sent = new Map<number, Sent>();
  private next = 0;
  private queue: Promise<unknown> = Promise.resolve();

  constructor(private readonly name: string) {}

  send(client: Client, transaction: Transaction): Promise<unknown> {
    const send = () => this.sendNow(client, transaction);
    this.queue = this.queue
      .catch(() => {})
      .then(() => globalThis.window?.navigator?.locks?.request(this.name, send) ?? send());
    return this.queue;
  }

  private async sendNow(client: Client, transaction: Transaction): Promise<Hex> {
    const { to, value = 0n, data, nonce: given } = transaction;
    const payment = keccak256(stringToHex(`${to ?? ""}/${value}/${data}`.toLowerCase()));
    const count =
      given ?? Number(await ask(client, "eth_getTransactionCount", client.account.address, "pending"));
    this.load();
    const nonce = given ?? (await this.nextNonce(client, count, payment));
    const sendRawTransaction = async ({ serializedTransaction }: { serializedTransaction: Hex }) => {
      const [earlier, hash] = [this.sent.get(nonce), keccak256(serializedTransaction)];
      // The tab can close during the broadcast.
      this.save(nonce, { nonce, hash, time: Date.now(), doubtful: payment });
      const accepted = await broadcast(client, serializedTransaction).catch((error) => {
        if (isRefusal(error)) this.save(nonce, earlier);
        throw error;
      });
      this.save(nonce, { nonce, hash: accepted, time: Date.now(), isNext: given === undefined });
      return accepted;
    };
    return sendTransaction(
      client.extend(() => ({ sendRawTransaction })),
      { ...transaction, nonce } as never,
    );
  }

  private async nextNonce(client: Client, count: number, payment: Hex): Promise<number> {
    const open = [...this.sent.values()].filter(({ nonce }) => nonce >= count);
    // A repetition takes the same nonce, even behind a gap, so that only one of the two can pay.
    const repeated = open.find(({ doubtful }) => doubtful === payment);
    if (repeated) return repeated.nonce;
    // A dropped transaction would block all later ones, and must not be paid beside its repetition.
    const dropped = new Set<number>();
    for (const sent of open) {
      if (!(await hasSpread(client, sent))) continue;
      const found = await findTransaction(client, sent.hash);
      if (found === null) dropped.add(sent.nonce);
      if (found === null || field(found, "blockNumber") === null) this.next = Math.min(this.next, count);
    }
    for (let nonce = Math.max(count, this.next); ; nonce++) {
      const sent = this.sent.get(nonce);
      if (!sent || dropped.has(nonce)) return nonce;
      if (!sent.doubtful || (await findTransaction(client, sent.hash))) continue;
      if (!isRecent(sent)) return nonce;
      const message = `Transaction ${sent.hash} may not have arrived. Repeat it, or wait for a minute.`;
      throw new WalletError("refused", message, "payment_unknown");
    }
  }

  private remember(sent: Sent): void {
    this.sent.set(sent.nonce, sent);
    if (sent.isNext) this.next = Math.max(this.next, sent.nonce + 1);
  }

  /** Add what other pages have sent. Without `localStorage`, each page knows only its own nonces. */
  private load(): void {
    const stored = attempt(() => window.localStorage.getItem(this.name));
    for (const sent of asList(parseJson(asText(stored))) as Sent[]) {
      if (!Number.isSafeInteger(field(sent, "nonce")) || !isHash(asText(sent.hash)) || !isRecent(sent))
        continue;
      if (sent.time > (this.sent.get(sent.nonce)?.time ?? -1)) this.remember(sent);
    }
  }

  private save(nonce: number, sent?: Sent): void {
    this.sent.delete(nonce);
    if (sent) this.remember(sent);
    const recent = [...this.sent.values()].filter(isRecent);
    attempt(() => window.localStorage.setItem(this.name, JSON.stringify(recent)));
  }
}

const isRecent = ({ time }: Sent) => Math.abs(Date.now() - time) < TRUST_MS;

const ask = (client: Client, method: string, ...params: unknown[]): Promise<unknown> =>
  client.request({ method, params } as never);

/** Return whether the node has a block from long after a transaction, and so does not lag. */
async function hasSpread(client: Client, { time }: Sent): Promise<boolean> {
  if (Date.now() < time + SPREAD_MS) return false;
  const head = await ask(client, "eth_getBlockByNumber", "latest", false);
  return 1000 * Number(field(head, "timestamp")) > time + SPREAD_MS;
}

// Providers share these, because frameworks make a new provider for each render.
const senders = new Map<string, Sender>();

export function sendInTurn(client: Client, transaction: Transaction): Promise<unknown> {
  const name = `quorate-wallet/nonces/v1/${client.chain.id}/${client.account.address}`;
  const sender = senders.get(name) ?? new Sender(name);
  senders.set(name, sender);
  return sender.send(client, transaction);
}
