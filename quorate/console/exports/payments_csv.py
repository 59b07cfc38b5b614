"""The CSV export of payments for accounting: amounts, recipients, approvers, and what became of each."""

import heapq
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import islice
from operator import itemgetter
from typing import Any

from django.db.models import Q
from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from chains.decoders.effects import NETWORK, DetailEffect, Effect, PaymentEffect
from mpc.xpub import path_text
from quorate.console.exports import deposit_rows
from quorate.console.exports.csv_writer import csv_response, format_id, name_owner, read_newest_first
from quorate.console.exports.export_form import EXPORT_SCOPE, ExportForm, render_export_form
from quorate.console.forms.base import form_view, require_member
from quorate.console.forms.date_range import in_period
from quorate.console.payments import payment_status
from quorate.console.payments.transfer_details import find_own_addresses
from quorate.networks.reader import get_reader, list_readers
from quorate.payments.models import BaseAttempt
from quorate.search.untracked_requests import has_transfer
from tss.approval_cache import get_approvals
from tss.documents import parse_intent, parse_policy
from tss.models import Decision, RequestType, State, TssRequest
from tss.reports.labels import label_for
from tss.representation import get_voter_names
from vaults.models import Organisation
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.intents.payloads import DecodedPayload
from wire.policy.address_book import AddressBook
from wire.signing.conflict_keys import evm_payments, payload_conflict_keys
from wire.signing.transfer_request import format_amount
from wire.summaries.effects import describe_effect
from wire.typed_input import chain_name

_ROWS_PER_LOOKUP = 200
# Spreadsheets refer to columns by position, so new columns go at the end.
_COLUMNS = (
    "time (UTC)",
    "vault",
    "state",
    "amount",
    "currency",
    "to",
    "address",
    "chain",
    "what it does",
    "paid by key",
    "asked by",
    "approved by",
    "note",
    "request",
    "status",
    "hash",
    "fee",
    "fee currency",
    "time mined (UTC)",
    "nonce",
    "transfer",
    "external id",
    "amount received",
    *deposit_rows.COLUMNS,
    "organisation",
    "vault id",
)


@dataclass(frozen=True)
class _Outcome:
    """What became of one transaction or message. `counts` is false if another row has its amount."""

    status: str
    counts: bool = True
    hash: str = ""
    fee: int | None = None
    mined_at: datetime | None = None


