"""A vault's payments on all chains, newest first: its transfers, deposits and other Sign requests.

A text is looked up in the search index. The index does not say on which network a request pays, or whether
it pays at all, so the requests that it finds are decoded for the other filters.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from heapq import merge
from itertools import groupby, islice, repeat, tee
from operator import itemgetter
from time import monotonic
from typing import Any

from django import forms
from django.db.models import Q, QuerySet
from django.http import Http404, QueryDict
from django.urls import reverse

from chains.address_validation import ADDRESS_VALIDATORS
from chains.amounts import format_decimal
from chains.decoders.effects import (
    AllowanceEffect,
    ContractCallEffect,
    DetailEffect,
    Effect,
    PaymentEffect,
    TextEffect,
)
from chains.evm_networks import KNOWN_CHAINS, evm_chain_id
from quorate.console.forms.date_range import DateRangeForm, in_period
from quorate.console.payments.payment_status import (
    DEPOSIT_STATUSES,
    TRANSFER_STATUSES,
    Status,
    deposit_status,
    prefetch_transfers,
    request_status,
)
from quorate.console.payments.transfer_details import describe_transfers, find_own_addresses
from quorate.deposits.models import BaseDeposit, DepositState
from quorate.networks.amounts import MINUS, shorten
from quorate.networks.descriptions import Search
from quorate.networks.reader import AnyReader, Rows, get_reader, list_readers
from quorate.payments.models import BaseTransfer, TransferState
from quorate.search import index, untracked_requests
from quorate.search.query import (
    TermPattern,
    find_named_addresses,
    match_requests,
    normalize_query,
    parse_identifier,
    parse_query,
    split_words,
)
from quorate.search.terms import effect_terms, identifier_term, transfer_terms
from tss.documents import parse_intent
from tss.models import OPEN_STATES, STOPPED_STATES, RequestType, State, TssRequest
from vaults.models import Vault
from vaults.selectors import parse_id
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook
from wire.summaries.effects import describe_effect, format_amount, is_fee
from wire.typed_input import chain_name

Source = TssRequest | BaseTransfer | BaseDeposit

PAGE_SIZE = 50
# A page reads this many sources for each of its rows. A search that has found nothing by then goes on until
# this time is up, because a vault may have signed millions of messages that pay nothing.
_SCAN_FACTOR, _MAX_SCAN_S = 4, 3.0
_COSMOS = "Cosmos"
# This choice of the status filter is not a state, because a held deposit stays `Mined`.
_HELD = "Held"
# The states of a request without a transfer that each choice of the status filter matches.
_REQUEST_STATES: Mapping[str, tuple[str, ...]] = {
    TransferState.AWAITING_APPROVAL: (*OPEN_STATES, State.FAILED),
    TransferState.SIGNED: (State.SUCCEEDED,),
    TransferState.CANCELLED: STOPPED_STATES,
}
_STATE_LABELS = {state: status.label for state, status in TRANSFER_STATUSES.items()} | {
    TransferState.AWAITING_APPROVAL: "Not signed yet",
    TransferState.CANCELLED: "Cancelled, rejected or expired",
    _HELD: _HELD,
    DepositState.REORGED: DEPOSIT_STATUSES[DepositState.REORGED].label,
    DepositState.VOIDED: DEPOSIT_STATUSES[DepositState.VOIDED].label,
}
_STATE_WORDS = {label.casefold(): state for state, label in _STATE_LABELS.items()} | {
    "cancelled": TransferState.CANCELLED
}


@dataclass(frozen=True)
class Payment:
    """One amount for one recipient, or another action that can move funds.

    `title` is the amount with its asset, or a description of the action. `name` is the recipient's name in
    the address book, or the label of the vault's own address. `signed` is the rounded amount with its sign,
    and `sender` is the name of a deposit's sender. All texts but `title` may be "".
    """

    title: str
    chain: str = ""
    address: str = ""
    name: str = ""
    symbol: str = ""
    signed: str = ""
    fee: str = ""
    sender: str = ""
    is_internal: bool = False

    @property
    def chain_name(self) -> str:
        return chain_name(self.chain)


@dataclass(frozen=True)
class HistoryRow:
    """A source with its payments. `replaces` is true for a speed-up or a cancellation."""

    source: Source
    url: str
    status: Status
    payments: list[Payment]
    note: str
    replaces: bool = False

    @property
    def time(self) -> datetime:
        return _sort_key(self.source)[0]

    @property
    def deposit(self) -> BaseDeposit | None:
        return self.source if isinstance(self.source, BaseDeposit) else None


@dataclass(frozen=True)
class HistoryPage:
    """One page of rows. `next` is the id after which the next page starts, or "" on the last page."""

    rows: list[HistoryRow]
    next: str
    may_be_incomplete: bool = False


class PaymentFilterForm(DateRangeForm):
    """The filters of a vault's payments. An empty field matches everything."""

    text = forms.CharField(
        label="Recipient, hash, amount, external id or note", required=False, max_length=255
    )
    state = forms.ChoiceField(label="Status", required=False, choices=[("", "Any"), *_STATE_LABELS.items()])
    direction = forms.ChoiceField(
        label="Direction", required=False, choices=[("", "Any"), ("in", "Deposits"), ("out", "Payments")]
    )
    chain = forms.ChoiceField(label="Network", required=False)
    asset = forms.CharField(
        label="Asset", required=False, max_length=16, widget=forms.TextInput(attrs={"size": 7})
    )
    field_order = ("text", "state", "direction", "chain", "asset")

    def __init__(self, query: QueryDict, vault: Vault) -> None:
        super().__init__(query)
        used = (chain for reader in list_readers() for chain in reader.list_chains(vault))
        chains = dict.fromkeys((*used, *KNOWN_CHAINS, *ADDRESS_VALIDATORS, _COSMOS))
        field: Any = self.fields["chain"]
        field.choices = [("", "Any"), *((_chain_choice(each), chain_name(each)) for each in chains)]


