"""Transfers as pages show them: amounts, names, fees, and what they wait for in their account's queue."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.db.models import Manager

from chains.amounts import format_decimal
from chains.evm_networks import evm_chain
from mpc.curves import SECP256K1
from quorate.bitcoin.models import BitcoinAddress, BitcoinTransfer
from quorate.bitcoin.naming import NETWORK_NAMES, format_coins, format_script, get_coin, list_scripts
from quorate.dashboard.payments.payment_status import (
    AnyTransfer,
    Status,
    signed_attempt_status,
    transfer_status,
)
from quorate.deposits.evm.matching import find_watched
from quorate.payments.attempts import find_newest
from quorate.payments.evm import accounts, queue
from quorate.payments.evm.preparation import describe_payment
from quorate.payments.evm.representation import find_delay
from quorate.payments.models import Account, AttemptState, Transfer, TransferState
from tss.documents import parse_policy
from tss.models import OPEN_STATES, State, TssRequest
from tss.notes import is_bitcoin_transfer
from vaults.models import Vault
from wire.policy.address_book import AddressBook
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall
from wire.typed_input import chain_name


@dataclass(frozen=True)
class TransferLine:
    """A transfer with its display texts. `name` is the recipient's in the address book, if there is one."""

    transfer: AnyTransfer
    status: Status
    title: str
    name: str
    recipient: str
    chain: str
    fee: str
    max_fee: str
    delay: str
    warnings: list[str]


@dataclass(frozen=True)
class RequestTransfers:
    """The transfers that a Sign request signs, and their place in the account's queue.

    `ahead` counts the unmined transfers with lower nonces, of which `unsigned_ahead` are not signed yet.
    `behind` counts the transfers that cannot be mined until this request is decided. `is_moving` is true
    while the coordinator can still change the state of one of the transfers.
    """

    lines: list[TransferLine]
    ahead: int
    unsigned_ahead: int
    behind: int
    is_moving: bool

    @property
    def warnings(self) -> list[str]:
        return list(dict.fromkeys(warning for line in self.lines for warning in line.warnings))


def first_senders(vault: Vault) -> list[accounts.Sender]:
    """Return the vault's first EVM addresses, or none if it has no secp256k1 key."""
    has_key = vault.root_keys.filter(curve=SECP256K1.name.upper()).exists()
    return accounts.list_senders(vault, accounts.FIRST_SENDER_COUNT) if has_key else []


def coin_symbol(book: AddressBook, chain_id: int) -> str:
    """Return the symbol of the coin in which the chain's fees are paid."""
    return describe_payment(EvmCall(b"", 0, b""), book, chain_id).asset.symbol or "coins"


def describe_transfers(transfers: Iterable[AnyTransfer], book: AddressBook) -> list[TransferLine]:
    """Describe transfers. Load `account` with them, and prefetch `attempts`."""
    return [_describe(transfer, transfer_status(transfer), book) for transfer in transfers]


def load_request_transfers(request: TssRequest) -> RequestTransfers | None:
    """Return the transfers of a request, or None if it has none. Raises like `parse_policy`."""
    table: Manager[Any] = (
        request.bitcoin_attempts if is_bitcoin_transfer(request) else request.transfer_attempts
    )
    rows = table.select_related("transfer__account").prefetch_related("transfer__attempts")
    attempts = sorted(rows, key=lambda each: each.position)
    if not attempts:
        return None
    book, is_signed = parse_policy(request.policy).book, request.state == State.SUCCEEDED
    lines = [
        _describe(
            each.transfer,
            signed_attempt_status(each) if is_signed else transfer_status(each.transfer),
            book,
            each,
        )
        for each in attempts
    ]
    transfers = [each.transfer for each in attempts]
    waiting = [each.transfer for each in attempts if each.is_live and is_unmined(each.transfer)]
    ahead = unsigned_ahead = behind = 0
    # A sweep's transfers are in many queues, which only their own pages describe.
    if len({each.account_id for each in waiting}) == 1 and isinstance(waiting[0], Transfer):
        live = queue.live_attempts(waiting[0].account, 0).values("transfer")
        others = Transfer.objects.filter(pk__in=live, outcome="").exclude(pk__in=[t.pk for t in transfers])
        earlier = others.filter(nonce__lt=max(each.nonce for each in waiting))
        ahead, unsigned_ahead = earlier.count(), earlier.filter(state=TransferState.AWAITING_APPROVAL).count()
        unsigned = [each.nonce for each in waiting if each.state == TransferState.AWAITING_APPROVAL]
        if unsigned and request.state in OPEN_STATES:
            behind = others.filter(nonce__gt=min(unsigned)).count()
    return RequestTransfers(lines, ahead, unsigned_ahead, behind, any(map(is_moving, transfers)))


