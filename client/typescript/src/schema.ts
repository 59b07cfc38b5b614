// Generated from the OpenAPI document by `python -m tests.interface.typescript_types --update`. Do not edit.

export type Abilities = {
  /** The nodes that receive the request, while it is open */
  holders: Array<HolderAbilities>;
  members: Array<MemberAbilities>;
  tss_request_id: string;
};

export type AccountBalances = {
  address: string;
  assets: Array<AssetBalance>;
  block_number: number | null;
  chain_id: number;
  /** Why the balances on this chain, or those of some tokens, could not be read */
  error: string | null;
};

export type AddressAttestation = {
  /** The certificate that the Main group's nodes signed, in Base64 */
  certificate: string;
  /** The roster of the Main group's nodes */
  manifest: string;
};

export type AddressBalance = {
  address: string;
  address_index: number;
  address_label: string;
  /** The symbol; null for a coin that the address book does not name */
  asset: string | null;
  /** A decimal number in whole units of the asset, such as "12.5" */
  balance: string;
  chain_id: number;
  /** Your id of the address; null if it was not allocated */
  external_id: string | null;
  token_contract: string | null;
  /** The part of the balance that no deposit, payment or fee explains. It may be negative */
  unexplained: string;
  vault_id: string;
};

export type AddressBalancePage = {
  data: Array<AddressBalance>;
  pagination: Cursors;
};

export type AddressList = {
  addresses: Array<DerivedAddress>;
  /** Present only with `attest=1` */
  attested?: AddressAttestation;
  chain: "btc" | "btc-test" | "btc-regtest" | "eth" | "sol" | "tron" | "cosmos";
  /** Bitcoin only: the combined descriptor, then the receiving and the change descriptors */
  descriptors: Array<string>;
  type: string;
};

/** What somebody must do about a node's refusal or about a failure. `code` names the cause. */
export type AdviceStep = {
  /** Who must act: the holders of `node_ids`, all holders, the requester or the coordinator's operator */
  actor: "holder" | "group" | "requester" | "operator";
  code: string;
  message: string;
  node_ids: Array<string>;
};

/** An EVM address. It is only the coordinator's claim: check it against a node's extended public key. */
export type AllocatedAddress = {
  address: string;
  /** Unix milliseconds */
  created_timestamp: number;
  external_id: string;
  index: number;
  label: string;
  path: string;
  vault_id: string;
};

export type AllocatedAddressPage = {
  data: Array<AllocatedAddress>;
  pagination: Cursors;
};

/** A P2WPKH address. It is only the coordinator's claim: check it against a node's extended public key. */
export type AllocatedBitcoinAddress = {
  address: string;
  /** Unix milliseconds */
  created_timestamp: number;
  external_id: string;
  index: number;
  label: string;
  network: string;
  path: string;
  vault_id: string;
};

export type AllocatedBitcoinAddressPage = {
  data: Array<AllocatedBitcoinAddress>;
  pagination: Cursors;
};

export type ApiKey = {
  /** Always empty: Quorate has no API callbacks */
  callback_url: string;
  /** Unix milliseconds */
  created_timestamp: number;
  curve_type: "ED25519" | "SECP256K1";
  /** Unix milliseconds */
  expired_timestamp: number | null;
  key: string;
  name: string;
  /** Always empty: Quorate uses `scopes` instead */
  role_scopes: Array<string>;
  scopes: Array<string>;
  /** Unix milliseconds */
  updated_timestamp: number;
  valid_ips: Array<string>;
  /** If this and `vault_labels` are empty, all vaults are covered */
  vault_ids: Array<string>;
  /** Each vault with one of these labels is covered too */
  vault_labels: Array<string>;
};

export type ApprovalSummary = {
  /** The nodes and the listed approvers that have approved */
  by: Array<string>;
  needed: number;
  received: number;
  votes: Array<VoteCount>;
};

export type Approvals = {
  /** The nodes and the listed approvers that have approved */
  by: Array<string>;
  decisions: Array<HolderDecision>;
  digest: string;
  needed: number;
  received: number;
  refusals: Array<NodeRefusal>;
  votes: Array<VoteCount>;
};

export type AssetBalance = {
  /** The symbol; null for a coin that the address book does not name */
  asset: string | null;
  /** A decimal number in whole units of the asset, such as "12.5" */
  available: string;
  /** A decimal number in whole units of the asset, such as "12.5" */
  balance: string;
  /** The most that unmined transfers can spend, including their maximum fees */
  queued: string;
  token_contract: string | null;
};

export type AssetTotal = {
  /** The symbol; null for a coin that the address book does not name */
  asset: string | null;
  /** A decimal number in whole units of the asset, such as "12.5" */
  balance: string;
  token_contract: string | null;
  /** The part of the balance that no deposit, payment or fee explains. It may be negative */
  unexplained: string;
};

/** An event with the values that its hash covers, as in the web console's export. */
export type AuditEvent = {
  act: string;
  actor: string;
  /** Canonical JSON */
  detail: string;
  hash: string;
  organisation_id: string;
  previous_hash: string;
  sequence: number;
  subject: string;
  /** Unix milliseconds */
  time: number;
};

export type Balances = {
  data: Array<AccountBalances>;
};

export type Batch = {
  scheme: "ecdsa" | "bip340" | "ed25519" | "ed25519-cobo";
  hash: "sha256" | "sha256d" | "keccak256" | "none";
  items: Array<{
    message: string;
    path?: string | null;
    tweaks?: Array<{
      scalar: string;
      x_only?: boolean | null;
    }> | null;
  }>;
};

export type BitcoinAddressBalance = {
  address: string;
  address_index: number;
  address_label: string;
  asset: string;
  /** A decimal number in BTC, such as "0.5" */
  balance: string;
  /** Your id of the address; null if it was not allocated */
  external_id: string | null;
  network: string;
  path: string;
  vault_id: string;
};

export type BitcoinAddressBalancePage = {
  data: Array<BitcoinAddressBalance>;
  pagination: Cursors;
};

/** An unspent mined output. */
export type BitcoinCoin = {
  address: string;
  address_index: number;
  address_label: string;
  /** A decimal number in BTC, such as "0.5" */
  amount: string;
  asset: string;
  block_number: number;
  /** Your id of the address; null if it was not allocated */
  external_id: string | null;
  frozen_reason: string | null;
  is_change: boolean;
  network: string;
  /** As TXID:POSITION */
  outpoint: string;
  path: string;
  /** "transfer ID", or "request ID" for an uploaded PSBT */
  reserved_for: string | null;
  state: "available" | "reserved" | "frozen" | "pending" | "other_types";
  vault_id: string;
};

export type BitcoinCoinFreeze = {
  frozen: boolean;
  frozen_reason: string | null;
  outpoint: string;
};

export type BitcoinCoinPage = {
  data: Array<BitcoinCoin>;
  pagination: Cursors;
};

export type BitcoinCoinUnfreeze = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  /** The coin, as TXID:POSITION */
  outpoint: string;
};

export type BitcoinDeposit = {
  address_index: number;
  address_label: string;
  /** A decimal number in BTC, such as "0.5" */
  amount: string;
  /** In satoshis */
  amount_base_units: string;
  asset: string;
  block_hash: string;
  block_number: number;
  /** Unix milliseconds */
  created_timestamp: number;
  /** Credit once for each id, when this is true and the state is `Confirmed` */
  creditable: boolean;
  decimals: number;
  /** It stays the same through reorgs, rescans and restores */
  deposit_id: string;
  /** Your id of the address; null if it was not allocated */
  external_id: string | null;
  /** The transaction spends coins of the same vault */
  internal: boolean;
  /** Unix milliseconds */
  mined_timestamp: number;
  network: string;
  /** One of own_address, unknown_transfer */
  not_creditable_reason: string | null;
  path: string;
  /** The number of the output */
  position: number;
  state: "Mined" | "Confirmed" | "Reorged" | "Voided";
  to: string;
  transaction_hash: string;
  /** The vault's transfer that made an internal deposit */
  transfer_id: string | null;
  /** Unix milliseconds */
  updated_timestamp: number;
  vault_id: string;
  /** Increases with every change */
  version: number;
};

export type BitcoinDepositPage = {
  data: Array<BitcoinDeposit>;
  pagination: Cursors;
};

export type BitcoinOutput = {
  /** A decimal number in BTC, such as "0.5" */
  amount: string;
  /** Your id of this payment, if you have given one */
  external_id?: string;
  to: string;
};

export type BitcoinRescan = {
  /** Why the rescan cannot continue right now */
  error: string | null;
  last_block: number;
  network: string;
  next_block: number;
  remaining_blocks: number;
  /** The headers that are fetched before the next block is read */
  remaining_headers: number;
};

export type BitcoinRescanToCancel = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
};

/** The unspent mined coins. `available`, `reserved`, `pending` and `other_types` add up to `balance`. */
export type BitcoinTotal = {
  asset: string;
  /** A decimal number in BTC, such as "0.5" */
  available: string;
  /** A decimal number in BTC, such as "0.5" */
  balance: string;
  /** The newest block that was scanned */
  block_number: number;
  error: string | null;
  /** The provider's estimate at the newest block in sat/vB, or else 1 */
  fee_rate: string;
  final_block_number: number;
  /** Coins from earlier blocks are missing until a rescan */
  first_block_number: number;
  /** The part of `reserved` that is frozen */
  frozen: string;
  /** The most that a new transfer can pay one recipient at `fee_rate` */
  largest_payment: string;
  network: string;
  /** The coins that are not P2WPKH, which only a PSBT can spend */
  other_types: string;
  /** The coins that are not final yet */
  pending: string;
  /** The part of `reserved` that unmined transfers will give back */
  pending_change: string;
  rescan: BitcoinRescan | null;
  /** The coins of open transfers and of uploaded PSBTs, and frozen coins */
  reserved: string;
  /** When the scan last caught up with the provider */
  scanned_timestamp: number | null;
};

export type BitcoinTotals = {
  data: Array<BitcoinTotal>;
};

export type BitcoinTransfer = {
  /** The sum of the outputs, in BTC. For `all`, it falls if a speed-up is mined. */
  amount: string;
  /** The coin that all attempts spend, as TXID:POSITION */
  anchor: string;
  asset: string;
  attempts: Array<BitcoinTransferAttempt>;
  block_hash: string | null;
  /** The block that spent the anchor */
  block_number: number | null;
  /** For `all`, the spendable coins that did not fit into the transaction */
  coins_left: number;
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  external_id: string | null;
  /** A decimal number in BTC, such as "0.5" */
  fee_paid: string | null;
  /** After a restore, it waits until you repeat its creation or cancel it */
  held: boolean;
  kind: "payment" | "all" | "consolidation";
  /** Unix milliseconds */
  mined_timestamp: number | null;
  network: string;
  /** The state that it gets when the block that spent its anchor is final */
  outcome: string | null;
  outputs: Array<BitcoinOutput>;
  /** The other transaction that spent the anchor */
  replaced_by_hash: string | null;
  state: "AwaitingApproval"
    | "Signed"
    | "Broadcast"
    | "Mined"
    | "Confirmed"
    | "Reverted"
    | "Replaced"
    | "Cancelled";
  state_reason: string;
  /** The recipient, if there is only one output */
  to: string | null;
  transaction_hash: string | null;
  transfer_id: string;
  /** The Sign request of the original transaction */
  tss_request_id: string;
  /** Unix milliseconds */
  updated_timestamp: number;
  vault_id: string;
  /** Increases with every change */
  version: number;
};

/** One transaction that spends the transfer's anchor: the original, a speed-up or a cancellation. */
export type BitcoinTransferAttempt = {
  /** Unix milliseconds */
  broadcast_timestamp: number | null;
  cancels: boolean;
  /** A decimal number in BTC, such as "0.5" */
  fee: string;
  /** In satoshis per virtual byte */
  fee_rate: string;
  /** The raw transaction in hex, which anybody can broadcast; null in events and for tokens */
  signed_transaction: string | null;
  /** `void`: the request ended before signing began. `lost`: it failed during signing */
  state: "pending" | "signed" | "void" | "lost";
  transaction_hash: string | null;
  tss_request_id: string;
};

/** What a transfer would cost now. After a refusal, the fee is null. */
export type BitcoinTransferEstimate = {
  /** A decimal number in BTC, such as "0.5" */
  amount: string;
  /** For `all`, the spendable coins that did not fit into the transaction */
  coins_left: number;
  /** A decimal number in BTC, such as "0.5" */
  fee: string | null;
  /** In satoshis per virtual byte */
  fee_rate: string | null;
  refusal: TransferRefusal | null;
  /** The transfer that already has the external id */
  transfer_id: string | null;
};

export type BitcoinTransferPage = {
  data: Array<BitcoinTransfer>;
  pagination: Cursors;
};

export type BitcoinTransferReplacement = {
  /** In satoshis per virtual byte. The default is the provider's estimate for three blocks. The field is
   * required if there is no estimate, or one above 1,000, except on regtest. A rate that the provider's
   * mempool would refuse gets error 2006 with the lowest possible rate, which is 0.1 if the provider
   * does not describe its mempool. The provider's `maxfeerate` does not block an approved fee */
  fee_rate?: string | null;
  /** The highest fee, in BTC. It also limits a speed-up or cancellation that has no `max_fee` of its own */
  max_fee?: string | null;
  /** The least fee increase in percent; 25 by default */
  rise?: number | null;
  description?: string | null;
  /** That of the transfer, for rules with `requesters` */
  external_id?: string | null;
};

export type BroughtKeys = {
  node_id: string;
  keys: Array<{
    curve: "secp256k1" | "ed25519";
    root_key: string;
    chain_code: string;
  }>;
};

export type BulkChange = {
  bulk_change_id: string;
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  external_id: string;
  failed: number;
  items: Array<BulkItem>;
  open: number;
  /** `Incomplete` has ended with a failed item */
  state: "Open" | "Succeeded" | "Incomplete";
  succeeded: number;
  type: "CreateVaults"
    | "Refresh"
    | "Reshare"
    | "Recovery"
    | "PolicyChange"
    | "Erase"
    | "Offboarding";
};

