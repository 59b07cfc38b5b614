"""Pages for browsing, searching, exporting and verifying an organisation's audit log."""

import json
from collections.abc import Iterator
from itertools import islice
from typing import Any
from urllib.parse import urlencode

from django import forms
from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from foundation.audit import display_names, selectors, services
from foundation.audit.hash_chain import BrokenChainError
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
# Verifying more rows would take too long for a page. The operator can run `audit verify` instead.
_MAX_VERIFIED_ROWS = 200_000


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
        verdict=_verify() if forms.Form(ctx.post_data).is_valid() else "",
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


def _verify() -> str:
    """Verify the whole log of all organisations and its checkpoints, and return the result as text."""
    if selectors.head()[0] > _MAX_VERIFIED_ROWS:
        return (
            "The audit log is too long to verify in the web console. Ask the coordinator's operator to run "
            "the “audit verify” command."
        )
    try:
        _, digest = selectors.verify_log(keys={bytes(services.signing_key().verify_key)})
    except BrokenChainError as error:
        return f"AUDIT LOG VERIFICATION FAILED at {error}."
    return f"The audit log is intact: no event has been changed. The hash of the last event is {digest}."