def is_unmined(transfer: AnyTransfer) -> bool:
    return transfer.is_open and not transfer.outcome


def is_moving(transfer: AnyTransfer) -> bool:
    """Return whether a page should keep polling the transfer. Prefetch `attempts`."""
    return transfer.is_open and any(
        each.state == AttemptState.PENDING or not each.withheld for each in transfer.attempts.all()
    )


def find_gap(account: Account) -> int | None:
    """Return the nonce that holds up the account's queue if no transfer will use it, and None otherwise."""
    nonce = account.blocked_nonce
    if nonce is None or queue.live_attempts(account, nonce).filter(transfer__nonce=nonce).exists():
        return None
    return nonce


def _describe(transfer: AnyTransfer, status: Status, book: AddressBook, attempt: Any = None) -> TransferLine:
    """Describe a transfer. The maximum fee is that of `attempt`, or else of its newest transaction."""
    attempt = attempt or find_newest(list(transfer.attempts.all()))
    if isinstance(transfer, BitcoinTransfer):
        return _describe_bitcoin(transfer, status, book, attempt.fee)
    chain_id = transfer.account.chain_id
    coin, chain = coin_symbol(book, chain_id), evm_chain(chain_id)
    recipient, delay = book.find_recipient(chain, transfer.recipient), find_delay(transfer)
    max_fee = attempt.max_cost - (0 if attempt.cancels else transfer.value)
    return TransferLine(
        transfer,
        status,
        title=_title(transfer),
        name=recipient.name if recipient else "",
        recipient=transfer.recipient,
        chain=chain_name(chain),
        fee="" if transfer.fee_paid is None else f"{format_decimal(transfer.fee_paid, COIN_DECIMALS)} {coin}",
        max_fee=f"{format_decimal(max_fee, COIN_DECIMALS)} {coin}",
        delay=f"It waits for nonce {delay['nonce']}. {delay['reason']}" if delay else "",
        warnings=(attempt.warnings or []) if is_unmined(transfer) else [],
    )


def _describe_bitcoin(transfer: BitcoinTransfer, status: Status, book: AddressBook, fee: int) -> TransferLine:
    network, count = transfer.account.network, len(transfer.outputs)
    name, address, _ = (
        next(describe_outputs(transfer, book)) if count == 1 else (f"{count or 'unknown'} recipients", "", "")
    )
    paid = "" if transfer.fee_paid is None else format_coins(network, transfer.fee_paid)
    title, offered = format_coins(network, transfer.amount), format_coins(network, fee)
    return TransferLine(transfer, status, title, name, address, NETWORK_NAMES[network], paid, offered, "", [])


def describe_outputs(transfer: BitcoinTransfer, book: AddressBook) -> Iterator[tuple[str, str, str]]:
    """Yield the recipient's name, the address and the amount of each payment."""
    network = transfer.account.network
    for each in transfer.payments:
        known = book.find_recipient(get_coin(network).chain, address := format_script(network, each.script))
        yield known.name if known else "", address, format_coins(network, each.amount)


def find_own_addresses(addresses: Collection[str]) -> dict[tuple[UUID, str], str]:
    """Return the names of the watched ones among these addresses, by their vault and in lower case."""
    watched = find_watched({each.lower() for each in addresses})
    own = {(each.vault_id, each.address): each.label or each.external_id for each in watched}
    texts = {script: each for each in addresses if not each.startswith("0x") for script in list_scripts(each)}
    for row in BitcoinAddress.objects.filter(script__in=texts).select_related("account"):
        own[row.account.vault_id, texts[row.script].lower()] = row.label or row.external_id
    return own


def _title(transfer: Transfer) -> str:
    amount = f"{format_decimal(transfer.amount, transfer.decimals)} {transfer.asset or 'coins'}"
    if transfer.fills_gap:
        return "Gap filler"
    if transfer.token or not transfer.data:
        return amount
    action = "Contract call" if transfer.to else "Contract deployment"
    return f"{action} with {amount}" if transfer.amount else action