export type BulkChangePage = {
  data: Array<BulkChangeSummary>;
  pagination: Cursors;
};

/** The same change in many vaults. The counts cover only the vaults that the client may read. */
export type BulkChangeSummary = {
  bulk_change_id: string;
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  external_id: string;
  failed: number;
  open: number;
  /** `Incomplete` has ended with a failed item */
  state: "Open" | "Succeeded" | "Incomplete";
  succeeded: number;
  type: "CreateVaults"
    | "Refresh"
    | "Reshare"
    | "Recovery"
    | "PolicyChange"
    | "Erase"
    | "Offboarding";
};

/** One request of a bulk change. An id is null until its object exists. */
export type BulkItem = {
  group_type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  key_share_holder_group_id: string | null;
  stage: number;
  state: "Planned"
    | "NotRequested"
    | "AwaitingApproval"
    | "Approved"
    | "Running"
    | "Succeeded"
    | "Failed"
    | "Rejected"
    | "Expired"
    | "Cancelled"
    | "Unsatisfiable";
  state_reason: string;
  tss_request_id: string | null;
  vault_id: string | null;
  vault_name: string;
};

export type Cancellation = {
  reason?: string | null;
};

/** The total over all watched addresses, with deposits and payments that are not final yet. */
export type ChainTotal = {
  assets: Array<AssetTotal>;
  /** The newest block that was scanned */
  block_number: number | null;
  chain_id: number;
  /** When all addresses were last compared with the chain. While it is null, money may be missing */
  checked_timestamp: number | null;
  error: string | null;
  /** The newest final block that was scanned */
  final_block_number: number | null;
  held_deposits: number;
  rescan: Rescan | null;
  /** Blocks whose traces have failed so far. Their payments from contracts may be missing */
  untraced_blocks: number;
};

export type CoboAddress = {
  address: string;
  chain_id: string;
  encoding?: string;
  path: string;
};

export type CoboAddressValidity = {
  validity: boolean;
};

export type CoboBitcoinEstimate = {
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
    included_utxos?: Array<string> | null;
    excluded_utxos?: Array<string> | null;
  };
  request_type: "Transfer";
  token_id: "BTC" | "TESTNET4_BTC" | "SIGNET_BTC" | "REGTEST_BTC";
  request_id?: string | null;
  fee_type?: "UTXO" | null;
  replaced_transaction_id?: string | null;
  destination?: {
    destination_type: "Address";
    utxo_outputs?: Array<{
      address: string;
      amount: string;
      memo?: "" | null;
    }> | null;
    account_output?: {
      address: string;
      amount: string;
      memo?: "" | null;
    } | null;
    change_output_type?: "Last" | null;
    force_internal?: false | null;
    force_external?: boolean | null;
  } | null;
};

export type CoboBitcoinReplacement = {
  request_id: string;
  fee: {
    fee_type: "UTXO";
    token_id: string;
    fee_rate?: string | null;
    max_fee_amount?: string | null;
  };
  description?: string | null;
  category_names?: Array<string> | null;
  source?: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
    included_utxos?: Array<string> | null;
    excluded_utxos?: Array<string> | null;
  } | null;
  auto_fuel?: "DisableAutoFuel" | null;
};

export type CoboBitcoinTransfer = {
  request_id: string;
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
    included_utxos?: Array<string> | null;
    excluded_utxos?: Array<string> | null;
  };
  token_id: "BTC" | "TESTNET4_BTC" | "SIGNET_BTC" | "REGTEST_BTC";
  destination: {
    destination_type: "Address";
    utxo_outputs?: Array<{
      address: string;
      amount: string;
      memo?: "" | null;
    }> | null;
    account_output?: {
      address: string;
      amount: string;
      memo?: "" | null;
    } | null;
    change_output_type?: "Last" | null;
    force_internal?: false | null;
    force_external?: boolean | null;
  };
  description?: string | null;
  category_names?: Array<string> | null;
  fee?: {
    fee_type: "UTXO";
    token_id: string;
    fee_rate?: string | null;
    max_fee_amount?: string | null;
  } | null;
  fee_level?: "Slow" | "Recommended" | "Fast" | null;
  transaction_process_type?: "AutoProcess" | null;
  auto_fuel?: "DisableAutoFuel" | null;
};

export type CoboCallEstimate = {
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
  };
  request_type: "ContractCall";
  chain_id: string;
  destination: {
    destination_type: "EVM_Contract";
    address: string;
    calldata: string;
    value?: string | null;
  };
  request_id?: string | null;
  fee_type?: "EVM_EIP_1559" | "EVM_Legacy" | null;
  replaced_transaction_id?: string | null;
};

export type CoboCallbackMessage = {
  /** Unix milliseconds */
  created_timestamp: number;
  data: CoboTransaction;
  id: string;
  request_id: string;
  result: string | null;
  status: "Approved" | "Denied" | "Failed";
  transaction_id: string;
  /** Unix milliseconds */
  updated_timestamp: number;
  url: string;
  wallet_id: string;
};

export type CoboChain = {
  caip2_chain_id: string;
  chain_id: string;
  require_memo: boolean;
  symbol: string;
};

export type CoboContractCall = {
  request_id: string;
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
  };
  chain_id: string;
  destination: {
    destination_type: "EVM_Contract";
    address: string;
    calldata: string;
    value?: string | null;
  };
  description?: string | null;
  category_names?: Array<string> | null;
  fee?: {
    fee_type: "EVM_EIP_1559" | "EVM_Legacy";
    token_id: string;
    gas_limit?: string | null;
    gas_price?: string | null;
    max_fee_per_gas?: string | null;
    max_priority_fee_per_gas?: string | null;
  } | null;
  fee_level?: "Slow" | "Recommended" | "Fast" | null;
  transaction_process_type?: "AutoProcess" | null;
  auto_fuel?: "DisableAutoFuel" | null;
};

export type CoboFeeEstimate = {
  /** The fields depend on the type, as in Cobo's API */
  fast: Record<string, unknown>;
  fee_type: string;
  /** The fields depend on the type, as in Cobo's API */
  recommended: Record<string, unknown>;
  /** The fields depend on the type, as in Cobo's API */
  slow: Record<string, unknown>;
  token_id: string;
};

export type CoboMessage = {
  request_id: string;
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
  };
  chain_id: string;
  destination: {
    destination_type: "EVM_EIP_191_Signature" | "EVM_EIP_712_Signature";
    message?: string | null;
    structured_data?: Record<string, unknown> | null;
  };
  description?: string | null;
  category_names?: Array<string> | null;
};

export type CoboNewAddresses = {
  chain_id: string;
  count?: number | null;
  encoding?: "ENCODING_DEFAULT" | "ENCODING_BECH32" | null;
};

export type CoboNewWallet = {
  wallet_type: "MPC";
  wallet_subtype: "Org-Controlled";
  name: string;
  vault_id: string;
  enable_auto_sweep?: false | null;
};

export type CoboReplacement = {
  request_id: string;
  fee: {
    fee_type: "EVM_EIP_1559" | "EVM_Legacy";
    token_id: string;
    gas_limit?: string | null;
    gas_price?: string | null;
    max_fee_per_gas?: string | null;
    max_priority_fee_per_gas?: string | null;
  };
  description?: string | null;
  category_names?: Array<string> | null;
  source?: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
  } | null;
  auto_fuel?: "DisableAutoFuel" | null;
};

export type CoboSubmission = {
  request_id: string;
  status: "Submitted"
    | "PendingScreening"
    | "PendingAuthorization"
    | "PendingSignature"
    | "Broadcasting"
    | "Confirming"
    | "Pending"
    | "Completed"
    | "Failed"
    | "Rejected";
  transaction_id: string;
};

export type CoboToken = {
  can_deposit: boolean;
  can_withdraw: boolean;
  chain_id: string;
  decimal: number;
  fee_token_id: string;
  symbol: string;
  token_address: string | null;
  token_id: string;
};

export type CoboTokenBalance = {
  /** The amounts total, available, pending, locked and frozen */
  balance: Record<string, string>;
  token_id: string;
};

export type CoboTransaction = {
  block_info?: Record<string, number | string>;
  category?: Array<string>;
  chain_id: string;
  cobo_category?: Array<string>;
  cobo_id: string;
  /** Unix milliseconds */
  created_timestamp: number;
  /** Credit once for each id, when this is true and the status is `Completed` */
  creditable: boolean;
  description?: string;
  /** The fields depend on the type, as in Cobo's API */
  destination: Record<string, unknown>;
  failed_reason?: string;
  /** The fields depend on the type, as in Cobo's API */
  fee?: Record<string, unknown>;
  /** After a restore, it waits until you repeat or cancel its order */
  held?: boolean;
  initiator_type: string;
  /** As in a deposit of the native API */
  not_creditable_reason?: string;
  raw_tx_info?: Record<string, number>;
  /** The fields depend on the type, as in Cobo's API */
  replacement?: Record<string, unknown>;
  request_id?: string;
  /** The fields depend on the type, as in Cobo's API */
  result?: Record<string, unknown>;
  /** The fields depend on the type, as in Cobo's API */
  source: Record<string, unknown>;
  /** Quorate's explanation of any status */
  state_reason?: string;
  status: "Submitted"
    | "PendingScreening"
    | "PendingAuthorization"
    | "PendingSignature"
    | "Broadcasting"
    | "Confirming"
    | "Pending"
    | "Completed"
    | "Failed"
    | "Rejected";
  sub_status?: string;
  token_id?: string;
  transaction_hash?: string;
  transaction_id: string;
  type: "Deposit" | "Withdrawal" | "ContractCall" | "MessageSign";
  /** Unix milliseconds */
  updated_timestamp: number;
  waits_for?: TransferDelay;
  wallet_id: string;
};

export type CoboTransfer = {
  request_id: string;
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
  };
  token_id: string;
  destination: {
    destination_type: "Address";
    account_output: {
      address: string;
      amount: string;
      memo?: "" | null;
    };
    utxo_outputs?: Array<string> | null;
    force_internal?: false | null;
    force_external?: boolean | null;
  };
  description?: string | null;
  category_names?: Array<string> | null;
  fee?: {
    fee_type: "EVM_EIP_1559" | "EVM_Legacy";
    token_id: string;
    gas_limit?: string | null;
    gas_price?: string | null;
    max_fee_per_gas?: string | null;
    max_priority_fee_per_gas?: string | null;
  } | null;
  fee_level?: "Slow" | "Recommended" | "Fast" | null;
  transaction_process_type?: "AutoProcess" | null;
  auto_fuel?: "DisableAutoFuel" | null;
};

export type CoboTransferEstimate = {
  source: {
    source_type: "Org-Controlled";
    wallet_id: string;
    address?: string | null;
    mpc_used_key_share_holder_group?: {
      used_key_share_holder_group_id: string;
    } | null;
  };
  request_type: "Transfer";
  token_id: string;
  request_id?: string | null;
  fee_type?: "EVM_EIP_1559" | "EVM_Legacy" | null;
  replaced_transaction_id?: string | null;
  destination?: {
    destination_type: "Address";
    account_output: {
      address: string;
      amount: string;
      memo?: "" | null;
    };
    utxo_outputs?: Array<string> | null;
    force_internal?: false | null;
    force_external?: boolean | null;
  } | null;
};

export type CoboWallet = {
  name: string;
  org_id: string;
  vault_id: string;
  vault_name: string;
  wallet_id: string;
  wallet_subtype: string;
  wallet_type: string;
};

export type Comment = {
  comment_id: string;
  text: string;
  /** Unix milliseconds */
  time: number;
};

export type ConflictingMessages = {
  /** Base64 */
  first: string;
  kind: "equivocation" | "split_view";
  meaning: string;
  /** Unix milliseconds */
  received_timestamp: number;
  reporter: string | null;
  round: number;
  /** Base64 */
  second: string;
  sender: number;
  session_id: string;
};

export type Cursors = {
  /** The cursor of the next page; empty if there is none */
  after: string;
  /** The cursor of the previous page; empty if there is none */
  before: string;
};

export type DeletedRates = {
  deleted: number;
};

export type Deposit = {
  address_index: number;
  address_label: string;
  /** A decimal number in whole units of the asset, such as "12.5" */
  amount: string;
  /** The amount as the chain counts it, as a decimal integer */
  amount_base_units: string;
  /** The symbol; null for a coin that the address book does not name */
  asset: string | null;
  block_hash: string;
  block_number: number;
  chain_id: number;
  /** Unix milliseconds */
  created_timestamp: number;
  /** Credit once for each id, when this is true and the state is `Confirmed` */
  creditable: boolean;
  /** The decimals with which `amount` was computed */
  decimals: number;
  /** It stays the same through reorgs, rescans and restores */
  deposit_id: string;
  /** Your id of the address; null if it was not allocated */
  external_id: string | null;
  /** Anybody can send, so never use this address as a recipient */
  from: string;
  /** Why a final deposit stays `Mined`. `balance_too_low`: the deposits between two balances add up to
   * more than arrived, so all of them are held. `not_in_final_block`: the provider no longer reported
   * the payment when its block was final. `wrong_decimals`: the token's decimals differ from the address
   * book. `unreadable`: the block, the balance or the decimals cannot be read, receipts do not match
   * their header, or more arrived than was reported and the trace is gone. `adjusted`: it was found
   * after an adjustment that may include it. `unknown_transfer`: the vault paid it, and a restore may
   * have lost that transfer, which could be gas */
  hold_reason: string | null;
  /** The sender is a watched address of the same vault */
  internal: boolean;
  /** The deposit's transfer is known, and is gas */
  is_gas: boolean;
  /** Unix milliseconds */
  mined_timestamp: number;
  /** One of gas, own_address, unknown_transfer */
  not_creditable_reason: string | null;
  /** 0 for the transaction's value, or n for its nth other payment of this asset to `to` */
  position: number;
  /** A warning of address poisoning: the known address that begins and ends like the sender. Known are
   * the address book, the watched addresses, and the recipients of the last 1,000 transfers */
  resembles: string | null;
  /** The administrator who confirmed or voided a held deposit */
  settled_by: string | null;
  /** `Confirmed` and `Voided` are final */
  state: "Mined" | "Confirmed" | "Reorged" | "Voided";
  to: string;
  token_contract: string | null;
  transaction_hash: string;
  /** The vault's transfer that made an internal deposit */
  transfer_id: string | null;
  /** Unix milliseconds */
  updated_timestamp: number;
  vault_id: string;
  /** Increases with every change */
  version: number;
};

