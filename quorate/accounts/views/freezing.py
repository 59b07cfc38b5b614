"""JSON endpoints for freezing a vault from its page. vote.js calls them in the same way as for a vote."""

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_POST

from quorate.accounts.services import freezing
from quorate.accounts.views.base import body, call, optional, require_login


@call
@require_POST
def options(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Return the WebAuthn options for signing a freeze. The vote fields that vote.js sends are ignored."""
    user = require_login(request)
    fields = body(request)
    for name in ("decision", "reason", "credential_id"):
        optional(fields, name)
    fields.end()
    return JsonResponse(freezing.options(user=user, vault_id=vault_id))


@call
@require_POST
def freeze(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Freeze the vault with the passkey assertion in the request body."""
    user = require_login(request)
    fields = body(request)
    for name in ("decision", "reason", "code"):
        optional(fields, name)
    time_ms, node_id = fields.integer("time"), fields.text("node_id", max_length=64)
    credential_json = fields.take("credential")
    fields.end()
    message = freezing.freeze(
        user=user, vault_id=vault_id, time_ms=time_ms, node_id=node_id, answer=credential_json
    )
    return JsonResponse({"message": message})
