"""The routes of the wallet API, below /api/v0.

Routes for unsupported chains, and for parts of Dynamic's platform that are outside the scope of a key
service, respond with 501 and a reason.
"""

from typing import Any

from django.urls import URLPattern, path

from quorate.waas.api import ceremonies, wallets
from quorate.waas.api.base import WalletApiRequest, WalletHandler, WalletView
from quorate.waas.errors import WalletError
from vaults.api.operations import Schema, strict_object
from vaults.api.unknown_input import refuse_unknown_fields, refuse_unknown_parameters

_CHAINS = "Aleo is not supported."
_DELEGATION = "Delegated share sets are not supported."
_POLICIES = (
    "Policy layers are not supported. "
    "The wallet signer's operator sets its rules in a file (docs/api/wallets.md)."
)
_BROADCAST = "The wallet API signs transactions but does not broadcast them. Use your own RPC provider."
_ADDRESSES = "Additional addresses are not supported. A wallet has only the address of its key."
_REALTIME = "Realtime channels are not supported. Request server-sent events with Accept: text/event-stream."


def _unsupported(reason: str) -> dict[str, WalletHandler]:
    """Return handlers that respond to every HTTP method with 501 and `reason`."""

    def refuse(request: WalletApiRequest) -> Any:
        raise WalletError(501, "unsupported", reason)

    return dict.fromkeys(("GET", "POST", "PUT", "PATCH", "DELETE"), refuse)


def _native(handler: WalletHandler, body: Schema | None = None) -> WalletHandler:
    """Return a handler that refuses unknown input, for a route that Dynamic's clients do not use."""

    def check_and_run(request: WalletApiRequest) -> Any:
        refuse_unknown_parameters(request.request)
        refuse_unknown_fields(request.body.fields(), body or strict_object({}))
        return handler(request)

    return check_and_run


# Each table maps a path to its handlers by HTTP method.
_USERS: dict[str, dict[str, WalletHandler]] = {
    "create": {"POST": ceremonies.create},
    "privateKey/import": {"POST": ceremonies.import_key},
    "createRooms": {"POST": ceremonies.create_rooms},
    "ceremonies/<str:room_id>": {"GET": _native(ceremonies.show), "DELETE": _native(ceremonies.cancel)},
    "keyShares/backup/token": {"GET": wallets.issue_backup_token},
    "byWalletAddress/<str:wallet_address>": {"GET": wallets.find_by_address},
    "env-policy-layer": _unsupported(_POLICIES),
    "delegatedAccess/encryptionPublicKey": _unsupported(_DELEGATION),
    "aleo/<path:rest>": _unsupported(_CHAINS),
}
_WALLETS: dict[str, dict[str, WalletHandler]] = {
    "rooms": {"POST": _native(ceremonies.open_room, ceremonies.NEW_ROOM)},
    "state": {"GET": _native(wallets.show_state)},
    "refresh": {"POST": ceremonies.refresh},
    "reshare": {"POST": ceremonies.reshare},
    "signMessage": {"POST": ceremonies.sign},
    "privateKey/export": {"POST": ceremonies.export},
    "createRooms": {"POST": ceremonies.create_rooms},
    "keyShares/backup/locations": {"POST": wallets.register_backup_locations},
    "settings": {"PUT": wallets.change_settings},
    "additionalAddresses": _unsupported(_ADDRESSES),
    "policy-layer": _unsupported(_POLICIES),
    "signers/self/policy-layer": _unsupported(_POLICIES),
    "transactions/broadcast": _unsupported(_BROADCAST),
    "delegatedAccess/<path:rest>": _unsupported(_DELEGATION),
    "aleo/<path:rest>": _unsupported(_CHAINS),
}
# These routes belong to Dynamic's key share service, which its clients may look for on another host. They
# also accept a backup token.
_BACKUPS: dict[str, dict[str, WalletHandler]] = {
    "keyShares/backup": {"POST": wallets.store_key_shares},
    "keyShares/recover": {"POST": wallets.recover_key_shares},
}


def _build_paths(
    prefix: str, routes: dict[str, dict[str, WalletHandler]], **options: Any
) -> list[URLPattern]:
    return [
        path(f"{prefix}/{suffix}", WalletView.as_view(handlers=handlers, **options))
        for suffix, handlers in routes.items()
    ]


_SDK = "sdk/<str:environment_id>"
_WAAS = f"{_SDK}/waas"

urlpatterns = [
    *_build_paths(_SDK, {"users": {"GET": wallets.show_user}, "realtime/auth": _unsupported(_REALTIME)}),
    *_build_paths(_WAAS, _USERS),
    *_build_paths(f"{_WAAS}/<str:wallet_id>", _WALLETS),
    *_build_paths(f"{_WAAS}/<str:wallet_id>", _BACKUPS, backup_tokens=True),
]