export type DepositPage = {
  data: Array<Deposit>;
  pagination: Cursors;
};

export type DerivedAddress = {
  address: string;
  path: string;
};

export type EnrolmentCode = {
  /** Unix milliseconds */
  expires_timestamp: number;
  /** The owner of the node */
  member_id: string | null;
  name: string;
  /** The node that has used the code */
  tss_node_id: string | null;
};

export type ErasureProgress = {
  epoch: number;
  erased: number;
  key_share_holder_group_id: string;
  not_erased: Array<string>;
  participants: number;
  worthless: boolean;
  /** The number of shares that must be erased to make the others unusable */
  worthless_after: number;
};

export type Error = {
  error_code: number;
  /** Identifies the error in the coordinator's log */
  error_id: string;
  error_message: string;
  /** The path of the invalid input */
  field?: string;
};

export type Evidence = {
  evidence: Array<ConflictingMessages>;
};

export type Explanation = {
  advice: Array<AdviceStep>;
  /** Other groups in which a replaced node holds shares */
  also_holds: Array<NodeMembership>;
  attempt: number;
  erasure: Array<ErasureProgress>;
  /** The number of pairs of conflicting signed messages */
  evidence: number;
  /** Unix milliseconds */
  expires_timestamp: number;
  /** Warnings about people who have lost their permissions (`approver_disabled`, `approver_demoted`,
   * `approver_passkey_removed`, `requester_disabled`, `requester_key_revoked`), about a `replaced_node`
   * in a new group, and about consequences (`cannot_pay`, `cannot_unfreeze`, `cannot_replace_holder`,
   * `no_ecdsa`) */
  flags: Array<Notice>;
  /** What to do next */
  next: string;
  /** For a failed request: what another attempt would do */
  retry: RetryPlan | null;
  state: "AwaitingApproval"
    | "Approved"
    | "Running"
    | "Succeeded"
    | "Failed"
    | "Rejected"
    | "Expired"
    | "Cancelled"
    | "Unsatisfiable";
  state_reason: string;
  summary: string;
  tss_request_id: string;
  type: "KeyGen"
    | "KeyGenFromKeyGroup"
    | "Recovery"
    | "Refresh"
    | "Reshare"
    | "Sign"
    | "Import"
    | "Export"
    | "RoleChange"
    | "PolicyChange"
    | "Erase";
  /** The codes include `approval_missing`, `signature_missing` (from a node or a passkey), `obstacle`,
   * `decide_on_node` (no confirmation code can approve), `external_id_vetoed`, `outdated_rules`,
   * `node_offline`, `node_refused`, `software_too_old`, `node_full`, `queued`, `vault_busy`,
   * `database_behind`, `stalled_ceremony`, `round`, `certificate`, `failed` and `erasure` */
  waiting_for: Array<WaitReason>;
};

export type ExportPackage = {
  /** Base64 */
  certificate: string;
  intent: string;
  messages: Array<string>;
};

export type FirstPolicy = {
  creators?: {
    KeyGen?: Array<"admin" | "operator" | "approver" | "robot">;
    KeyGenFromKeyGroup?: Array<"admin" | "operator" | "approver" | "robot">;
    Recovery?: Array<"admin" | "operator" | "approver" | "robot">;
    Refresh?: Array<"admin" | "operator" | "approver" | "robot">;
    Reshare?: Array<"admin" | "operator" | "approver" | "robot">;
    Import?: Array<"admin" | "operator" | "approver" | "robot">;
    Sign?: Array<"admin" | "operator" | "approver" | "robot">;
    Export?: Array<"admin" | "operator" | "approver" | "robot">;
    RoleChange?: Array<"admin" | "operator" | "approver" | "robot">;
    PolicyChange?: Array<"admin" | "operator" | "approver" | "robot">;
    Erase?: Array<"admin" | "operator" | "approver" | "robot">;
  } | null;
  request_lifetime?: number | null;
  required_approvals?: number | null;
  export_approvals?: number | null;
  erase_grace?: number | null;
  erase_after_backup?: boolean | null;
  requester_votes?: boolean | null;
  shared_nodes?: boolean | null;
  book?: {
    payees?: Array<{
      name: string;
      /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
      chain: string;
      address: string;
      /** The memo or tag that each payment to the recipient needs, on Solana, Tron or Cosmos */
      memo?: string | null;
    }> | null;
    tokens?: Array<{
      /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
      chain: string;
      contract: string;
      symbol: string;
      decimals: number;
    }> | null;
    contracts?: Array<{
      name: string;
      /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
      chain: string;
      address: string;
      /** An ERC-7730 descriptor, a JSON ABI, or the hash of a descriptor of this vault */
      descriptor?: unknown | null;
      /** The symbol of an ERC-4626 contract's underlying token */
      asset?: string | null;
      /** Instead of `descriptor`: several descriptors and the files that they include, as JSON or as text, by
       * file name */
      files?: Record<string, unknown> | null;
    }> | null;
  } | null;
  spending?: Array<{
    above: Record<string, string>;
    /** Holders of the group that signs; optional beside `outside_approvals` */
    approvals?: number | null;
    /** Main holders and `approvers` outside the group that signs */
    outside_approvals?: number | null;
  }> | null;
  calls?: Array<{
    contract: string;
    function: string;
    arguments?: Record<string, unknown> | null;
    payable?: boolean | null;
    suffix?: boolean | null;
  }> | null;
  approvers?: Array<{
    /** The id of a member who has a passkey */
    id: string;
    /** The name that nodes show. The default is the member's name */
    name?: string | null;
    /** The default is the member's four newest passkeys */
    credentials?: Array<Record<string, unknown>> | null;
  }> | null;
};

export type GroupBackups = {
  epoch: number;
  key_share_holder_group_id: string;
  key_share_holders: Array<HolderBackup>;
  /** Whether at least `threshold` current shares are in backups */
  recoverable: boolean;
  threshold: number;
};

export type GroupDeletion = {
  submitted: boolean;
  warning?: string;
};

/** Another group in which a replaced node is a holder. */
export type GroupMembership = {
  advice: string;
  key_share_holder_group_id: string;
  participants: number;
  retired: boolean;
  status: "Valid" | "Changed";
  threshold: number;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
  vault_name: string;
};

export type GroupPromotion = {
  /** Unix milliseconds */
  created_timestamp: number;
  epoch: number;
  key_share_holder_group_id: string;
  key_share_holders: Array<KeyShareHolder>;
  manifest_hash: string;
  /** Unix milliseconds */
  next_refresh_timestamp: number | null;
  participants: number;
  /** The id of the RoleChange request. The group is unchanged until the holders approve it */
  pending_request_id: string;
  /** Null if no Refresh is scheduled */
  refresh_every_days: number | null;
  retired: boolean;
  status: "New" | "Valid" | "Unavailable";
  threshold: number;
  /** Absent while the group is new */
  tss_key_share_groups?: Array<TSSKeyShareGroup>;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
};

export type GroupStatus = {
  /** Unix milliseconds */
  created_timestamp: number;
  epoch: number;
  key_share_holder_group_id: string;
  key_share_holders: Array<KeyShareHolder>;
  manifest_hash: string;
  /** Unix milliseconds */
  next_refresh_timestamp: number | null;
  participants: number;
  /** Null if no Refresh is scheduled */
  refresh_every_days: number | null;
  retired: boolean;
  /** When the group's current shares were made */
  shares_timestamp: number | null;
  status: "New" | "Valid" | "Unavailable";
  threshold: number;
  /** Absent while the group is new */
  tss_key_share_groups?: Array<TSSKeyShareGroup>;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
  vault_name: string;
};

export type GroupStatusPage = {
  data: Array<GroupStatus>;
  pagination: Cursors;
};

export type HolderAbilities = {
  can: Array<"submit" | "vote" | "object" | "watch">;
  name: string;
  tss_node_id: string;
};

export type HolderBackup = {
  /** Unix milliseconds */
  backup_timestamp: number | null;
  drill_overdue: boolean;
  /** When the node last passed a restore test */
  drill_timestamp: number | null;
  name: string;
  tss_node_id: string;
};

export type HolderDecision = {
  decision: "approve" | "reject" | "withdraw";
  /** Why the approval should be reviewed; usually empty */
  flag: string;
  kind: "node" | "passkey";
  name: string;
  reason: string;
  /** Unix milliseconds */
  received_timestamp: number;
  /** A signed document of the node protocol */
  signed: Record<string, unknown>;
  tss_node_id: string;
};

export type HolderObjection = {
  /** Unix milliseconds */
  created_timestamp: number;
  name: string;
  reason: string;
  tss_node_id: string;
};

export type HolderReplacement = {
  also_holds: Array<GroupMembership>;
  /** Unix milliseconds */
  created_timestamp: number;
  epoch: number;
  key_share_holder_group_id: string;
  key_share_holders: Array<KeyShareHolder>;
  manifest_hash: string;
  /** Unix milliseconds */
  next_refresh_timestamp: number | null;
  participants: number;
  /** Null if no Refresh is scheduled */
  refresh_every_days: number | null;
  retired: boolean;
  status: "New" | "Valid" | "Unavailable";
  threshold: number;
  /** Absent while the group is new */
  tss_key_share_groups?: Array<TSSKeyShareGroup>;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
};

/** The documents that the offline verifier needs. */
export type IntentDossier = {
  approvals: Array<Record<string, unknown>>;
  /** The canonical texts of the policies' address books and of the descriptors that are used */
  attachments?: Array<string>;
  /** The canonical text of the intent */
  canonical: string;
  /** The final certificate in Base64; empty if there is none */
  certificate: string;
  /** The certificate chain of the intent's share sets and of `main_manifest`, oldest first */
  certificates: Array<string>;
  digest: string;
  /** A signed document of the node protocol */
  intent: Record<string, unknown>;
  /** The Main group's roster. Only for a payment that needs outside approvals */
  main_manifest?: string;
  manifest: string;
  new_policy: string;
  policy: string;
  /** The proof in Base64. Only for a successful Erase request */
  proof?: string;
  source_manifest: string;
};

export type KeyShareHolder = {
  name: string;
  online: boolean;
  replacement_tss_node_id: string | null;
  signer: boolean;
  status: "Valid" | "Changed";
  tss_node_id: string;
  /** `Cobo` for a service signer, `API` for any other node */
  type: "API" | "Cobo";
};

export type KeyShareHolderGroup = {
  /** Unix milliseconds */
  created_timestamp: number;
  epoch: number;
  key_share_holder_group_id: string;
  key_share_holders: Array<KeyShareHolder>;
  manifest_hash: string;
  /** Unix milliseconds */
  next_refresh_timestamp: number | null;
  participants: number;
  /** Null if no Refresh is scheduled */
  refresh_every_days: number | null;
  retired: boolean;
  status: "New" | "Valid" | "Unavailable";
  threshold: number;
  /** Absent while the group is new */
  tss_key_share_groups?: Array<TSSKeyShareGroup>;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
};

export type LeaverCredential = {
  id: string;
  kind: "api_key" | "read_token" | "rpc_key";
  name: string;
  /** If false, the member created it for another, and only `revoke` ends it */
  own: boolean;
};

/** A share that is in use, or a retired share for which enough other shares may be left. */
export type LeaverShare = {
  /** Unix milliseconds */
  backup_timestamp: number | null;
  epoch: number;
  group_type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  key_share_holder_group_id: string;
  /** The other nodes that still have a share of a retired set */
  not_erased: Array<string>;
  retired: boolean;
  tss_node_id: string;
  vault_id: string;
  vault_name: string;
};

export type ListedApiKey = {
  api_key_id: string;
  /** Always empty: Quorate has no API callbacks */
  callback_url: string;
  /** Unix milliseconds */
  created_timestamp: number;
  curve_type: "ED25519" | "SECP256K1";
  /** Unix milliseconds */
  expired_timestamp: number | null;
  key: string;
  /** Null for a service account */
  member_id: string | null;
  name: string;
  /** Unix milliseconds */
  revoked_timestamp: number | null;
  /** Always empty: Quorate uses `scopes` instead */
  role_scopes: Array<string>;
  scopes: Array<string>;
  /** Unix milliseconds */
  updated_timestamp: number;
  valid_ips: Array<string>;
  /** If this and `vault_labels` are empty, all vaults are covered */
  vault_ids: Array<string>;
  /** Each vault with one of these labels is covered too */
  vault_labels: Array<string>;
};

export type MadeKeyShareHolderGroup = {
  /** Unix milliseconds */
  created_timestamp: number;
  epoch: number;
  key_share_holder_group_id: string;
  key_share_holders: Array<KeyShareHolder>;
  manifest_hash: string;
  /** Unix milliseconds */
  next_refresh_timestamp: number | null;
  participants: number;
  /** Null if no Refresh is scheduled */
  refresh_every_days: number | null;
  retired: boolean;
  status: "New" | "Valid" | "Unavailable";
  threshold: number;
  /** Absent while the group is new */
  tss_key_share_groups?: Array<TSSKeyShareGroup>;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
  warnings: Array<string>;
};

export type Member = {
  /** Whether the member has a passkey or another way to log in */
  can_log_in: boolean;
  /** Unix milliseconds */
  created_timestamp: number;
  email: string;
  enabled: boolean;
  /** Null unless an invitation can be used */
  invitation_expires_timestamp: number | null;
  member_id: string;
  name: string;
  role: "admin" | "operator" | "approver" | "auditor";
  username: string;
  /** If this and `vault_labels` are empty, all vaults are covered */
  vault_ids: Array<string>;
  /** Each vault with one of these labels is covered too */
  vault_labels: Array<string>;
};

