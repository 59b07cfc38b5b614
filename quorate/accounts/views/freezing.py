"""JSON endpoints for freezing a vault from its page. vote.js calls them in the same way as for a vote."""

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_POST

from quorate.accounts.services import freezing
from quorate.accounts.views.base import json_view, optional_text, parse_json_body, require_login
from wire.holders.passkey_credential import MAX_ID_SIZE


@json_view
@require_POST
def options(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Return the WebAuthn options for signing a freeze. The vote fields that vote.js sends are ignored."""
    user = require_login(request)
    fields = parse_json_body(request)
    for name in ("decision", "reason", "credential_id"):
        optional_text(fields, name, 2 * MAX_ID_SIZE)
    fields.end()
    return JsonResponse(freezing.assertion_options(user=user, vault_id=vault_id))


@json_view
@require_POST
def freeze(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Freeze the vault with the passkey assertion in the request body."""
    user = require_login(request)
    fields = parse_json_body(request)
    for name in ("decision", "reason", "code"):
        optional_text(fields, name, 2 * MAX_ID_SIZE)
    time_ms, node_id = fields.integer("time"), fields.text("node_id", max_length=64)
    credential_json = fields.take("credential")
    fields.end()
    message = freezing.freeze(
        user=user, vault_id=vault_id, time_ms=time_ms, node_id=node_id, credential_json=credential_json
    )
    return JsonResponse({"message": message})
