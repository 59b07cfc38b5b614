"""The coordinator's copy of the wallet signer's records, and its routes for wallets under rules 2."""

from dataclasses import replace
from uuid import uuid4

import pytest
from django.core.management import CommandError, call_command

from quorate.relay.models import Room
from quorate.waas import metrics
from quorate.waas.models import Ceremony, Environment, ShareSet, Wallet
from quorate.waas.services import backups
from tests.quorate.waas.signed_states import (
    BACKUP,
    LAPTOP,
    PHONE,
    ROOM,
    open_room,
    push,
    signed,
    state_report,
    store,
)
from tests.quorate.waas.wallet_environment import (
    NOBODY,
    WalletTestEnvironment,
    active_share_set,
    share_set_states,
    status_and_code,
)
from wire.wallets.wallet_report import Listing
from wire.wallets.wallet_state import Hello, Opening, share_set_id

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.mark.core
def test_only_a_newer_state_of_the_environments_signer_is_copied(wallet_env, monkeypatch):
    other, newest = WalletTestEnvironment.make(), state_report(wallet_env, 2, "second", exported=True)
    push(other, state_report(wallet_env, signer=other))
    push(wallet_env, state_report(wallet_env, signer=other))
    assert not Wallet.objects.exists()
    wallet_env.call(f"{NOBODY}/rooms", ROOM | {"chain": "SVM"}, subject="mallory")
    push(wallet_env, state_report(wallet_env))
    monkeypatch.setattr(backups, "_MAX_STORED", 1)
    store(wallet_env, NOBODY, "first", "junk", "second")
    assert wallet_env.call(f"{NOBODY}/state", method="GET").json["files"] == ["first", "second"]
    push(wallet_env, newest)
    assert push(wallet_env)["total"] == 2
    push(wallet_env, state_report(wallet_env))
    push(other, state_report(other, 3))
    assert wallet_env.call(f"{NOBODY}/state", method="GET").json == {
        "state": newest.state,
        "files": ["second"],
    }
    assert Wallet.objects.get().exported_at
    user = wallet_env.call(f"byWalletAddress/{Wallet.objects.get().address}", method="GET").json
    properties = user["verifiedCredentials"][0]["walletProperties"]
    assert [(x["shareSetId"], x["shareSetType"]) for x in (properties, *properties["otherShareSets"])] == [
        (LAPTOP.id, "rootUser"),
        (BACKUP.id, "offlineRecovery"),
        (PHONE.id, "rootUser"),
    ]


@pytest.mark.core
@pytest.mark.security
def test_a_hello_refills_a_wallet_whose_sets_dynamics_requests_then_select(wallet_env):
    state = state_report(wallet_env).state
    _, room = open_room(wallet_env, "rooms", ROOM | {"operation": "status"}, state)
    assert (Hello.from_stored(room["hello"]).state, Room.objects.count()) == (state, 0)
    offer, room = open_room(wallet_env, "refresh", {"shareSetId": PHONE.id})
    assert (Opening.from_text(offer["order"]).share_set_id, offer["state"]) == (PHONE.id, state)
    assert (room["newServerKeygenIds"], room["shareSetId"]) == (["new party"], share_set_id("new party"))
    wallet_env.report(offer["ceremony_id"], "failed", code="bad_proof")
    offer, _ = open_room(wallet_env, "signMessage", {"message": "hello"})
    assert (Opening.from_text(offer["order"]).share_set_id, offer["message"]) == ("", "hello")
    wallet_env.report(offer["ceremony_id"], "failed", code="given_up")
    # Only the first room has an ABORT for the device to read.
    assert str(Room.objects.get().pk) == room["roomId"]
    assert status_and_code(wallet_env.call(f"{NOBODY}/refresh", {"shareSetId": NOBODY})) == (
        422,
        "wallet_not_active",
    )
    for path in ("reshare", "keyShares/backup/locations"):
        assert status_and_code(wallet_env.call(f"{NOBODY}/{path}", {"locations": []})) == (
            422,
            "wallet_upgraded",
        )


@pytest.mark.core
def test_an_invalid_request_opens_no_room(wallet_env):
    for change in ({"operation": "import"}, {"nonce": "ab"}, {"shareSetId": NOBODY}, {"addressType": "x"}):
        assert wallet_env.call(f"{NOBODY}/rooms", ROOM | change).status == 400
    assert wallet_env.call(f"{NOBODY}/rooms", ROOM | {"chain": "X"}).json["code"] == "unsupported_waas_chain"
    assert not Wallet.objects.exists()
    wallet_env.call(f"{NOBODY}/rooms", ROOM, X_Idempotency_Key="once")
    assert wallet_env.call(f"{NOBODY}/rooms", ROOM, subject="mallory").status == 404
    creation = {"chain": "EVM", "clientKeygenIds": wallet_env.client_ids()}
    for path, body in ((f"{NOBODY}/rooms", ROOM | {"operation": "sign"}), ("create", creation)):
        assert wallet_env.call(path, body, X_Idempotency_Key="once").json["code"] == "idempotency_mismatch"
    assert Ceremony.objects.count() == 1


