/** Function calls in both directions between the page and its worker. */
import { toWalletError, WalletError, type WalletErrorCode } from "../errors.js";

type Failure = { code: WalletErrorCode; message: string; reason: string };
type Message = { id: number; method?: string; parameters: unknown[]; result?: unknown; failure?: Failure };
type Port = { postMessage(message: unknown): void; onmessage: ((event: MessageEvent) => void) | null };

export class Rpc {
  private readonly waiting = new Map<number, { resolve(value: unknown): void; reject(error: Error): void }>();
  private lastId = 0;
  private closedBy?: WalletError;

  constructor(
    private readonly port: Port,
    private readonly methods: object,
  ) {
    port.onmessage = ({ data }: MessageEvent<Message>) =>
      data.method ? this.serve(data, data.method) : this.settle(data);
  }

  call<T>(method: string, ...parameters: unknown[]): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.closedBy) throw this.closedBy;
      try {
        this.port.postMessage({ id: ++this.lastId, method, parameters });
      } catch {
        throw new WalletError("invalid_argument", "The arguments must be plain data.");
      }
      this.waiting.set(this.lastId, { resolve, reject });
    });
  }

  notify(method: string, ...parameters: unknown[]): void {
    this.port.postMessage({ id: 0, method, parameters });
  }

  close(error: WalletError): void {
    this.closedBy = error;
    for (const { reject } of this.waiting.values()) reject(error);
    this.waiting.clear();
  }

  private async serve({ id, parameters }: Message, method: string): Promise<void> {
    try {
      this.port.postMessage({ id, result: await Reflect.get(this.methods, method)(...parameters) });
    } catch (error) {
      const { code, message, reason } = toWalletError(error);
      this.port.postMessage({ id, failure: { code, message, reason } });
    }
  }

  private settle({ id, result, failure }: Message): void {
    const caller = this.waiting.get(id);
    this.waiting.delete(id);
    if (failure) caller?.reject(new WalletError(failure.code, failure.message, failure.reason));
    else caller?.resolve(result);
  }
}
