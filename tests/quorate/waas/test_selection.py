"""When a user has several wallets, share sets and ceremonies, each request selects the right one."""

from uuid import UUID

import pytest

from quorate.waas.models import ShareSet, ShareSetState, Wallet
from tests.quorate.waas.test_errors import NOBODY, refused
from tests.quorate.waas.test_refresh import active
from tests.quorate.waas.wallet_environment import World
from wire.wallet_order import WalletOrder

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]

# Whatever is asked for without its id or state comes first.
FIRST = UUID(int=0)


def test_an_id_leads_to_the_wallet_that_has_it(world: World) -> None:
    wallet_id = world.wallet()
    user = Wallet.objects.get(pk=wallet_id).user
    Wallet.objects.create(pk=FIRST, user=user, chain="EVM", address="0x0")
    reply = world.call(f"{wallet_id}/settings", {"hasDeniedDelegatedAccess": True}, method="PUT")
    assert reply.json["walletId"] == wallet_id
    assert refused(world.call(f"{NOBODY}/refresh")) == (404, "wallet_not_found")


def test_a_room_leads_to_its_ceremony(world: World) -> None:
    rooms = [world.opened(f"{world.wallet()}/refresh")["roomId"] for _ in range(2)]
    shown = [world.call(f"ceremonies/{each}", method="GET").json["roomId"] for each in rooms]
    assert shown == rooms
    assert refused(world.call(f"ceremonies/{NOBODY}", method="GET")) == (404, "ceremony_not_found")


def test_a_call_that_names_no_set_means_the_one_in_use(world: World) -> None:
    wallet_id = world.wallet()
    given_up = ShareSet.objects.get(pk=active(wallet_id))
    given_up.pk, given_up.state, given_up.certificate_hash = FIRST, ShareSetState.ABANDONED, "00" * 32
    given_up.save(force_insert=True)
    world.opened(f"{wallet_id}/refresh")
    (asked,) = world.sync()["ceremonies"]
    in_use = ShareSet.objects.get(pk=active(wallet_id))
    assert WalletOrder.parse(asked["order"].encode()).share_set == in_use.certificate_hash


def test_a_wallet_without_a_set_in_use_says_so(world: World) -> None:
    asked = {"chain": "EVM", "clientKeygenIds": world.client_ids()}
    room = world.opened("create", asked, X_Idempotency_Key="one")
    for path in ("refresh", "createRooms"):
        assert refused(world.call(f"{room['walletId']}/{path}")) == (422, "wallet_not_active")
