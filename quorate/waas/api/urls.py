"""The routes of the wallet API, below /api/v0.

Routes for unsupported chains, and for parts of Dynamic's platform that are outside the scope of a key
service, respond with 501 and a reason.
"""

from typing import Any

from django.urls import URLPattern, path

from quorate.waas.api import ceremonies, wallets
from quorate.waas.api.base import Answer, Call, WalletView
from quorate.waas.errors import WalletError

_CHAINS = "Aleo is not among the chains of this service"
_DELEGATION = "delegated share sets are not built"
_POLICIES = "the wallet signer has rules of its own, in a file that its operator keeps (docs/wallets.md)"
_BROADCAST = "this service signs and sends nothing to a chain: use a node of your own"
_ADDRESSES = "a wallet has the address of its key, and this service keeps no others"
_REALTIME = "ask for server-sent events with Accept: text/event-stream"


def _refuse(reason: str) -> dict[str, Answer]:
    """Return handlers that respond to every HTTP method with 501 and `reason`."""

    def refuse(request: Call) -> Any:
        raise WalletError(501, "unsupported", reason)

    return dict.fromkeys(("GET", "POST", "PUT", "PATCH", "DELETE"), refuse)


# Each table maps a path to its handlers by HTTP method.
_USERS: dict[str, dict[str, Answer]] = {
    "create": {"POST": ceremonies.create},
    "privateKey/import": {"POST": ceremonies.import_key},
    "createRooms": {"POST": ceremonies.make_rooms},
    "ceremonies/<str:room_id>": {"GET": ceremonies.show, "DELETE": ceremonies.cancel},
    "keyShares/backup/token": {"GET": wallets.backup_token},
    "byWalletAddress/<str:wallet_address>": {"GET": wallets.find},
    "env-policy-layer": _refuse(_POLICIES),
    "delegatedAccess/encryptionPublicKey": _refuse(_DELEGATION),
    "aleo/<path:rest>": _refuse(_CHAINS),
}
_WALLETS: dict[str, dict[str, Answer]] = {
    "refresh": {"POST": ceremonies.refresh},
    "reshare": {"POST": ceremonies.reshare},
    "signMessage": {"POST": ceremonies.sign},
    "privateKey/export": {"POST": ceremonies.export},
    "createRooms": {"POST": ceremonies.make_rooms},
    "keyShares/backup/locations": {"POST": wallets.back_up},
    "settings": {"PUT": wallets.change_settings},
    "additionalAddresses": _refuse(_ADDRESSES),
    "policy-layer": _refuse(_POLICIES),
    "signers/self/policy-layer": _refuse(_POLICIES),
    "transactions/broadcast": _refuse(_BROADCAST),
    "delegatedAccess/<path:rest>": _refuse(_DELEGATION),
    "aleo/<path:rest>": _refuse(_CHAINS),
}
# These routes belong to Dynamic's key share service, which its clients may look for on another host. They
# also accept a backup token.
_BACKUPS: dict[str, dict[str, Answer]] = {
    "keyShares/backup": {"POST": wallets.store},
    "keyShares/recover": {"POST": wallets.recover},
}


def _paths(prefix: str, routes: dict[str, dict[str, Answer]], **options: Any) -> list[URLPattern]:
    return [
        path(f"{prefix}/{suffix}", WalletView.as_view(answers=handlers, **options))
        for suffix, handlers in routes.items()
    ]


_SDK = "sdk/<str:environment_id>"
_WAAS = f"{_SDK}/waas"

urlpatterns = [
    *_paths(_SDK, {"users": {"GET": wallets.user}, "realtime/auth": _refuse(_REALTIME)}),
    *_paths(_WAAS, _USERS),
    *_paths(f"{_WAAS}/<str:wallet_id>", _WALLETS),
    *_paths(f"{_WAAS}/<str:wallet_id>", _BACKUPS, backup_tokens=True),
]
