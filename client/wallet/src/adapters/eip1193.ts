/** An EVM wallet as an EIP-1193 provider. It signs without a prompt, and forwards reads. */
import {
  BaseError,
  type Chain,
  createWalletClient,
  type Hex,
  isAddress,
  isHex,
  numberToHex,
  RpcRequestError,
  type SendTransactionParameters,
  type Transport,
} from "viem";
import type { Wallet } from "../client.js";
import { refuseUnknown, requireArgument, WalletError } from "../errors.js";
import { asText, field, parseJson } from "../wire/json.js";
import { sendInTurn } from "./nonces.js";
import { toViemAccount } from "./viem.js";

// The codes of EIP-1193, EIP-3326 and JSON-RPC 2.0.
const CODES = {
  rejected: 4001,
  unauthorized: 4100,
  unsupported: 4200,
  unknownChain: 4902,
  invalid: -32602,
  internal: -32603,
};
const QUANTITIES = ["value", "gas", "gasPrice", "maxFeePerGas", "maxPriorityFeePerGas"];
const TYPES = ["legacy", "eip2930", "eip1559"];

export class ProviderRpcError extends Error {
  override readonly name = "ProviderRpcError";

  constructor(
    readonly code: number,
    message: string,
    readonly data?: unknown,
  ) {
    super(message);
  }
}

type Listener = (value: unknown) => void;
export interface Eip1193Provider {
  request(request: { method: string; params?: unknown }): Promise<unknown>;
  on(event: string, listener: Listener): Eip1193Provider;
  removeListener(event: string, listener: Listener): Eip1193Provider;
}

/**
 * Return a provider that starts on the first of `networks`, and can switch to the others.
 *
 * It supports accounts, `personal_sign`, `eth_signTypedData_v4`, `eth_sendTransaction` of types 0 to 2 and
 * `wallet_switchEthereumChain`. It refuses a transaction that has neither a recipient nor code, or whose fees
 * or access list do not fit its type. In typed data, write numbers from 2^53 on as strings.
 *
 * It remembers its nonces, so a lagging node cannot make it use one twice. Other tabs and reloaded pages of
 * the origin know them for ten minutes, through `localStorage`, and other devices rely on the node's count. A
 * nonce becomes free again if the node lacks its transaction, although it has a block from a minute later.
 *
 * If a broadcast gets no answer, the provider sends the same bytes once more, and looks for their hash. If
 * the call still fails, the payment may have been made. Until the node's count includes that transaction, a
 * repetition takes the same nonce. If the node does not show it, any other payment without a `nonce` fails
 * with the `data.reason` `payment_unknown`, until the nonce is free again or ten minutes have passed.
 */
export function toEip1193Provider(wallet: Wallet, networks: { chain: Chain; transport: Transport }[]) {
  const account = toViemAccount(wallet);
  const clients = networks.map((network) => createWalletClient({ ...network, account }));
  requireArgument(clients[0], "The provider needs at least one network.");
  let current = clients[0];
  const listeners = new Map<string, Set<Listener>>();

  function emit(event: string, value: unknown): void {
    for (const listener of listeners.get(event) ?? []) queueMicrotask(() => listener(value));
  }

  function requireOwn(address: unknown): void {
    if (asText(address).toLowerCase() !== account.address.toLowerCase()) {
      throw new ProviderRpcError(CODES.unauthorized, `This provider signs only for ${account.address}.`);
    }
  }

  async function handle(method: string, params: unknown): Promise<unknown> {
    const [client, first, second] = [current, field(params, 0), field(params, 1)];
    switch (method) {
      case "eth_accounts":
      case "eth_requestAccounts":
        return [account.address];
      case "eth_chainId":
        return numberToHex(client.chain.id);
      case "wallet_switchEthereumChain": {
        const next = clients.find(({ chain }) => BigInt(chain.id) === quantity(first, "chainId"));
        if (!next) throw new ProviderRpcError(CODES.unknownChain, "The chain is not among the networks.");
        current = next;
        if (next !== client) emit("chainChanged", numberToHex(next.chain.id));
        return null;
      }
      case "personal_sign":
        requireOwn(second);
        return account.signMessage({ message: { raw: hexBytes(first, "The message") } });
      case "eth_signTypedData_v4": {
        requireOwn(first);
        const data = typeof second === "string" ? parseJson(second) : second;
        requireArgument(field(data, "types"), "The typed data is malformed.");
        requireArgument(
          isExact(data),
          "Write the typed data's numbers from 2^53 on as strings, and no fractions.",
        );
        requireChain(field(data, "domain", "chainId"), client.chain);
        return account.signTypedData(data as Parameters<typeof account.signTypedData>[0]);
      }
      case "eth_sendTransaction": {
        requireOwn(field(first, "from") ?? account.address);
        return sendInTurn(client, parseTransaction(first as Record<string, unknown>, client.chain));
      }
      default:
        if (!/^(eth_(?!sign|subscribe)|net_|web3_)/.test(method)) {
          throw new ProviderRpcError(CODES.unsupported, `The method ${method} is not supported.`);
        }
        return client.request({ method, params } as never);
    }
  }

  const provider: Eip1193Provider = {
    request: ({ method, params }) =>
      handle(method, params).catch((error) => Promise.reject(toRpcError(error))),
    on(event, listener) {
      listeners.set(event, new Set(listeners.get(event)).add(listener));
      return provider;
    },
    removeListener(event, listener) {
      listeners.get(event)?.delete(listener);
      return provider;
    },
  };
  queueMicrotask(() => emit("connect", { chainId: numberToHex(current.chain.id) }));
  return provider;
}

