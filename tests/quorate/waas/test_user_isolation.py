"""One wallet user can neither reach the wallets of another issuer's user, nor block the application."""

import asyncio
from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone

from quorate.waas import embedded_issuer
from quorate.waas.models import Ceremony, Wallet
from quorate.waas.services import environments, outcomes
from tests.quorate.relay.parties import RoomParty
from tests.quorate.waas.wallet_environment import ACTOR, status_and_code

pytestmark = pytest.mark.security

WAITS = (422, "wallet_service_connection_error")


def test_equal_subjects_of_two_issuers_are_different_users(wallet_env, monkeypatch):
    partner = replace(embedded_issuer.get_issuer(), name="partner")
    environments.add_issuer(actor=ACTOR, environment=wallet_env.environment, issuer=partner)
    body = {"chain": "SVM", "clientKeygenIds": wallet_env.client_ids()}
    room = wallet_env.opened("create", body, X_Idempotency_Key="first")

    def statuses():
        recover = f"{room['walletId']}/keyShares/recover"
        backup_token = wallet_env.call("keyShares/backup/token", method="GET").json["token"]
        return {
            wallet_env.call(recover, {}).status,
            wallet_env.call(recover, {}, Authorization=f"Bearer {backup_token}").status,
            wallet_env.call(f"ceremonies/{room['roomId']}", method="GET").status,
        }

    assert statuses() == {200}
    monkeypatch.setattr(embedded_issuer, "ISSUER_NAME", partner.name)
    assert statuses() == {404}
    repeated = wallet_env.call("create", body, X_Idempotency_Key="first")
    assert status_and_code(repeated) == (422, "idempotency_mismatch")
    # An earlier release stored no issuer, and the owner must keep such a wallet.
    Wallet.objects.update(issuer="")
    assert statuses() == {200}


def test_an_empty_room_counts_only_against_its_user_until_the_user_joins(wallet_env, settings):
    settings.QUORATE = settings.QUORATE | {"WALLET_CEREMONIES": 1, "ENVIRONMENT_CEREMONIES": 1}

    def create(subject):
        body = {"chain": "SVM", "clientKeygenIds": wallet_env.client_ids()}
        return status_and_code(wallet_env.call("create", body, subject=subject))

    def offered():
        ids = [each["ceremony_id"] for each in wallet_env.sync()["ceremonies"]]
        return [Ceremony.objects.get(pk=each).wallet.user.subject for each in ids]

    assert [create("absent"), create("bob")] == [WAITS, (429, "")]
    empty = Ceremony.objects.get()
    Ceremony.objects.update(created_at=timezone.now() - timedelta(seconds=outcomes.EMPTY_ROOM_S))
    assert [create("absent"), create("bob")] == [(429, ""), WAITS]
    assert offered() == ["bob", "absent"]
    wallet_env.join()
    outcomes.cancel(ceremony=Ceremony.objects.exclude(pk=empty.pk).get())
    assert offered() == []

    assert [asyncio.run(RoomParty().visit(str(empty.room_id)))[0] for _ in range(2)] == [200, 200]
    assert (offered(), create("bob")) == (["absent"], (429, ""))
