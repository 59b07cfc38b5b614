"""JSON endpoints for passkey votes, called from a request's page. vote.js describes the markup that it needs.

All endpoints require a session, and each POST requires the CSRF token from one of the coordinator's pages.
"""

import json

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.services import votes
from quorate.accounts.views.base import json_view, optional_text, parse_json_body, require_login
from wire.holders.passkey_credential import MAX_ID_SIZE
from wire.votes.approval import DECISIONS


@json_view
@require_POST
def options(request: HttpRequest, request_id: str) -> HttpResponse:
    """Return the `navigator.credentials.get` options for signing a vote, with bytes in base64url."""
    user = require_login(request)
    fields = parse_json_body(request)
    webauthn_options = votes.assertion_options(
        user=user,
        request_id=request_id,
        decision=fields.text("decision", choices=DECISIONS),
        reason=optional_text(fields, "reason"),
        node_id=optional_text(fields, "node_id"),
        credential_id=optional_text(fields, "credential_id", 2 * MAX_ID_SIZE),
        session_credential_id=sessions.session_passkey_id(request),
    )
    fields.end()
    return JsonResponse(webauthn_options)


@json_view
@require_POST
def vote(request: HttpRequest, request_id: str) -> HttpResponse:
    """Submit the passkey's assertion as a vote. It must arrive within five minutes of `options`."""
    user = require_login(request)
    fields = parse_json_body(request)
    decision, reason = fields.text("decision", choices=DECISIONS), optional_text(fields, "reason")
    time_ms, node_id = fields.integer("time"), fields.text("node_id", max_length=64)
    credential_json, code = fields.take("credential"), optional_text(fields, "code")
    fields.end()
    result = votes.vote(
        user=user,
        request_id=request_id,
        decision=decision,
        reason=reason,
        time_ms=time_ms,
        node_id=node_id,
        credential_json=credential_json,
        code=code,
    )
    url = f"/account/requests/{request_id}/receipt?node_id={result.pop('node_id')}"
    return JsonResponse({**result, "receipt_url": url})


@json_view
@require_POST
def confirmation_code(request: HttpRequest, request_id: str) -> HttpResponse:
    """Relay the confirmation code that the user received from their node back to that node (R33)."""
    user = require_login(request)
    fields = parse_json_body(request)
    text, node_id = fields.text("code", max_length=32), optional_text(fields, "node_id")
    fields.end()
    return JsonResponse(
        {
            "message": votes.submit_confirmation_code(
                user=user, request_id=request_id, code=text, node_id=node_id
            )
        }
    )


@json_view
@require_http_methods(["GET"])
def receipt(request: HttpRequest, request_id: str) -> HttpResponse:
    """Return the user's vote as a file, signed with the response key (docs/specification/protocol.md)."""
    user = require_login(request)
    document = votes.signed_vote_receipt(
        user=user, request_id=request_id, node_id=request.GET.get("node_id", "")
    )
    headers = {"Content-Disposition": f'attachment; filename="receipt-{document["request_id"]}.json"'}
    text = json.dumps(document, indent=2, sort_keys=True) + "\n"
    return HttpResponse(text, content_type="application/json", headers=headers)
