"""The reader of Bitcoin's networks."""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet, Sum

from chains.address_types import ADDRESS_TYPES
from chains.amounts import MAX_DECIMALS
from chains.bitcoin.transfers import DECIMALS
from chains.decoders.effects import Asset, Effect, PaymentEffect
from foundation.runtime.trigram_index import contains_text
from mpc.bech32 import ALPHABET
from mpc.xpub import HARDENED
from quorate.bitcoin import addresses
from quorate.bitcoin.accounts import select_accounts
from quorate.bitcoin.coins import sum_by_address
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinAddress,
    BitcoinAttempt,
    BitcoinDeposit,
    BitcoinTransfer,
    Coin,
    NetworkCursor,
    OutputId,
)
from quorate.bitcoin.naming import NETWORK_NAMES, format_coins, format_script, get_coin, list_scripts
from quorate.bitcoin.provider import configured_networks
from quorate.bitcoin.representation import find_transfer, format_btc, format_rate, serialize_total
from quorate.bitcoin.statement import BitcoinSource
from quorate.deposits.crediting import NotCreditable
from quorate.deposits.selectors import received_by
from quorate.networks import descriptions as shown
from quorate.networks.amounts import MINUS
from quorate.networks.matching import match_hex, match_words, parse_ends
from quorate.networks.reader import Reader, Rows
from quorate.payments.allocation import AllocationState
from quorate.payments.models import TransferState
from tss.models import TssRequest
from tss.notes import NO_DETAILS
from vaults.models import Vault
from vaults.selectors import parse_id
from wire.policy.address_book import AddressBook
from wire.signing.bitcoin_request import CONSOLIDATION
from wire.typed_input import amount_readings, parse_amount
from wire.user_input import UserInputError

_BALANCE_PARTS = {
    "reserved": "reserved for waiting payments",
    "pending_change": "of that returns as change",
    "frozen": "frozen",
    "pending": "awaiting confirmation",
    "other_types": "spendable only with a PSBT",
}
_ADDRESSES_NOTE = (
    "Payments spend the coins of all addresses, so there is nothing to sweep. Change and other address types"
    " are not listed."
)


