"""Every endpoint of the wallet API with every kind of token.

A new endpoint fails the test until its entry states the response for a user of the same environment who names
another user's objects.
"""

import json
import re
from collections.abc import Iterator

import pytest
from django.urls import get_resolver

from quorate.waas.models import Ceremony, ShareSet, Wallet
from tests.quorate.waas.wallet_environment import WalletTestEnvironment
from tests.vaults.api.endpoints import patterns
from tests.vaults.client import ApiReply, SignedApiRequest, send

pytestmark = pytest.mark.django_db(transaction=True)

PREFIX = "api/v0/sdk/<str:environment_id>/"
ANY = ("DELETE", "GET", "PATCH", "POST", "PUT")
WALLET, CEREMONY = (404, "wallet_not_found"), (404, "ceremony_not_found")
# Makes something of the stranger's own, which needs a body; or is not built, for anybody.
OWN, UNSUPPORTED = (400, ""), (501, "")
CALLS = {
    "ANY realtime/auth": UNSUPPORTED,
    "GET users": (200, ""),
    "POST waas/create": OWN,
    "POST waas/privateKey/import": OWN,
    "POST waas/createRooms": OWN,
    "GET waas/ceremonies/<str:room_id>": CEREMONY,
    "DELETE waas/ceremonies/<str:room_id>": CEREMONY,
    "GET waas/keyShares/backup/token": (200, ""),
    "GET waas/byWalletAddress/<str:wallet_address>": WALLET,
    "ANY waas/env-policy-layer": UNSUPPORTED,
    "ANY waas/delegatedAccess/encryptionPublicKey": UNSUPPORTED,
    "ANY waas/aleo/<path:rest>": UNSUPPORTED,
    "POST waas/<str:wallet_id>/rooms": OWN,
    "GET waas/<str:wallet_id>/state": WALLET,
    "POST waas/<str:wallet_id>/refresh": WALLET,
    "POST waas/<str:wallet_id>/reshare": WALLET,
    "POST waas/<str:wallet_id>/signMessage": WALLET,
    "POST waas/<str:wallet_id>/privateKey/export": WALLET,
    "POST waas/<str:wallet_id>/createRooms": WALLET,
    "POST waas/<str:wallet_id>/keyShares/backup/locations": WALLET,
    "PUT waas/<str:wallet_id>/settings": WALLET,
    "ANY waas/<str:wallet_id>/additionalAddresses": UNSUPPORTED,
    "ANY waas/<str:wallet_id>/policy-layer": UNSUPPORTED,
    "ANY waas/<str:wallet_id>/signers/self/policy-layer": UNSUPPORTED,
    "ANY waas/<str:wallet_id>/transactions/broadcast": UNSUPPORTED,
    "ANY waas/<str:wallet_id>/delegatedAccess/<path:rest>": UNSUPPORTED,
    "ANY waas/<str:wallet_id>/aleo/<path:rest>": UNSUPPORTED,
    "POST waas/<str:wallet_id>/keyShares/backup": WALLET,
    "POST waas/<str:wallet_id>/keyShares/recover": WALLET,
}
# For which a token for backups is enough.
BACKUPS = ("POST waas/<str:wallet_id>/keyShares/backup", "POST waas/<str:wallet_id>/keyShares/recover")


def endpoints() -> Iterator[str]:
    for path, entry in patterns(get_resolver()):
        if path.startswith("api/v0/"):
            methods = tuple(sorted(entry.callback.view_initkwargs["handlers"]))  # type: ignore[attr-defined]
            for method in ["ANY"] if methods == ANY else methods:
                yield f"{method} {path.removeprefix(PREFIX)}"


def test_the_permission_matrix_lists_every_endpoint() -> None:
    assert sorted(endpoints()) == sorted(CALLS)


def test_every_endpoint_refuses_missing_expired_and_wrongly_scoped_tokens(
    wallet_env: WalletTestEnvironment,
) -> None:
    other = WalletTestEnvironment.make()
    wallet_id = wallet_env.wallet()
    room_id = wallet_env.opened(f"{wallet_id}/refresh")["roomId"]
    values = {
        "<str:wallet_id>": wallet_id,
        "<str:room_id>": room_id,
        "<str:wallet_address>": Wallet.objects.get(pk=wallet_id).address,
        "<path:rest>": "x",
    }
    tokens = {
        "none": "",
        "expired": wallet_env.token(lifetime_s=-1),
        "elsewhere": other.token(),
        "backup": wallet_env.call("keyShares/backup/token", method="GET").json["token"],
        "stranger": wallet_env.token("mallory"),
    }
    # Enough for every call that names somebody's object.
    body = {"message": "x", "exportId": wallet_env.client_ids()[0], "encryptedAccountCredentials": ["sealed"]}
    content = json.dumps(body | {"passwordEncrypted": True}).encode()
    before = [list(model.objects.order_by("pk").values()) for model in (Wallet, ShareSet, Ceremony)]

    def answers(call: str) -> dict[str, tuple[int, str]]:
        method, path = call.split(" ")
        for name, value in values.items():
            path = path.replace(name, value)
        address = f"/api/v0/sdk/{wallet_env.environment.pk}/{path}"
        found, sent = {}, b"" if re.search("/ceremonies/|/(rooms|state)$", path) else content
        for kind, token in tokens.items():
            headers = {"Authorization": f"Bearer {token}"} if token else {}
            reply: ApiReply = send(
                SignedApiRequest(method.replace("ANY", "POST"), address, "", sent, headers)
            )
            found[kind] = (reply.status, reply.json.get("code", ""))
        return found

    for call, stranger in CALLS.items():
        seen = answers(call)
        assert seen.pop("stranger") == stranger, call
        assert seen.pop("elsewhere") == (404, "environment_not_found"), call
        assert seen.pop("backup") == ((200, "") if call in BACKUPS else (401, "")), call
        assert set(seen.values()) == {(401, "")}, call
    assert before == [list(model.objects.order_by("pk").values()) for model in (Wallet, ShareSet, Ceremony)]
