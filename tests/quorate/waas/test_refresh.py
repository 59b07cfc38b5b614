"""POST /waas/{walletId}/refresh, and the request that activates the new share set."""

import re

import pytest

from quorate.waas.models import ShareSet
from tests.quorate.waas.wallet_environment import World, states

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]

BASE58 = re.compile(r"[1-9A-HJ-NP-Za-km-z]{1,100}")


def active(wallet_id: str) -> str:
    return str(ShareSet.objects.get(wallet__pk=wallet_id, state="active").pk)


def test_the_answer_has_the_five_fields(world: World) -> None:
    wallet_id = world.wallet()
    answer = world.opened(f"{wallet_id}/refresh", {"shareSetId": active(wallet_id)})
    assert {"roomId", "serverKeygenIds", "newServerKeygenIds", "walletId", "shareSetId"} <= set(answer)
    assert answer["walletId"] == wallet_id
    assert answer["shareSetId"] != active(wallet_id)
    assert answer["newServerKeygenIds"] == []
    assert answer["serverKeygenIds"] == ShareSet.objects.get(pk=active(wallet_id)).server_ids
    assert all(BASE58.fullmatch(each) for each in answer["serverKeygenIds"])


def test_the_swap(world: World) -> None:
    wallet_id = world.wallet()
    old = active(wallet_id)
    answer = world.opened(f"{wallet_id}/refresh")
    backup = {"shareSetId": answer["shareSetId"], "locations": []}
    early = world.call(f"{wallet_id}/keyShares/backup/locations", backup)
    assert (early.status, early.json["code"]) == (422, "wallet_not_active")
    assert active(wallet_id) == old
    world.finish()
    assert states(wallet_id) == ["active", "pending"]
    done = world.call(f"{wallet_id}/keyShares/backup/locations", backup)
    assert (done.status, done.json["walletActive"]) == (200, True)
    assert states(wallet_id) == ["superseded", "active"]
    assert active(wallet_id) == answer["shareSetId"]
