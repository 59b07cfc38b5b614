"""The form for speeding up or cancelling a payment that is signed but not mined."""

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from quorate.dashboard import labels, summaries
from quorate.dashboard.forms.base import at_desk, page
from quorate.dashboard.forms.request_actions import SCOPE, Note, ask
from quorate.dashboard.permissions import viewer_of
from quorate.dashboard.views import found_request
from tss.models import TssRequest
from tss.services import replace_request
from wire.fee_bump import LEAST_RISE, MAX_RISE, USUAL_RISE


class Replacement(Note):
    instead = forms.ChoiceField(
        label="What takes its place",
        choices=(("same", "The same, with higher fees"), ("nothing", "Nothing: it is called off")),
        widget=forms.RadioSelect,
        initial="same",
    )
    rise = forms.IntegerField(
        label="Fees rise by, percent",
        help_text="Also to call it off: the network prefers what pays more.",
        min_value=LEAST_RISE,
        max_value=MAX_RISE,
        initial=USUAL_RISE,
    )
    field_order = ("instead", "rise", "description")


@page
def replace(request: HttpRequest, request_id: str) -> HttpResponse:
    """Create a Sign request that replaces a pending transaction with one that pays higher fees."""
    row = found_request(viewer_of(request), request_id)  # type: ignore[arg-type]
    ctx = at_desk(request, row.organisation_id, SCOPE)

    def create(values: dict[str, Any]) -> TssRequest:
        return replace_request(
            actor=ctx.actor,
            request=row,
            call_off=values["instead"] == "nothing",
            rise=values["rise"],
            description=values["description"],
        )

    return ask(
        ctx,
        Replacement(ctx.posted),
        create,
        title="A payment that is stuck",
        lead="Once it is signed, send the new transaction as you did this one. The network takes one of "
        "the two.",
        about=labels.named(summaries.sentence_of(row), row),
        back=reverse("admin:request", args=[row.id]),
    )
