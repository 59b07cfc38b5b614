"""The wallet API's own routes refuse unknown input, and Dynamic's routes ignore it."""

import pytest

from tests.quorate.waas.signed_states import ROOM
from tests.quorate.waas.wallet_environment import NOBODY
from tests.vaults.client import SignedApiRequest, send


@pytest.mark.security
def test_only_the_routes_that_dynamic_lacks_refuse_unknown_input(wallet_env):
    reply = wallet_env.call(f"{NOBODY}/rooms", ROOM | {"storeFiles": True})
    assert reply.status == 400
    assert reply.json["error"] == "storeFiles: unknown field; did you mean storesFiles?"
    headers = {"Authorization": f"Bearer {wallet_env.token('alice')}"}
    for method, path, is_refused in (
        ("POST", f"{NOBODY}/rooms", True),
        ("GET", f"{NOBODY}/state", True),
        ("GET", f"ceremonies/{NOBODY}", True),
        ("DELETE", f"ceremonies/{NOBODY}", True),
        ("POST", f"{NOBODY}/refresh", False),
        ("GET", "keyShares/backup/token", False),
    ):
        url = f"/api/v0/sdk/{wallet_env.environment.pk}/waas/{path}"
        assert (b"zzz" in send(SignedApiRequest(method, url, "zzz=1", b"", headers)).body) == is_refused, path
