"""Every buffered response under /v2 is signed, whichever layer produced it."""

import json
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from asgiref.sync import async_to_sync
from django.conf import LazySettings
from nacl.signing import SigningKey

from config.middleware import response_signing
from config.middleware.response_signing import ResponseSigningMiddleware, public_key
from tests.vaults.client import ApiReply, Client, SignedApiRequest, send, verify
from tests.vaults.conftest import ACTOR, Tenant
from tests.vaults.signatures import published_key
from vaults import services
from vaults.api import authentication, views
from vaults.api.callers import look_up
from vaults.api.signatures import sign_response
from vaults.errors import ServiceError
from vaults.models import Member, ReadToken

# Each process reads the coordinator's key from the database once.
pytestmark = pytest.mark.django_db(transaction=True)

BODY = b'{"tss_request_id":"20240711114129000132315000003970","type":"KeyGen","status":"Success"}'
SIGNATURE = (
    "fc709ed0e690473fe3f2d290a2b0af5fdb6111800c1be908fd3bcdf32fc71f7f"
    "368ca10ab7ea95bab80074ce5c12a7751816a90ed0f634d3210e00f664d41703"
)


@pytest.mark.core
def test_the_response_signature_matches_the_worked_example() -> None:
    key = SigningKey(b"\x11" * 32)
    assert bytes(key.verify_key).hex() == "d04ab232742bb4ab3a1368bd4615e4e6d0224ab71a016baf8520a332c9778737"
    assert sign_response(key, BODY, "1720690000456") == SIGNATURE


def unsigned(method: str, path: str, **changes: Any) -> ApiReply:
    return send(SignedApiRequest(method, path, "", b"", {}), **changes)


@pytest.mark.core
@pytest.mark.parametrize("path", ["/v2", "/v2/", "/v2/nothing/here", "/v2/wallets/mpc/vaults/", "/v2/%00"])
def test_an_unknown_path_returns_404_with_an_error_id(path: str) -> None:
    reply = unsigned("GET", path)
    assert reply.error == (404, 2021, "")
    assert len(reply.json["error_id"]) == 32


@pytest.mark.parametrize("vault_id", ["a%2Fb%20c%7C", "x" * 65, "%00"])
def test_a_malformed_vault_id_returns_404(vault_id: str) -> None:
    for path in (f"/v2/wallets/mpc/vaults/{vault_id}", f"/v2/wallets/mpc/vaults/{vault_id}/tss_requests"):
        assert unsigned("GET", path).error == (404, 2028, "")


@pytest.mark.parametrize("method", ["DELETE", "PATCH", "OPTIONS", "TRACE", "PUT"])
def test_an_unsupported_method_returns_405_with_an_allow_header(method: str) -> None:
    reply = unsigned(method, "/v2/wallets/mpc/vaults")
    assert reply.error == (405, 2002, "")
    assert reply.headers["allow"] == "GET, POST"


def test_an_unauthenticated_request_returns_401() -> None:
    assert unsigned("GET", "/v2/wallets/mpc/vaults").error == (401, 2022, "")


def test_an_unknown_host_header_returns_400(tenant: Tenant) -> None:
    assert send(tenant.client.sign("GET", "/developers/api_key_info"), host="evil.example").status == 400


def test_a_head_response_is_signed_over_its_empty_body(tenant: Tenant) -> None:
    reply = tenant.client.send(tenant.client.sign("HEAD", "/developers/api_key_info"))
    assert (reply.status, reply.body) == (200, b"")
    assert int(reply.headers["content-length"]) > 0
    assert unsigned("HEAD", "/v2/nothing").status == 404


def test_an_internal_error_returns_only_an_error_id_and_logs_the_details(
    tenant: Tenant, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def crash(*_: Any, **__: Any) -> None:
        raise RuntimeError("the secret detail")

    monkeypatch.setattr(views.ApiKeyInfoView, "handle_get", crash)
    monkeypatch.setattr(services, "create_vault", crash)
    body = {"name": "x", "vault_type": "Org-Controlled"}
    for reply in (
        tenant.client.get("/developers/api_key_info"),
        tenant.client.post("/wallets/mpc/vaults", body),
    ):
        assert reply.error == (500, 2000, "")
        assert b"secret detail" not in reply.body
        lines = [record for record in caplog.records if reply.json["error_id"] in record.getMessage()]
        assert len(lines) == 1
        assert lines[0].exc_info is not None
        assert "the secret detail" in str(lines[0].exc_info[1])


def through_middleware(app: Any, *, method: str = "GET", headers: Any = ()) -> list[dict[str, Any]]:
    sent: list[dict[str, Any]] = []

    async def receive() -> dict[str, Any]:
        return {"type": "http.request"}

    async def take(message: Any) -> None:
        sent.append(message)

    scope = {"type": "http", "method": method, "path": "/v2/x", "headers": headers}
    async_to_sync(ResponseSigningMiddleware(app))(scope, receive, take)
    return sent


def as_reply(sent: list[dict[str, Any]]) -> ApiReply:
    headers = {name.decode(): value.decode() for name, value in sent[0]["headers"]}
    return ApiReply(sent[0]["status"], headers, sent[1]["body"])


@pytest.mark.parametrize("body", [b"", b"{}"])
def test_a_304_response_is_signed_without_a_body(body: bytes) -> None:
    async def app(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 304, "headers": [(b"etag", b'"1"')]})
        await send({"type": "http.response.body", "body": body})

    reply = as_reply(through_middleware(app))
    verify(reply)
    assert (reply.body, "content-length" in reply.headers) == (b"", False)