@pytest.mark.security
def test_the_signer_confirms_and_refills_the_active_set_under_rules_1(wallet_env):
    wallet_id = wallet_env.wallet()

    def report(revision):
        active = ShareSet.objects.get(state="active")
        bare = replace(state_report(wallet_env), wallet_id=wallet_id, state="", revision=0)
        listing = Listing.from_json(push(wallet_env, bare)["listings"][wallet_id])
        return replace(
            bare,
            revision=revision,
            listing=listing,
            certificate=bytes(active.certificate),
            server_ids=active.server_ids,
        )

    first, new_id = report(1), wallet_env.opened(f"{wallet_id}/refresh")["shareSetId"]
    wallet_env.finish()
    store(wallet_env, wallet_id, "file")
    path = f"{wallet_id}/keyShares/backup/locations"
    assert wallet_env.call(path, {"locations": []}).json["code"] == "wallet_service_connection_error"
    # The signer returns only after the token has expired, so it refuses the activation.
    (offered,) = wallet_env.sync()["activations"]
    assert wallet_env.sync(reports=[{"not_activated": offered["share_set"]}])["errors"] == []
    assert wallet_env.sync()["activations"] == []
    assert wallet_env.call(path, {"locations": []}).status == 422
    # The refusal can also arrive while the user's request is still running.
    ShareSet.objects.filter(pk=new_id).update(activation_token="")
    assert wallet_env.call(path, {"locations": []}).status == 422
    ShareSet.objects.filter(pk=new_id).update(activation_token=offered["token"])
    wallet_env.sync(activated=[each["share_set"] for each in wallet_env.sync()["activations"]])
    # A refusal that arrives after the activation changes nothing.
    wallet_env.sync(reports=[{"not_activated": offered["share_set"]}])
    assert ShareSet.objects.get(pk=new_id).until is None
    assert wallet_env.call(path, {"locations": []}).status == 200
    second = report(2)
    push(wallet_env, first)
    assert active_share_set(wallet_id) == new_id

    Ceremony.objects.all().delete()
    ShareSet.objects.filter(pk=new_id).delete()
    ShareSet.objects.update(state="active")
    push(wallet_env, second)
    assert (active_share_set(wallet_id), share_set_states(wallet_id)) == (new_id, ["superseded", "active"])
    (backup,) = wallet_env.call(f"{wallet_id}/keyShares/recover").json["keyShares"]
    assert backup["encryptedAccountCredential"] == "file"


def test_the_gauge_counts_environments_without_a_working_second_store(wallet_env):
    push(wallet_env)
    for status, count in (("ok", 0), ("", 0), ("down", 1), ("none", 1)):
        push(wallet_env, status=status)
        assert next(metrics.collect()).samples[0].value == count


@pytest.mark.core
def test_a_lost_environment_can_be_created_again_under_its_id(wallet_env):
    command = ["wallets", "create-environment", "--organisation", str(wallet_env.organisation.pk)]
    command += ["--name", "Shop", "--signer", wallet_env.environment.signer_id, "--id"]
    call_command(*command, NOBODY)
    assert Environment.objects.filter(pk=NOBODY).exists()
    for text in (NOBODY, "shop"):
        with pytest.raises(CommandError, match="must be a UUID that no environment has"):
            call_command(*command, text)


@pytest.mark.parametrize(
    ("option", "message"), [("--test-issuer", "only on an embedded"), ("--user=ann", "needs --test-issuer")]
)
def test_a_refused_command_creates_no_environment(wallet_env, settings, option, message):
    settings.QUORATE = settings.QUORATE | {"WALLET_TEST_ISSUER_KEY": None}
    command = ["wallets", "create-environment", "--organisation", str(wallet_env.organisation.pk)]
    with pytest.raises(CommandError, match=message):
        call_command(*command, "--name=Shop", f"--signer={wallet_env.environment.signer_id}", option)
    assert Environment.objects.count() == 1


def test_a_set_that_cannot_be_refreshed_gets_422_at_once(wallet_env):
    push(wallet_env, state_report(wallet_env))
    reply = wallet_env.call(f"{NOBODY}/refresh", {"shareSetId": BACKUP.id})
    assert status_and_code(reply) == (422, "wallet_not_active")
    assert not Ceremony.objects.exists()
    # Only the signer's hello shows a revocation that awaits the second store, or a share that it has lost.
    state = Wallet.objects.get().state
    for held, blocked in (((PHONE.hash,), (PHONE.device_id,)), ((), ())):
        request = (f"{NOBODY}/refresh", {"shareSetId": PHONE.id})
        key = {"X_Idempotency_Key": uuid4().hex}
        wallet_env.call(*request, **key)
        (offer,) = wallet_env.sync()["ceremonies"]
        hello = Hello(offer["order"], "party", ("new party",), state, held, (), blocked)
        wallet_env.report(offer["ceremony_id"], "joined", hello=signed(wallet_env, hello))
        assert status_and_code(wallet_env.call(*request, **key)) == (422, "wallet_not_active")
    push(wallet_env, state_report(wallet_env, 2, sets=(BACKUP,)))
    assert status_and_code(wallet_env.call(f"{NOBODY}/refresh")) == (422, "wallet_not_active")
