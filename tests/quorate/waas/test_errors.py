"""Errors of the wallet API have Dynamic's shapes, and a user with a valid token never gets a 401."""

import asyncio
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from quorate.audit.models import AuditRow
from quorate.waas import embedded_issuer
from quorate.waas.models import Ceremony, ShareSet
from quorate.waas.services import environments
from quorate.waas.signer_sync import News
from tests.config.test_event_stream import in_thread, streaming
from tests.quorate.waas.test_refresh import active
from tests.quorate.waas.wallet_environment import ACTOR, SIGNER_PATH, World, states
from tests.tss.node_api_client import call
from tests.vaults.client import Reply, SignedCall, send
from vaults.models import Node
from wire.canonical_json import canonical_bytes

pytestmark = pytest.mark.django_db(transaction=True)

NOBODY = "95b11417-f18f-457f-8804-68e361f9164f"


def refused(reply: Reply) -> tuple[int, str]:
    """Check the error's shape and return its status and code. Only 404 and 422 have a code."""
    assert reply.json["error"]
    assert set(reply.json) == ({"error", "code"} if reply.status in (404, 422) else {"error"})
    return reply.status, reply.json.get("code", "")


def test_no_token_no_answer(world: World) -> None:
    for header in ("", "Basic YWxpY2U6", "Bearer", "Bearer x", "Bearer a.b.c", "Bearer e30.e30.e30"):
        assert refused(world.call(f"{NOBODY}/refresh", Authorization=header)) == (401, "")


def test_expired_and_forged_tokens(world: World) -> None:
    wallet_id = world.wallet()
    expired = world.token(lifetime_s=-1)
    assert refused(world.call(f"{wallet_id}/refresh", Authorization=f"Bearer {expired}")) == (401, "")
    claims = jwt.decode(world.token(), options={"verify_signature": False})
    # RFC 8725, 2.1: the issuer's public key as a secret, and no signature at all.
    for key, algorithm in (("a secret of 32 bytes or somewhat more", "HS256"), ("", "none")):
        forged = jwt.encode(claims, key, algorithm=algorithm)
        assert refused(world.call(f"{wallet_id}/refresh", Authorization=f"Bearer {forged}")) == (401, "")


def test_no_token_tells_which_environments_and_issuers_there_are(world: World) -> None:
    claims = jwt.decode(world.token(), options={"verify_signature": False})
    answers = []
    for changes in ({"environment_id": NOBODY}, {"iss": "nobody"}, {}):
        forged = jwt.encode(claims | changes, Ed25519PrivateKey.generate(), algorithm="EdDSA")
        answers.append(world.call("create", Authorization=f"Bearer {forged}"))
    assert [refused(answer) for answer in answers] == [(401, "")] * 3
    assert len({answer.body for answer in answers}) == 1


def test_a_stream_ends_with_its_token(world: World) -> None:
    """Whoever is no user any more does not hear how the ceremony ends."""
    path = f"{world.wallet()}/refresh"
    world.opened(path)
    headers = {"Authorization": f"Bearer {world.token()}", "Accept": "text/event-stream"}
    call = SignedCall("POST", f"/api/v0/sdk/{world.environment.pk}/waas/{path}", "", b"", headers)
    (issuer,) = world.environment.issuer_keys.all()

    async def run() -> list[str]:
        async with streaming(call, {}) as stream:
            told = [await stream.block()]
            await in_thread(lambda: environments.remove_issuer(actor=ACTOR, key=issuer))
            await in_thread(world.finish)
            return [*told, await stream.block(), await stream.block()]

    opened, last, nothing = asyncio.run(run())
    assert opened.startswith("event: room_created\n")
    assert last.startswith("event: error\n")
    assert "no issuer" in last
    assert nothing == ""


def test_A01_wallets_of_others_and_of_nobody_are_alike(world: World) -> None:
    wallet_id = world.wallet()
    foreign = world.call(f"{wallet_id}/refresh", subject="mallory")
    unknown = world.call(f"{NOBODY}/refresh", subject="mallory")
    assert refused(foreign) == refused(unknown) == (404, "wallet_not_found")
    assert foreign.json == unknown.json
    assert AuditRow.objects.filter(act="wallet.denied", actor="wallet_user:mallory").exists()


def test_another_environment(world: World) -> None:
    other = World.make()
    wallet_id = other.wallet()
    token = f"Bearer {world.token()}"
    assert refused(other.call(f"{wallet_id}/refresh", Authorization=token)) == (404, "environment_not_found")
    assert refused(world.call(f"{wallet_id}/refresh")) == (404, "wallet_not_found")