class BitcoinReader(Reader[BitcoinTransfer, BitcoinAttempt, BitcoinDeposit]):
    name, deposit_model = "Bitcoin", BitcoinDeposit
    waiting_note = "Each reserves its coins, and waits for no other payment."

    def list_connected(self) -> list[str]:
        return configured_networks()

    def search(self, search: shown.Search) -> tuple[Iterable[Rows], Iterable[Rows]]:
        coins = {each: get_coin(each.network) for each in BitcoinAccount.objects.filter(search.owner)}
        accounts = [
            each
            for each, coin in coins.items()
            if search.chain in ("", coin.chain) and search.asset.lower() in ("", coin.symbol.lower())
        ]
        sent = BitcoinTransfer.objects.filter(search.owner, account__in=accounts)
        received = self.select_deposits().filter(
            vault__in={each.vault_id for each in accounts}, network__in={each.network for each in accounts}
        )
        return (
            map(sent.prefetch_related("account", "attempts").filter, _match_transfer(search)),
            map(received.filter, match_words(search, partial(_match_deposit, accounts))),
        )

    def may_have_attempts(self, request: TssRequest) -> bool:
        return request.note_details not in ("", NO_DETAILS)

    def describe_transfer(
        self, transfer: BitcoinTransfer, attempt: BitcoinAttempt, book: AddressBook
    ) -> shown.TransferDescription:
        network, count = transfer.account.network, len(transfer.outputs)
        name, address, _ = (
            next(_describe_outputs(transfer, book))
            if count == 1
            else (f"{count or 'unknown'} recipients", "", "")
        )
        title = format_coins(network, transfer.amount)
        if is_merge := transfer.kind == CONSOLIDATION:
            title, name = f"Consolidation of {len(attempt.inputs)} coins", "this vault"
        return shown.TransferDescription(
            transfer=transfer,
            title=title,
            chain_key=NETWORK_NAMES[network],
            recipient=address,
            name=name,
            coin=get_coin(network),
            fee=(fee := "" if transfer.fee_paid is None else format_coins(network, transfer.fee_paid)),
            max_fee=format_coins(network, attempt.fee),
            signed="" if is_merge else MINUS + title,
            short_fee=fee,
        )

    def name_transfer(self, transfer: BitcoinTransfer) -> str:
        if transfer.kind == CONSOLIDATION:
            return "the consolidation of coins"
        return f"the transfer of {format_coins(transfer.account.network, transfer.amount)}"

    def load_details(self, transfer: BitcoinTransfer, book: AddressBook) -> shown.TransferDetails:
        ids = transfer.output_ids or [""] * len(transfer.outputs)
        return shown.TransferDetails(
            [("Anchor coin", transfer.anchor, "q-mono q-whole")],
            [(each, f"{format_rate(each.fee_rate)} sat/vB", each.signed) for each in transfer.attempts.all()],
            "".join(each.error for each in NetworkCursor.objects.filter(pk=transfer.account.network)),
            [(*each, id) for each, id in zip(_describe_outputs(transfer, book), ids, strict=False)],
        )

    def book_attempt(self, attempt: BitcoinAttempt, effects: Sequence[Effect]) -> shown.Booking:
        transfer, coin = attempt.transfer, get_coin(network := attempt.transfer.account.network)
        asset = Asset(coin.chain, symbol=coin.symbol, decimals=coin.decimals)
        payments = () if attempt.cancels else transfer.payments
        return shown.Booking(
            [PaymentEffect(asset, each.amount, format_script(network, each.script)) for each in payments],
            [format_btc(each.amount) for each in payments if transfer.outcome == TransferState.CONFIRMED],
            f"{'Spend the anchor' if attempt.cancels else 'Merge coins'}, and pay only the fee.",
            {},
            transfer.output_ids if payments else (),
        )

    def select_deposits(self) -> QuerySet[BitcoinDeposit]:
        return self.deposits.prefetch_related("address__account")

    def locate(self, row: BitcoinDeposit) -> shown.Place:
        name, symbol = NETWORK_NAMES[row.network], get_coin(row.network).symbol
        return shown.Place(name, row.address.address, row.address.path, symbol, DECIMALS)

    def describe_deposit(self, deposit: BitcoinDeposit) -> shown.DepositDescription:
        return shown.DepositDescription(
            without_sender="A Bitcoin transaction names no sender.", position_label="Output number"
        )

    def explain_deposit(self, deposit: BitcoinDeposit) -> tuple[BitcoinTransfer | None, NotCreditable | None]:
        reason = deposit.not_creditable_reason
        return find_transfer(deposit), NotCreditable(reason) if reason else None

    def find_own_addresses(self, addresses: Collection[str]) -> dict[tuple[UUID, str], str]:
        texts = {script: each for each in addresses if each[:2] != "0x" for script in list_scripts(each)}
        return {
            (row.account.vault_id, texts[row.script].lower()): row.label or row.external_id
            for row in BitcoinAddress.objects.filter(script__in=texts).select_related("account")
        }

    def list_addresses(
        self, vault: Vault, parse_filters: Callable[[str], shown.AddressSearch | None]
    ) -> Iterator[shown.AddressList]:
        for account in select_accounts([vault]):
            search = parse_filters(network := account.network)
            found = _find_addresses(account, search) if search else []
            cancel = () if account.rescan_next is None else ("cancel_rescan",)
            yield shown.AddressList(
                network=network,
                name=NETWORK_NAMES[network],
                kind=f"{network if network in ADDRESS_TYPES else 'btc-test'}/p2wpkh",
                problem=addresses.read_state(account).problem,
                rows=[(each, each.balance and format_coins(network, each.balance)) for each in found],
                forms=("new_address", "first_free_index", "rescan", *cancel),
                details={"note": _ADDRESSES_NOTE, "scan": serialize_total(account)},
            )

    def read_allocation(self, vault: Vault) -> Iterable[AllocationState]:
        return map(addresses.read_state, select_accounts([vault]))

    def select_counters(self, vaults: Sequence[Vault]) -> Iterable[Rows]:
        return [select_accounts(vaults)]

    def load_balances(self, vault: Vault, address: str, max_age: timedelta) -> shown.Balances:
        networks = [] if address else configured_networks()
        cursors = NetworkCursor.objects.filter(pk__in=networks).values("network", "error")
        totals = [serialize_total(each) for each in select_accounts([vault]).filter(network__in=networks)]
        scans: dict[str, Mapping[str, Any]] = {each["network"]: each for each in [*cursors, *totals]}
        lines, sums = [_describe_balance(each) for each in totals], Counter[str]()
        for line in lines:
            sums.update(line.sums)
        return shown.Balances(
            lines, sums, scans=[(NETWORK_NAMES[each], scans.get(each, {})) for each in networks]
        )

    def load_totals(self, vaults: Sequence[Vault]) -> Iterator[tuple[UUID, shown.Total]]:
        cursors, accounts = NetworkCursor.objects.in_bulk(configured_networks()), select_accounts(vaults)
        coins = Coin.objects.filter(account__in=accounts, spent_by=None, awaits_rescan=False)
        amounts = dict(coins.values_list("account").annotate(Sum("amount")))
        for account in accounts:
            cursor, amount = cursors[account.network], amounts.get(account.pk, 0)
            sums = Counter({get_coin(account.network).symbol: amount * 10 ** (MAX_DECIMALS - DECIMALS)})
            yield account.vault_id, shown.Total(sums, cursor.caught_up_at, bool(cursor.error))

    def list_sources(self, vault: Vault) -> Iterator[BitcoinSource]:
        return map(BitcoinSource, vault.bitcoin_accounts.exclude(first_block=None).order_by("network"))