export type MemberAbilities = {
  /** `submit` means that the member could get such a request approved */
  can: Array<"submit" | "vote" | "object" | "watch">;
  member_id: string;
  name: string;
};

export type MissingApprover = {
  name: string;
  /** For an approver whom the vault policy lists, this is the member's id */
  tss_node_id: string;
};

export type NewAddress = {
  /** Your id. It gets one address in a vault */
  external_id: string;
  label?: string | null;
};

export type NewBitcoinAddress = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  /** Your id. It gets one address in a vault */
  external_id: string;
  label?: string | null;
};

export type NewBitcoinCoinFreeze = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  /** The coin, as TXID:POSITION */
  outpoint: string;
  reason?: string | null;
};

export type NewBitcoinRescan = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  from_block: number;
};

export type NewBitcoinTransfer = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  /** Your id of the payment. It pays once in a vault */
  external_id: string;
  to?: string | null;
  /** In BTC, such as "0.5", and at least 0.00000546. "all" is the 64 largest spendable coins less the
   * fee, without coins that are worth less than their fee or are on the recipient's address. Each
   * further open transfer of "all" takes one coin less, so that equal coins do not look like a double
   * payment */
  amount?: string | null;
  /** In place of `to` and `amount`. The outputs' ids may have 20,000 characters in all. An id that
   * another transfer has is error 2040, even if that transfer was cancelled */
  outputs?: Array<{
    to: string;
    /** In BTC, such as "0.5" */
    amount: string;
    /** Your id of the payment. It pays once in a vault */
    external_id?: string | null;
  }> | null;
  /** In place of `to` and `amount`: merge the smallest coins, up to 64 by default. Coins that are worth
   * over ten times their median are left out. With wallets of Cobo's API, it stays within the wallet, or
   * the rest of the vault, that has the most coins */
  consolidate?: {
    /** If the rate in sat/vB is above this, the order gets error 2029 and uses no id. It does not limit a
     * speed-up */
    max_fee_rate: string;
    max_coins?: number | null;
  } | null;
  asset?: "BTC" | null;
  /** In satoshis per virtual byte. The default is the provider's estimate for three blocks. The field is
   * required if there is no estimate, or one above 1,000, except on regtest. A rate that the provider's
   * mempool would refuse gets error 2006 with the lowest possible rate, which is 0.1 if the provider
   * does not describe its mempool. The provider's `maxfeerate` does not block an approved fee */
  fee_rate?: string | null;
  /** The highest fee, in BTC. It also limits a speed-up or cancellation that has no `max_fee` of its own */
  max_fee?: string | null;
  description?: string | null;
  /** The Signing group, if the vault has several */
  target_group_id?: string | null;
};

export type NewBitcoinTransferEstimate = {
  network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  /** Your id of the payment. It pays once in a vault */
  external_id?: string | null;
  to?: string | null;
  /** In BTC, such as "0.5", and at least 0.00000546. "all" is the 64 largest spendable coins less the
   * fee, without coins that are worth less than their fee or are on the recipient's address. Each
   * further open transfer of "all" takes one coin less, so that equal coins do not look like a double
   * payment */
  amount?: string | null;
  /** In place of `to` and `amount`. The outputs' ids may have 20,000 characters in all. An id that
   * another transfer has is error 2040, even if that transfer was cancelled */
  outputs?: Array<{
    to: string;
    /** In BTC, such as "0.5" */
    amount: string;
    /** Your id of the payment. It pays once in a vault */
    external_id?: string | null;
  }> | null;
  /** In place of `to` and `amount`: merge the smallest coins, up to 64 by default. Coins that are worth
   * over ten times their median are left out. With wallets of Cobo's API, it stays within the wallet, or
   * the rest of the vault, that has the most coins */
  consolidate?: {
    /** If the rate in sat/vB is above this, the order gets error 2029 and uses no id. It does not limit a
     * speed-up */
    max_fee_rate: string;
    max_coins?: number | null;
  } | null;
  asset?: "BTC" | null;
  /** In satoshis per virtual byte. The default is the provider's estimate for three blocks. The field is
   * required if there is no estimate, or one above 1,000, except on regtest. A rate that the provider's
   * mempool would refuse gets error 2006 with the lowest possible rate, which is 0.1 if the provider
   * does not describe its mempool. The provider's `maxfeerate` does not block an approved fee */
  fee_rate?: string | null;
  /** The highest fee, in BTC. It also limits a speed-up or cancellation that has no `max_fee` of its own */
  max_fee?: string | null;
  description?: string | null;
  /** The Signing group, if the vault has several */
  target_group_id?: string | null;
};

export type NewBulkChange = {
  type: "CreateVaults" | "Refresh" | "Reshare" | "Recovery" | "PolicyChange" | "Erase";
  external_id: string;
  description?: string | null;
  names?: Array<string> | null;
  main?: {
    tss_node_ids: Array<string>;
    threshold: number;
  } | null;
  signing?: {
    tss_node_ids: Array<string>;
    threshold: number;
  } | null;
  recovery?: {
    tss_node_ids: Array<string>;
    threshold: number;
  } | null;
  labels?: Array<string> | null;
  vault_labels?: Array<string> | null;
  vault_ids?: Array<string> | null;
  group_type?: "MainGroup" | "SigningGroup" | "RecoveryGroup" | null;
  replacements?: Array<{
    tss_node_id: string;
    new_tss_node_id: string;
  }> | null;
  tss_node_ids?: Array<string> | null;
  threshold?: number | null;
  accept_overlap?: boolean | null;
  policy?: {
    creators?: {
      KeyGen?: Array<"admin" | "operator" | "approver" | "robot">;
      KeyGenFromKeyGroup?: Array<"admin" | "operator" | "approver" | "robot">;
      Recovery?: Array<"admin" | "operator" | "approver" | "robot">;
      Refresh?: Array<"admin" | "operator" | "approver" | "robot">;
      Reshare?: Array<"admin" | "operator" | "approver" | "robot">;
      Import?: Array<"admin" | "operator" | "approver" | "robot">;
      Sign?: Array<"admin" | "operator" | "approver" | "robot">;
      Export?: Array<"admin" | "operator" | "approver" | "robot">;
      RoleChange?: Array<"admin" | "operator" | "approver" | "robot">;
      PolicyChange?: Array<"admin" | "operator" | "approver" | "robot">;
      Erase?: Array<"admin" | "operator" | "approver" | "robot">;
    } | null;
    request_lifetime?: number | null;
    required_approvals?: number | null;
    export_approvals?: number | null;
    erase_grace?: number | null;
    erase_after_backup?: boolean | null;
    requester_votes?: boolean | null;
    shared_nodes?: boolean | null;
    book?: {
      payees?: Array<{
        name: string;
        /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
        chain: string;
        address: string;
        /** The memo or tag that each payment to the recipient needs, on Solana, Tron or Cosmos */
        memo?: string | null;
      }> | null;
      tokens?: Array<{
        /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
        chain: string;
        contract: string;
        symbol: string;
        decimals: number;
      }> | null;
      contracts?: Array<{
        name: string;
        /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
        chain: string;
        address: string;
        /** An ERC-7730 descriptor, a JSON ABI, or the hash of a descriptor of this vault */
        descriptor?: unknown | null;
        /** The symbol of an ERC-4626 contract's underlying token */
        asset?: string | null;
        /** Instead of `descriptor`: several descriptors and the files that they include, as JSON or as text, by
         * file name */
        files?: Record<string, unknown> | null;
      }> | null;
    } | null;
    spending?: Array<{
      above: Record<string, string>;
      /** Holders of the group that signs; optional beside `outside_approvals` */
      approvals?: number | null;
      /** Main holders and `approvers` outside the group that signs */
      outside_approvals?: number | null;
    }> | null;
    calls?: Array<{
      contract: string;
      function: string;
      arguments?: Record<string, unknown> | null;
      payable?: boolean | null;
      suffix?: boolean | null;
    }> | null;
    approvers?: Array<{
      /** The id of a member who has a passkey */
      id: string;
      /** The name that nodes show. The default is the member's name */
      name?: string | null;
      /** The default is the member's four newest passkeys */
      credentials?: Array<Record<string, unknown>> | null;
    }> | null;
  } | null;
};

export type NewBulkChangeResult = {
  bulk_change_id: string;
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  external_id: string;
  failed: number;
  items: Array<BulkItem>;
  open: number;
  /** `Incomplete` has ended with a failed item */
  state: "Open" | "Succeeded" | "Incomplete";
  succeeded: number;
  type: "CreateVaults"
    | "Refresh"
    | "Reshare"
    | "Recovery"
    | "PolicyChange"
    | "Erase"
    | "Offboarding";
  warnings: Array<string>;
};

export type NewComment = {
  text: string;
};

export type NewKeyShareHolderGroup = {
  key_share_holder_group_type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  participants: number;
  threshold: number;
  key_share_holders: Array<{
    tss_node_id?: string | null;
    name?: string | null;
    type?: string | null;
    signer?: boolean | null;
  }>;
};

export type NewOffboarding = {
  replacements?: Array<{
    tss_node_id: string;
    new_tss_node_id: string;
  }> | null;
  /** The ids of `credentials` that were created for others */
  revoke?: Array<string> | null;
};

export type NewProject = {
  name: string;
  participants: number;
  threshold: number;
};

export type NewRates = {
  rates: Array<{
    date: string;
    asset: string;
    currency: string;
    rate: string;
  }>;
};

export type NewRequest = {
  type: "KeyGen"
    | "KeyGenFromKeyGroup"
    | "Recovery"
    | "Refresh"
    | "Reshare"
    | "Sign"
    | "Import"
    | "Export"
    | "RoleChange"
    | "PolicyChange"
    | "Erase";
  /** Optional for a PolicyChange or Export, and for a Sign if only one group can sign */
  target_group_id?: string | null;
  /** The group that deals in a KeyGenFromKeyGroup or Recovery. To recover the MainGroup itself, one of
   * its holders must be `Changed`. If the MainGroup is lost, a RoleChange and `prove_history` take a
   * RecoveryGroup */
  source_group_id?: string | null;
  /** Exactly t holders, who alone vote and deal. It is refused if the policy requires more. By default,
   * all online holders are eligible, or all holders if too few are online. The service signer is
   * preferred, then holders with `signer`, then lower indexes */
  source_node_ids?: Array<string> | null;
  description?: string | null;
  /** Needed for a RecoveryGroup with at most one holder outside the MainGroup */
  accept_overlap?: boolean | null;
  history?: "proved" | null;
  /** The complete new list of holders in a Reshare, which also needs `threshold` */
  holders?: Array<{
    tss_node_id: string;
    name?: string | null;
    signer?: boolean | null;
  }> | null;
  threshold?: number | null;
  policy?: {
    creators?: {
      KeyGen?: Array<"admin" | "operator" | "approver" | "robot">;
      KeyGenFromKeyGroup?: Array<"admin" | "operator" | "approver" | "robot">;
      Recovery?: Array<"admin" | "operator" | "approver" | "robot">;
      Refresh?: Array<"admin" | "operator" | "approver" | "robot">;
      Reshare?: Array<"admin" | "operator" | "approver" | "robot">;
      Import?: Array<"admin" | "operator" | "approver" | "robot">;
      Sign?: Array<"admin" | "operator" | "approver" | "robot">;
      Export?: Array<"admin" | "operator" | "approver" | "robot">;
      RoleChange?: Array<"admin" | "operator" | "approver" | "robot">;
      PolicyChange?: Array<"admin" | "operator" | "approver" | "robot">;
      Erase?: Array<"admin" | "operator" | "approver" | "robot">;
    } | null;
    request_lifetime?: number | null;
    required_approvals?: number | null;
    export_approvals?: number | null;
    erase_grace?: number | null;
    erase_after_backup?: boolean | null;
    requester_votes?: boolean | null;
    shared_nodes?: boolean | null;
    book?: {
      payees?: Array<{
        name: string;
        /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
        chain: string;
        address: string;
        /** The memo or tag that each payment to the recipient needs, on Solana, Tron or Cosmos */
        memo?: string | null;
      }> | null;
      tokens?: Array<{
        /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
        chain: string;
        contract: string;
        symbol: string;
        decimals: number;
      }> | null;
      contracts?: Array<{
        name: string;
        /** `Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1` */
        chain: string;
        address: string;
        /** An ERC-7730 descriptor, a JSON ABI, or the hash of a descriptor of this vault */
        descriptor?: unknown | null;
        /** The symbol of an ERC-4626 contract's underlying token */
        asset?: string | null;
        /** Instead of `descriptor`: several descriptors and the files that they include, as JSON or as text, by
         * file name */
        files?: Record<string, unknown> | null;
      }> | null;
    } | null;
    spending?: Array<{
      above: Record<string, string>;
      /** Holders of the group that signs; optional beside `outside_approvals` */
      approvals?: number | null;
      /** Main holders and `approvers` outside the group that signs */
      outside_approvals?: number | null;
    }> | null;
    calls?: Array<{
      contract: string;
      function: string;
      arguments?: Record<string, unknown> | null;
      payable?: boolean | null;
      suffix?: boolean | null;
    }> | null;
    approvers?: Array<{
      /** The id of a member who has a passkey */
      id: string;
      /** The name that nodes show. The default is the member's name */
      name?: string | null;
      /** The default is the member's four newest passkeys */
      credentials?: Array<Record<string, unknown>> | null;
    }> | null;
  } | null;
  /** Makes a PolicyChange switch an older vault's history */
  prove_history?: boolean | null;
  /** What the old MainGroup becomes in a RoleChange */
  original_main?: "retired" | "signing" | null;
  sign?: Batch | Payloads | null;
  export?: Recipient | null;
  import?: BroughtKeys | null;
  /** Your own identifier for the payment. A node whose rules list `requesters` signs only one payment for
   * each identifier */
  external_id?: string | null;
};

export type NewRescan = {
  chain_id: number;
  from_block: number;
  to_block?: number | null;
};