async def answer_with_event(scope: Any, receive: Any, send: Any) -> None:
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": b'{"event_id":"1"}'})


@pytest.mark.security
def test_an_event_for_a_read_token_is_signed_with_the_key_of_its_organisation() -> None:
    _, second = (services.create_organisation(actor=ACTOR, name=name) for name in ("first", "second"))

    async def app(scope: Any, receive: Any, send: Any) -> None:
        look_up(scope, lambda: ReadToken(member=Member(organisation=second)))
        await answer_with_event(scope, receive, send)

    verify(as_reply(through_middleware(app)), published_key(second))


@pytest.mark.parametrize(
    ("header", "has_tables", "expected"),
    [(b"biz-api-key", True, ["ab"]), (b"accept", True, []), (b"biz-api-key", False, [])],
)
def test_an_api_key_is_looked_up_only_if_the_request_names_it_and_the_tables_exist(
    monkeypatch: pytest.MonkeyPatch, header: bytes, has_tables: bool, expected: list[str]
) -> None:
    asked: list[str] = []
    monkeypatch.setattr(authentication, "find_api_key", asked.append)
    monkeypatch.setattr(response_signing, "apps", SimpleNamespace(is_installed=lambda name: has_tables))
    verify(as_reply(through_middleware(answer_with_event, headers=[(header, b"AB")])))
    assert asked == expected


def test_a_chunked_response_gets_one_signature_over_the_whole_body() -> None:
    async def app(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b'{"a":', "more_body": True})
        await send({"type": "http.response.body", "body": b"1}"})

    reply = as_reply(through_middleware(app))
    verify(reply)
    assert json.loads(reply.body) == {"a": 1}


@pytest.mark.core
def test_a_crash_outside_the_framework_is_a_signed_500() -> None:
    async def app(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        raise RuntimeError("detail")

    reply = as_reply(through_middleware(app))
    verify(reply)
    assert reply.error == (500, 2000, "")
    assert b"detail" not in reply.body


def test_an_event_stream_is_passed_through_unbuffered_and_unsigned() -> None:
    seen: list[int] = []

    async def app(scope: Any, receive: Any, send: Any) -> None:
        headers = [(b"content-type", b"text/event-stream")]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": b"data: 1\n\n", "more_body": True})
        seen.append(len(sent))
        await send({"type": "http.response.body", "body": b""})

    sent: list[Any] = []

    async def receive() -> dict[str, Any]:
        return {"type": "http.request"}

    async def take(message: Any) -> None:
        sent.append(message)

    async_to_sync(ResponseSigningMiddleware(app))(
        {"type": "http", "method": "GET", "path": "/v2/x"}, receive, take
    )
    assert seen == [2]
    assert (b"biz-timestamp" in dict(sent[0]["headers"])) is False


def test_the_public_response_key_is_published_without_authentication(settings: LazySettings) -> None:
    reply = unsigned("GET", "/.well-known/quorate-response-key")
    expected = bytes(SigningKey(settings.QUORATE["RESPONSE_SIGNING_KEY"]).verify_key).hex()
    assert reply.json["public_key"] == expected
    assert "biz-timestamp" not in reply.headers
    assert unsigned("GET", "/livez").status == 200


def test_each_api_key_can_switch_to_the_next_response_key_separately(
    tenant: Tenant, other_tenant: Tenant, settings: LazySettings
) -> None:
    seed, old = b"\x22" * 32, public_key()
    new = bytes(SigningKey(seed).verify_key).hex()

    def ask(client: Client, response_key: str) -> None:
        call = client.sign("GET", "/developers/api_key_info")
        assert send(call, response_key=response_key).status == 200
        # What is refused is signed for this client all the same.
        assert send(replace(call, query="a=b"), response_key=response_key).status == 401

    def move(response_key: str) -> None:
        services.set_response_key(actor=ACTOR, api_key=tenant.api_key, response_key=response_key)

    with pytest.raises(ServiceError, match="not the coordinator's current or next public key"):
        move(new)
    settings.QUORATE = settings.QUORATE | {"NEXT_RESPONSE_SIGNING_KEY": seed}
    shown = unsigned("GET", "/.well-known/quorate-response-key").json
    assert (shown["public_key"], shown["next_public_key"]) == (old, new)
    ask(tenant.client, old)
    move(new)
    ask(tenant.client, new)
    ask(other_tenant.client, old)
    # The next key has become the coordinator's current key.
    settings.QUORATE = settings.QUORATE | {"RESPONSE_SIGNING_KEY": seed, "NEXT_RESPONSE_SIGNING_KEY": None}
    ask(tenant.client, new)
    ask(other_tenant.client, new)
