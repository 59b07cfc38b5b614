"""File downloads: request documents, audit rows and addresses to verify, and signed payments to broadcast."""

import json
from base64 import b64decode
from collections.abc import Mapping
from typing import Any

from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.urls import reverse

from quorate.console import selectors
from quorate.console.deposits.deposit_addresses import address_choices, parse_address_query
from quorate.console.exports.csv_writer import as_attachment, name_owner
from quorate.console.permissions import Viewer
from quorate.console.requests.sign_details import FILE_EXTENSIONS, load_message_details
from quorate.console.views import get_request_or_404, get_vault_or_404
from tss.nodes import key_risk
from tss.reports import verification_documents
from vaults import representation


def intent(request: HttpRequest, viewer: Viewer, request_id: str) -> HttpResponse:
    """Return the input file for the standalone verifier, in the same form as the API returns it.

    This is the request's receipt if the request has produced signatures, and its intent otherwise.
    """
    row = get_request_or_404(viewer, request_id)
    if verification_documents.has_signatures(row):
        return _json_download(verification_documents.build_receipt(row), f"{row.id}.receipt.json")
    return _json_download(verification_documents.build_intent_documents(row), f"{row.id}.request.json")


def audit(request: HttpRequest, viewer: Viewer, request_id: str) -> HttpResponse:
    """Return the request's audit log rows as a JSON file, each with its position in the hash chain."""
    row = get_request_or_404(viewer, request_id)
    rows = [
        {
            "sequence": entry.sequence,
            "time": entry.time,
            "organisation_id": entry.organisation_id,
            "actor": entry.actor,
            "act": entry.act,
            "subject": entry.subject,
            "detail": json.loads(entry.detail),
            "previous_hash": entry.previous_hash,
            "hash": entry.hash,
        }
        for entry in selectors.audit_rows(row)
    ]
    return _json_download({"tss_request_id": row.id, "rows": rows}, f"{row.id}.audit.json")


def signed_payment(
    request: HttpRequest, viewer: Viewer, request_id: str, number: int, form: str
) -> HttpResponse:
    """Return a signed payment as a file, encoded as the chain's software expects it.

    `number` is the payment's position in the request, starting at 1. `form` is the file extension, which
    selects the PSBT or the transaction as text.
    """
    row = get_request_or_404(viewer, request_id)
    message = dict(enumerate(load_message_details(row), 1)).get(number)
    value = next((each.value for each in message.finished if each.file == form), "") if message else ""
    if not value:
        raise Http404("file")
    content = b64decode(value) if form == FILE_EXTENSIONS["psbt"] else value
    return as_attachment(
        HttpResponse(content, content_type="application/octet-stream"), f"{row.id}-{number}.{form}"
    )


def address_list(request: HttpRequest, viewer: Viewer, vault_id: str) -> HttpResponse:
    """Return the addresses on the vault's page as a file, with the signatures that let payers verify them."""
    row = get_vault_or_404(viewer, vault_id)
    address_query = parse_address_query(request.GET, address_choices(row))
    if key_risk.try_release_addresses(row):
        return HttpResponseRedirect(reverse("admin:vault_receive", args=[row.pk]))  # The tab says why.
    listing = representation.addresses(row, address_query)
    return _json_download(
        {**listing, "attested": verification_documents.build_attestation(row)},
        f"{name_owner(row.organisation, row)}-{address_query.chain}.addresses.json",
    )


def _json_download(content: Mapping[str, Any], name: str) -> HttpResponse:
    return as_attachment(JsonResponse(content, json_dumps_params={"indent": 1, "ensure_ascii": True}), name)