def search_payments(vault: Vault, book: AddressBook, filters: PaymentFilterForm, after: str) -> HistoryPage:
    """Return the page that follows the row with the id `after`. Raises Http404 if there is no such row."""
    if not filters.is_valid():
        return HistoryPage([], "")
    values = {name: value for name, value in filters.cleaned_data.items() if value}
    is_behind = "text" in values and not index.is_up_to_date(Q(organisation_id=str(vault.organisation_id)))
    if is_behind:
        index.index_newest_requests(vault)
    page = _load_page(vault, book, values, after, PAGE_SIZE, monotonic() + _MAX_SCAN_S)
    return replace(page, may_be_incomplete=is_behind)


def latest_payments(vault: Vault, book: AddressBook, size: int) -> HistoryPage:
    """Return the vault's newest payments."""
    return _load_page(vault, book, {}, "", size, deadline=0)


def _load_page(
    vault: Vault, book: AddressBook, values: Mapping[str, Any], after: str, size: int, deadline: float
) -> HistoryPage:
    last, rows = _find_source(vault, after) if after else None, list[HistoryRow]()
    streams = [
        zip(
            _read_sources(vault, book, each, last, size + 1),
            repeat(parse_query(normalize_query(each.get("text", "")))),
        )
        for each in interpret_status(values)
    ]
    sources = merge(*streams, key=lambda each: _sort_key(each[0]), reverse=True)
    # Several queries can find the same source. The result of the first query counts.
    for position, (source, found) in enumerate(groupby(sources, itemgetter(0))):
        _, patterns = next(found)
        if len(rows) == size or (position >= size * _SCAN_FACTOR and (rows or monotonic() > deadline)):
            return HistoryPage(_mark_internal(vault, rows), after)
        after = str(source.pk)
        if isinstance(source, BaseTransfer):
            if not getattr(source, "found_by_batch", False) or _has_all(
                patterns, transfer_terms(source, book)
            ):
                rows.append(_describe_transfer(source, book))
        elif isinstance(source, BaseDeposit):
            rows.append(describe_deposit(source, book))
        elif payments := [each for each in _list_payments(source, book, patterns) if _matches(each, values)]:
            rows.append(_describe_request(source, payments))
    return HistoryPage(_mark_internal(vault, rows), "")