export type NewSweep = {
  chain_id: number;
  /** The symbol of the chain's coin, or of a token in the address book. On a test network, `ETH` selects
   * the coin too, but responses, filters and limits call it `testETH`. Once the address book lists a
   * coin, use exactly that symbol, also in a repeated request */
  asset: string;
  /** One of the vault's first 100 addresses */
  to: string;
  /** Your id of the sweep. It runs once in a vault */
  external_id: string;
  senders?: Array<string> | null;
  /** The least amount to move from an address. Without `senders`, it selects every address from index 100
   * on whose recorded balance is that high, the highest balances first */
  min_amount?: string | null;
  /** The vault's address, with an index of 1 to 99, that pays the top-ups. Without it, addresses that
   * lack gas are skipped */
  gas_from?: string | null;
  /** The most that `gas_from` spends, in the coin */
  max_gas?: string | null;
  description?: string | null;
  /** The Signing group, if the vault has several */
  target_group_id?: string | null;
};

export type NewTSSRequest = {
  type: "KeyGen" | "KeyGenFromKeyGroup" | "Recovery";
  target_key_share_holder_group_id: string;
  source_key_share_holder_group?: {
    key_share_holder_group_id: string;
    /** Exactly t holders, who alone vote and deal. It is refused if the policy requires more. By default,
     * all online holders are eligible, or all holders if too few are online. The service signer is
     * preferred, then holders with `signer`, then lower indexes */
    tss_node_ids?: Array<string> | null;
  } | null;
  description?: string | null;
  /** Needed for a RecoveryGroup with at most one holder outside the MainGroup */
  accept_overlap?: boolean | null;
  history?: "proved" | null;
};

export type NewTransfer = {
  chain_id: number;
  from: string;
  to: string;
  /** The symbol of the chain's coin, or of a token in the address book. On a test network, `ETH` selects
   * the coin too, but responses, filters and limits call it `testETH`. Once the address book lists a
   * coin, use exactly that symbol, also in a repeated request */
  asset: string;
  /** Such as "12.5", or "all" for the whole balance less what is queued. For the chain's coin, "all" pays
   * the current gas price plus 25% in full, so that no dust stays. A remainder stays if you name a fee,
   * if the recipient runs code, and on rollups */
  amount: string;
  /** Your id of the payment. It pays once in a vault */
  external_id: string;
  description?: string | null;
  /** The Signing group, if the vault has several */
  target_group_id?: string | null;
  /** By default the next free nonce */
  nonce?: number | null;
  /** By default the estimate, and 250,000 without a provider. Above 21,000, 20% or 110,000 is added,
   * whichever is more, because a token transfer costs about 98,000 more under EIP-8037 if the recipient
   * empties their balance meanwhile. Under EIP-7825, the limit ends at 16,777,216: a higher value is
   * error 2006, and a transaction that needs more is error 2029. Higher caps, as on Polygon and
   * Arbitrum, are not checked */
  gas?: number | null;
  /** In wei. By default three times the base fee plus the priority fee, or the gas price plus 25% on a
   * chain without a base fee. The default is lowered to fit the nodes' default fee limit, but never
   * below the base fee plus the priority fee */
  max_fee_per_gas?: string | null;
  /** In wei. By default the provider's suggestion */
  max_priority_fee_per_gas?: string | null;
  /** The coin is gas for `to`, so its deposit is not creditable. `to` must be another watched address of
   * the vault, up to index 999,999. A repeated request must state the same */
  is_gas?: boolean | null;
};

export type NewTransferBatch = {
  chain_id: number;
  from: string;
  transfers: Array<{
    to: string;
    /** The symbol of the chain's coin, or of a token in the address book. On a test network, `ETH` selects
     * the coin too, but responses, filters and limits call it `testETH`. Once the address book lists a
     * coin, use exactly that symbol, also in a repeated request */
    asset: string;
    /** Such as "12.5" */
    amount: string;
    /** Your id of the payment. It pays once in a vault */
    external_id: string;
    description?: string | null;
  }>;
  description?: string | null;
  /** The Signing group, if the vault has several */
  target_group_id?: string | null;
};

export type NewTransferEstimate = {
  chain_id: number;
  from: string;
  to: string;
  /** The symbol of the chain's coin, or of a token in the address book. On a test network, `ETH` selects
   * the coin too, but responses, filters and limits call it `testETH`. Once the address book lists a
   * coin, use exactly that symbol, also in a repeated request */
  asset: string;
  /** Such as "12.5", or "all" for the whole balance less what is queued. For the chain's coin, "all" pays
   * the current gas price plus 25% in full, so that no dust stays. A remainder stays if you name a fee,
   * if the recipient runs code, and on rollups */
  amount: string;
  /** Your id of the payment. It pays once in a vault */
  external_id?: string | null;
  description?: string | null;
  /** The Signing group, if the vault has several */
  target_group_id?: string | null;
  /** By default the next free nonce */
  nonce?: number | null;
  /** By default the estimate, and 250,000 without a provider. Above 21,000, 20% or 110,000 is added,
   * whichever is more, because a token transfer costs about 98,000 more under EIP-8037 if the recipient
   * empties their balance meanwhile. Under EIP-7825, the limit ends at 16,777,216: a higher value is
   * error 2006, and a transaction that needs more is error 2029. Higher caps, as on Polygon and
   * Arbitrum, are not checked */
  gas?: number | null;
  /** In wei. By default three times the base fee plus the priority fee, or the gas price plus 25% on a
   * chain without a base fee. The default is lowered to fit the nodes' default fee limit, but never
   * below the base fee plus the priority fee */
  max_fee_per_gas?: string | null;
  /** In wei. By default the provider's suggestion */
  max_priority_fee_per_gas?: string | null;
  /** The coin is gas for `to`, so its deposit is not creditable. `to` must be another watched address of
   * the vault, up to index 999,999. A repeated request must state the same */
  is_gas?: boolean | null;
};

export type NewVault = {
  name: string;
  vault_type: "Org-Controlled" | "User-Controlled";
  project_id?: string | null;
};

export type NewWebhookEndpoint = {
  url: string;
  subscribed_events: Array<"wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged"
    | "*"
    | "mpc_vaults.*"
    | "quorate.*"
    | "quorate.approval.*"
    | "quorate.balance.*"
    | "quorate.bitcoin_deposit.*"
    | "quorate.bitcoin_transfer.*"
    | "quorate.comment.*"
    | "quorate.deposit.*"
    | "quorate.group.*"
    | "quorate.node.*"
    | "quorate.payment.*"
    | "quorate.reminder.*"
    | "quorate.share_set.*"
    | "quorate.transfer.*"
    | "quorate.tss_request.*"
    | "quorate.vault.*"
    | "quorate.wallet.*"
    | "quorate.webhook_endpoint.*"
    | "wallets.*"
    | "wallets.mpc.*"
    | "wallets.mpc.tss_request.*"
    | "wallets.transaction.*">;
  description?: string | null;
  /** It cannot be changed later. A chat message has users' text as one code span of up to 300 characters,
   * in which the characters of mentions, links and markup are replaced */
  format?: "json" | "chat" | null;
  /** Quorate's own headers, and those that control the connection or a proxy, are refused. The values are
   * shown as `[secret]`, also where your response repeats one */
  headers?: Record<string, string> | null;
  vault_ids?: Array<string> | null;
  vault_labels?: Array<string> | null;
  /** Lifts a limit. Empty lists alone never grant all vaults */
  all_vaults?: boolean | null;
};

/** A node's report that it refuses ECDSA signing with another holder, until the group has new shares. */
export type NodeBan = {
  banned_node_id: string;
  key_share_holder_group_id: string;
  tss_node_id: string;
};

export type NodeMembership = {
  advice: string;
  key_share_holder_group_id: string;
  participants: number;
  retired: boolean;
  status: "Valid" | "Changed";
  threshold: number;
  tss_node_id: string;
  type: "MainGroup" | "SigningGroup" | "RecoveryGroup";
  vault_id: string;
  vault_name: string;
};

export type NodeRefusal = {
  code: string;
  message: string;
  name: string;
  /** Unix milliseconds */
  received_timestamp: number;
  tss_node_id: string;
};

/** A signer node. The counts cover only the vaults that the client may read. */
export type NodeStatus = {
  /** Unix milliseconds */
  backup_timestamp: number | null;
  drill_overdue: boolean;
  /** Since when all its shares have passed a restore test */
  drill_timestamp: number | null;
  /** Unix milliseconds */
  last_seen_timestamp: number | null;
  name: string;
  online: boolean;
  /** If true, no vault's health counts the node or its backups */
  owner_disabled: boolean;
  owner_id: string | null;
  owner_name: string | null;
  /** The number of groups in use in which the node is a holder */
  shares: number;
  /** Shares that are newer than the coordinator's share set */
  shares_ahead: number;
  /** Shares that are older than the coordinator's share set */
  shares_behind: number;
  shares_being_replaced: number;
  shares_without_backup: number;
  software: string;
  tss_node_id: string;
  /** `Cobo` for a service signer, `API` for any other node */
  type: "API" | "Cobo";
};

export type NodeStatusPage = {
  data: Array<NodeStatus>;
  pagination: Cursors;
};

export type Notice = {
  code: string;
  message: string;
  node_ids: Array<string>;
};

/** Everything that a member has, and the progress of their off-boarding. */
export type Offboarding = {
  /** The vaults whose policy lists the member as an approver */
  approver_vault_ids: Array<string>;
  /** The bulk changes that replace the member, newest first */
  bulk_change_ids: Array<string>;
  credentials: Array<LeaverCredential>;
  member_id: string;
  /** What keeps it open: `access`, `credentials`, `requests`, `approver_entries`, `replacements` and
   * `erasures` */
  missing: Record<string, number>;
  shares: Array<LeaverShare>;
  state: "NotStarted" | "Open" | "Finished";
  tss_node_ids: Array<string>;
  /** The open requests that the member made, or gets a share from */
  tss_request_ids: Array<string>;
};

export type OutdatedNode = {
  name: string;
  /** The version that the node last reported; empty if it has reported none */
  software: string;
  tss_node_id: string;
};

export type PageWithoutTotal_AuditEvent_ = {
  data: Array<AuditEvent>;
  pagination: Cursors;
};

export type PageWithoutTotal_EnrolmentCode_ = {
  data: Array<EnrolmentCode>;
  pagination: Cursors;
};

export type PageWithoutTotal_ListedApiKey_ = {
  data: Array<ListedApiKey>;
  pagination: Cursors;
};

export type PageWithoutTotal_Member_ = {
  data: Array<Member>;
  pagination: Cursors;
};

export type PageWithoutTotal_Token_ = {
  data: Array<Token>;
  pagination: Cursors;
};

export type Page_CoboAddress_ = {
  data: Array<CoboAddress>;
  pagination: Pagination;
};

export type Page_CoboCallbackMessage_ = {
  data: Array<CoboCallbackMessage>;
  pagination: Pagination;
};

export type Page_CoboChain_ = {
  data: Array<CoboChain>;
  pagination: Pagination;
};

export type Page_CoboTokenBalance_ = {
  data: Array<CoboTokenBalance>;
  pagination: Pagination;
};

export type Page_CoboToken_ = {
  data: Array<CoboToken>;
  pagination: Pagination;
};

export type Page_CoboTransaction_ = {
  data: Array<CoboTransaction>;
  pagination: Pagination;
};

export type Page_CoboWallet_ = {
  data: Array<CoboWallet>;
  pagination: Pagination;
};

export type Page_KeyShareHolderGroup_ = {
  data: Array<KeyShareHolderGroup>;
  pagination: Pagination;
};

export type Page_KeyShareHolder_ = {
  data: Array<KeyShareHolder>;
  pagination: Pagination;
};

export type Page_Project_ = {
  data: Array<Project>;
  pagination: Pagination;
};

export type Page_TSSRequest_ = {
  data: Array<TSSRequest>;
  pagination: Pagination;
};

export type Page_Vault_ = {
  data: Array<Vault>;
  pagination: Pagination;
};

export type Page_WebhookAttempt_ = {
  data: Array<WebhookAttempt>;
  pagination: Pagination;
};

export type Page_WebhookEndpoint_ = {
  data: Array<WebhookEndpoint>;
  pagination: Pagination;
};

export type Page_WebhookEvent_ = {
  data: Array<WebhookEvent>;
  pagination: Pagination;
};

export type Pagination = {
  /** The cursor of the next page; empty if there is none */
  after: string;
  /** The cursor of the previous page; empty if there is none */
  before: string;
  total_count: number;
};

export type Payloads = {
  payloads: Array<{
    as: "evm" | "evm-typed" | "evm-userop" | "psbt" | "solana" | "raw";
    /** The payload in hex. A PSBT may also be in Base64. Typed data is JSON */
    data: string;
    path?: string | null;
  }>;
  scheme?: "ecdsa" | "bip340" | "ed25519" | "ed25519-cobo" | null;
  hash?: "sha256" | "sha256d" | "keccak256" | "none" | null;
};

export type Policy = {
  /** The canonical text of the policy, which nodes hash. It may have only the hash of `book` */
  canonical: string;
  /** A signed document of the node protocol */
  policy: Record<string, unknown>;
  policy_hash: string;
  vault_id: string;
  /** Only when the policy is set: tokens whose decimals cannot be checked */
  warnings?: Array<string>;
};

export type Project = {
  /** Unix milliseconds */
  created_timestamp: number;
  name: string;
  org_id: string;
  participants: number;
  project_id: string;
  threshold: number;
};

export type ProjectName = {
  name: string;
};