def test_R32_a_signer_hears_of_its_own_applications_only(world: World) -> None:
    other = World.make()
    for each in (world, other):
        each.wallet()
    # One ceremony that waits for its signer, and one swap that its signer has not heard of.
    wallet_id = world.wallet()
    room = world.opened(f"{wallet_id}/refresh")
    world.finish()
    done = {"shareSetId": room["shareSetId"], "locations": []}
    assert world.call(f"{wallet_id}/keyShares/backup/locations", done).status == 200
    assert world.call("create", {"chain": "EVM", "clientKeygenIds": world.client_ids()}).status == 422
    told, nothing = world.sync(), other.sync()
    assert (len(told["ceremonies"]), len(told["activations"])) == (1, 1)
    assert (nothing["ceremonies"], nothing["activations"]) == ([], [])
    running = ["none", told["ceremonies"][0]["ceremony_id"]]
    assert world.sync(running=running)["ceremonies"] == []
    # Nor does it say that their swaps are done.
    other.sync(activated=[told["activations"][0]["share_set"]])
    world.sync(activated=["00" * 32])
    assert world.sync()["activations"] == told["activations"]


def test_a_signers_call_has_one_reading(world: World) -> None:
    body: dict[str, Any] = {"software": "0.1.1", "wait_ms": 0, "running": [], "activated": [], "reports": []}
    for wrong, field in (({"more": 1}, "more"), ({"activated": ["x"]}, "activated[0]")):
        status, answer = asyncio.run(call(world.signer, SIGNER_PATH, canonical_bytes(body | wrong)))
        assert (status, answer["field"]) == (400, field)
    world.sync(software="0.1.1")
    assert Node.objects.get(pk=world.environment.signer_id).software == "0.1.1"
    # It waits while there is nothing for it.
    assert [bool(each) for each in (News(), News(ceremonies=[{}]), News(activations=[{}]))] == [0, 1, 1]


def test_A01_ceremonies_of_others_are_neither_shown_nor_cancelled(world: World) -> None:
    room_id = world.opened(f"{world.wallet()}/refresh")["roomId"]
    path = f"ceremonies/{room_id}"
    same_name = World.make()
    for method in ("GET", "DELETE"):
        assert refused(world.call(path, method=method, subject="mallory")) == (404, "ceremony_not_found")
        assert refused(same_name.call(path, method=method)) == (404, "ceremony_not_found")
    assert world.call(path, method="GET").json["state"] == "open"
    assert world.call(path, method="DELETE").status == 204
    assert world.call(path, method="GET").json["state"] == "failed"


def test_malformed_ids(world: World) -> None:
    wallet_id = world.wallet()
    headers = {"Authorization": f"Bearer {world.token()}"}
    for bad in ("x", NOBODY.upper(), NOBODY.replace("-", ""), f"{NOBODY}0", "%F0%9F%98%80"):
        assert refused(world.call(f"{bad}/refresh")) == (400, "")
        assert refused(world.call(f"{wallet_id}/refresh", {"shareSetId": bad})) == (400, "")
        call = SignedCall("POST", f"/api/v0/sdk/{bad}/waas/{wallet_id}/refresh", "", b"", headers)
        assert refused(send(call)) == (400, "")


def test_hostile_bodies(world: World) -> None:
    wallet_id = world.wallet()
    twice = b'{"shareSetId":"a","shareSetId":"b"}'
    for body in (b"{", b"[]", b'"x"', b'{"shareSetId":1}', twice, b"\xff", b"null", b"[" * 100_000):
        assert refused(world.call(f"{wallet_id}/refresh", body)) == (400, "")


def test_an_oversized_body(world: World) -> None:
    assert refused(world.call(f"{NOBODY}/refresh", b" " * (256 * 1024 + 1))) == (400, "")


