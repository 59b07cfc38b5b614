"""Views for listing, registering, removing and downloading a user's passkeys."""

import json
from typing import Any

from django.contrib.auth.models import User
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.shortcuts import get_object_or_404
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.models import Passkey
from quorate.accounts.services import invitations, passkeys
from quorate.accounts.views.base import (
    html_view,
    json_view,
    login_required,
    parse_json_body,
    render_page,
    require_login,
    require_recent_login,
)
from quorate.accounts.views.submit_once import submit_once
from vaults.models import Node
from wire.holders.fingerprint import grouped_code
from wire.holders.passkey_credential import PasskeyCredential
from wire.policy.approvers import short_fingerprint


@html_view
@login_required
@require_http_methods(["GET"])
def passkey_list(request: HttpRequest) -> HttpResponse:
    return _render_list(request, require_login(request))


@json_view
@require_POST
def options(request: HttpRequest) -> HttpResponse:
    """Return the WebAuthn options for registering a passkey."""
    return JsonResponse(passkeys.creation_options(user=require_recent_login(request)))


@json_view
@require_POST
def register(request: HttpRequest) -> HttpResponse:
    """Store the new passkey from the browser's registration response. This requires a recent login."""
    user = require_recent_login(request)
    fields = parse_json_body(request)
    label, credential_json = fields.text("label", max_length=40), fields.take("credential")
    fields.end()
    passkey = passkeys.register(user=user, label=label, credential_json=credential_json)
    return JsonResponse({"id": passkey.pk, "credential_id": passkey.credential_id})


@html_view
@login_required
@require_POST
@submit_once
def remove(request: HttpRequest, passkey_id: int) -> HttpResponse:
    """Delete one of the user's passkeys. This requires a recent login."""
    try:
        passkeys.remove(user=require_recent_login(request), passkey_id=passkey_id)
    except AccountError as error:
        return _render_list(request, require_login(request), error)
    return HttpResponseRedirect("/account/passkeys")


@html_view
@login_required
@require_http_methods(["GET"])
def download(request: HttpRequest, passkey_id: int) -> HttpResponse:
    """Return the passkey's public credential as a JSON file that can be added to a holder's node."""
    passkey = get_object_or_404(Passkey, user=require_login(request), pk=passkey_id)
    text = json.dumps(passkey.credential, indent=2, sort_keys=True) + "\n"
    name = f"passkey-{passkey.credential_id[:8]}.json"
    headers = {"Content-Disposition": f'attachment; filename="{name}"'}
    return HttpResponse(text, content_type="application/json", headers=headers)


def _render_list(request: HttpRequest, user: User, error: AccountError | None = None) -> HttpResponse:
    nodes = list(Node.objects.filter(owner__user=user).order_by("name"))
    rows = [_passkey_context(passkey, nodes) for passkey in user.passkeys.order_by("created_at")]
    return render_page(
        request,
        "passkeys",
        error.status if error else 200,
        passkeys=rows,
        nodes=nodes,
        awaits_node=not nodes and any(map(invitations.may_add_own_node, user.memberships.all())),
        recent=sessions.may_change_credentials(request),
        error=error.message if error else "",
    )


def _passkey_context(passkey: Passkey, nodes: list[Node]) -> dict[str, Any]:
    """Return the template context for one passkey, including which of `nodes` have it on their cards."""
    credential = PasskeyCredential.from_json(passkey.credential)
    fingerprint = credential.fingerprint()
    node_names = [
        node.name
        for node in nodes
        if any(listed["id"] == passkey.credential_id for listed in node.holder_card["card"]["credentials"])
    ]
    return {
        "row": passkey,
        "credential": json.dumps(passkey.credential, separators=(",", ":")),
        "label": credential.label,
        "fingerprint": grouped_code(fingerprint),
        "short_fingerprint": short_fingerprint(credential),
        "cards": ", ".join(node_names),
        "is_on_all_cards": len(node_names) == len(nodes),
    }
