/** The TypeScript client for Quorate's API, for Node.js (docs/api/clients.md). */

export type { BitcoinAccount, BitcoinNetwork, BitcoinTransfer } from "./bitcoin.js";
export { Quorate } from "./client.js";
export type { ClientOptions, Filters } from "./connection.js";
export { bitcoinAddress, evmAddress } from "./derivation.js";
export * from "./errors.js";
export type { SignParams } from "./payloads.js";
export { Ended, type Origin, StillWaiting, type TssRequest } from "./requests.js";
export type * as api from "./schema.js";
export { type Transfer, TransferNotPaid, TransferPending } from "./transfers.js";
export type { BatchParams, EstimateParams, SweepParams, SweepResult, TransferParams, Vault } from "./vault.js";
export { verifyWebhook, type WebhookEvent } from "./webhooks.js";