export type Queries = {
  "/api_keys": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/audit_events": {
    min_sequence?: number;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/bulk_changes": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/deposits": {
    vault_id?: string;
    state?: "Mined" | "Confirmed" | "Reorged" | "Voided";
    chain_id?: number;
    from?: string;
    to?: string;
    asset?: string;
    external_id?: string;
    transaction_hash?: string;
    internal?: "true" | "false";
    held?: "true" | "false";
    /** Unix milliseconds */
    min_created_timestamp?: number;
    /** Unix milliseconds */
    max_created_timestamp?: number;
    /** Unix milliseconds */
    min_updated_timestamp?: number;
    limit?: number;
    after?: string;
    before?: string;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/developers/callback_messages": {
    callback_message_ids?: string;
    transaction_ids?: string;
    wallet_ids?: string;
    request_ids?: string;
    status?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/enrolment_codes": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/events/stream": {
    types?: string;
    last_event_id?: number;
  };
  "/groups": {
    vault_id?: string;
    type?: "MainGroup" | "SigningGroup" | "RecoveryGroup";
    tss_node_id?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/members": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/nodes": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/nodes/{tss_node_id}/requests": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/requests": {
    vault_id?: string;
    limit?: number;
    after?: string;
    before?: string;
    type?: "KeyGen"
      | "KeyGenFromKeyGroup"
      | "Recovery"
      | "Refresh"
      | "Reshare"
      | "Sign"
      | "Import"
      | "Export"
      | "RoleChange"
      | "PolicyChange"
      | "Erase";
    state?: "AwaitingApproval"
      | "Approved"
      | "Running"
      | "Succeeded"
      | "Failed"
      | "Rejected"
      | "Expired"
      | "Cancelled"
      | "Unsatisfiable";
    status?: "PendingKeyHolderConfirmation"
      | "MPCProcessing"
      | "KeyGenerating"
      | "Success"
      | "KeyGeneratingFailed"
      | "KeyHolderConfirmationFailed";
    group?: string;
    min_created_timestamp?: number;
    max_created_timestamp?: number;
    min_updated_timestamp?: number;
    max_updated_timestamp?: number;
    text?: string;
    sort_by?: "created_timestamp" | "updated_timestamp" | "expires_timestamp";
    direction?: "DESC" | "ASC";
  };
  "/tokens": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/transactions": {
    request_id?: string;
    direction?: "DESC" | "ASC";
    /** Unix milliseconds */
    min_created_timestamp?: number;
    /** Unix milliseconds */
    max_created_timestamp?: number;
    wallet_type?: "MPC";
    wallet_subtype?: "Org-Controlled";
    transaction_ids?: string;
    cobo_ids?: string;
    wallet_ids?: string;
    vault_id?: string;
    transaction_hashes?: string;
    types?: string;
    statuses?: string;
    chain_ids?: string;
    token_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/transfers": {
    vault_id?: string;
    state?: "AwaitingApproval"
      | "Signed"
      | "Broadcast"
      | "Mined"
      | "Confirmed"
      | "Reverted"
      | "Replaced"
      | "Cancelled";
    chain_id?: number;
    from?: string;
    to?: string;
    asset?: string;
    external_id?: string;
    tss_request_id?: string;
    /** Unix milliseconds */
    min_created_timestamp?: number;
    /** Unix milliseconds */
    max_created_timestamp?: number;
    limit?: number;
    after?: string;
    before?: string;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/vaults": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/vaults/{vault_id}/addresses": {
    chain: "btc" | "btc-test" | "btc-regtest" | "eth" | "sol" | "tron" | "cosmos";
    type?: "p2wpkh" | "p2tr" | "p2sh-p2wpkh" | "p2pkh" | "ecdsa" | "ed25519" | "ed25519-cobo";
    path?: string;
    prefix?: string;
    from?: number;
    count?: number;
    attest?: "0" | "1";
  };
  "/vaults/{vault_id}/addresses/allocated": {
    external_id?: string;
    address?: string;
    limit?: number;
    after?: string;
    before?: string;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/vaults/{vault_id}/balances": {
    chain_id?: number;
    address?: string;
    index?: number;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/vaults/{vault_id}/balances/addresses": {
    chain_id?: number;
    asset?: string;
    unexplained?: "true" | "false";
    limit?: number;
    after?: string;
    before?: string;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/vaults/{vault_id}/balances/total": {
    chain_id?: number;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/vaults/{vault_id}/coins": {
    network: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
    state?: "available" | "reserved" | "frozen" | "pending" | "other_types";
    outpoint?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/vaults/{vault_id}/deposits": {
    state?: "Mined" | "Confirmed" | "Reorged" | "Voided";
    chain_id?: number;
    from?: string;
    to?: string;
    asset?: string;
    external_id?: string;
    transaction_hash?: string;
    internal?: "true" | "false";
    held?: "true" | "false";
    /** Unix milliseconds */
    min_created_timestamp?: number;
    /** Unix milliseconds */
    max_created_timestamp?: number;
    /** Unix milliseconds */
    min_updated_timestamp?: number;
    limit?: number;
    after?: string;
    before?: string;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/vaults/{vault_id}/requests": {
    limit?: number;
    after?: string;
    before?: string;
    type?: "KeyGen"
      | "KeyGenFromKeyGroup"
      | "Recovery"
      | "Refresh"
      | "Reshare"
      | "Sign"
      | "Import"
      | "Export"
      | "RoleChange"
      | "PolicyChange"
      | "Erase";
    state?: "AwaitingApproval"
      | "Approved"
      | "Running"
      | "Succeeded"
      | "Failed"
      | "Rejected"
      | "Expired"
      | "Cancelled"
      | "Unsatisfiable";
    status?: "PendingKeyHolderConfirmation"
      | "MPCProcessing"
      | "KeyGenerating"
      | "Success"
      | "KeyGeneratingFailed"
      | "KeyHolderConfirmationFailed";
    group?: string;
    min_created_timestamp?: number;
    max_created_timestamp?: number;
    min_updated_timestamp?: number;
    max_updated_timestamp?: number;
    text?: string;
    sort_by?: "created_timestamp" | "updated_timestamp" | "expires_timestamp";
    direction?: "DESC" | "ASC";
  };
  "/vaults/{vault_id}/statement": {
    first_day?: string;
    last_day?: string;
    /** Unix milliseconds */
    start_timestamp?: number;
    /** Unix milliseconds */
    end_timestamp?: number;
    time_zone?: string;
    currency?: string;
    chain_id?: number;
    network?: string;
  };
  "/vaults/{vault_id}/statement/movements": {
    first_day?: string;
    last_day?: string;
    /** Unix milliseconds */
    start_timestamp?: number;
    /** Unix milliseconds */
    end_timestamp?: number;
    time_zone?: string;
    currency?: string;
    chain_id?: number;
    network?: string;
    limit?: number;
    after?: string;
  };
  "/vaults/{vault_id}/transfers": {
    state?: "AwaitingApproval"
      | "Signed"
      | "Broadcast"
      | "Mined"
      | "Confirmed"
      | "Reverted"
      | "Replaced"
      | "Cancelled";
    chain_id?: number;
    from?: string;
    to?: string;
    asset?: string;
    external_id?: string;
    tss_request_id?: string;
    /** Unix milliseconds */
    min_created_timestamp?: number;
    /** Unix milliseconds */
    max_created_timestamp?: number;
    limit?: number;
    after?: string;
    before?: string;
    network?: "btc" | "btc-testnet4" | "btc-signet" | "btc-regtest";
  };
  "/wallets": {
    wallet_type?: "MPC";
    wallet_subtype?: "Org-Controlled";
    vault_id?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/{wallet_id}/addresses": {
    chain_ids?: string;
    addresses?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/{wallet_id}/addresses/{address}/tokens": {
    token_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/{wallet_id}/tokens": {
    token_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/chains": {
    wallet_type?: "MPC";
    wallet_subtype?: "Org-Controlled";
    chain_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/check_address_validity": {
    chain_id: string;
    address: string;
  };
  "/wallets/enabled_chains": {
    wallet_type?: "MPC";
    wallet_subtype?: "Org-Controlled";
    chain_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/enabled_tokens": {
    wallet_type?: "MPC";
    wallet_subtype?: "Org-Controlled";
    chain_ids?: string;
    token_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/mpc/projects": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/mpc/vaults": {
    vault_type: "Org-Controlled" | "User-Controlled";
    project_id?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/mpc/vaults/{vault_id}/key_share_holder_groups": {
    key_share_holder_group_type?: "MainGroup" | "SigningGroup" | "RecoveryGroup";
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/mpc/vaults/{vault_id}/key_share_holders": {
    key_share_holder_group_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/mpc/vaults/{vault_id}/tss_requests": {
    key_share_holder_group_id: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/wallets/tokens": {
    wallet_type?: "MPC";
    wallet_subtype?: "Org-Controlled";
    chain_ids?: string;
    token_ids?: string;
    limit?: number;
    after?: string;
    before?: string;
  };
  "/webhooks/endpoints": {
    status?: "STATUS_ACTIVE" | "STATUS_INACTIVE";
    event_type?: "wallets.mpc.tss_request.created"
      | "wallets.mpc.tss_request.updated"
      | "wallets.mpc.tss_request.succeeded"
      | "wallets.mpc.tss_request.failed"
      | "mpc_vaults.created"
      | "mpc_vaults.updated"
      | "mpc_vaults.deleted"
      | "wallets.transaction.created"
      | "wallets.transaction.updated"
      | "wallets.transaction.succeeded"
      | "wallets.transaction.failed"
      | "quorate.tss_request.created"
      | "quorate.tss_request.updated"
      | "quorate.tss_request.succeeded"
      | "quorate.tss_request.failed"
      | "quorate.approval.approved"
      | "quorate.approval.rejected"
      | "quorate.approval.objected"
      | "quorate.approval.withdrawn"
      | "quorate.reminder.sent"
      | "quorate.reminder.escalated"
      | "quorate.comment.created"
      | "quorate.vault.policy_changed"
      | "quorate.vault.frozen"
      | "quorate.vault.unfrozen"
      | "quorate.group.created"
      | "quorate.group.updated"
      | "quorate.group.deleted"
      | "quorate.group.holder_changed"
      | "quorate.group.refresh_scheduled"
      | "quorate.share_set.activated"
      | "quorate.share_set.superseded"
      | "quorate.share_set.erased"
      | "quorate.share_set.abandoned"
      | "quorate.node.enrolled"
      | "quorate.node.owner_assigned"
      | "quorate.node.online"
      | "quorate.node.offline"
      | "quorate.transfer.created"
      | "quorate.transfer.updated"
      | "quorate.transfer.reorged"
      | "quorate.deposit.mined"
      | "quorate.deposit.confirmed"
      | "quorate.deposit.reorged"
      | "quorate.deposit.held"
      | "quorate.deposit.voided"
      | "quorate.balance.adjusted"
      | "quorate.balance.unexplained"
      | "quorate.payment.sent"
      | "quorate.payment.refused"
      | "quorate.payment.mined"
      | "quorate.payment.failed"
      | "quorate.wallet.share_set_activated"
      | "quorate.wallet.exported"
      | "quorate.webhook_endpoint.disabled"
      | "quorate.bitcoin_transfer.created"
      | "quorate.bitcoin_transfer.updated"
      | "quorate.bitcoin_transfer.reorged"
      | "quorate.bitcoin_deposit.mined"
      | "quorate.bitcoin_deposit.confirmed"
      | "quorate.bitcoin_deposit.reorged";
    limit?: number;
    after?: string;
    before?: string;
  };
  "/webhooks/endpoints/{endpoint_id}/events": {
    status?: "Success" | "Retrying" | "Failed";
    type?: "wallets.mpc.tss_request.created"
      | "wallets.mpc.tss_request.updated"
      | "wallets.mpc.tss_request.succeeded"
      | "wallets.mpc.tss_request.failed"
      | "mpc_vaults.created"
      | "mpc_vaults.updated"
      | "mpc_vaults.deleted"
      | "wallets.transaction.created"
      | "wallets.transaction.updated"
      | "wallets.transaction.succeeded"
      | "wallets.transaction.failed"
      | "quorate.tss_request.created"
      | "quorate.tss_request.updated"
      | "quorate.tss_request.succeeded"
      | "quorate.tss_request.failed"
      | "quorate.approval.approved"
      | "quorate.approval.rejected"
      | "quorate.approval.objected"
      | "quorate.approval.withdrawn"
      | "quorate.reminder.sent"
      | "quorate.reminder.escalated"
      | "quorate.comment.created"
      | "quorate.vault.policy_changed"
      | "quorate.vault.frozen"
      | "quorate.vault.unfrozen"
      | "quorate.group.created"
      | "quorate.group.updated"
      | "quorate.group.deleted"
      | "quorate.group.holder_changed"
      | "quorate.group.refresh_scheduled"
      | "quorate.share_set.activated"
      | "quorate.share_set.superseded"
      | "quorate.share_set.erased"
      | "quorate.share_set.abandoned"
      | "quorate.node.enrolled"
      | "quorate.node.owner_assigned"
      | "quorate.node.online"
      | "quorate.node.offline"
      | "quorate.transfer.created"
      | "quorate.transfer.updated"
      | "quorate.transfer.reorged"
      | "quorate.deposit.mined"
      | "quorate.deposit.confirmed"
      | "quorate.deposit.reorged"
      | "quorate.deposit.held"
      | "quorate.deposit.voided"
      | "quorate.balance.adjusted"
      | "quorate.balance.unexplained"
      | "quorate.payment.sent"
      | "quorate.payment.refused"
      | "quorate.payment.mined"
      | "quorate.payment.failed"
      | "quorate.wallet.share_set_activated"
      | "quorate.wallet.exported"
      | "quorate.webhook_endpoint.disabled"
      | "quorate.bitcoin_transfer.created"
      | "quorate.bitcoin_transfer.updated"
      | "quorate.bitcoin_transfer.reorged"
      | "quorate.bitcoin_deposit.mined"
      | "quorate.bitcoin_deposit.confirmed"
      | "quorate.bitcoin_deposit.reorged";
    limit?: number;
    after?: string;
    before?: string;
  };
  "/webhooks/endpoints/{endpoint_id}/events/{event_id}/logs": {
    limit?: number;
    after?: string;
    before?: string;
  };
  "/webhooks/events/definitions": {
    native?: "true" | "false";
  };
};

export type RateDeletion = {
  asset: string;
  currency: string;
  first_day: string;
  last_day: string;
};

export type Receipt = {
  approvals: Array<Record<string, unknown>>;
  /** The canonical texts of the policies' address books and of the descriptors that are used */
  attachments?: Array<string>;
  /** The canonical text of the intent */
  canonical: string;
  /** The final certificate in Base64; empty if there is none */
  certificate: string;
  /** The certificate chain of the intent's share sets and of `main_manifest`, oldest first */
  certificates: Array<string>;
  digest: string;
  /** A signed document of the node protocol */
  intent: Record<string, unknown>;
  /** The Main group's roster. Only for a payment that needs outside approvals */
  main_manifest?: string;
  manifest: string;
  /** The names of the vault, the holders and the requester, by id. They are not signed */
  names: Record<string, string>;
  new_policy: string;
  policy: string;
  signatures: Array<Signature>;
  source_manifest: string;
};

export type Recipient = {
  node_id: string;
  signing_key: string;
  encryption_key: string;
  key: string;
  signature: string;
};

export type ReminderSchedule = {
  /** When the administrators are told. 0 means never */
  escalate_after_hours: number;
  /** When holders are first reminded of a request. 0 means never */
  remind_after_hours: number;
  /** The time between further reminders. 0 means none */
  remind_every_hours: number;
};

export type ReminderScheduleChange = {
  remind_after_hours: number;
  remind_every_hours: number;
  escalate_after_hours: number;
};

export type Replacement = {
  call_off?: boolean | null;
  /** The fee increase in percent, which is 25 by default. A blob transaction needs at least 100 */
  rise?: number | null;
  /** Your own identifier for the payment. A node whose rules list `requesters` signs only one payment for
   * each identifier */
  external_id?: string | null;
  description?: string | null;
  /** The SHA-256 of PATH|BODY of the POST that created the replaced request */
  replaces_hash?: string | null;
};

export type RequestPage = {
  data: Array<TSSRequest>;
  pagination: Cursors;
};

export type Rescan = {
  chain_id: number;
  /** Why the rescan cannot continue right now */
  error: string | null;
  last_block: number;
  next_block: number;
  remaining_blocks: number;
};

export type RescanCancellation = {
  cancelled: boolean;
};

export type RescanToCancel = {
  chain_id: number;
};

export type ResendResult = {
  resent: number;
};

export type RetiredNode = {
  name: string;
  retired: boolean;
  tss_node_id: string;
};

export type RetryPlan = {
  attempts_left: number;
  dealers: Array<string>;
  /** `after_fix`: only after `advice` was followed */
  helps: "now" | "after_fix" | "no";
  leaves_out: Array<string>;
  possible: boolean;
  same_ceremony: boolean;
};

export type RetryResult = {
  retried: boolean;
};

export type RootPubkey = {
  curve: "SECP256K1" | "ED25519";
  /** The extended public key */
  root_pubkey: string;
};

export type SavedRates = {
  saved: number;
};

export type Signature = {
  /** ECDSA only */
  der?: string;
  /** The derivation path of the signing key */
  path: string;
  public_key: string;
  /** ECDSA only */
  recovery_id?: number;
  signature: string;
};

/** A message or payload with its signatures applied. Empty if no decoder recognises the message. */
export type Signed = {
  /** The signature scheme that the PSBT still needs signatures for */
  next_scheme?: "ecdsa" | "bip340" | "ed25519" | "ed25519-cobo";
  /** Base64 */
  psbt?: string;
  signature?: string;
  transaction?: string;
};

export type SourceGroup = {
  key_share_holder_group_id: string;
  tss_node_ids: Array<string> | null;
};

export type Statement = {
  currency: string | null;
  /** Unix milliseconds */
  end_timestamp: number;
  networks: Array<StatementNetwork>;
  /** Unix milliseconds */
  start_timestamp: number;
  time_zone: string;
  vault_id: string;
};

/** The amounts from `opening` to `unexplained` add up to `closing`. */
export type StatementAsset = {
  adjustments: StatementFigure;
  asset: string | null;
  closing: StatementFigure;
  decimals: number;
  fees: StatementFigure;
  internal_in: StatementFigure;
  internal_out: StatementFigure;
  /** The days whose rates are needed and missing */
  missing_rates: Array<string>;
  opening: StatementFigure;
  payments: StatementFigure;
  receipts: StatementFigure;
  token_contract: string | null;
  unexplained: StatementFigure;
};

export type StatementFigure = {
  /** An exact decimal number, which is negative if money has left */
  amount: string;
  amount_base_units: string;
  /** The value in `currency`; null without one, or if a rate is missing */
  value: string | null;
};

export type StatementMovement = {
  /** The vault's address */
  address: string;
  /** An exact decimal number, which is negative if money has left */
  amount: string;
  amount_base_units: string;
  asset: string | null;
  block_number: number;
  chain_id: number | null;
  counterparty: string | null;
  description: string;
  /** Your id of the output, the transfer, or the receiving address */
  external_id: string | null;
  kind: "receipt"
    | "payment"
    | "fee"
    | "internal_in"
    | "internal_out"
    | "adjustment"
    | "unexplained";
  /** Unix milliseconds */
  mined_timestamp: number;
  network: string;
  rate: string | null;
  token_contract: string | null;
  transaction_hash: string | null;
  /** The value in `currency`; null without one, or if a rate is missing */
  value: string | null;
};

export type StatementMovementPage = {
  data: Array<StatementMovement>;
  pagination: Cursors;
};

export type StatementNetwork = {
  /** The assets that have moved before the period's end */
  assets: Array<StatementAsset>;
  /** Null for Bitcoin */
  chain_id: number | null;
  /** Earlier balances and movements may be missing */
  complete_from_timestamp: number;
  name: string;
  /** Such as `chain 1` or `btc` */
  network: string;
  /** The block time up to which the network is scanned */
  scanned_timestamp: number | null;
  /** Why the amounts may be incomplete, or may still change */
  warnings: Array<string>;
};

export type Sweep = {
  /** The total of the confirmed transfers */
  amount_confirmed: string;
  asset: string;
  chain_id: number;
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  external_id: string;
  gas_from: string | null;
  /** More addresses had the minimum than one sweep takes */
  has_more: boolean;
  /** A decimal number in whole units of the asset, such as "12.5" */
  max_gas: string;
  /** A decimal number in whole units of the asset, such as "12.5" */
  min_amount: string;
  senders: Array<SweepSender>;
  /** A finished sweep may have skipped senders, or all of them */
  state: "Running" | "Finished";
  state_reason: string;
  sweep_id: string;
  to: string;
  token_contract: string | null;
  vault_id: string;
};

/** One address of a sweep. */
export type SweepSender = {
  address: string;
  address_index: number;
  /** A decimal number in whole units of the asset, such as "12.5" */
  amount: string | null;
  /** The top-up, in the chain's coin */
  gas_amount: string | null;
  gas_transfer_id: string | null;
  /** The state of the transfer that empties the address, once there is one */
  state: "Pending"
    | "Skipped"
    | "AwaitingApproval"
    | "Signed"
    | "Broadcast"
    | "Mined"
    | "Confirmed"
    | "Reverted"
    | "Replaced"
    | "Cancelled";
  state_reason: string;
  transfer_id: string | null;
};

export type TSSKeyShareGroup = {
  curve: "SECP256K1" | "ED25519";
  /** The extended public key */
  root_pubkey: string;
  tss_key_share_group_id: string;
};

export type TSSRequest = {
  approvals: ApprovalSummary;
  attempt: number;
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  digest: string;
  /** Unix milliseconds */
  expires_timestamp: number;
  /** Your own identifier for the payment. A node whose rules list `requesters` signs only one payment for
   * each identifier */
  external_id: string | null;
  failed_node_ids: Array<string>;
  /** Only for a new KeyGen or Import: the history it starts */
  history?: VaultHistory;
  /** The holders whose approval would still help */
  missing: Array<MissingApprover>;
  /** Only for a Sign request that is created or fetched by id */
  notes?: Array<string>;
  /** Only for a request fetched by id that has any */
  objections?: Array<HolderObjection>;
  /** The payment that this request speeds up or cancels */
  replaces: string | null;
  /** Null for a service account */
  requester_member_id: string | null;
  /** The name of the member or of the service account's key, if it is known */
  requester_name: string;
  retryable: boolean;
  /** Only for a Sign request fetched by id */
  signatures?: Array<Signature>;
  /** Only for a Sign request fetched by id */
  signed?: Array<Signed>;
  source_key_share_holder_group: SourceGroup | null;
  state: "AwaitingApproval"
    | "Approved"
    | "Running"
    | "Succeeded"
    | "Failed"
    | "Rejected"
    | "Expired"
    | "Cancelled"
    | "Unsatisfiable";
  state_reason: string;
  /** Cobo's status. `state` is more precise */
  status: "PendingKeyHolderConfirmation"
    | "MPCProcessing"
    | "KeyGenerating"
    | "Success"
    | "KeyGeneratingFailed"
    | "KeyHolderConfirmationFailed";
  target_key_share_holder_group_id: string;
  tss_request_id: string;
  type: "KeyGen"
    | "KeyGenFromKeyGroup"
    | "Recovery"
    | "Refresh"
    | "Reshare"
    | "Sign"
    | "Import"
    | "Export"
    | "RoleChange"
    | "PolicyChange"
    | "Erase";
  /** Unix milliseconds */
  updated_timestamp: number;
  /** The request's page in the web console */
  url: string;
  vault_id: string;
  vault_name: string;
  /** Only for a new request: what its requester should read before the vote */
  warnings?: Array<string>;
};

export type TSSRequestCancellation = {
  reason?: string | null;
};

export type Timeline = {
  /** Oldest first */
  entries: Array<TimelineEntry>;
  state: "AwaitingApproval"
    | "Approved"
    | "Running"
    | "Succeeded"
    | "Failed"
    | "Rejected"
    | "Expired"
    | "Cancelled"
    | "Unsatisfiable";
  tss_request_id: string;
};

export type TimelineEntry = {
  actor?: string;
  detail: Record<string, unknown>;
  kind: string;
  name?: string;
  state?: "AwaitingApproval"
    | "Approved"
    | "Running"
    | "Succeeded"
    | "Failed"
    | "Rejected"
    | "Expired"
    | "Cancelled"
    | "Unsatisfiable";
  /** Unix milliseconds */
  time: number;
  version?: number;
};

export type Token = {
  /** Unix milliseconds */
  created_timestamp: number;
  /** Unix milliseconds */
  expires_timestamp: number;
  member_id: string;
  name: string;
  /** Unix milliseconds */
  revoked_timestamp: number | null;
  token_id: string;
  /** If this and `vault_labels` are empty, all vaults are covered */
  vault_ids: Array<string>;
  /** Each vault with one of these labels is covered too */
  vault_labels: Array<string>;
};

export type Totals = {
  data: Array<ChainTotal>;
};

export type Transfer = {
  /** A decimal number in whole units of the asset, such as "12.5" */
  amount: string;
  /** What arrived, which is less if a token takes a fee; null if unpaid or unknown */
  amount_received: string | null;
  /** The symbol; null for a coin that the address book does not name */
  asset: string | null;
  attempts: Array<TransferAttempt>;
  block_hash: string | null;
  /** The block that used the nonce */
  block_number: number | null;
  chain_id: number;
  /** Unix milliseconds */
  created_timestamp: number;
  /** The call data in hex, unless the transfer is a plain payment */
  data: string | null;
  description: string;
  external_id: string | null;
  /** A decimal number in the chain's coin */
  fee_paid: string | null;
  fills_gap: boolean;
  from: string;
  /** After a restore, it waits until you repeat its creation or cancel it */
  held: boolean;
  /** The transfer is a sweep's top-up, or was created with `is_gas` */
  is_gas: boolean;
  /** Unix milliseconds */
  mined_timestamp: number | null;
  nonce: number;
  /** The state that the transfer gets, or got, when the block with its nonce is final. It is `Mined`
   * while there is no evidence of whether a token paid */
  outcome: string | null;
  /** Why the coordinator cannot follow the chain right now */
  provider_error: string | null;
  /** The other transaction that used the nonce */
  replaced_by_hash: string | null;
  /** The administrator who decided the final state, as "member:<id>"; usually null */
  settled_by: string | null;
  state: "AwaitingApproval"
    | "Signed"
    | "Broadcast"
    | "Mined"
    | "Confirmed"
    | "Reverted"
    | "Replaced"
    | "Cancelled";
  state_reason: string;
  /** The sweep that made the transfer */
  sweep_id: string | null;
  /** The recipient, or the contract that is called; null for a deployment */
  to: string | null;
  token_contract: string | null;
  transaction_hash: string | null;
  transfer_id: string;
  /** The Sign request of the original transaction */
  tss_request_id: string;
  /** Unix milliseconds */
  updated_timestamp: number;
  vault_id: string;
  /** Increases with every change */
  version: number;
  waits_for: TransferDelay | null;
  /** About the newest transaction, such as a fee above the nodes' default limit */
  warnings: Array<string>;
};

/** One transaction for the transfer's nonce: the original, a speed-up or a cancellation. */
export type TransferAttempt = {
  /** Unix milliseconds */
  broadcast_timestamp: number | null;
  cancels: boolean;
  /** The raw transaction in hex, which anybody can broadcast; null in events and for tokens */
  signed_transaction: string | null;
  /** `void`: the request ended before signing began. `lost`: it failed during signing */
  state: "pending" | "signed" | "void" | "lost";
  transaction_hash: string | null;
  tss_request_id: string;
};

export type TransferBatch = {
  data: Array<Transfer>;
};

/** The earlier nonce for which a transfer waits. */
export type TransferDelay = {
  nonce: number;
  reason: string;
};

/** What a transfer would send and cost now. After a refusal, the fields that are unknown are null. */
export type TransferEstimate = {
  /** A decimal number in whole units of the asset, such as "12.5" */
  amount: string | null;
  gas: number | null;
  /** The most that the transfer costs, in the chain's coin */
  max_fee: string | null;
  /** In wei */
  max_fee_per_gas: string | null;
  /** In wei; null on a chain without a base fee */
  max_priority_fee_per_gas: string | null;
  /** How much of the chain's coin the sender lacks for the fee */
  missing_gas: string | null;
  refusal: TransferRefusal | null;
  /** The transfer that already has the external id, and that the other fields describe */
  transfer_id: string | null;
  warnings: Array<string>;
};

export type TransferPage = {
  data: Array<Transfer>;
  pagination: Cursors;
};

/** The error that creating the transfer would give. */
export type TransferRefusal = {
  error_code: number;
  error_message: string;
  /** `empty`: there is nothing to send. `no_gas`: the sender cannot pay the fee */
  reason: "empty" | "no_gas" | "other";
};

export type TransferReplacement = {
  /** The least fee increase in percent; 25 by default */
  rise?: number | null;
  description?: string | null;
  /** That of the transfer, for rules with `requesters` */
  external_id?: string | null;
};

export type TriggerResult = {
  triggered: boolean;
};

export type Vault = {
  /** Unix milliseconds */
  created_timestamp: number;
  /** When the private keys were first exported */
  exported_timestamp: number | null;
  /** Absent in webhook events */
  frozen?: boolean;
  /** Absent in webhook events */
  history?: VaultHistory;
  name: string;
  project_id: string | null;
  root_pubkeys: Array<RootPubkey>;
  /** The group that signs, if exactly one can */
  signing_group_id?: string;
  type: "Org-Controlled" | "User-Controlled";
  vault_id: string;
};

export type VaultBackups = {
  groups: Array<GroupBackups>;
  recoverable: boolean;
};

export type VaultFreeze = {
  /** Unix milliseconds */
  created_timestamp: number;
  reason: string;
  tss_node_id: string;
};

/** The most urgent fact about a vault, as in the web console. The wording may change. */
export type VaultHealth = {
  label: string;
  level: "good" | "warn" | "bad";
  message: string;
};

export type VaultHistory = {
  /** Whether the coordinator knows changes that contradict each other */
  conflict: boolean;
  /** The nodes that must be upgraded before the history can be proved */
  nodes_to_upgrade: Array<OutdatedNode>;
  /** Whether every change of the vault needs proofs of key shares */
  proved: boolean;
};

export type VaultLabels = {
  labels: Array<string>;
};

export type VaultLabelsChange = {
  labels: Array<string>;
};

export type VaultName = {
  name: string;
};

export type VaultStatus = {
  /** The number of requests that await approval */
  awaiting_approval: number;
  backups: VaultBackups;
  bans: Array<NodeBan>;
  /** Whether the nodes could sign now. `health` also covers requesters and ECDSA */
  can_sign: boolean;
  /** Unix milliseconds */
  created_timestamp: number;
  /** When the private keys were first exported */
  exported_timestamp: number | null;
  /** The freezes in force, oldest first */
  freezes: Array<VaultFreeze>;
  /** Absent in webhook events */
  frozen?: boolean;
  health: VaultHealth;
  /** Absent in webhook events */
  history?: VaultHistory;
  labels: Array<string>;
  name: string;
  project_id: string | null;
  /** Whether transfers wait for the nodes after a restore of the database */
  restored: boolean;
  root_pubkeys: Array<RootPubkey>;
  /** The group that signs, if exactly one can */
  signing_group_id?: string;
  type: "Org-Controlled" | "User-Controlled";
  vault_id: string;
};

export type VaultStatusPage = {
  data: Array<VaultStatus>;
  pagination: Cursors;
};

export type VoteCount = {
  /** The nodes and the listed approvers that have approved */
  by: Array<string>;
  needed: number;
  /** The nodes and the listed approvers that may vote */
  of: Array<string>;
  received: number;
  /** `outside` is a vote of Main holders and listed approvers */
  side: "source" | "target" | "outside";
};

/** A reason why a request is waiting. */
export type WaitReason = {
  code: string;
  message: string;
  node_ids: Array<string>;
  /** Present if `code` is `node_refused` */
  refusal_code?: string;
  /** Present if `code` is `vault_busy` or `stalled_ceremony` */
  request_id?: string;
  /** Present if `code` is `approval_missing` */
  side?: string;
};

export type WantedApiKey = {
  public_key: string;
  name: string;
  scopes: Array<"mpc_project.create"
    | "mpc_project.read"
    | "mpc_project.update"
    | "mpc_vault.create"
    | "mpc_vault.read"
    | "mpc_vault.update"
    | "mpc_key_group.create"
    | "mpc_key_group.read"
    | "mpc_key_group.update"
    | "mpc_key_group.delete"
    | "wallet.create"
    | "wallet.read"
    | "wallet.create_address"
    | "transaction.read"
    | "transaction.estimate_fee"
    | "transaction.withdraw"
    | "transaction.contract_call"
    | "transaction.message_sign"
    | "transaction.manage"
    | "webhook.edit"
    | "webhook.read"
    | "webhook.resend"
    | "api_key.read"
    | "callback.read"
    | "callback.resend"
    | "sweep.create"
    | "payment.create"
    | "request.cancel"
    | "key_request.create"
    | "request.comment"
    | "audit.read"
    | "organisation.manage">;
  member_id?: string | null;
  valid_ips?: Array<string> | null;
  /** Unix milliseconds */
  expires_timestamp?: number | null;
  vault_ids?: Array<string> | null;
  vault_labels?: Array<string> | null;
  /** Lifts a limit. Empty lists alone never grant all vaults */
  all_vaults?: boolean | null;
};

export type WantedEnrolmentCode = {
  /** A secret that you generate at random */
  code: string;
  name: string;
  member_id?: string | null;
};

export type WantedMember = {
  username: string;
  name: string;
  role: "admin" | "operator" | "approver" | "auditor";
  email?: string | null;
  enabled?: boolean | null;
  may_add_node?: boolean | null;
  /** A secret that you generate at random */
  invitation_code?: string | null;
  vault_ids?: Array<string> | null;
  vault_labels?: Array<string> | null;
  /** Lifts a limit. Empty lists alone never grant all vaults */
  all_vaults?: boolean | null;
};

export type WantedToken = {
  /** A secret that you generate at random */
  token: string;
  name: string;
  member_id: string;
  days?: number | null;
  vault_ids?: Array<string> | null;
  vault_labels?: Array<string> | null;
  /** Lifts a limit. Empty lists alone never grant all vaults */
  all_vaults?: boolean | null;
};

export type WebhookAttempt = {
  /** Unix milliseconds */
  created_timestamp: number;
  failure_reason: string;
  id: string;
  request_body: WebhookPayload;
  request_headers: Record<string, string>;
  response_body: string;
  response_status_code: number | null;
  response_time: number;
  success: boolean;
};

export type WebhookDefinition = {
  description: string;
  event_type: "wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged";
};

export type WebhookDefinitions = Array<WebhookDefinition>;

export type WebhookEndpoint = {
  /** Unix milliseconds */
  created_timestamp: number;
  description: string;
  disabled_reason: string;
  endpoint_id: string;
  /** Unix milliseconds */
  failing_since_timestamp: number | null;
  /** A chat endpoint shows only its URL's origin */
  format: "json" | "chat";
  /** The endpoint's own headers. Each value is shown as `[secret]` */
  headers: Record<string, string>;
  /** Unix milliseconds */
  previous_secret_until_timestamp: number | null;
  status: "STATUS_ACTIVE" | "STATUS_INACTIVE";
  subscribed_events: Array<"wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged"
    | "*"
    | "mpc_vaults.*"
    | "quorate.*"
    | "quorate.approval.*"
    | "quorate.balance.*"
    | "quorate.bitcoin_deposit.*"
    | "quorate.bitcoin_transfer.*"
    | "quorate.comment.*"
    | "quorate.deposit.*"
    | "quorate.group.*"
    | "quorate.node.*"
    | "quorate.payment.*"
    | "quorate.reminder.*"
    | "quorate.share_set.*"
    | "quorate.transfer.*"
    | "quorate.tss_request.*"
    | "quorate.vault.*"
    | "quorate.wallet.*"
    | "quorate.webhook_endpoint.*"
    | "wallets.*"
    | "wallets.mpc.*"
    | "wallets.mpc.tss_request.*"
    | "wallets.transaction.*">;
  /** Unix milliseconds */
  updated_timestamp: number;
  url: string;
  /** If this and `vault_labels` are empty, all vaults are covered */
  vault_ids: Array<string>;
  /** Each vault with one of these labels is covered too */
  vault_labels: Array<string>;
};

export type WebhookEndpointChange = {
  subscribed_events?: Array<"wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged"
    | "*"
    | "mpc_vaults.*"
    | "quorate.*"
    | "quorate.approval.*"
    | "quorate.balance.*"
    | "quorate.bitcoin_deposit.*"
    | "quorate.bitcoin_transfer.*"
    | "quorate.comment.*"
    | "quorate.deposit.*"
    | "quorate.group.*"
    | "quorate.node.*"
    | "quorate.payment.*"
    | "quorate.reminder.*"
    | "quorate.share_set.*"
    | "quorate.transfer.*"
    | "quorate.tss_request.*"
    | "quorate.vault.*"
    | "quorate.wallet.*"
    | "quorate.webhook_endpoint.*"
    | "wallets.*"
    | "wallets.mpc.*"
    | "wallets.mpc.tss_request.*"
    | "wallets.transaction.*"> | null;
  status?: "STATUS_ACTIVE" | "STATUS_INACTIVE" | null;
  url?: string | null;
  description?: string | null;
  /** It cannot be changed later. A chat message has users' text as one code span of up to 300 characters,
   * in which the characters of mentions, links and markup are replaced */
  format?: "json" | "chat" | null;
  /** Quorate's own headers, and those that control the connection or a proxy, are refused. The values are
   * shown as `[secret]`, also where your response repeats one */
  headers?: Record<string, string> | null;
  vault_ids?: Array<string> | null;
  vault_labels?: Array<string> | null;
  /** Lifts a limit. Empty lists alone never grant all vaults */
  all_vaults?: boolean | null;
};

export type WebhookEvent = {
  /** Unix milliseconds */
  created_timestamp: number;
  /** Depends on `data_type` */
  data: Record<string, unknown>;
  event_id: string;
  /** Unix milliseconds */
  next_retry_timestamp?: number;
  /** What the event reports on. Compare versions only within one resource */
  resource_id: string;
  /** Increases with every change of the resource */
  resource_version: number;
  retries_left?: number;
  sequence: number;
  status: "Success" | "Retrying" | "Failed";
  type: "wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged";
  url: string;
};

export type WebhookKeys = {
  public_key: string;
  secret: string;
};

export type WebhookPayload = {
  /** Unix milliseconds */
  created_timestamp: number;
  /** Depends on `data_type` */
  data: Record<string, unknown>;
  event_id: string;
  /** What the event reports on. Compare versions only within one resource */
  resource_id: string;
  /** Increases with every change of the resource */
  resource_version: number;
  sequence: number;
  type: "wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged";
  url: string;
};

export type WebhookReplay = {
  /** Unix milliseconds */
  since: number;
  /** Unix milliseconds */
  until?: number | null;
  delivered?: boolean | null;
};

export type WebhookRotation = {
  overlap_hours?: number | null;
};

export type WebhookSecret = {
  next?: WebhookKeys;
  /** Rotated keys that are still valid */
  previous: Array<WebhookKeys>;
  public_key: string;
  secret: string;
};

export type WebhookTest = {
  event_type: "wallets.mpc.tss_request.created"
    | "wallets.mpc.tss_request.updated"
    | "wallets.mpc.tss_request.succeeded"
    | "wallets.mpc.tss_request.failed"
    | "mpc_vaults.created"
    | "mpc_vaults.updated"
    | "mpc_vaults.deleted"
    | "wallets.transaction.created"
    | "wallets.transaction.updated"
    | "wallets.transaction.succeeded"
    | "wallets.transaction.failed"
    | "quorate.tss_request.created"
    | "quorate.tss_request.updated"
    | "quorate.tss_request.succeeded"
    | "quorate.tss_request.failed"
    | "quorate.approval.approved"
    | "quorate.approval.rejected"
    | "quorate.approval.objected"
    | "quorate.approval.withdrawn"
    | "quorate.reminder.sent"
    | "quorate.reminder.escalated"
    | "quorate.comment.created"
    | "quorate.vault.policy_changed"
    | "quorate.vault.frozen"
    | "quorate.vault.unfrozen"
    | "quorate.group.created"
    | "quorate.group.updated"
    | "quorate.group.deleted"
    | "quorate.group.holder_changed"
    | "quorate.group.refresh_scheduled"
    | "quorate.share_set.activated"
    | "quorate.share_set.superseded"
    | "quorate.share_set.erased"
    | "quorate.share_set.abandoned"
    | "quorate.node.enrolled"
    | "quorate.node.owner_assigned"
    | "quorate.node.online"
    | "quorate.node.offline"
    | "quorate.transfer.created"
    | "quorate.transfer.updated"
    | "quorate.transfer.reorged"
    | "quorate.deposit.mined"
    | "quorate.deposit.confirmed"
    | "quorate.deposit.reorged"
    | "quorate.deposit.held"
    | "quorate.deposit.voided"
    | "quorate.balance.adjusted"
    | "quorate.balance.unexplained"
    | "quorate.payment.sent"
    | "quorate.payment.refused"
    | "quorate.payment.mined"
    | "quorate.payment.failed"
    | "quorate.wallet.share_set_activated"
    | "quorate.wallet.exported"
    | "quorate.webhook_endpoint.disabled"
    | "quorate.bitcoin_transfer.created"
    | "quorate.bitcoin_transfer.updated"
    | "quorate.bitcoin_transfer.reorged"
    | "quorate.bitcoin_deposit.mined"
    | "quorate.bitcoin_deposit.confirmed"
    | "quorate.bitcoin_deposit.reorged";
  override_data?: Record<string, unknown> | null;
  endpoint_id?: string | null;
};