def _describe_outputs(transfer: BitcoinTransfer, book: AddressBook) -> Iterator[tuple[str, str, str]]:
    """Yield the recipient's name, the address and the amount of each payment."""
    network = transfer.account.network
    for each in transfer.payments:
        known = book.find_recipient(get_coin(network).chain, address := format_script(network, each.script))
        yield known.name if known else "", address, format_coins(network, each.amount)


def _describe_balance(total: Mapping[str, Any]) -> shown.BalanceLine:
    symbol, name = get_coin(total["network"]).symbol, NETWORK_NAMES[total["network"]]
    waiting = parse_amount(total["reserved"], DECIMALS, ".") - parse_amount(total["frozen"], DECIMALS, ".")
    parts = {**total, "reserved": format_btc(waiting)}
    notes = [f"{parts[part]} {text}" for part, text in _BALANCE_PARTS.items() if parts[part] != "0"]
    sums = {symbol: parse_amount(total["balance"], MAX_DECIMALS, ".")}
    return shown.BalanceLine(
        symbol,
        name,
        total["balance"],
        available=total["available"],
        notes=notes,
        sums=sums,
        coins_on=total["network"],
    )


def _match_transfer(search: shown.Search) -> list[Q]:
    if not search.text:
        return [Q()]
    key, requests = search.identifier.lower(), (*search.requests, *search.named_requests)
    attempts = [*(Q(request__in=each) for each in requests), Q(transaction_hash=key)]
    by_output = OutputId.objects.filter(external_id=search.text).values("transfer")
    own = Q(external_id=search.text) | Q(included_hash=key) | Q(pk__in=[parse_id(search.text)])
    return [
        own,
        Q(pk__in=by_output),
        *(Q(pk__in=BitcoinAttempt.objects.filter(each).values("transfer")) for each in attempts),
    ]


def _match_deposit(accounts: Sequence[BitcoinAccount], search: shown.Search) -> Iterator[Q]:
    yield received_by(BitcoinAddress.objects.filter(_match_address(search), account__in=accounts))
    yield Q(transaction_hash=search.identifier.lower()) | Q(pk__in=[parse_id(search.text)])
    yield match_hex("transaction_hash", *parse_ends(search.text))
    symbols = {each.network: get_coin(each.network).symbol.lower().split() for each in accounts}
    yield Q(network__in=[network for network, words in symbols.items() if search.text.lower() in words])
    for reading in set(amount_readings(re.sub(r"(?i)^\+|( test)? btc$", "", search.text)).values()):
        with suppress(UserInputError):
            yield Q(amount=parse_amount(reading, DECIMALS))


def _match_address(search: shown.Search | shown.AddressSearch) -> Q:
    by_name = Q(external_id__iexact=search.text) | contains_text("label", search.text)
    return by_name | Q(script__in=list_scripts(search.identifier)) | _match_address_start(search.text)


def _match_address_start(text: str) -> Q:
    """Match the Native SegWit addresses that start with the text. A character has five bits."""
    if not (found := re.fullmatch(f"(?:bc|tb|bcrt)1q([{ALPHABET}]{{2,31}})", parse_ends(text)[0])):
        return Q(pk__in=[])
    bits = "".join(f"{ALPHABET.index(each):05b}" for each in found[1])
    return Q(script__range=[f"0014{int(bits.ljust(160, filler), 2):040x}" for filler in "01"])


def _find_addresses(account: BitcoinAccount, search: shown.AddressSearch) -> list[Any]:
    rows = addresses.select_receiving(account).filter(index__lt=search.below or HARDENED).order_by("-index")
    is_listed = ~Q(external_id="") | Q(balance__gt=0)
    wanted = _match_address(search) | Q(index__in=[search.index]) if search.text else is_listed
    return list(rows.annotate(balance=sum_by_address(account)).filter(wanted)[: search.count])
