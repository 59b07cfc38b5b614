"""Errors of the wallet API have Dynamic's shapes, and a user with a valid token never gets a 401."""

import asyncio
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from foundation.audit.sequencer import current_rows
from quorate.waas import embedded_issuer
from quorate.waas.models import Ceremony, ShareSet
from quorate.waas.services import environments
from quorate.waas.signer_sync import WalletSignerWork
from tests.config.web_server import in_thread, open_stream
from tests.quorate.waas.wallet_environment import (
    ACTOR,
    NOBODY,
    SIGNER_PATH,
    WalletTestEnvironment,
    active_share_set,
    share_set_states,
    status_and_code,
)
from tests.tss.node_api_client import post_as_node
from tests.vaults.client import SignedApiRequest, send
from vaults.models import Node
from wire.codec.canonical_json import canonical_bytes

pytestmark = pytest.mark.django_db(transaction=True)


def test_a_missing_or_malformed_token_returns_401(wallet_env: WalletTestEnvironment) -> None:
    for header in ("", "Basic YWxpY2U6", "Bearer", "Bearer x", "Bearer a.b.c", "Bearer e30.e30.e30"):
        assert status_and_code(wallet_env.call(f"{NOBODY}/refresh", Authorization=header)) == (401, "")


def test_expired_and_forged_tokens_return_401(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    expired = wallet_env.token(lifetime_s=-1)
    assert status_and_code(wallet_env.call(f"{wallet_id}/refresh", Authorization=f"Bearer {expired}")) == (
        401,
        "",
    )
    claims = jwt.decode(wallet_env.token(), options={"verify_signature": False})
    # RFC 8725, 2.1: the issuer's public key as a secret, and no signature at all.
    for key, algorithm in (("a secret of 32 bytes or somewhat more", "HS256"), ("", "none")):
        forged = jwt.encode(claims, key, algorithm=algorithm)
        assert status_and_code(wallet_env.call(f"{wallet_id}/refresh", Authorization=f"Bearer {forged}")) == (
            401,
            "",
        )


def test_a_401_does_not_reveal_which_environments_and_issuers_exist(
    wallet_env: WalletTestEnvironment,
) -> None:
    claims = jwt.decode(wallet_env.token(), options={"verify_signature": False})
    answers = []
    for changes in ({"environment_id": NOBODY}, {"iss": "nobody"}, {}):
        forged = jwt.encode(claims | changes, Ed25519PrivateKey.generate(), algorithm="EdDSA")
        answers.append(wallet_env.call("create", Authorization=f"Bearer {forged}"))
    assert [status_and_code(answer) for answer in answers] == [(401, "")] * 3
    assert len({answer.body for answer in answers}) == 1


def test_a_stream_ends_with_an_error_when_its_token_becomes_invalid(
    wallet_env: WalletTestEnvironment,
) -> None:
    """Whoever is no user any more does not hear how the ceremony ends."""
    path = f"{wallet_env.wallet()}/refresh"
    wallet_env.opened(path)
    headers = {"Authorization": f"Bearer {wallet_env.token()}", "Accept": "text/event-stream"}
    call = SignedApiRequest("POST", f"/api/v0/sdk/{wallet_env.environment.pk}/waas/{path}", "", b"", headers)
    (issuer,) = wallet_env.environment.issuer_keys.all()

    async def run() -> list[str]:
        async with open_stream(call, {}) as stream:
            told = [await stream.block()]
            await in_thread(lambda: environments.remove_issuer(actor=ACTOR, key=issuer))
            await in_thread(wallet_env.finish)
            return [*told, await stream.block(), await stream.block()]

    opened, last, nothing = asyncio.run(run())
    assert opened.startswith("event: room_created\n")
    assert last.startswith("event: error\n")
    assert "not signed by a registered issuer" in last
    assert nothing == ""


def test_a_wallet_of_another_user_returns_the_same_404_as_an_unknown_wallet(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    foreign = wallet_env.call(f"{wallet_id}/refresh", subject="mallory")
    unknown = wallet_env.call(f"{NOBODY}/refresh", subject="mallory")
    assert status_and_code(foreign) == status_and_code(unknown) == (404, "wallet_not_found")
    assert foreign.json == unknown.json
    assert current_rows().filter(act="wallet.denied", actor="wallet_user:mallory").exists()


def test_a_token_or_wallet_of_another_environment_returns_404(wallet_env: WalletTestEnvironment) -> None:
    other = WalletTestEnvironment.make()
    wallet_id = other.wallet()
    token = f"Bearer {wallet_env.token()}"
    assert status_and_code(other.call(f"{wallet_id}/refresh", Authorization=token)) == (
        404,
        "environment_not_found",
    )
    assert status_and_code(wallet_env.call(f"{wallet_id}/refresh")) == (404, "wallet_not_found")


def test_R32_a_signer_receives_work_only_for_its_own_environments(wallet_env: WalletTestEnvironment) -> None:
    other = WalletTestEnvironment.make()
    for each in (wallet_env, other):
        each.wallet()
    # One ceremony that waits for its signer, and one swap that its signer has not heard of.
    wallet_id = wallet_env.wallet()
    room = wallet_env.opened(f"{wallet_id}/refresh")
    wallet_env.finish()
    done = {"shareSetId": room["shareSetId"], "locations": []}
    assert wallet_env.call(f"{wallet_id}/keyShares/backup/locations", done).status == 200
    assert (
        wallet_env.call("create", {"chain": "EVM", "clientKeygenIds": wallet_env.client_ids()}).status == 422
    )
    told, nothing = wallet_env.sync(), other.sync()
    assert (len(told["ceremonies"]), len(told["activations"])) == (1, 1)
    assert (nothing["ceremonies"], nothing["activations"]) == ([], [])
    running = ["none", told["ceremonies"][0]["ceremony_id"]]
    assert wallet_env.sync(running=running)["ceremonies"] == []
    # Nor does it say that their swaps are done.
    other.sync(activated=[told["activations"][0]["share_set"]])
    wallet_env.sync(activated=["00" * 32])
    assert wallet_env.sync()["activations"] == told["activations"]


def test_a_signer_sync_with_an_unknown_or_malformed_field_is_refused(
    wallet_env: WalletTestEnvironment,
) -> None:
    body: dict[str, Any] = {"software": "9.0.0", "wait_ms": 0, "running": [], "activated": [], "reports": []}
    for wrong, field in (({"more": 1}, "more"), ({"activated": ["x"]}, "activated[0]")):
        status, answer = asyncio.run(
            post_as_node(wallet_env.signer, SIGNER_PATH, canonical_bytes(body | wrong))
        )
        assert (status, answer["field"]) == (400, field)
    wallet_env.sync(software="9.0.0")
    assert Node.objects.get(pk=wallet_env.environment.signer_id).software == "9.0.0"
    status, answer = asyncio.run(
        post_as_node(wallet_env.signer, SIGNER_PATH, canonical_bytes(body | {"software": "0.6.0"}))
    )
    assert answer["error_message"].startswith("software_too_old")
    # It waits while there is nothing for it.
    assert [
        bool(each)
        for each in (
            WalletSignerWork(),
            WalletSignerWork(ceremonies=[{}]),
            WalletSignerWork(activations=[{}]),
        )
    ] == [0, 1, 1]


def test_ceremonies_of_others_are_neither_shown_nor_cancelled(wallet_env: WalletTestEnvironment) -> None:
    room_id = wallet_env.opened(f"{wallet_env.wallet()}/refresh")["roomId"]
    path = f"ceremonies/{room_id}"
    same_name = WalletTestEnvironment.make()
    for method in ("GET", "DELETE"):
        assert status_and_code(wallet_env.call(path, method=method, subject="mallory")) == (
            404,
            "ceremony_not_found",
        )
        assert status_and_code(same_name.call(path, method=method)) == (404, "ceremony_not_found")
    assert wallet_env.call(path, method="GET").json["state"] == "open"
    assert wallet_env.call(path, method="DELETE").status == 204
    assert wallet_env.call(path, method="GET").json["state"] == "failed"


def test_malformed_ids_return_400(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    headers = {"Authorization": f"Bearer {wallet_env.token()}"}
    for bad in ("x", NOBODY.upper(), NOBODY.replace("-", ""), f"{NOBODY}0", "%F0%9F%98%80"):
        assert status_and_code(wallet_env.call(f"{bad}/refresh")) == (400, "")
        assert status_and_code(wallet_env.call(f"{wallet_id}/refresh", {"shareSetId": bad})) == (400, "")
        call = SignedApiRequest("POST", f"/api/v0/sdk/{bad}/waas/{wallet_id}/refresh", "", b"", headers)
        assert status_and_code(send(call)) == (400, "")


def test_malformed_json_bodies_return_400(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    twice = b'{"shareSetId":"a","shareSetId":"b"}'
    for body in (b"{", b"[]", b'"x"', b'{"shareSetId":1}', twice, b"\xff", b"null", b"[" * 100_000):
        assert status_and_code(wallet_env.call(f"{wallet_id}/refresh", body)) == (400, "")


def test_an_oversized_body_returns_400(wallet_env: WalletTestEnvironment) -> None:
    assert status_and_code(wallet_env.call(f"{NOBODY}/refresh", b" " * (256 * 1024 + 1))) == (400, "")


def test_an_unknown_share_set_returns_404_and_an_inactive_one_422(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    old = active_share_set(wallet_id)
    path = f"{wallet_id}/refresh"
    assert status_and_code(wallet_env.call(path, {"shareSetId": NOBODY})) == (404, "share_set_not_found")
    other = active_share_set(wallet_env.wallet())
    assert status_and_code(wallet_env.call(path, {"shareSetId": other})) == (404, "share_set_not_found")
    pending = wallet_env.opened(path)["shareSetId"]
    assert status_and_code(wallet_env.call(path, {"shareSetId": pending})) == (422, "wallet_not_active")
    wallet_env.finish()
    backup = f"{wallet_id}/keyShares/backup/locations"
    assert wallet_env.call(backup, {"shareSetId": pending, "locations": []}).status == 200
    assert status_and_code(wallet_env.call(path, {"shareSetId": old})) == (422, "wallet_not_active")
    assert status_and_code(wallet_env.call(backup, {"shareSetId": old, "locations": []})) == (
        422,
        "wallet_not_active",
    )
    assert status_and_code(wallet_env.call(backup, {"shareSetId": NOBODY, "locations": []})) == (
        404,
        "share_set_not_found",
    )
    assert active_share_set(wallet_id) == pending


def test_unimplemented_endpoints_return_501(wallet_env: WalletTestEnvironment) -> None:
    for method, path in (
        ("POST", f"{NOBODY}/transactions/broadcast"),
        ("POST", f"{NOBODY}/aleo/signRequest"),
        ("GET", "env-policy-layer"),
        ("DELETE", f"{NOBODY}/delegatedAccess/{NOBODY}"),
    ):
        assert status_and_code(wallet_env.call(path, method=method)) == (501, "")


def test_an_unknown_wallet_address_returns_404(wallet_env: WalletTestEnvironment) -> None:
    for address in ("0x0", "%00", "%F0%9F%98%80", "x" * 1000):
        assert status_and_code(wallet_env.call(f"byWalletAddress/{address}", method="GET")) == (
            404,
            "wallet_not_found",
        )


def test_an_unknown_path_returns_404_and_a_wrong_method_405(wallet_env: WalletTestEnvironment) -> None:
    assert status_and_code(wallet_env.call(f"{NOBODY}/nothing")) == (404, "path_not_found")
    assert status_and_code(wallet_env.call(f"{NOBODY}/refresh", method="GET")) == (405, "")


def test_R32_a_threshold_that_the_service_could_meet_alone_is_refused(
    wallet_env: WalletTestEnvironment,
) -> None:
    body: dict[str, Any] = {"chain": "EVM", "clientKeygenIds": wallet_env.client_ids(2)}
    for numbers in (
        {"threshold": 1},
        {"threshold": 2, "serverShares": 2},
        {"threshold": 5, "serverShares": 2},
    ):
        assert status_and_code(wallet_env.call("create", body | numbers)) == (422, "invalid_threshold")
    wrong = body | {"thresholdSignatureScheme": "THREE_OF_FIVE"}
    assert status_and_code(wallet_env.call("create", wrong)) == (422, "invalid_key_shares_length")
    assert not ShareSet.objects.exists()


def test_R32_backups_must_be_password_encrypted_unless_the_environment_is_custodial(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    location = {"location": "external", "externalKeyShareId": "drawer"}
    path = f"{wallet_id}/keyShares/backup/locations"
    code = "backup_not_password_encrypted"
    assert status_and_code(wallet_env.call(path, {"locations": [location]})) == (422, code)
    assert wallet_env.call(path, {"locations": [location | {"passwordEncrypted": True}]}).status == 200
    custodial = WalletTestEnvironment.make(custodial=True)
    path = f"{custodial.wallet()}/keyShares/backup/locations"
    assert custodial.call(path, {"locations": [location]}).status == 200


def test_room_parameters_out_of_range_return_400(wallet_env: WalletTestEnvironment) -> None:
    for numbers in ({"threshold": 10**6}, {"threshold": 0}, {"threshold": -1}, {"roomCount": 21}):
        assert status_and_code(wallet_env.call("createRooms", {"roomType": "threshold"} | numbers)) == (
            400,
            "",
        )
    full = {"roomType": "full", "threshold": 2, "serverShares": 10**6}
    assert status_and_code(wallet_env.call("createRooms", full)) == (400, "")


def test_an_unsupported_chain_returns_422(wallet_env: WalletTestEnvironment) -> None:
    body = {"chain": "ALEO", "clientKeygenIds": wallet_env.client_ids()}
    assert status_and_code(wallet_env.call("create", body)) == (422, "unsupported_waas_chain")


def test_a_failed_ceremony_leaves_the_active_share_set_unchanged(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    first = wallet_env.opened(f"{wallet_id}/refresh")
    ceremony = Ceremony.objects.get(room_id=first["roomId"])
    party = wallet_env.client_ids()[0]
    report = {"code": "faulty_participant", "detail": "a bad share", "party": party}
    assert wallet_env.report(str(ceremony.pk), "failed", **report) == []
    shown = wallet_env.call(f"ceremonies/{first['roomId']}", method="GET").json
    assert (shown["state"], shown["code"], shown["failedParty"]) == ("failed", "faulty_participant", party)
    assert share_set_states(wallet_id) == ["active", "abandoned"]
    assert wallet_env.opened(f"{wallet_id}/refresh")["roomId"] != first["roomId"]


def test_the_test_issuer_is_refused_outside_an_embedded_coordinator(
    wallet_env: WalletTestEnvironment, settings: Any
) -> None:
    settings.QUORATE = settings.QUORATE | {"WALLET_TEST_ISSUER_KEY": None}
    with pytest.raises(Exception, match="only on an embedded coordinator"):
        embedded_issuer.get_issuer()
