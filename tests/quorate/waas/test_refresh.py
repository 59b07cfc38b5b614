"""POST /waas/{walletId}/refresh, and the request that activates the new share set."""

import json
import re
from dataclasses import replace
from io import StringIO
from uuid import uuid4

import pytest
from django.core.management import call_command

from quorate.waas.models import Ceremony, ShareSet, StoredShare, Wallet
from quorate.waas.services import backups, start_ceremony
from tests.quorate.growth import count_queries
from tests.quorate.waas.signed_states import LAPTOP, PHONE, ROOM, open_room, push, state_report
from tests.quorate.waas.wallet_environment import (
    NOBODY,
    WalletTestEnvironment,
    active_share_set,
    share_set_states,
    status_and_code,
)
from tests.vaults.client import SignedApiRequest, send
from wire.wallets.wallet_report import Listing

pytestmark = pytest.mark.django_db(transaction=True)

BASE58 = re.compile(r"[1-9A-HJ-NP-Za-km-z]{1,100}")


@pytest.mark.core
def test_a_refresh_returns_the_room_wallet_share_set_and_server_keygen_ids(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    answer = wallet_env.opened(f"{wallet_id}/refresh", {"shareSetId": active_share_set(wallet_id)})
    assert {"roomId", "serverKeygenIds", "newServerKeygenIds", "walletId", "shareSetId"} <= set(answer)
    assert answer["walletId"] == wallet_id
    assert answer["shareSetId"] != active_share_set(wallet_id)
    assert answer["newServerKeygenIds"] == []
    assert answer["serverKeygenIds"] == ShareSet.objects.get(pk=active_share_set(wallet_id)).server_ids
    assert all(BASE58.fullmatch(each) for each in answer["serverKeygenIds"])


def test_reporting_backup_locations_activates_a_share_set_only_after_its_ceremony(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    old = active_share_set(wallet_id)
    answer = wallet_env.opened(f"{wallet_id}/refresh")
    backup = {"shareSetId": answer["shareSetId"], "locations": []}
    early = wallet_env.call(f"{wallet_id}/keyShares/backup/locations", backup)
    assert (early.status, early.json["code"]) == (422, "wallet_not_active")
    assert active_share_set(wallet_id) == old
    wallet_env.finish()
    assert share_set_states(wallet_id) == ["active", "pending"]
    done = wallet_env.call(f"{wallet_id}/keyShares/backup/locations", backup)
    assert (done.status, done.json["walletActive"]) == (200, True)
    assert share_set_states(wallet_id) == ["superseded", "active"]
    assert active_share_set(wallet_id) == answer["shareSetId"]


def test_a_refresh_is_refused_if_its_share_set_is_superseded_during_the_request(wallet_env, monkeypatch):
    wallet_id, refresh = wallet_env.wallet(), start_ceremony.refresh
    wallet_env.opened(f"{wallet_id}/refresh")
    wallet_env.finish()

    def activate_and_refresh(caller, wallet, share_set):
        backups.register_backups(caller=caller, wallet=wallet, share_set_id=None, locations=[])
        return refresh(caller=caller, wallet=wallet, share_set=share_set)

    monkeypatch.setattr(start_ceremony, "refresh", activate_and_refresh)
    reply = wallet_env.call(f"{wallet_id}/refresh")
    assert (reply.status, reply.json.get("code")) == (422, "wallet_not_active")
    assert share_set_states(wallet_id) == ["superseded", "active"]


DRAWER = {"location": "external", "passwordEncrypted": True}


def stored_file(env, wallet_id, content="sealed"):
    body = {"encryptedAccountCredentials": [content], "passwordEncrypted": True}
    (share_id,) = env.call(f"{wallet_id}/keyShares/backup", body).json["keyShareIds"]
    return {"location": "dynamic", "externalKeyShareId": share_id, "passwordEncrypted": True}


def register(env, wallet_id, *locations, **fields):
    return env.call(f"{wallet_id}/keyShares/backup/locations", {"locations": locations, **fields})


def run_refresh(env, wallet_id):
    env.opened(f"{wallet_id}/refresh")
    env.finish()


def refill_report(env, wallet_id):
    active = ShareSet.objects.get(wallet=wallet_id, state="active")
    fields = {"certificate": bytes(active.certificate), "server_ids": active.server_ids}
    return replace(
        state_report(env), wallet_id=wallet_id, state="", listing=Listing("SVM", "", False), **fields
    )


def without_backup():
    call_command("wallets", "backups", stdout=(output := StringIO()))
    listed = json.loads(output.getvalue())["wallets"]
    return [each["wallet_id"] for each in listed if each["status"] == "no_backup"]


@pytest.mark.security
def test_a_file_that_a_restore_has_lost_activates_nothing(wallet_env):
    wallet_id = wallet_env.wallet()
    run_refresh(wallet_env, wallet_id)
    lost = stored_file(wallet_env, wallet_id)
    StoredShare.objects.all().delete()
    for fields in ({}, {"dangerouslySkipBackup": True}):
        assert status_and_code(register(wallet_env, wallet_id, DRAWER, lost, **fields)) == (
            422,
            "backup_missing",
        )
    assert share_set_states(wallet_id) == ["active", "pending"]
    assert register(wallet_env, wallet_id, stored_file(wallet_env, wallet_id)).status == 200


@pytest.mark.security
@pytest.mark.parametrize("backup", ["stored", "elsewhere", "unknown after a restore"])
def test_only_an_explicit_request_retires_the_only_backup(wallet_env, backup):
    wallet_id = wallet_env.wallet()
    if backup == "unknown after a restore":
        ShareSet.objects.update(is_refilled=True)
    else:
        register(wallet_env, wallet_id, stored_file(wallet_env, wallet_id) if backup == "stored" else DRAWER)
    run_refresh(wallet_env, wallet_id)
    assert status_and_code(register(wallet_env, wallet_id)) == (422, "backup_required")
    assert share_set_states(wallet_id) == ["active", "pending"]
    assert register(wallet_env, wallet_id, dangerouslySkipBackup=True).status == 200
    assert (share_set_states(wallet_id), without_backup()) == (["superseded", "active"], [wallet_id])


@pytest.mark.security
def test_the_old_sets_file_is_no_backup_of_the_new_set(wallet_env):
    wallet_id = wallet_env.wallet()
    register(wallet_env, wallet_id, old := stored_file(wallet_env, wallet_id))
    run_refresh(wallet_env, wallet_id)
    for location in (old, stored_file(wallet_env, wallet_id)):
        assert status_and_code(register(wallet_env, wallet_id, location)) == (422, "backup_required")
    assert register(wallet_env, wallet_id, stored_file(wallet_env, wallet_id, "new shares")).status == 200


def test_the_name_of_a_backup_is_stored_whole_or_refused(wallet_env):
    wallet_id = wallet_env.wallet()
    for field, limit in (("externalKeyShareId", 200), ("keygenId", 100)):
        assert register(wallet_env, wallet_id, DRAWER | {field: "x" * (limit + 1)}).status == 400
        assert register(wallet_env, wallet_id, DRAWER | {field: "x" * limit}).status == 200


def test_a_users_wallets_are_listed_with_their_own_backups_and_no_query_for_each(wallet_env):
    def list_wallets():
        path = f"/api/v0/sdk/{wallet_env.environment.pk}/users"
        reply = send(
            SignedApiRequest("GET", path, "", b"", {"Authorization": f"Bearer {wallet_env.token()}"})
        )
        found = reply.json["verifiedCredentials"]
        assert {
            x["id"]: [y["externalKeyShareId"] for y in x["walletProperties"]["keyShares"]] for x in found
        } == files

    files, counts = {}, []
    for _ in range(2):
        wallet_id = wallet_env.wallet(chain="SVM")
        register(wallet_env, wallet_id, location := stored_file(wallet_env, wallet_id))
        files[wallet_id] = [location["externalKeyShareId"]]
        counts.append(count_queries(list_wallets))
    assert counts[0] == counts[1]


def test_the_command_lists_the_wallets_without_any_backup(wallet_env):
    bare, stored, elsewhere, lost = (wallet_env.wallet(chain="SVM") for _ in range(4))
    for wallet_id in (stored, lost):
        register(wallet_env, wallet_id, stored_file(wallet_env, wallet_id))
    register(wallet_env, elsewhere, DRAWER)
    # Releases up to 0.7.0 recorded a location without its file.
    StoredShare.objects.filter(wallet=lost).delete()
    push(wallet_env, state_report(wallet_env))
    assert without_backup() == [bare, lost]


@pytest.mark.core
def test_under_rules_2_a_repeated_call_and_the_browser_get_the_open_room(wallet_env):
    report = state_report(wallet_env)
    push(wallet_env, report)
    offer, room = open_room(wallet_env, "refresh", {"shareSetId": PHONE.id}, report.state)

    def room_of(path, **body):
        return wallet_env.call(f"{NOBODY}/{path}", body, X_Idempotency_Key=uuid4().hex).json.get("roomId")

    own = ROOM | {"operation": "refresh", "shareSetId": PHONE.id}
    assert (
        room_of("refresh", shareSetId=PHONE.id)
        == room_of("rooms", **own, joinsOpenRoom=True)
        == room["roomId"]
    )
    assert Ceremony.objects.count() == 1
    # Another set, a package that cannot join, an expired token and a changed wallet all need a new room.
    assert room_of("refresh", shareSetId=LAPTOP.id) is room_of("rooms", **own) is None
    Ceremony.objects.filter(pk=offer["ceremony_id"]).update(token=wallet_env.token(lifetime_s=-600))
    assert room_of("rooms", **own, joinsOpenRoom=True) is None
    Ceremony.objects.filter(pk=offer["ceremony_id"]).update(token=wallet_env.token())
    push(wallet_env, state_report(wallet_env, 2))
    assert room_of("rooms", **own, joinsOpenRoom=True) is None
    assert Ceremony.objects.count() == 5
    assert wallet_env.call(f"{NOBODY}/rooms", ROOM | {"joinsOpenRoom": True}).status == 400


@pytest.mark.security
def test_the_order_of_a_users_wallets_survives_a_late_creation_and_a_restore(wallet_env):
    def listed():
        return [each["id"] for each in wallet_env.call("../users", method="GET").json["verifiedCredentials"]]

    late = wallet_env.opened(
        "create", {"chain": "SVM", "clientKeygenIds": wallet_env.client_ids()}, X_Idempotency_Key="late"
    )
    wallet_env.finish()
    first = wallet_env.wallet(chain="SVM")
    register(wallet_env, late["walletId"])
    assert listed() == [first, late["walletId"]]
    # After a restore, the signer refills the wallets in any order.
    wallets = [wallet_env.wallet(chain="SVM") for _ in range(2)]
    reports = [refill_report(wallet_env, each) for each in reversed(wallets)]
    for model in (Ceremony, ShareSet):
        model.objects.filter(wallet__in=wallets).delete()
    Wallet.objects.filter(pk__in=wallets).delete()
    push(wallet_env, *reports)
    assert listed() == [first, late["walletId"], *wallets]
    # The signer refills a wallet whose sets are older than all of these.
    push(wallet_env, state_report(wallet_env))
    assert listed() == [NOBODY, first, late["walletId"], *wallets]
