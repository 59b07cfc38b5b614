"""Response types for Bitcoin. Their names and texts appear in the OpenAPI document."""

from typing import Annotated, NotRequired, TypedDict

from quorate.bitcoin.coins import STATES
from quorate.deposits.models import DepositState
from quorate.deposits.responses import AtAddress, CommonDeposit
from quorate.payments.responses import AllocatedAddress, CommonTransfer, TransferAttempt, TransferRefusal
from vaults.responses import Count, Cursors, Timestamp, doc, one_of
from wire.signing.bitcoin_request import CONSOLIDATION, SEND_ALL

_Btc = Annotated[str, doc('A decimal number in BTC, such as "0.5"')]
_Rate = Annotated[str, doc("In satoshis per virtual byte")]
_CoinsLeft = Annotated[Count, doc("For `all`, the spendable coins that did not fit into the transaction")]


class BitcoinOutput(TypedDict):
    to: str
    amount: _Btc
    external_id: NotRequired[Annotated[str, doc("Your id of this payment, if you have given one")]]


class BitcoinTransferAttempt(TransferAttempt):
    """One transaction that spends the transfer's anchor: the original, a speed-up or a cancellation."""

    fee: _Btc
    fee_rate: _Rate


class BitcoinTransfer(CommonTransfer):
    outcome: Annotated[
        str | None, doc("The state that it gets when the block that spent its anchor is final")
    ]
    network: str
    asset: str
    kind: Annotated[str, one_of("payment", SEND_ALL, CONSOLIDATION)]
    to: Annotated[str | None, doc("The recipient, if there is only one output")]
    amount: Annotated[str, doc("The sum of the outputs, in BTC. For `all`, it falls if a speed-up is mined.")]
    coins_left: _CoinsLeft
    outputs: list[BitcoinOutput]
    anchor: Annotated[str, doc("The coin that all attempts spend, as TXID:POSITION")]
    replaced_by_hash: Annotated[str | None, doc("The other transaction that spent the anchor")]
    block_number: Annotated[int | None, doc("The block that spent the anchor")]
    fee_paid: _Btc | None
    attempts: list[BitcoinTransferAttempt]


class BitcoinTransferPage(TypedDict):
    data: list[BitcoinTransfer]
    pagination: Cursors


class BitcoinTransferEstimate(TypedDict):
    """What a transfer would cost now. After a refusal, the fee is null."""

    amount: _Btc
    fee: _Btc | None
    fee_rate: _Rate | None
    coins_left: _CoinsLeft
    transfer_id: Annotated[str | None, doc("The transfer that already has the external id")]
    refusal: TransferRefusal | None


class AllocatedBitcoinAddress(AllocatedAddress):
    """A P2WPKH address. It is only the coordinator's claim: check it against a node's extended public key."""

    network: str


class AllocatedBitcoinAddressPage(TypedDict):
    data: list[AllocatedBitcoinAddress]
    pagination: Cursors


class AtPath(TypedDict):
    network: str
    asset: str
    path: str


class BitcoinDeposit(CommonDeposit, AtPath):
    state: Annotated[str, one_of(*DepositState.values)]
    not_creditable_reason: Annotated[str | None, doc("One of own_address, unknown_transfer")]
    to: str
    amount: _Btc
    amount_base_units: Annotated[str, doc("In satoshis")]
    decimals: Count
    internal: Annotated[bool, doc("The transaction spends coins of the same vault")]
    position: Annotated[Count, doc("The number of the output")]


class BitcoinDepositPage(TypedDict):
    data: list[BitcoinDeposit]
    pagination: Cursors


class BitcoinRescan(TypedDict):
    network: str
    next_block: Count
    last_block: Count
    remaining_blocks: Count
    remaining_headers: Annotated[Count, doc("The headers that are fetched before the next block is read")]
    error: Annotated[str | None, doc("Why the rescan cannot continue right now")]


class BitcoinTotal(TypedDict):
    """The unspent mined coins. `available`, `reserved`, `pending` and `other_types` add up to `balance`."""

    network: str
    asset: str
    balance: _Btc
    available: _Btc
    reserved: Annotated[_Btc, doc("The coins of open transfers and of uploaded PSBTs, and frozen coins")]
    pending: Annotated[_Btc, doc("The coins that are not final yet")]
    other_types: Annotated[_Btc, doc("The coins that are not P2WPKH, which only a PSBT can spend")]
    pending_change: Annotated[_Btc, doc("The part of `reserved` that unmined transfers will give back")]
    frozen: Annotated[_Btc, doc("The part of `reserved` that is frozen")]
    largest_payment: Annotated[_Btc, doc("The most that a new transfer can pay one recipient at `fee_rate`")]
    fee_rate: Annotated[_Rate, doc("The provider's estimate at the newest block in sat/vB, or else 1")]
    first_block_number: Annotated[Count, doc("Coins from earlier blocks are missing until a rescan")]
    block_number: Annotated[Count, doc("The newest block that was scanned")]
    final_block_number: Count
    scanned_timestamp: Annotated[Timestamp | None, doc("When the scan last caught up with the provider")]
    rescan: BitcoinRescan | None
    error: str | None


class BitcoinTotals(TypedDict):
    data: list[BitcoinTotal]


class BitcoinAddressBalance(AtAddress, AtPath):
    address: str
    balance: _Btc


class BitcoinAddressBalancePage(TypedDict):
    data: list[BitcoinAddressBalance]
    pagination: Cursors


class BitcoinCoin(AtAddress, AtPath):
    """An unspent mined output."""

    outpoint: Annotated[str, doc("As TXID:POSITION")]
    amount: _Btc
    address: str
    state: Annotated[str, one_of(*STATES)]
    is_change: bool
    block_number: Count
    reserved_for: Annotated[str | None, doc('"transfer ID", or "request ID" for an uploaded PSBT')]
    frozen_reason: str | None


class BitcoinCoinPage(TypedDict):
    data: list[BitcoinCoin]
    pagination: Cursors


class BitcoinCoinFreeze(TypedDict):
    outpoint: str
    frozen: bool
    frozen_reason: str | None
