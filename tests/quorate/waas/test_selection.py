"""When a user has several wallets, share sets and ceremonies, each request selects the right one."""

from uuid import UUID

import pytest

from quorate.waas.models import ShareSet, ShareSetState, Wallet
from tests.quorate.waas.wallet_environment import (
    NOBODY,
    WalletTestEnvironment,
    active_share_set,
    status_and_code,
)
from wire.wallets.wallet_order import WalletOrder

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]

# Whatever is asked for without its id or state comes first.
FIRST = UUID(int=0)


def test_a_wallet_id_selects_that_wallet_among_several_of_its_user(wallet_env: WalletTestEnvironment) -> None:
    wallet_id = wallet_env.wallet()
    user = Wallet.objects.get(pk=wallet_id).user
    Wallet.objects.create(pk=FIRST, user=user, chain="EVM", address="0x0")
    reply = wallet_env.call(f"{wallet_id}/settings", {"hasDeniedDelegatedAccess": True}, method="PUT")
    assert reply.json["walletId"] == wallet_id
    assert status_and_code(wallet_env.call(f"{NOBODY}/refresh")) == (404, "wallet_not_found")


def test_a_ceremony_is_found_by_its_room_id(wallet_env: WalletTestEnvironment) -> None:
    rooms = [wallet_env.opened(f"{wallet_env.wallet()}/refresh")["roomId"] for _ in range(2)]
    shown = [wallet_env.call(f"ceremonies/{each}", method="GET").json["roomId"] for each in rooms]
    assert shown == rooms
    assert status_and_code(wallet_env.call(f"ceremonies/{NOBODY}", method="GET")) == (
        404,
        "ceremony_not_found",
    )


def test_a_request_without_a_share_set_id_uses_the_active_share_set(
    wallet_env: WalletTestEnvironment,
) -> None:
    wallet_id = wallet_env.wallet()
    given_up = ShareSet.objects.get(pk=active_share_set(wallet_id))
    given_up.pk, given_up.state, given_up.certificate_hash = FIRST, ShareSetState.ABANDONED, "00" * 32
    given_up.save(force_insert=True)
    wallet_env.opened(f"{wallet_id}/refresh")
    (asked,) = wallet_env.sync()["ceremonies"]
    in_use = ShareSet.objects.get(pk=active_share_set(wallet_id))
    assert WalletOrder.parse(asked["order"].encode()).share_set == in_use.certificate_hash


def test_a_wallet_without_an_active_share_set_returns_422(wallet_env: WalletTestEnvironment) -> None:
    asked = {"chain": "EVM", "clientKeygenIds": wallet_env.client_ids()}
    room = wallet_env.opened("create", asked, X_Idempotency_Key="one")
    for path in ("refresh", "createRooms"):
        assert status_and_code(wallet_env.call(f"{room['walletId']}/{path}")) == (422, "wallet_not_active")
