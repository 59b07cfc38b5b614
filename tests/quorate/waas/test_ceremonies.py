"""Repeated, concurrent and late wallet requests cause one ceremony and one change of share set."""

import json
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any
from uuid import uuid4

import jwt
import pytest
from django.db import connection
from django.utils import timezone

from foundation.events.models import OutboxEvent
from mpc.certificate import Certificate
from quorate.relay.models import Room
from quorate.waas.models import Backup, Ceremony, ShareSet, StoredShare, Wallet
from quorate.waas.services import outcomes
from tests.quorate.waas.wallet_environment import (
    WalletTestEnvironment,
    active_share_set,
    share_set_states,
    status_and_code,
)
from tests.tss.node_api_client import base64
from tests.vaults.client import ApiReply, SignedApiRequest, send

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]


def call_concurrently(world: WalletTestEnvironment, path: str, body: Any, times: int = 4) -> list[ApiReply]:
    def call(_: int) -> ApiReply:
        try:
            return world.call(path, body)
        finally:
            connection.close()

    with ThreadPoolExecutor(times) as pool:
        return list(pool.map(call, range(times)))


def test_R24_concurrent_refresh_requests_create_one_pending_share_set(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    assert {reply.status for reply in call_concurrently(wallet_env, f"{wallet_id}/refresh", {})} == {422}
    wallet_env.join()
    answers = call_concurrently(wallet_env, f"{wallet_id}/refresh", {})
    assert len({reply.body for reply in answers}) == 1
    assert answers[0].status == 200
    assert share_set_states(wallet_id) == ["active", "pending"]


def test_concurrent_activations_activate_a_share_set_once(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    room = wallet_env.opened(f"{wallet_id}/refresh")
    wallet_env.finish()
    body = {"shareSetId": room["shareSetId"], "locations": []}
    answers = call_concurrently(wallet_env, f"{wallet_id}/keyShares/backup/locations", body)
    assert {reply.status for reply in answers} == {200}
    assert share_set_states(wallet_id) == ["superseded", "active"]
    assert OutboxEvent.objects.filter(type="quorate.wallet.share_set_activated").count() == 2


def test_an_activation_is_sent_to_the_signer_until_it_acknowledges_it(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    room = wallet_env.opened(f"{wallet_id}/refresh")
    wallet_env.finish()
    # An old client names no share set: it means the pending one.
    assert wallet_env.call(f"{wallet_id}/keyShares/backup/locations", {"locations": []}).status == 200
    (told,) = wallet_env.sync()["activations"]
    assert told["wallet_id"] == wallet_id
    assert told == wallet_env.sync()["activations"][0]
    assert ShareSet.objects.get(pk=room["shareSetId"]).certificate_hash == told["share_set"]
    wallet_env.sync(activated=[told["share_set"]])
    assert wallet_env.sync()["activations"] == []
    assert not ShareSet.objects.exclude(activation_token="").exists()


def test_ceremonies_above_the_limit_per_wallet_or_environment_get_429(
    wallet_env: WalletTestEnvironment, settings: Any
) -> None:
    settings.QUORATE = settings.QUORATE | {"WALLET_CEREMONIES": 2, "ENVIRONMENT_CEREMONIES": 3}
    wallets = {subject: wallet_env.wallet(subject=subject) for subject in ("alice", "bob", "carol")}

    def sign(subject: str) -> tuple[int, str]:
        return status_and_code(
            wallet_env.call(f"{wallets[subject]}/signMessage", {"message": "x"}, subject=subject)
        )

    waits = (422, "wallet_service_connection_error")
    assert [sign("alice"), sign("alice"), sign("alice")] == [waits, waits, (429, "")]
    assert [sign("bob"), sign("carol")] == [waits, (429, "")]
    Ceremony.objects.filter(state="waiting").update(expires_at=timezone.now())
    assert sign("carol") == waits


@pytest.mark.core
def test_a_finished_ceremony_shows_its_certificate(wallet_env: WalletTestEnvironment) -> None:
    """A device that was off for too long needs it."""
    room = wallet_env.opened(f"{wallet_env.wallet()}/refresh")
    assert wallet_env.call(f"ceremonies/{room['roomId']}", method="GET").json["certificate"] == ""
    wallet_env.finish()
    shown = wallet_env.call(f"ceremonies/{room['roomId']}", method="GET").json
    assert Certificate.parse(b64decode(shown["certificate"])).hash().hex() == shown["certificateHash"]


@pytest.mark.core
def test_a_reshare_is_refused_while_a_refresh_is_pending(wallet_env: WalletTestEnvironment) -> None:
    other, wallet_id = wallet_env.wallet(), wallet_env.wallet()
    room = wallet_env.opened(f"{wallet_id}/refresh")
    ids = [*ShareSet.objects.get(pk=active_share_set(wallet_id)).client_ids, *wallet_env.client_ids()]
    body = {"clientKeygenIds": ids, "newThresholdSignatureScheme": "TWO_OF_THREE"}
    assert status_and_code(wallet_env.call(f"{wallet_id}/reshare", body)) == (422, "ceremony_pending")
    assert wallet_env.call(f"ceremonies/{room['roomId']}", method="DELETE").status == 204
    assert not Room.objects.filter(pk=room["roomId"]).exists()
    assert wallet_env.opened(f"{wallet_id}/reshare", body)["shareSetId"] != room["shareSetId"]
    strangers = body | {"clientKeygenIds": wallet_env.client_ids(2)}
    assert status_and_code(wallet_env.call(f"{other}/reshare", strangers)) == (
        422,
        "invalid_key_shares_length",
    )


def test_unfinished_and_unactivated_share_sets_are_abandoned_when_they_expire(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    first = wallet_env.opened(f"{wallet_id}/refresh")
    past = timezone.now() - timedelta(seconds=1)
    Ceremony.objects.filter(room_id=first["roomId"]).update(expires_at=past)
    second = wallet_env.opened(f"{wallet_id}/refresh")
    assert second["roomId"] != first["roomId"]
    wallet_env.finish()
    ShareSet.objects.filter(pk=second["shareSetId"]).update(until=past)
    outcomes.expire()
    assert share_set_states(wallet_id) == ["active", "abandoned", "abandoned"]
    late = wallet_env.call(
        f"{wallet_id}/keyShares/backup/locations", {"shareSetId": second["shareSetId"], "locations": []}
    )
    assert status_and_code(late) == (422, "wallet_not_active")


def test_old_ceremonies_are_deleted_unless_they_created_a_share_set(wallet_env):
    wallet_env.wallet()
    copy = Ceremony.objects.get()
    key_gen_id = copy.pk
    Ceremony.objects.update(ended_at=timezone.now() - timedelta(days=8))
    for days in (8, 6):
        copy.pk, copy.room_id, copy.new_set, copy.once = uuid4(), uuid4(), None, None
        copy.ended_at = timezone.now() - timedelta(days=days)
        copy.save()
    outcomes.delete_old_ceremonies()
    assert {each.pk for each in Ceremony.objects.all()} == {key_gen_id, copy.pk}


@pytest.mark.parametrize("change", [{"chain": "EVM"}, {"addressType": "native_segwit"}])
def test_an_idempotency_key_does_not_return_a_wallet_of_another_kind(
    wallet_env: WalletTestEnvironment, change: dict[str, str]
) -> None:
    body = {"chain": "BTC", "addressType": "taproot", "clientKeygenIds": wallet_env.client_ids()}
    first = wallet_env.opened("create", body, X_Idempotency_Key="one")
    reply = wallet_env.call("create", body | change, X_Idempotency_Key="one")
    assert status_and_code(reply) == (422, "idempotency_mismatch")
    assert wallet_env.call("create", body, X_Idempotency_Key="one").json["walletId"] == first["walletId"]


def test_an_idempotency_key_does_not_return_a_signature_of_another_format(
    wallet_env: WalletTestEnvironment,
) -> None:
    path, body = f"{wallet_env.wallet()}/signMessage", {"message": "ab" * 32}
    wallet_env.opened(path, body, X_Idempotency_Key="one")
    reply = wallet_env.call(path, body | {"isFormatted": True}, X_Idempotency_Key="one")
    assert status_and_code(reply) == (422, "idempotency_mismatch")


@pytest.mark.core
def test_a_precreated_room_is_usable_once_and_only_if_it_fits_the_ceremony(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    rooms = wallet_env.call(f"{wallet_id}/createRooms", {"roomType": "threshold", "roomCount": 2}).json[
        "roomIds"
    ]
    assert len(rooms) == 2
    body = {"message": "hello", "roomId": rooms[0]}
    path = f"{wallet_id}/signMessage"
    assert wallet_env.opened(path, body, X_Idempotency_Key="one")["roomId"] == rooms[0]
    assert status_and_code(wallet_env.call(path, body)) == (422, "room_unusable")
    other = body | {"message": "another"}
    assert status_and_code(wallet_env.call(path, other, X_Idempotency_Key="one")) == (
        422,
        "idempotency_mismatch",
    )
    # A room for more parties.
    full = {"roomType": "full", "thresholdSignatureScheme": "TWO_OF_THREE"}
    (wrong,) = wallet_env.call("createRooms", full).json["roomIds"]
    body = {"message": "hello", "roomId": wrong}
    assert status_and_code(wallet_env.call(path, body, X_Idempotency_Key="two")) == (
        422,
        "wallet_service_connection_error",
    )
    wallet_env.join()
    assert status_and_code(wallet_env.call(path, body, X_Idempotency_Key="two")) == (422, "room_unusable")


def test_a_signer_report_with_a_malformed_or_foreign_certificate_is_refused(
    wallet_env: WalletTestEnvironment,
) -> None:
    """The coordinator validates the wallet signer's reports like any other input."""
    wallet_id = wallet_env.wallet()
    room = wallet_env.opened(f"{wallet_id}/refresh")
    ceremony = Ceremony.objects.get(room_id=room["roomId"])
    before = ShareSet.objects.get(pk=active_share_set(wallet_id))
    for data in (b"", b"x", bytes(before.certificate)):
        (error,) = wallet_env.report(str(ceremony.pk), "succeeded", certificate=base64(data))
        assert "certificate" in error["message"]
    for text in ("x", "é", "AAAA!"):
        (error,) = wallet_env.report(str(ceremony.pk), "succeeded", certificate=text)
        assert "base64" in error["message"], text
    (error,) = wallet_env.report(str(ceremony.pk), "failed", more=1)
    assert "more" in error["message"]
    assert share_set_states(wallet_id) == ["active", "pending"]
    other = WalletTestEnvironment.make()
    (error,) = other.report(str(ceremony.pk), "failed", code="x")
    assert "the ceremony does not exist" in error["message"]


def test_a_wallet_stays_marked_as_exported_even_if_the_export_fails(
    wallet_env: WalletTestEnvironment,
) -> None:
    """R19."""
    wallet_id = wallet_env.wallet()
    (recipient,) = ShareSet.objects.get(pk=active_share_set(wallet_id)).client_ids
    wallet_env.call(f"{wallet_id}/privateKey/export", {"exportId": recipient})
    (call,) = wallet_env.sync()["ceremonies"]
    wallet_env.report(call["ceremony_id"], "failed", code="operation_not_allowed", detail="not here")
    assert Wallet.objects.get(pk=wallet_id).exported_at is not None
    assert OutboxEvent.objects.filter(type="quorate.wallet.exported").exists()


@pytest.mark.core
def test_wallet_settings_are_stored_and_returned_with_the_wallet(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    path, denied = f"{wallet_id}/settings", {"hasDeniedDelegatedAccess": True}
    changed = wallet_env.call(path, denied | {"shareSetId": active_share_set(wallet_id)}, method="PUT")
    assert (changed.status, changed.json["walletId"]) == (200, wallet_id)
    address = Wallet.objects.get(pk=wallet_id).address
    (known,) = wallet_env.call(f"byWalletAddress/{address}", method="GET").json["verifiedCredentials"]
    assert known["wallet_properties"]["settings"] == changed.json["settings"]
    for copied in (address.lower(), "0X" + address[2:].upper(), f"ethereum:{address}@1"):
        found = wallet_env.call(f"byWalletAddress/{copied}", method="GET").json["verifiedCredentials"]
        assert found == [known], copied
    assert changed.json["settings"]["hasDeniedDelegatedAccess"] is True
    assert status_and_code(wallet_env.call(path, denied, method="PUT", subject="mallory")) == (
        404,
        "wallet_not_found",
    )


def test_wallets_are_listed_in_the_format_that_the_dynamic_sdk_expects(
    wallet_env: WalletTestEnvironment,
) -> None:
    """Its wallet SDK takes the name for whose wallet it is, and the path for JSON."""
    user = Wallet.objects.get(pk=wallet_env.wallet(chain="SVM")).user
    for chain, address_type, imported in (("BTC", "native_segwit", False), ("EVM", "", True)):
        Wallet.objects.create(
            user=user, chain=chain, address_type=address_type, imported=imported, address=chain
        )
    headers = {"Authorization": f"Bearer {wallet_env.token()}"}
    reply = send(SignedApiRequest("GET", f"/api/v0/sdk/{wallet_env.environment.pk}/users", "", b"", headers))
    known = reply.json["verifiedCredentials"]
    assert (
        {each["walletName"] for each in known} == {each["wallet_name"] for each in known} == {"dynamicwaas"}
    )
    paths = {each["chain"]: each["walletProperties"]["derivationPath"] for each in known}
    assert {chain: path and list(json.loads(path).values()) for chain, path in paths.items()} == {
        "solana": [44, 501],
        "bip122": [84, 0, 0, 0, 0],
        "eip155": "",
    }
    (single,) = wallet_env.call(f"byWalletAddress/{known[0]['address']}", method="GET").json[
        "verifiedCredentials"
    ]
    assert single == known[0]
    # Base58: in other letters it is another address.
    (other,) = (each["address"].swapcase() for each in known if each["chain"] == "solana")
    assert status_and_code(wallet_env.call(f"byWalletAddress/{other}", method="GET")) == (
        404,
        "wallet_not_found",
    )


@pytest.mark.core
def test_an_encrypted_backup_can_be_recovered_until_its_share_set_is_replaced(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    user = wallet_env.token(lifetime_s=30)
    asked = wallet_env.call("keyShares/backup/token", method="GET", Authorization=f"Bearer {user}")
    token = asked.json["token"]
    # It does not outlive the one for which it was given.
    ends = [jwt.decode(each, options={"verify_signature": False})["exp"] for each in (user, token)]
    assert ends[1] == ends[0]
    only_backups = {"Authorization": f"Bearer {token}"}
    body = {"encryptedAccountCredentials": ["sealed"], "passwordEncrypted": True, "encryptionVersion": "v3"}
    (stored,) = wallet_env.call(f"{wallet_id}/keyShares/backup", body, **only_backups).json["keyShareIds"]
    location = {"location": "dynamic", "externalKeyShareId": stored, "passwordEncrypted": True}
    assert wallet_env.call(f"{wallet_id}/keyShares/backup/locations", {"locations": [location]}).status == 200
    (share,) = wallet_env.call(
        f"{wallet_id}/keyShares/recover", {"keyShareIds": [stored]}, **only_backups
    ).json["keyShares"]
    assert share["encryptedAccountCredential"] == "sealed"
    assert status_and_code(wallet_env.call(f"{wallet_id}/refresh", **only_backups)) == (401, "")
    assert wallet_env.call(f"{wallet_id}/keyShares/recover", {"keyShareIds": ["other"]}).json == {
        "keyShares": []
    }
    wallet_env.opened(f"{wallet_id}/refresh")
    wallet_env.finish()
    skip = {"locations": [], "dangerouslySkipBackup": True}
    assert wallet_env.call(f"{wallet_id}/keyShares/backup/locations", skip).status == 200
    assert wallet_env.call(f"{wallet_id}/keyShares/recover").json == {"keyShares": []}, (
        "of shares that are gone"
    )


def test_a_user_cannot_recover_the_encrypted_backups_of_another_user(
    wallet_env: WalletTestEnvironment,
) -> None:
    mine, theirs = wallet_env.wallet(), wallet_env.wallet(subject="mallory")
    body = {"encryptedAccountCredentials": ["sealed"], "passwordEncrypted": True, "encryptionVersion": "v3"}
    (stored,) = wallet_env.call(f"{mine}/keyShares/backup", body).json["keyShareIds"]
    location = {"location": "dynamic", "externalKeyShareId": stored, "passwordEncrypted": True}
    assert wallet_env.call(f"{mine}/keyShares/backup/locations", {"locations": [location]}).status == 200
    assert wallet_env.call(f"{theirs}/keyShares/recover", subject="mallory").json == {"keyShares": []}
    # Nor by naming one as a backup of their own.
    named = wallet_env.call(
        f"{theirs}/keyShares/backup/locations", {"locations": [location]}, subject="mallory"
    )
    assert status_and_code(named) == (422, "backup_missing")
    assert wallet_env.call(f"{theirs}/keyShares/recover", subject="mallory").json == {"keyShares": []}


def test_only_referenced_backups_and_the_newest_100_others_are_kept(
    wallet_env: WalletTestEnvironment,
) -> None:
    """What a living share set's backups name stays; else the newest hundred."""
    wallet_id = wallet_env.wallet()
    store, locations = f"{wallet_id}/keyShares/backup", f"{wallet_id}/keyShares/backup/locations"

    def keep(count: int) -> list[str]:
        body = {"encryptedAccountCredentials": ["sealed"] * count, "passwordEncrypted": True}
        found: list[str] = wallet_env.call(store, body).json["keyShareIds"]
        return found

    def name(ids: list[str], location: str = "dynamic") -> ApiReply:
        place = {"location": location, "passwordEncrypted": True}
        return wallet_env.call(
            locations, {"locations": [place | {"externalKeyShareId": each} for each in ids]}
        )

    (named,) = keep(1)
    assert name([named]).status == 200
    keep(100)
    newest = keep(60)
    kept = {str(each) for each in StoredShare.objects.values_list("pk", flat=True)}
    assert len(kept) == 101
    assert {named, *newest} <= kept
    assert status_and_code(name([f"drawer {number}" for number in range(100)], "external")) == (
        422,
        "too_many_backups",
    )
    assert Backup.objects.count() == 1


def test_a_long_idempotency_key_is_refused_instead_of_cut(wallet_env):
    body = {
        "chain": "EVM",
        "clientKeygenIds": wallet_env.client_ids(),
        "thresholdSignatureScheme": "TWO_OF_TWO",
    }
    reply = wallet_env.call("create", body, X_Idempotency_Key="k" * 256)
    assert (reply.status, "at most 255 characters" in str(reply.json)) == (400, True)