def test_unknown_and_superseded_share_sets(world: World) -> None:
    wallet_id = world.wallet()
    old = active(wallet_id)
    path = f"{wallet_id}/refresh"
    assert refused(world.call(path, {"shareSetId": NOBODY})) == (404, "share_set_not_found")
    other = active(world.wallet())
    assert refused(world.call(path, {"shareSetId": other})) == (404, "share_set_not_found")
    pending = world.opened(path)["shareSetId"]
    assert refused(world.call(path, {"shareSetId": pending})) == (422, "wallet_not_active")
    world.finish()
    backup = f"{wallet_id}/keyShares/backup/locations"
    assert world.call(backup, {"shareSetId": pending, "locations": []}).status == 200
    assert refused(world.call(path, {"shareSetId": old})) == (422, "wallet_not_active")
    assert refused(world.call(backup, {"shareSetId": old, "locations": []})) == (422, "wallet_not_active")
    assert refused(world.call(backup, {"shareSetId": NOBODY, "locations": []})) == (
        404,
        "share_set_not_found",
    )
    assert active(wallet_id) == pending


def test_what_is_not_built_says_so(world: World) -> None:
    for method, path in (
        ("POST", f"{NOBODY}/transactions/broadcast"),
        ("POST", f"{NOBODY}/aleo/signRequest"),
        ("GET", "env-policy-layer"),
        ("DELETE", f"{NOBODY}/delegatedAccess/{NOBODY}"),
    ):
        assert refused(world.call(path, method=method)) == (501, "")


def test_addresses_of_nobody(world: World) -> None:
    for address in ("0x0", "%00", "%F0%9F%98%80", "x" * 1000):
        assert refused(world.call(f"byWalletAddress/{address}", method="GET")) == (404, "wallet_not_found")


def test_paths_and_methods_that_are_none(world: World) -> None:
    assert refused(world.call(f"{NOBODY}/nothing")) == (404, "path_not_found")
    assert refused(world.call(f"{NOBODY}/refresh", method="GET")) == (405, "")


def test_R32_the_service_alone_never_suffices(world: World) -> None:
    body: dict[str, Any] = {"chain": "EVM", "clientKeygenIds": world.client_ids(2)}
    for numbers in (
        {"threshold": 1},
        {"threshold": 2, "serverShares": 2},
        {"threshold": 5, "serverShares": 2},
    ):
        assert refused(world.call("create", body | numbers)) == (422, "invalid_threshold")
    wrong = body | {"thresholdSignatureScheme": "THREE_OF_FIVE"}
    assert refused(world.call("create", wrong)) == (422, "invalid_key_shares_length")
    assert not ShareSet.objects.exists()


def test_R32_backups_need_a_password(world: World) -> None:
    wallet_id = world.wallet()
    location = {"location": "external", "externalKeyShareId": "drawer"}
    path = f"{wallet_id}/keyShares/backup/locations"
    code = "backup_not_password_encrypted"
    assert refused(world.call(path, {"locations": [location]})) == (422, code)
    assert world.call(path, {"locations": [location | {"passwordEncrypted": True}]}).status == 200
    custodial = World.make(custodial=True)
    path = f"{custodial.wallet()}/keyShares/backup/locations"
    assert custodial.call(path, {"locations": [location]}).status == 200


def test_rooms_that_cannot_be(world: World) -> None:
    for numbers in ({"threshold": 10**6}, {"threshold": 0}, {"threshold": -1}, {"roomCount": 21}):
        assert refused(world.call("createRooms", {"roomType": "threshold"} | numbers)) == (400, "")
    full = {"roomType": "full", "threshold": 2, "serverShares": 10**6}
    assert refused(world.call("createRooms", full)) == (400, "")


def test_unsupported_chains(world: World) -> None:
    body = {"chain": "ALEO", "clientKeygenIds": world.client_ids()}
    assert refused(world.call("create", body)) == (422, "unsupported_waas_chain")


def test_a_failed_ceremony_leaves_the_active_set(world: World) -> None:
    wallet_id = world.wallet()
    first = world.opened(f"{wallet_id}/refresh")
    ceremony = Ceremony.objects.get(room_id=first["roomId"])
    party = world.client_ids()[0]
    report = {"code": "faulty_participant", "detail": "a bad share", "party": party}
    assert world.report(str(ceremony.pk), "failed", **report) == []
    shown = world.call(f"ceremonies/{first['roomId']}", method="GET").json
    assert (shown["state"], shown["code"], shown["failedParty"]) == ("failed", "faulty_participant", party)
    assert states(wallet_id) == ["active", "abandoned"]
    assert world.opened(f"{wallet_id}/refresh")["roomId"] != first["roomId"]


def test_the_test_issuer_is_for_embedded_sites(world: World, settings: Any) -> None:
    settings.QUORATE = settings.QUORATE | {"WALLET_TEST_ISSUER_KEY": None}
    with pytest.raises(Exception, match="embedded sites only"):
        embedded_issuer.issuer()