@form_view
def export_payments(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Return a CSV file with one row for each payment and each deposit that matches, newest first."""
    ctx = require_member(request, organisation_id, EXPORT_SCOPE, filters_vaults=True)
    form = ExportForm(request.GET, ctx)
    if not form.is_valid():
        return render_export_form(ctx, form)
    merged = heapq.merge(
        _mark_internal(_payment_rows(ctx.organisation, form.cleaned_data)),
        *deposit_rows.list_streams(ctx.organisation, form.cleaned_data),
        key=itemgetter("time (UTC)"),
        reverse=True,
    )
    named = (row | {"organisation": ctx.organisation.name} for row in merged)
    rows = ([row.get(column, "") for column in _COLUMNS] for row in named)
    owner = name_owner(ctx.organisation, form.cleaned_data["vault"])
    return csv_response(f"payments-{owner}-{timezone.now():%Y-%m-%d}", _COLUMNS, rows)


def _mark_internal(rows: Iterator[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Mark the payments to the vault's own addresses. Others stay empty, because "no" selects deposits."""
    while chunk := list(islice(rows, _ROWS_PER_LOOKUP)):
        keys = [(row["vault id"], row.get("address", "").lower()) for row in chunk]
        own = find_own_addresses({row.get("address", "") for row in chunk})
        for row, key in zip(chunk, keys, strict=True):
            yield row | {"internal": "yes" if key in own else ""}


def _payment_rows(organisation: Organisation, filters: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    owner = filters["in_vaults"] or Q(organisation=organisation)
    rows = (
        TssRequest.objects.filter(owner, type=RequestType.SIGN)
        .select_related("vault", "requester_member")
        .prefetch_related(
            "approvals",
            "voters",
            *payment_status.prefetch_transfers(),
            *(f"{each.attempts_name}__transfer__attempts" for each in list_readers()),
        )
    )
    period, newer = in_period("created_at", filters), dict[str, str]()
    untracked = rows.filter(~has_transfer(withheld=False), state=State.SUCCEEDED)
    if filters["until"] and untracked.filter(period).exists():
        # A replacement after the period has the amount. Without its keys, two periods would both count it.
        later = untracked.exclude(in_period("created_at", {**filters, "since": None}))
        for request in read_newest_first(later):
            list(_request_rows(request, newer))
    for request in read_newest_first(rows.filter(period)):
        yield from _request_rows(request, newer)


def _request_rows(request: TssRequest, newer: dict[str, str]) -> Iterator[dict[str, Any]]:
    """Yield a row for each effect of a Sign request. `newer` is as in `_untracked_outcome`."""
    names = get_voter_names(request)
    approved = {row.voter_id: None for row in get_approvals(request) if row.decision == Decision.APPROVE}
    is_signed = request.state == State.SUCCEEDED and payment_status.request_status(request).meaning
    common: dict[str, Any] = {
        "time (UTC)": request.created_at,
        "vault": request.vault.name,
        "vault id": request.vault_id,
        "state": payment_status.SIGNED.label if is_signed else label_for(request.state),
        "asked by": request.requester_member.name if request.requester_member else "a service account",
        "approved by": ", ".join(names.get(node_id, node_id) for node_id in approved),
        "note": request.description,
        "request": format_id(request.id),
        "external id": request.external_id,
    }
    try:
        intent, policy = parse_intent(request.intent), parse_policy(request.policy)
        policy.check_attachments()
        payloads, book = intent.decoded_payloads, policy.book
    except CanonicalError, WireError:
        yield common | {"status": "Unknown", "what it does": "The request's stored documents are corrupt."}
        return
    attempts = {attempt.position: attempt for attempt in payment_status.list_attempts(request)}
    for position, payload in enumerate(payloads):
        attempt = attempts.get(position)
        if attempt is not None and (attempt.transfer.outcome or not attempt.withheld):
            outcome = _transfer_outcome(attempt, request)
        else:
            outcome = _untracked_outcome(request, intent, payload, newer)
            outcome = replace(outcome, hash=attempt.transaction_hash if attempt else "")
        cells = common | {
            "paid by key": ", ".join(dict.fromkeys(path_text(item.path) for item in payload.items)),
            "status": outcome.status,
            "hash": outcome.hash,
            "time mined (UTC)": outcome.mined_at or "",
        }
        # The maximum fee is not what was paid, so it has no row. A transaction without other effects has one.
        effects = [
            each
            for each in payload.effects
            if not (isinstance(each, PaymentEffect) and each.to == NETWORK)
            and not isinstance(each, DetailEffect)
        ]
        if attempt:
            rows = _attempt_cells(attempt, effects, outcome, book)
        else:
            cells["nonce"] = next(
                (each.transaction.nonce for each in evm_payments(intent, payload.items)), ""
            )
            rows = [_effect_cells(each, book, counts=outcome.counts) for each in effects]
        for row in rows or [{"what it does": "Use the nonce, and pay only the fee."}]:
            merged: dict[str, Any] = cells | row
            yield merged | {"external id": format_id(merged["external id"])}


def _attempt_cells(
    attempt: BaseAttempt, effects: Sequence[Effect], outcome: _Outcome, book: AddressBook
) -> list[dict[str, Any]]:
    """Return the cells of each row of a transfer's transaction. Only the first row has the fee."""
    reader, transfer = get_reader(attempt), attempt.transfer
    booking, line = reader.book_attempt(attempt, effects), reader.describe_transfer(transfer, attempt, book)
    counts = outcome.counts and not line.fills_gap
    rows = [_effect_cells(each, book, counts=counts) for each in booking.effects]
    rows = rows or [{"what it does": booking.without_effects}]
    for row, amount in zip(rows, booking.received if counts else (), strict=False):
        row["amount received"] = amount
    for row, external_id in zip(rows, booking.external_ids, strict=False):
        row |= {"external id": external_id} if external_id else {}
    if outcome.fee is not None:
        rows[0] |= {"fee": format_amount(outcome.fee, line.coin.decimals), "fee currency": line.coin.symbol}
    common = {"chain": line.chain, "transfer": transfer.pk, **booking.cells}
    return [each | common for each in rows]


def _transfer_outcome(attempt: BaseAttempt, request: TssRequest) -> _Outcome:
    """Return the outcome of a tracked transfer's attempt. Only the first attempt has the amount."""
    transfer, attempts = attempt.transfer, list(attempt.transfer.attempts.all())
    included = transfer.included_hash
    cancellation = next(
        (each for each in reversed(attempts) if each.cancels and each.transaction_hash == included), None
    )
    is_cancelled = bool(included) and cancellation is not None
    if is_cancelled and attempt == cancellation:
        return _Outcome("Cancellation", False, included, transfer.fee_paid, transfer.mined_at)
    if attempt != attempts[0]:
        return _Outcome("Unused cancellation" if attempt.cancels else "Speed-up", counts=False)
    if request.state == State.SUCCEEDED:
        status = payment_status.signed_attempt_status(attempt)
    else:
        status = payment_status.transfer_status(transfer)
    return _Outcome(
        status.label,
        True,
        transfer.transaction_hash,
        None if is_cancelled else transfer.fee_paid,
        transfer.mined_at if included == transfer.transaction_hash else None,
    )


def _untracked_outcome(
    request: TssRequest, intent: Intent, payload: DecodedPayload, newer: dict[str, str]
) -> _Outcome:
    """Return the outcome of a payload that the coordinator does not follow on its chain.

    A chain executes only one of the transactions that share a nonce or a coin, so only the newest signed one
    has its amount. `newer` maps the conflict keys that were exported so far to their requests.
    """
    if request.state != State.SUCCEEDED:
        return _Outcome(label_for(request.state), counts=request.replaces_id is None)
    keys = payload_conflict_keys(intent, payload)
    successor = next((newer[key] for key in keys if key in newer), None)
    newer.update({key: request.pk for key in keys if key not in newer})
    if successor is not None:
        return _Outcome(
            f"{payment_status.NOT_BROADCAST.label}; replaced by request {successor}", counts=False
        )
    # A replacement may be signed after its transfer was mined, and then never becomes an attempt.
    replaces_transfer = (
        request.replaces_id is not None
        and TssRequest.objects.filter(has_transfer(withheld=False), pk=request.replaces_id).exists()
    )
    return _Outcome(payment_status.request_status(request).label, counts=not replaces_transfer)


def _effect_cells(effect: Effect, book: AddressBook, *, counts: bool) -> dict[str, str]:
    cells = {"what it does": describe_effect(effect, book)}
    if not isinstance(effect, PaymentEffect):
        return cells
    symbol, decimals = book.symbol_and_decimals(effect.asset) or (f"units of {effect.asset.contract}", 0)
    recipient = book.find_payee(effect)
    return cells | {
        "amount": format_amount(effect.amount, decimals) if counts else "",
        "currency": symbol if counts else "",
        "to": recipient.name if recipient else "",
        "address": effect.to,
        "chain": chain_name(effect.asset.chain),
    }