function quantity(parent: unknown, name: string): bigint | undefined {
  const value = field(parent, name) ?? undefined;
  requireArgument(
    value === undefined || /^0x[0-9a-fA-F]+$/.test(asText(value)),
    `${name} must be a hex number.`,
  );
  return value === undefined ? undefined : BigInt(asText(value));
}

/** Return whether all numbers in a value are integers that parsing cannot have rounded. */
function isExact(value: unknown): boolean {
  if (typeof value === "number") return Number.isSafeInteger(value);
  return typeof value !== "object" || Object.values(value ?? {}).every(isExact);
}

function hexBytes(value: unknown, name: string): Hex {
  requireArgument(isHex(value) && value.length % 2 === 0, `${name} must be bytes in hex.`);
  return value;
}

function requireChain(id: unknown, chain: Chain): void {
  requireArgument(
    Number(id ?? chain.id) === chain.id,
    `The request is not for the current chain, ${chain.id}.`,
  );
}

function parseTransaction(given: Record<string, unknown>, chain: Chain) {
  refuseUnknown(given, [
    ...QUANTITIES,
    "from",
    "to",
    "data",
    "input",
    "nonce",
    "type",
    "chainId",
    "accessList",
  ]);
  requireChain(given.chainId, chain);
  const data = hexBytes(given.data ?? given.input ?? "0x", "data");
  requireArgument((given.input ?? data) === data, "data and input must be equal.");
  const [nonce, type] = [quantity(given, "nonce"), quantity(given, "type")];
  requireArgument((type ?? 0) < TYPES.length, "The transaction's type must be 0, 1 or 2.");
  requireArgument((nonce ?? 0) <= Number.MAX_SAFE_INTEGER, "The nonce is too large.");
  // viem takes an empty recipient for a contract creation, which would burn the value.
  const hasTarget = (given.to ?? null) === null ? data !== "0x" : isAddress(asText(given.to));
  requireArgument(hasTarget, "to must be an address. Omit it only to deploy the code in data.");
  const hasFeeCaps = given.maxFeePerGas || given.maxPriorityFeePerGas;
  const feesFit = hasFeeCaps ? !given.gasPrice && (type ?? 2n) === 2n : !given.gasPrice || type !== 2n;
  requireArgument(feesFit, "Use gasPrice only with types 0 and 1, and the other fees only with type 2.");
  requireArgument(type !== 0n || !given.accessList, "A transaction of type 0 cannot have an accessList.");
  return {
    ...Object.fromEntries(QUANTITIES.map((name) => [name, quantity(given, name)])),
    to: given.to,
    accessList: given.accessList,
    data,
    nonce: nonce === undefined ? undefined : Number(nonce),
    type: TYPES[Number(type)],
  } as SendTransactionParameters<Chain>;
}

function toRpcError(error: Error): ProviderRpcError {
  const isKnown = (cause: unknown) => cause instanceof WalletError || cause instanceof RpcRequestError;
  const cause = (error instanceof BaseError && error.walk(isKnown)) || error;
  if (cause instanceof ProviderRpcError) return cause;
  if (cause instanceof RpcRequestError) return new ProviderRpcError(cause.code, cause.details, cause.data);
  if (!(cause instanceof WalletError)) return new ProviderRpcError(CODES.internal, cause.message);
  const codes: Record<string, number> = {
    cancelled: CODES.rejected,
    unauthorized: CODES.unauthorized,
    invalid_argument: CODES.invalid,
  };
  return new ProviderRpcError(codes[cause.code] ?? CODES.internal, cause.message, cause);
}
