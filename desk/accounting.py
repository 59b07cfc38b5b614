"""Payments as a sheet for the books: what was signed, to whom, who asked and who approved."""

from collections.abc import Iterator
from typing import Any

from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from dashboard.words import name_of
from desk.frame import at_desk, page
from desk.sheets import sheet
from mpc.xpub import path_text
from tss.documents import intent_of, policy_of
from tss.models import Decision, RequestType, TssRequest
from tss.requests.approvals import approvals_of
from wire import amounts
from wire.canonical import CanonicalError
from wire.effects import chains
from wire.effects.effect import NETWORK, Pay
from wire.effects.words import sentence
from wire.fields import WireError

_HEAD = (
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
)
_MAX_ROWS = 10_000


@page
def payments(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Of everything that was asked to be signed, a line for each payment in it, the newest first."""
    desk = at_desk(request, organisation_id, "mpc_key_group.read")
    rows = TssRequest.objects.filter(organisation=desk.organisation, type=RequestType.SIGN)
    rows = rows.select_related("vault", "requester_member").prefetch_related("approvals", "voters")
    found = rows.order_by("-created_at", "-id")[:_MAX_ROWS]
    lines = (line for row in found.iterator(200) for line in _lines(row))
    return sheet(f"payments-{timezone.now():%Y-%m-%d}", _HEAD, lines)


def _lines(request: TssRequest) -> Iterator[tuple[Any, ...]]:
    try:
        readings, book = intent_of(request.intent).readings, policy_of(request.policy).book
    except (CanonicalError, WireError):
        return  # damaged, and so never signed
    names = {voter.node_id: voter.name for voter in request.voters.all()}
    approved = {row.node_id: None for row in approvals_of(request) if row.decision == Decision.APPROVE}
    asked = request.requester_member.name if request.requester_member else "a program"
    end = (asked, ", ".join(names.get(each, each) for each in approved), request.description, request.id)
    start = (request.created_at, request.vault.name, name_of(request.state))
    for reading in readings:
        keys = ", ".join(dict.fromkeys(path_text(item.path) for item in reading.items))
        for effect in reading.effects:
            if isinstance(effect, Pay) and effect.to == NETWORK:
                continue  # the most that a fee may be says nothing for the books
            amount = currency = to = address = chain = ""
            if isinstance(effect, Pay):
                known, payee = book.money(effect.asset), book.payee(effect.asset.chain, effect.to)
                amount = (
                    amounts.decimal(effect.amount, known[1]).replace(",", "") if known else str(effect.amount)
                )
                currency = known[0] if known else f"units of {effect.asset.contract}"
                to, address = payee.name if payee else "", effect.to
                chain = chains.spoken(effect.asset.chain)
            said = sentence(effect, book)
            yield *start, amount, currency, to, address, chain, said, keys, *end