def interpret_status(values: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yield the filters with a status in the text as the status filter, if it has one, and then as typed."""
    words = values.get("text", "").split()
    for word in words:
        if (state := _STATE_WORDS.get(word.casefold())) and values.get("state", state) == state:
            changed = {**values, "state": state, "text": " ".join(each for each in words if each != word)}
            yield {name: value for name, value in changed.items() if value}
            break
    yield values


def _mark_internal(vault: Vault, rows: list[HistoryRow]) -> list[HistoryRow]:
    """Mark the payments to the vault's own addresses."""
    sent = [row.payments for row in rows if not row.deposit]
    own = find_own_addresses({each.address for payments in sent for each in payments})
    for payments in sent:
        for n, each in enumerate(payments):
            if each.signed and (key := (vault.pk, each.address.lower())) in own:
                payments[n] = replace(each, is_internal=True, name=each.name or own[key])
    return rows


def _read_sources(
    vault: Vault, book: AddressBook, values: Mapping[str, Any], last: Source | None, count: int
) -> Iterator[Source]:
    """Return the sources after `last`, newest first. Those beyond the first `count` rows may be missing."""

    def read(queries: Iterable[QuerySet[Any]], *others: Iterator[Source]) -> Iterator[Source]:
        streams = (_read_older(last, query, count) for query in queries)
        return merge(*streams, *others, key=_sort_key, reverse=True)

    search, direction = _build_search(vault, book, values), values.get("direction")
    state, sent, received = values.get("state"), list[Rows](), list[Rows]()
    for reader in list_readers():
        transfers, deposits = reader.search(search)
        if direction != "in":
            # The index of the states starts with the organisation.
            in_state = Q(organisation=vault.organisation_id, state=state) if state else Q()
            sent += (each.filter(in_state, in_period("created_at", values)) for each in transfers)
        if direction != "out":
            in_state = match_deposit_state(reader, state)
            received += (each.filter(in_state, in_period("mined_at", values)) for each in deposits)
    if direction == "in":
        return read(received)
    tracked, ahead = tee(read([*sent, *received]))
    requests = _select_requests(vault, search, values)
    # Without a text, each transfer and deposit is a row, so the page ends before `end`. The search for a
    # request without transfers would otherwise read the requests of all transfers.
    if "text" not in values and (end := next(islice(ahead, count - 1, None), None)):
        requests = [each.filter(created_at__gte=_sort_key(end)[0]) for each in requests]
    return read(requests, tracked)


def match_deposit_state(reader: AnyReader, state: str | None) -> Q:
    return reader.is_held if state == _HELD else Q(state=state) if state else Q()


def _build_search(vault: Vault, book: AddressBook, values: Mapping[str, Any]) -> Search:
    search = Search(
        vault=vault, owner=Q(vault=vault), chain=values.get("chain", ""), asset=values.get("asset", "")
    )
    if not (text := values.get("text")):
        return search
    named, requests = find_named_addresses(book, text), vault.tss_requests.all()
    return replace(
        search,
        words=[
            replace(
                search, text=each, identifier=parse_identifier(each), named=find_named_addresses(book, each)
            )
            for each in split_words(text)
        ],
        text=text,
        identifier=parse_identifier(text),
        named=named,
        requests=list(match_requests(requests, normalize_query(text))),
        named_requests=[requests.filter(_pays_any(named))],
    )


def _pays_any(addresses: Iterable[str]) -> Q:
    return TermPattern(tuple(map(identifier_term, addresses))).request_condition()


def _read_older(last: Source | None, rows: QuerySet[Any], count: int) -> Iterator[Source]:
    """Yield the rows after `last`. The first query reads `count` of them, which usually fill a page."""
    while True:
        batch = list(_older_than(last, rows)[:count])
        yield from batch
        if len(batch) < count:
            return
        last, count = batch[-1], PAGE_SIZE * _SCAN_FACTOR


def _list_tables() -> list[type[Any]]:
    """Return the models of all sources. Sources with equal times are in this order."""
    return [
        TssRequest,
        *(x for each in list_readers() for x in (each.driver.transfers.model, each.deposit_model)),
    ]


def _get_time_column(table: type[Source]) -> str:
    return "mined_at" if issubclass(table, BaseDeposit) else "created_at"


def _sort_key(source: Source) -> tuple[datetime, int, str]:
    table = type(source)
    return getattr(source, _get_time_column(table)), _list_tables().index(table), str(source.pk)


def _find_source(vault: Vault, text: str) -> Source:
    source: Source | None
    if key := parse_id(text):
        tables = (each.objects for each in _list_tables() if each is not TssRequest)
        source = next((row for each in tables for row in each.filter(vault=vault, pk=key)), None)
    else:
        source = vault.tss_requests.filter(pk=text.replace("\0", "?")).only("vault", "created_at").first()
    if source is None:
        raise Http404("page")
    return source


def _older_than(last: Source | None, rows: QuerySet[Any]) -> QuerySet[Any]:
    """Select the rows whose `_sort_key` is below that of `last`, newest first."""
    column, own_rank = _get_time_column(rows.model), _list_tables().index(rows.model)
    rows = rows.order_by(f"-{column}", "-id")
    if last is None:
        return rows
    time, rank, key = _sort_key(last)
    earlier, not_later = Q(**{f"{column}__lt": time}), Q(**{f"{column}__lte": time})
    if own_rank == rank:
        return rows.filter(not_later, earlier | Q(pk__lt=key))
    return rows.filter(not_later if own_rank < rank else earlier)


def _select_requests(vault: Vault, search: Search, values: Mapping[str, Any]) -> list[QuerySet[TssRequest]]:
    """Return a query for each way in which a Sign request without transfers can match."""
    has_transfers = untracked_requests.has_transfer()
    rows = TssRequest.objects.filter(
        ~has_transfers, in_period("created_at", values), vault=vault, type=RequestType.SIGN
    )
    if "state" in values:
        rows = rows.filter(state__in=_REQUEST_STATES.get(values["state"], ()))
    unused = ("manifest", "source_manifest", "policy", "signed_request")
    rows = rows.defer(*unused).prefetch_related(*prefetch_transfers())
    if not search.text:
        # The other filters let the transfers fill the page, which limits the requests to read.
        may_be_rare = values.keys() & {"state", "chain", "asset"}
        return [*map(rows.filter, untracked_requests.list_conditions(vault.pk))] if may_be_rare else [rows]
    return [*match_requests(rows, normalize_query(search.text)), rows.filter(_pays_any(search.named))]


def describe_deposit(deposit: BaseDeposit, book: AddressBook | None = None) -> HistoryRow:
    """Return a deposit's row. It shows the vault's own address, so that nobody copies a sender."""
    reader = get_reader(deposit)
    chain, address, _, symbol, decimals = reader.locate(deposit)
    payer = reader.describe_deposit(deposit).sender
    sender = book.find_recipient(chain, payer) if book and payer else None
    payment = Payment(
        f"+{format_decimal(deposit.amount, decimals)} {symbol}",
        chain,
        address,
        deposit.address.label or deposit.address.external_id,
        signed=f"{shorten(deposit.amount, decimals, '+')} {symbol}",
        sender=sender.name if sender else "",
        is_internal=deposit.internal,
    )
    url = reverse("admin:deposit", args=[deposit.pk])
    return HistoryRow(deposit, url, deposit_status(deposit), [payment], "")


def _describe_transfer(transfer: BaseTransfer, book: AddressBook) -> HistoryRow:
    (line,) = describe_transfers([transfer], book)
    payment = Payment(
        line.title, line.chain_key, line.recipient, line.name, signed=line.signed, fee=line.short_fee
    )
    note = "" if line.fills_gap else transfer.description
    return HistoryRow(transfer, reverse("admin:transfer", args=[transfer.pk]), line.status, [payment], note)


def _describe_request(request: TssRequest, payments: list[Payment]) -> HistoryRow:
    url, status = reverse("admin:request", args=[request.pk]), request_status(request)
    return HistoryRow(request, url, status, payments, request.description, request.replaces_id is not None)


def _list_payments(request: TssRequest, book: AddressBook, patterns: list[TermPattern]) -> list[Payment]:
    """Return the payments that match the patterns, or all if only the request as a whole matches."""
    try:
        payloads = parse_intent(request.intent).decoded_payloads
    except CanonicalError, WireError:
        return [Payment("The stored documents of this request are corrupt")]
    effects: list[Effect] = []
    for payload in payloads:
        actions = [effect for effect in payload.effects if not isinstance(effect, TextEffect | DetailEffect)]
        # A transaction that pays only its fee, such as a cancellation, is listed with that fee.
        effects += [action for action in actions if not is_fee(action)] or actions
    matching = [effect for effect in effects if patterns and _has_all(patterns, effect_terms(effect, book))]
    return [_describe_action(effect, book) for effect in matching or effects]


def _has_all(patterns: list[TermPattern], terms: Iterable[str]) -> bool:
    known = set(terms)
    return all(any(map(pattern.matches, known)) for pattern in patterns)


def _describe_action(effect: Effect, book: AddressBook) -> Payment:
    if isinstance(effect, ContractCallEffect):
        return Payment(
            "Contract call", effect.chain, effect.contract, _name(book, effect.chain, effect.contract)
        )
    if not isinstance(effect, PaymentEffect | AllowanceEffect):
        return Payment(describe_effect(effect, book).removesuffix("."))
    asset = effect.asset
    amount = format_amount(asset, effect.amount, book, short=True)
    symbol, _ = book.symbol_and_decimals(asset) or ("", 0)
    if isinstance(effect, AllowanceEffect):
        title, address = f"Allowance of {amount}", effect.spender
    elif is_fee(effect):
        title, address = f"Fee of at most {amount}", ""
    else:
        title, address = amount, effect.to
    memos = effect.memos if isinstance(effect, PaymentEffect) else ()
    name = _name(book, asset.chain, address, asset.contract, memos)
    signed = MINUS + title if title[0].isdecimal() else ""
    return Payment(title, asset.chain, address, name, symbol, signed)


def _name(book: AddressBook, chain: str, address: str, token: str = "", memos: tuple[str, ...] = ()) -> str:
    recipient = book.find_recipient(chain, address, token, memos)
    return recipient.name if recipient else ""


def _matches(payment: Payment, values: Mapping[str, Any]) -> bool:
    """Return whether a request's payment passes the filters that need its decoded intent."""
    chain, symbol = _chain_choice(payment.chain), payment.symbol.lower()
    return (values.get("chain", chain), values.get("asset", symbol).lower()) == (chain, symbol)


def _chain_choice(chain: str) -> str:
    return _COSMOS if chain.endswith(f"({_COSMOS})") else str(evm_chain_id(chain) or chain)
