"""The reader of EVM chains."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from datetime import timedelta
from uuid import UUID

from django.db.models import Q, QuerySet

from chains.amounts import format_decimal
from chains.decoders.effects import Effect
from chains.evm_networks import evm_chain
from foundation.runtime.distinct_values import distinct_values
from quorate.deposits.crediting import NotCreditable, explain_not_creditable
from quorate.deposits.models import AddressBalance, Adjustment, Deposit, DepositState, HoldReason, VaultScan
from quorate.deposits.representation import find_transfer
from quorate.evm import accounts, address_list, addresses, balance_cache, queues
from quorate.evm import balance_lines as balances
from quorate.evm.provider import configured_chains
from quorate.evm.scanning.matching import find_watched
from quorate.evm.scanning.selectors import IS_HELD, followed_chains
from quorate.evm.search import find_deposits, find_transfers
from quorate.evm.statement import EvmSource
from quorate.evm.transfers.preparation import describe_payment
from quorate.evm.transfers.representation import find_delay
from quorate.networks import descriptions as shown
from quorate.networks.amounts import MINUS, shorten
from quorate.networks.reader import Reader, Rows
from quorate.payments.allocation import AllocationState
from quorate.payments.models import OPEN_STATES, AddressCounter, Attempt, Transfer, TransferState
from tss.models import TssRequest
from vaults.models import Vault
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall, format_amount

_GWEI_DECIMALS = 9


class EvmReader(Reader[Transfer, Attempt, Deposit]):
    name, deposit_model, caches_balances = "EVM", Deposit, True
    is_held = IS_HELD
    lacks_transfer = Q(state=DepositState.MINED, hold_reason=HoldReason.UNKNOWN_TRANSFER)

    def list_connected(self) -> list[str]:
        return [evm_chain(each) for each in configured_chains()]

    def list_chains(self, vault: Vault) -> Iterable[str]:
        ids = {*distinct_values(vault.evm_accounts.all(), "chain_id"), *followed_chains()}
        return map(evm_chain, sorted(ids))

    def search(self, search: shown.Search) -> tuple[Iterable[Rows], Iterable[Rows]]:
        is_evm = not search.chain or search.chain.isdecimal()
        return (find_transfers(search), find_deposits(search)) if is_evm else ((), ())

    def describe_transfer(
        self, transfer: Transfer, attempt: Attempt, book: AddressBook
    ) -> shown.TransferDescription:
        chain, coin = evm_chain(transfer.account.chain_id), coin_symbol(book, transfer.account.chain_id)
        recipient, delay = book.find_recipient(chain, transfer.recipient), find_delay(transfer)
        (title, signed), fee = _describe_amount(transfer), transfer.fee_paid
        max_fee = attempt.max_cost - (0 if attempt.cancels else transfer.value)
        return shown.TransferDescription(
            transfer=transfer,
            title=title,
            chain_key=chain,
            recipient=transfer.recipient,
            name=recipient.name if recipient else "",
            coin=NamedToken(chain, "", coin, COIN_DECIMALS),
            fee="" if fee is None else f"{format_decimal(fee, COIN_DECIMALS)} {coin}",
            max_fee=f"{format_decimal(max_fee, COIN_DECIMALS)} {coin}",
            signed=signed,
            short_fee="" if fee is None else f"{shorten(fee, COIN_DECIMALS)} {coin}",
            nonce=transfer.nonce,
            fills_gap=transfer.fills_gap,
            delay=f"It waits for nonce {delay['nonce']}. {delay['reason']}" if delay else "",
            warnings=(attempt.warnings or []) if transfer.is_open and not transfer.outcome else [],
        )

    def name_transfer(self, transfer: Transfer) -> str:
        amount = f"{format_decimal(transfer.amount, transfer.decimals)} {transfer.asset}".strip()
        return f"the transfer of {amount} to {transfer.recipient}" if transfer.recipient else "a transaction"

    def load_details(self, transfer: Transfer, book: AddressBook) -> shown.TransferDetails:
        token = [("Token contract", transfer.token, "q-mono")] if transfer.token else []
        prices = {x: format_decimal(x.transaction.gas_price, _GWEI_DECIMALS) for x in transfer.attempts.all()}
        return shown.TransferDetails(
            [("From", transfer.account.address, "q-mono"), *token, ("Nonce", transfer.nonce, "")],
            [(each, f"at most {price} gwei per gas", f"0x{each.signed}") for each, price in prices.items()],
            transfer.account.provider_error,
        )

    def book_attempt(self, attempt: Attempt, effects: Sequence[Effect]) -> shown.Booking:
        transfer, paid = attempt.transfer, attempt.transfer.amount_paid
        note = {"note": transfer.description} if transfer.description else {}
        return shown.Booking(
            effects,
            [format_amount(paid, transfer.decimals)] if transfer.amount and paid is not None else [],
            "Use the nonce, and pay only the fee.",
            {"nonce": transfer.nonce, "external id": transfer.external_id, **note},
        )

    def select_unmined(self, vault: Vault) -> QuerySet[Transfer]:
        rows = vault.transfers.filter(state__in=OPEN_STATES, outcome="").order_by("created_at", "nonce")
        return rows.select_related("account").prefetch_related("attempts")

    def count_signed(self, vault: Vault) -> int:
        return sum(state != TransferState.AWAITING_APPROVAL for state in queues.list_oldest(vault, "state"))

    def count_queue(self, request: TssRequest, attempts: Sequence[Attempt]) -> tuple[int, int, int]:
        return queues.count_around(request, attempts)

    def waits_for_gap(self, transfer: Transfer) -> bool:
        return (gap := queues.find_gap(transfer.account)) is not None and gap <= transfer.nonce

    def select_deposits(self) -> QuerySet[Deposit]:
        return self.deposits.select_related("address")

    def locate(self, row: Deposit | AddressBalance | Adjustment) -> shown.Place:
        sender, symbol = accounts.as_sender(row.address), row.asset or "coins"
        return shown.Place(evm_chain(row.chain_id), sender.address, sender.path, symbol, row.decimals)

    def describe_deposit(self, deposit: Deposit) -> shown.DepositDescription:
        awaits_check = deposit.is_final and deposit.state == DepositState.MINED
        return shown.DepositDescription(
            deposit.sender, deposit.resembles, deposit.get_hold_reason_display(), awaits_check
        )

    def explain_deposit(self, deposit: Deposit) -> tuple[Transfer | None, NotCreditable | None]:
        transfer = find_transfer(deposit)
        return transfer, explain_not_creditable([deposit], [transfer])[0]

    def select_corrections(self) -> tuple[Rows, Rows]:
        return AddressBalance.objects.exclude(unexplained=0), Adjustment.objects.all()

    def find_own_addresses(self, addresses: Collection[str]) -> dict[tuple[UUID, str], str]:
        watched = find_watched({each.lower() for each in addresses})
        return {(each.vault_id, each.address): each.label or each.external_id for each in watched}

    def list_addresses(
        self, vault: Vault, parse_filters: Callable[[str], shown.AddressSearch | None]
    ) -> list[shown.AddressList]:
        return [address_list.load_list(vault, parse_filters(""))]

    def read_allocation(self, vault: Vault) -> Iterable[AllocationState]:
        return [addresses.read_state(vault)]

    def select_counters(self, vaults: Sequence[Vault]) -> Iterable[Rows]:
        return [AddressCounter.objects.all()]

    def load_balances(self, vault: Vault, address: str, max_age: timedelta) -> shown.Balances:
        return balances.load_balances(vault, address, max(max_age, balance_cache.MIN_AGE))

    def load_totals(self, vaults: Sequence[Vault]) -> Iterable[tuple[UUID, shown.Total]]:
        return balances.load_totals(vaults).items()

    def request_balances(self, vault: Vault) -> None:
        balance_cache.request_refresh(vault, [], balance_cache.MIN_AGE)

    def list_sources(self, vault: Vault) -> Iterator[EvmSource]:
        for scan in VaultScan.objects.filter(vault=vault).order_by("chain_id"):
            scan.vault = vault
            yield EvmSource(scan)


def coin_symbol(book: AddressBook, chain_id: int) -> str:
    """Return the symbol of the coin in which the chain's fees are paid."""
    return describe_payment(EvmCall(b"", 0, b""), book, chain_id).asset.symbol or "coins"


def _describe_amount(transfer: Transfer) -> tuple[str, str]:
    """Return the transfer's title and, for a payment, its signed amount. Approvers see every digit."""
    symbol = transfer.asset or "coins"
    amount = f"{format_decimal(transfer.amount, transfer.decimals)} {symbol}"
    if transfer.fills_gap:
        return "Gap filler", ""
    if transfer.token or not transfer.data:
        rounded = f"{shorten(-transfer.amount, transfer.decimals)} {symbol}"
        return amount, MINUS + amount if transfer.state == TransferState.AWAITING_APPROVAL else rounded
    action = "Contract call" if transfer.to else "Contract deployment"
    return f"{action} with {amount}" if transfer.amount else action, ""
