"""Pages for browsing, searching, exporting and verifying an organisation's audit log."""

import json
import time
from collections.abc import Iterator
from itertools import islice
from typing import Any
from urllib.parse import urlencode

from django.core import signing
from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from foundation.audit import display_names, selectors, services
from foundation.audit.hash_chain import START, BrokenChainError
from foundation.audit.models import AuditCheckpoint, AuditRow
from quorate.console.audit.audit_events import describe_events
from quorate.console.audit.audit_filters import AuditExportForm, AuditFilterForm, find_vaults
from quorate.console.exports.csv_writer import (
    IncrementalResponse,
    as_attachment,
    csv_response,
    name_owner,
    read_by_id,
)
from quorate.console.forms.base import MemberContext, form_view, require_member
from quorate.console.forms.date_range import zone_of_period
from vaults.models import Organisation

_PAGE_SIZE = 100
# Spreadsheets refer to columns by position, so new columns go at the end.
_COLUMNS = (
    "number",
    "time",
    "who",
    "did",
    "to what",
    "details",
    "sentence",
    "organisation",
    "vault",
    "time zone",
)
# One request verifies rows for this much processor time. The page then sends the next request.
_STEP_S = 0.15
# A verdict must not rest on rows that were verified long ago.
_MAX_PAUSE_S = 300


@form_view
def log(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Show a page of the newest rows, or of those before the sequence `before`. A POST verifies the log."""
    ctx = require_member(request, organisation_id, "api_key.read", filters_vaults=True)
    return _render_log(ctx, AuditFilterForm(request.GET, ctx))


def _render_log(ctx: MemberContext, filters: AuditFilterForm) -> HttpResponse:
    query = ctx.request.GET
    chosen = {name: query[name] for name in filters.fields if query.get(name)}
    before = query.get("before", "")
    rows, last = filters.load_page(
        int(before) if before.isdecimal() and len(before) < 19 else None, _PAGE_SIZE
    )
    return ctx.render(
        "audit_log",
        status=400 if filters.errors else 200,
        title="Audit log",
        events=describe_events(rows, for_administrator=ctx.organisation.pk in ctx.viewer.administers),
        next=last,
        filters=filters,
        query=urlencode(chosen),
        export_query=urlencode(chosen | zone_of_period(query)),
        checkpoint=AuditCheckpoint.objects.order_by("-sequence").first(),
        **(_verify_step(ctx) if ctx.request.method == "POST" else {}),
    )


@form_view
def export(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Export the organisation's rows that match the filters, as CSV or as JSON lines with their hashes."""
    ctx = require_member(request, organisation_id, "api_key.read", filters_vaults=True)
    filters = AuditExportForm(request.GET, ctx)
    if not filters.is_valid():
        return _render_log(ctx, filters)
    rows = read_by_id(filters.matching_rows())
    name = f"audit-{name_owner(ctx.organisation, filters.cleaned_data['vault'])}-{timezone.now():%Y-%m-%d}"
    if request.GET.get("as") == "json":
        response = IncrementalResponse(map(_as_json, rows), content_type="application/jsonl")
        return as_attachment(response, f"{name}.jsonl")  # type: ignore[return-value]
    return csv_response(name, _COLUMNS, _csv_rows(rows, ctx.organisation))


def _csv_rows(rows: Iterator[AuditRow], organisation: Organisation) -> Iterator[tuple[Any, ...]]:
    """Yield the CSV rows, looking up names for one batch at a time."""
    while batch := list(islice(rows, _PAGE_SIZE)):
        names = display_names.resolve_labels(label for row in batch for label in (row.actor, row.subject))
        vaults = find_vaults(batch, organisation)
        for row, event in zip(batch, describe_events(batch), strict=True):
            who, what = (names.get(label, label) for label in (row.actor, row.subject))
            owners = organisation.name, vaults.get(row.subject) or vaults.get(row.actor, "")
            yield row.sequence, event.time, who, row.act, what, row.detail, event.sentence, *owners, "UTC"


def _as_json(row: AuditRow) -> str:
    fields = {name: getattr(row, name) for name in ("sequence", "time", "actor", "act", "subject", "detail")}
    return (
        json.dumps({**fields, "previous_hash": row.previous_hash, "hash": row.hash}, ensure_ascii=False)
        + "\n"
    )


def _verify_step(ctx: MemberContext) -> dict[str, str]:
    """Verify the next part of the log of all organisations, and return the `verdict` so far.

    If rows are left, `verified` is the position for the next step. It is signed, so no form can skip rows.
    """
    signer, verified = (
        signing.TimestampSigner(salt=f"audit log {ctx.member.pk}"),
        ctx.request.POST.get("verified"),
    )
    try:
        start = tuple(signer.unsign_object(verified, max_age=_MAX_PAUSE_S)) if verified else START
    except signing.BadSignature:
        return {"verdict": "The verification was interrupted, and has no result. Start it again."}
    end = time.thread_time() + _STEP_S
    try:
        for position in selectors.walk_log(start, keys={bytes(services.signing_key().verify_key)}):
            if position != start and time.thread_time() >= end:
                progress = f"{position[0]:,} of {selectors.head()[0]:,} events are verified"
                verdict = f"The verification is not finished: {progress}. Keep this page open."
                return {"verdict": verdict, "verified": signer.sign_object(position)}
    except BrokenChainError as error:
        return {"verdict": f"AUDIT LOG VERIFICATION FAILED at {error}."}
    verdict = "The audit log is intact: no event has been changed."
    return {"verdict": f"{verdict} The hash of the last event is {position[1]}."}
