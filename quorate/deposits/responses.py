"""Response types for deposits and recorded balances. Their names and texts appear in the OpenAPI document."""

from typing import Annotated, TypedDict

from quorate.deposits.crediting import NotCreditable
from quorate.deposits.models import DepositState
from quorate.payments.responses import Amount
from vaults.responses import Count, Cursors, Timestamp, Uuid, doc, one_of

_Symbol = Annotated[str | None, doc("The symbol; null for a coin that the address book does not name")]


class AtAddress(TypedDict):
    vault_id: Uuid
    address_index: Count
    address_label: str
    external_id: Annotated[str | None, doc("Your id of the address; null if it was not allocated")]


class CommonDeposit(AtAddress):
    """The fields that a deposit has on any kind of network."""

    deposit_id: Annotated[Uuid, doc("It stays the same through reorgs, rescans and restores")]
    creditable: Annotated[
        bool, doc("Credit once for each id, when this is true and the state is `Confirmed`")
    ]
    version: Annotated[Count, doc("Increases with every change")]
    transfer_id: Annotated[str | None, doc("The vault's transfer that made an internal deposit")]
    transaction_hash: str
    block_number: Count
    block_hash: str
    mined_timestamp: Timestamp
    created_timestamp: Timestamp
    updated_timestamp: Timestamp


# `from` is a keyword in Python, so this field needs the functional syntax.
_From = TypedDict(
    "_From", {"from": Annotated[str, doc("Anybody can send, so never use this address as a recipient")]}
)


class Deposit(CommonDeposit, _From):
    state: Annotated[str, one_of(*DepositState.values), doc("`Confirmed` and `Voided` are final")]
    not_creditable_reason: Annotated[str | None, doc(f"One of {', '.join(NotCreditable.values)}")]
    chain_id: int
    to: str
    asset: _Symbol
    token_contract: str | None
    amount: Amount
    amount_base_units: Annotated[str, doc("The amount as the chain counts it, as a decimal integer")]
    decimals: Annotated[Count, doc("The decimals with which `amount` was computed")]
    hold_reason: Annotated[
        str | None,
        doc(
            "Why a final deposit stays `Mined`. `balance_too_low`: the deposits between two balances add up"
            " to more than arrived, so all of them are held. `not_in_final_block`: the provider no longer"
            " reported the payment when its block was final. `wrong_decimals`: the token's decimals differ"
            " from the address book. `unreadable`: the block, the balance or the decimals cannot be read,"
            " receipts do not match their header, or more arrived than was reported and the trace is gone."
            " `adjusted`: it was found after an adjustment that may include it. `unknown_transfer`: the"
            " vault paid it, and a restore may have lost that transfer, which could be gas"
        ),
    ]
    settled_by: Annotated[str | None, doc("The administrator who confirmed or voided a held deposit")]
    internal: Annotated[bool, doc("The sender is a watched address of the same vault")]
    is_gas: Annotated[bool, doc("The deposit's transfer is known, and is gas")]
    resembles: Annotated[
        str | None,
        doc(
            "A warning of address poisoning: the known address that begins and ends like the sender. Known"
            " are the address book, the watched addresses, and the recipients of the last 1,000 transfers"
        ),
    ]
    position: Annotated[
        Count, doc("0 for the transaction's value, or n for its nth other payment of this asset to `to`")
    ]


class DepositPage(TypedDict):
    data: list[Deposit]
    pagination: Cursors


class Rescan(TypedDict):
    chain_id: int
    next_block: Count
    last_block: Count
    remaining_blocks: Count
    error: Annotated[str | None, doc("Why the rescan cannot continue right now")]


class RescanCancellation(TypedDict):
    cancelled: bool


class AssetTotal(TypedDict):
    asset: _Symbol
    token_contract: str | None
    balance: Amount
    unexplained: Annotated[
        str, doc("The part of the balance that no deposit, payment or fee explains. It may be negative")
    ]


class ChainTotal(TypedDict):
    """The total over all watched addresses, with deposits and payments that are not final yet."""

    chain_id: int
    block_number: Annotated[int | None, doc("The newest block that was scanned")]
    final_block_number: Annotated[int | None, doc("The newest final block that was scanned")]
    checked_timestamp: Annotated[
        Timestamp | None,
        doc("When all addresses were last compared with the chain. While it is null, money may be missing"),
    ]
    held_deposits: Count
    untraced_blocks: Annotated[
        Count, doc("Blocks whose traces have failed so far. Their payments from contracts may be missing")
    ]
    rescan: Rescan | None
    error: str | None
    assets: list[AssetTotal]


class Totals(TypedDict):
    data: list[ChainTotal]


class AddressBalance(AssetTotal, AtAddress):
    chain_id: int
    address: str


class AddressBalancePage(TypedDict):
    data: list[AddressBalance]
    pagination: Cursors
