"""JSON endpoints for passkey votes, called from a request's page. vote.js describes the markup that it needs.

All endpoints require a session, and each POST requires the CSRF token from one of the coordinator's pages.
"""

import json

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.services import votes
from quorate.accounts.views.base import body, call, optional, require_login
from wire.approval import DECISIONS


@call
@require_POST
def options(request: HttpRequest, request_id: str) -> HttpResponse:
    """Return the `navigator.credentials.get` options for signing a vote, with bytes in base64url."""
    user = require_login(request)
    fields = body(request)
    webauthn_options = votes.options(
        user=user,
        request_id=request_id,
        decision=fields.text("decision", choices=DECISIONS),
        reason=optional(fields, "reason"),
        node_id=optional(fields, "node_id"),
        credential_id=optional(fields, "credential_id"),
        opened_by=sessions.passkey_of(request),
    )
    fields.end()
    return JsonResponse(webauthn_options)


@call
@require_POST
def vote(request: HttpRequest, request_id: str) -> HttpResponse:
    """Submit the passkey's assertion as a vote. It must arrive within five minutes of `options`."""
    user = require_login(request)
    fields = body(request)
    decision, reason = fields.text("decision", choices=DECISIONS), optional(fields, "reason")
    time_ms, node_id = fields.integer("time"), fields.text("node_id", max_length=64)
    credential_json, code = fields.take("credential"), optional(fields, "code")
    fields.end()
    result = votes.vote(
        user=user,
        request_id=request_id,
        decision=decision,
        reason=reason,
        time_ms=time_ms,
        node_id=node_id,
        answer=credential_json,
        code=code,
    )
    url = f"/account/requests/{request_id}/receipt?node_id={result.pop('node_id')}"
    return JsonResponse({**result, "receipt_url": url})


@call
@require_POST
def code(request: HttpRequest, request_id: str) -> HttpResponse:
    """Relay the confirmation code that the user received from their node back to that node (R33)."""
    user = require_login(request)
    fields = body(request)
    text, node_id = fields.text("code", max_length=32), optional(fields, "node_id")
    fields.end()
    return JsonResponse(
        {"message": votes.pass_on(user=user, request_id=request_id, code=text, node_id=node_id)}
    )


@call
@require_http_methods(["GET"])
def receipt(request: HttpRequest, request_id: str) -> HttpResponse:
    """Return the user's vote as a file, signed with the response signing key (docs/protocol.md)."""
    user = require_login(request)
    document = votes.receipt(user=user, request_id=request_id, node_id=request.GET.get("node_id", ""))
    headers = {"Content-Disposition": f'attachment; filename="receipt-{document["request_id"]}.json"'}
    text = json.dumps(document, indent=2, sort_keys=True) + "\n"
    return HttpResponse(text, content_type="application/json", headers=headers)
