"""Response types for transfers and balances. Their names and texts appear in the OpenAPI document."""

from typing import Annotated, TypedDict

from quorate.payments.models import AttemptState, TransferState
from vaults.responses import Count, Cursors, Timestamp, Uuid, doc, one_of

Amount = Annotated[str, doc('A decimal number in whole units of the asset, such as "12.5"')]


class TransferAttempt(TypedDict):
    """One transaction for the transfer's nonce: the original, a speed-up or a cancellation."""

    tss_request_id: str
    cancels: bool
    state: Annotated[
        str,
        one_of(*AttemptState.values),
        doc("`void`: the request ended before signing began. `lost`: it failed during signing"),
    ]
    transaction_hash: str | None
    signed_transaction: Annotated[
        str | None,
        doc("The raw transaction in hex, which anybody can broadcast; null in events and for tokens"),
    ]
    broadcast_timestamp: Timestamp | None


class TransferDelay(TypedDict):
    """The earlier nonce for which a transfer waits."""

    nonce: Count
    reason: str


class CommonTransfer(TypedDict):
    """The fields that a transfer has on any kind of network."""

    transfer_id: Uuid
    vault_id: Uuid
    external_id: str | None
    description: str
    state: Annotated[str, one_of(*TransferState.values)]
    state_reason: str
    held: Annotated[bool, doc("After a restore, it waits until you repeat its creation or cancel it")]
    version: Annotated[Count, doc("Increases with every change")]
    transaction_hash: str | None
    block_hash: str | None
    tss_request_id: Annotated[str, doc("The Sign request of the original transaction")]
    created_timestamp: Timestamp
    updated_timestamp: Timestamp
    mined_timestamp: Timestamp | None


# `from` is a keyword in Python, so this field needs the functional syntax.
_From = TypedDict("_From", {"from": str})


class Transfer(CommonTransfer, _From):
    outcome: Annotated[
        str | None,
        doc(
            "The state that the transfer gets, or got, when the block with its nonce is final. It is"
            " `Mined` while there is no evidence of whether a token paid"
        ),
    ]
    chain_id: int
    to: Annotated[str | None, doc("The recipient, or the contract that is called; null for a deployment")]
    asset: Annotated[str | None, doc("The symbol; null for a coin that the address book does not name")]
    token_contract: str | None
    amount: Amount
    amount_received: Annotated[
        str | None, doc("What arrived, which is less if a token takes a fee; null if unpaid or unknown")
    ]
    settled_by: Annotated[
        str | None, doc('The administrator who decided the final state, as "member:<id>"; usually null')
    ]
    data: Annotated[str | None, doc("The call data in hex, unless the transfer is a plain payment")]
    nonce: Count
    fills_gap: bool
    sweep_id: Annotated[str | None, doc("The sweep that made the transfer")]
    is_gas: Annotated[bool, doc("The transfer is a sweep's top-up, or was created with `is_gas`")]
    waits_for: TransferDelay | None
    provider_error: Annotated[str | None, doc("Why the coordinator cannot follow the chain right now")]
    warnings: Annotated[
        list[str],
        doc("About the newest transaction, such as a fee above the nodes' default limit"),
    ]
    replaced_by_hash: Annotated[str | None, doc("The other transaction that used the nonce")]
    block_number: Annotated[int | None, doc("The block that used the nonce")]
    fee_paid: Annotated[str | None, doc("A decimal number in the chain's coin")]
    attempts: list[TransferAttempt]


class TransferPage(TypedDict):
    data: list[Transfer]
    pagination: Cursors


class AssetBalance(TypedDict):
    asset: Annotated[str | None, doc("The symbol; null for a coin that the address book does not name")]
    token_contract: str | None
    balance: Amount
    queued: Annotated[Amount, doc("The most that unmined transfers can spend, including their maximum fees")]
    available: Amount


class AccountBalances(TypedDict):
    chain_id: int
    address: str
    block_number: int | None
    assets: list[AssetBalance]
    error: Annotated[
        str | None, doc("Why the balances on this chain, or those of some tokens, could not be read")
    ]


class Balances(TypedDict):
    data: list[AccountBalances]


class TransferBatch(TypedDict):
    data: list[Transfer]


class TransferRefusal(TypedDict):
    """The error that creating the transfer would give."""

    reason: Annotated[
        str,
        one_of("empty", "no_gas", "other"),
        doc("`empty`: there is nothing to send. `no_gas`: the sender cannot pay the fee"),
    ]
    error_code: int
    error_message: str


class TransferEstimate(TypedDict):
    """What a transfer would send and cost now. After a refusal, the fields that are unknown are null."""

    amount: Amount | None
    gas: int | None
    max_fee_per_gas: Annotated[str | None, doc("In wei")]
    max_priority_fee_per_gas: Annotated[str | None, doc("In wei; null on a chain without a base fee")]
    max_fee: Annotated[str | None, doc("The most that the transfer costs, in the chain's coin")]
    missing_gas: Annotated[str | None, doc("How much of the chain's coin the sender lacks for the fee")]
    warnings: list[str]
    transfer_id: Annotated[
        str | None, doc("The transfer that already has the external id, and that the other fields describe")
    ]
    refusal: TransferRefusal | None


class AllocatedAddress(TypedDict):
    """An EVM address. It is only the coordinator's claim: check it against a node's extended public key."""

    vault_id: Uuid
    index: Count
    path: str
    address: str
    label: str
    external_id: str
    created_timestamp: Timestamp


class AllocatedAddressPage(TypedDict):
    data: list[AllocatedAddress]
    pagination: Cursors


class SweepSender(TypedDict):
    """One address of a sweep."""

    address: str
    address_index: Count
    state: Annotated[
        str,
        one_of("Pending", "Skipped", *TransferState.values),
        doc("The state of the transfer that empties the address, once there is one"),
    ]
    state_reason: str
    amount: Amount | None
    transfer_id: str | None
    gas_amount: Annotated[str | None, doc("The top-up, in the chain's coin")]
    gas_transfer_id: str | None


class Sweep(TypedDict):
    sweep_id: Uuid
    vault_id: Uuid
    external_id: str
    description: str
    state: Annotated[
        str, one_of("Running", "Finished"), doc("A finished sweep may have skipped senders, or all of them")
    ]
    state_reason: str
    chain_id: int
    asset: str
    token_contract: str | None
    to: str
    min_amount: Amount
    gas_from: str | None
    max_gas: Amount
    amount_confirmed: Annotated[Amount, doc("The total of the confirmed transfers")]
    has_more: Annotated[bool, doc("More addresses had the minimum than one sweep takes")]
    senders: list[SweepSender]
    created_timestamp: Timestamp
