"""CORS for the wallet API: preflight requests, and the headers that let a page read a response."""

from uuid import uuid4

import pytest

from tests.quorate.waas.wallet_environment import WalletTestEnvironment
from tests.vaults.client import ApiReply, SignedApiRequest, send

pytestmark = pytest.mark.django_db(transaction=True)

# The headers that core 1.0.99 of Dynamic's wallet SDK sends.
SENT = (
    "authorization,cache-control,content-type,x-dyn-request-id,x-dyn-version,x-dyn-wallet-sdk-version,"
    "x-evervault-api-key,x-evervault-app-id"
)


def preflight(path: str, method: str = "POST", names: str = SENT) -> ApiReply:
    """Send a CORS preflight request."""
    headers = {
        "Origin": "https://shop.example",
        "Access-Control-Request-Method": method,
        "Access-Control-Request-Headers": names,
    }
    return send(SignedApiRequest("OPTIONS", f"/api/v0/{path}", "", b"", headers))


@pytest.mark.parametrize("path", ["sdk/x/waas/create", "sdk/x/nothing", ""])
def test_a_preflight_allows_the_headers_of_the_dynamic_sdk_on_any_path(path: str) -> None:
    """Also to a path that does not exist, or it never hears that it does not."""
    reply = preflight(path)
    assert (reply.status, reply.headers["access-control-allow-origin"]) == (204, "*")
    assert reply.headers["access-control-allow-headers"] == SENT
    assert reply.headers["access-control-allow-methods"] == "POST"
    # A page shows the token that it has, and never the cookies of somebody who is logged in here.
    assert "access-control-allow-credentials" not in reply.headers


@pytest.mark.core
def test_a_malformed_header_list_is_not_echoed_in_the_preflight_response() -> None:
    for names in ("a\tb", "x" * 5000, "a;b"):
        assert "access-control-allow-headers" not in preflight("sdk/x/waas/create", names=names).headers


@pytest.mark.core
def test_wallet_api_errors_allow_any_origin_but_v2_responses_do_not(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet = wallet_env.call("create", {"chain": "ABC"})
    unknown = send(SignedApiRequest("GET", "/api/v0/sdk/x/nothing", "", b"", {}))
    too_large = wallet_env.call("create", b" " * 300_000)
    assert [each.status for each in (wallet, unknown, too_large)] == [422, 404, 400]
    for reply in (wallet, unknown, too_large):
        assert reply.headers["access-control-allow-origin"] == "*"
    # The coordinator's other endpoints allow no cross-origin requests.
    assert (
        "access-control-allow-origin" not in send(SignedApiRequest("GET", "/v2/nothing", "", b"", {})).headers
    )


@pytest.mark.parametrize(("method", "status"), [("OPTIONS", 204), ("POST", 404)])
def test_a_page_may_use_a_room_without_cookies_but_may_not_create_one(method: str, status: int) -> None:
    headers = {"Origin": "https://shop.example", "Access-Control-Request-Method": "POST"}
    room = send(SignedApiRequest(method, f"/relay/v1/rooms/{uuid4()}/purpose", "", b"", headers))
    assert (room.status, room.headers["access-control-allow-origin"]) == (status, "*")
    assert "access-control-allow-credentials" not in room.headers
    creation = send(SignedApiRequest(method, "/relay/v1/rooms", "", b"", headers))
    assert "access-control-allow-origin" not in creation.headers
