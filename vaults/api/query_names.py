"""The handling of query parameters that an endpoint does not have (docs/reference/rest-api.md).

An endpoint under /v2 refuses them, unless it was released without that check. Every API endpoint that accepts
them names them in a response header.
"""

import re
from typing import TYPE_CHECKING
from urllib.parse import parse_qsl, quote

from django.http import HttpRequest

from vaults.errors import invalid

if TYPE_CHECKING:
    # A standalone relay loads this module too, and does not have the models that operations import.
    from vaults.api.operations import ApiOperation

IGNORED_HEADER = "X-Ignored-Parameters"
# A reverse proxy fails a response whose headers exceed its buffer, which is often 4 KiB.
_MAX_NAMES, _MAX_NAME_BYTES = 10, 50
# The methods of each route that 0.3.0 released without the check. Never add to this table.
_TOLERANT_ROUTES = {
    "/v2/developers/api_key_info": "GET",
    "/v2/developers/callback_messages": "GET",
    "/v2/events/stream": "GET",
    "/v2/openapi.json": "GET",
    "/v2/requests": "GET",
    "/v2/requests/*": "GET",
    "/v2/requests/*/approvals": "GET",
    "/v2/requests/*/cancel": "POST",
    "/v2/requests/*/evidence": "GET",
    "/v2/requests/*/explain": "GET",
    "/v2/requests/*/export": "GET",
    "/v2/requests/*/intent": "GET",
    "/v2/requests/*/receipt": "GET",
    "/v2/requests/*/replace": "POST",
    "/v2/requests/*/retry": "POST",
    "/v2/requests/*/timeline": "GET",
    "/v2/vaults/*/backups": "GET",
    "/v2/vaults/*/groups/*/holders/*/replace": "POST",
    "/v2/vaults/*/groups/*/refresh_schedule": "PUT",
    "/v2/vaults/*/policy": "GET PUT",
    "/v2/vaults/*/requests": "GET POST",
    "/v2/wallets/mpc/cobo_key_share_holders": "GET",
    "/v2/wallets/mpc/projects": "GET POST",
    "/v2/wallets/mpc/projects/*": "GET PUT",
    "/v2/wallets/mpc/vaults": "GET POST",
    "/v2/wallets/mpc/vaults/*": "GET PUT",
    "/v2/wallets/mpc/vaults/*/key_share_holder_groups": "GET POST",
    "/v2/wallets/mpc/vaults/*/key_share_holder_groups/*": "GET PUT",
    "/v2/wallets/mpc/vaults/*/key_share_holder_groups/*/delete": "POST",
    "/v2/wallets/mpc/vaults/*/key_share_holders": "GET",
    "/v2/wallets/mpc/vaults/*/key_share_holders/*": "GET",
    "/v2/wallets/mpc/vaults/*/tss_requests": "GET POST",
    "/v2/wallets/mpc/vaults/*/tss_requests/*": "GET",
    "/v2/wallets/mpc/vaults/*/tss_requests/*/cancel": "POST",
    "/v2/webhooks/endpoints": "GET POST",
    "/v2/webhooks/endpoints/*": "GET PUT",
    "/v2/webhooks/endpoints/*/events": "GET",
    "/v2/webhooks/endpoints/*/events/*": "GET",
    "/v2/webhooks/endpoints/*/events/*/logs": "GET",
    "/v2/webhooks/endpoints/*/events/*/resend": "POST",
    "/v2/webhooks/endpoints/*/events/*/retry": "POST",
    "/v2/webhooks/endpoints/*/resend": "POST",
    "/v2/webhooks/endpoints/*/rotate_secret": "POST",
    "/v2/webhooks/endpoints/*/secret": "GET",
    "/v2/webhooks/events/definitions": "GET",
    "/v2/webhooks/events/trigger": "POST",
}
# The tolerant routes also name these parameters in the header if they are empty, as they did in 0.5.0.
_NAMED_IF_EMPTY = {
    *("state", "status", "type", "types", "event_type", "vault_type", "sort_by", "direction"),
    *("key_share_holder_group_type", "key_share_holder_group_ids"),
}
# These filters must not be empty, or a backend that has lost a customer's id would get other customers' rows.
CUSTOMER_FILTERS = {
    *("external_id", "address", "to", "from", "index", "from_index"),
    *("request_id", "addresses", "wallet_ids"),  # These are in Cobo's API.
}


def refuse_unknown_parameters(request: HttpRequest) -> None:
    """Raise ServiceError 2006 for an unknown query parameter, unless the endpoint tolerates those."""
    if (unknown := _unused_names(request)) and not _is_tolerant(request):
        known = _known_names(request)
        advice = f"use one of {', '.join(known)}" if known else "remove it, because the endpoint has none"
        raise invalid(unknown[0], f"is not a parameter of this endpoint; {advice}")


def describe_ignored_parameters(request: HttpRequest) -> str:
    """Return the value of `IGNORED_HEADER`, or "" if the request's endpoint ignores no parameter."""
    if not (unknown := _unused_names(request)) or not _is_tolerant(request):
        return ""
    return ", ".join(quote(name.encode()[:_MAX_NAME_BYTES], safe="") for name in unknown[:_MAX_NAMES])


def _unused_names(request: HttpRequest) -> list[str]:
    # `request.GET` raises an exception for more than 1000 parameters, which a tolerant endpoint accepts.
    pairs = parse_qsl(request.META.get("QUERY_STRING", ""), keep_blank_values=True)
    known = _known_names(request) if pairs else []
    unused = (
        name
        for name, value in pairs
        if name not in known or (not value and name in _NAMED_IF_EMPTY and _is_tolerant(request))
    )
    return list(dict.fromkeys(unused))


def _known_names(request: HttpRequest) -> list[str]:
    operation = _operation(request)
    return [each.name for each in operation.query] if operation else []


def _is_tolerant(request: HttpRequest) -> bool:
    """Return whether the endpoint accepts unknown parameters. Those outside /v2 have no operation, and do."""
    if request.resolver_match is None or _operation(request) is None:
        return True
    route = "/" + re.sub("<[^>]+>", "*", request.resolver_match.route)
    return _method(request) in _TOLERANT_ROUTES.get(route, "").split()


def _operation(request: HttpRequest) -> "ApiOperation | None":
    view = getattr(request.resolver_match and request.resolver_match.func, "view_class", None)
    operations: dict[str, ApiOperation] = getattr(view, "operations", {})
    return operations.get(_method(request))


def _method(request: HttpRequest) -> str:
    return "GET" if request.method == "HEAD" else request.method or ""
