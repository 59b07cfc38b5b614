"""POST /waas/{walletId}/refresh, and the request that activates the new share set."""

import re

import pytest

from quorate.waas.models import ShareSet
from quorate.waas.services import backups, start_ceremony
from tests.quorate.waas.wallet_environment import WalletTestEnvironment, active_share_set, share_set_states

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]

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
