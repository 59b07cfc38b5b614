"""After any process is killed at any step of a refresh, the wallet can sign and has one active share set."""

from collections.abc import Callable

import pytest

from signers.errors import NodeError
from signers.rooms.relay_client import HttpRelay
from signers.wallets.device import DeviceParams
from tests.live.wallets.wallet_stack import Phone, WalletStack, assert_signs
from wire.ceremonies.envelope import Envelope
from wire.wallets.room import RoomRequest, RoomResponse

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

ROUNDS = ("hello", "deal", "prepared", "activated")


class Killed(BaseException):
    """The device's process ends here, as kill -9 ends it."""


class InterruptingRelay(HttpRelay):
    """A relay client that runs an action just before the device sends its message of `round`."""

    def __init__(self, url: str, round: int, act: Callable[[], None]) -> None:
        super().__init__(url)
        self._round, self._act, self.done = round, act, False

    def poll_room(self, room_id: str, call: RoomRequest) -> RoomResponse:
        if not self.done and any(Envelope.parse(each).round == self._round for each in call.envelopes):
            self.done = True
            self._act()
        return super().poll_room(room_id, call)


def active_sets(phone: Phone, wallet_id: str) -> list[str]:
    address = phone.sign(wallet_id).address
    known = phone.user.request(f"byWalletAddress/{address}", method="GET")["verifiedCredentials"][0]
    properties = known["wallet_properties"]
    return [properties["shareSetId"], *(each["shareSetId"] for each in properties["otherShareSets"])]


def test_a_refresh_survives_a_signer_or_coordinator_crash_in_each_round(coordinator: WalletStack) -> None:
    phone = Phone(coordinator, patience_s=120)
    wallet_id = phone.create("SVM")
    for victim, number in (("wallet-signer", 0), ("site", 1), ("wallet-signer", 2), ("wallet-signer", 3)):

        def die(victim: str = victim) -> None:
            coordinator.kill(victim)
            coordinator.restart(victim)

        room = phone.user.request(f"{wallet_id}/refresh")
        relay = InterruptingRelay(coordinator.url, number, die)
        phone.restart(relay)
        phone.device.join(room["roomId"], DeviceParams())
        assert relay.done, ROUNDS[number]
        phone.activate(room)
        assert active_sets(phone, wallet_id) == [room["shareSetId"]]
        assert_signs(phone, wallet_id, f"the {victim} died at {ROUNDS[number]}")


def test_a_refresh_can_be_resumed_after_a_device_crash_in_each_round(coordinator: WalletStack) -> None:
    phone = Phone(coordinator, patience_s=120)
    wallet_id = phone.create("SVM")

    def die() -> None:
        raise Killed

    for number, name in enumerate(ROUNDS):
        room = phone.user.request(f"{wallet_id}/refresh")
        phone.restart(InterruptingRelay(coordinator.url, number, die))
        with pytest.raises(Killed):
            phone.device.join(room["roomId"], DeviceParams())
        phone.restart()
        # The old set signs meanwhile; whoever asks again is shown the same room, and goes on in it.
        assert_signs(phone, wallet_id, f"the device died at {name}")
        assert phone.user.request(f"{wallet_id}/refresh") == room
        phone.finish(room)
        assert active_sets(phone, wallet_id) == [room["shareSetId"]]
        assert_signs(phone, wallet_id)


def test_crashes_during_share_set_activation_leave_one_active_set_that_signs(
    coordinator: WalletStack,
) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    room = phone.user.request(f"{wallet_id}/refresh")
    made = phone.device.join(room["roomId"], DeviceParams())
    # The device has lost the answer: the same room, and what was made in it.
    phone.restart()
    assert phone.device.join(room["roomId"], DeviceParams()) == made
    # The signer hears of the swap when it is back.
    phone.user.request(
        f"{wallet_id}/keyShares/backup/locations", {"shareSetId": room["shareSetId"], "locations": []}
    )
    coordinator.kill("wallet-signer")
    coordinator.kill("site")
    coordinator.restart("site")
    done = phone.activate(room)
    assert done["shareSetId"] == room["shareSetId"]
    coordinator.restart("wallet-signer")
    assert_signs(phone, wallet_id)
    assert active_sets(phone, wallet_id) == [room["shareSetId"]]


def test_a_wallet_still_signs_and_refreshes_after_a_cancelled_refresh(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    room = phone.user.request(f"{wallet_id}/refresh")
    phone.user.request(f"ceremonies/{room['roomId']}", method="DELETE")
    with pytest.raises(NodeError, match="the room does not exist"):
        phone.device.join(room["roomId"], DeviceParams())
    assert_signs(phone, wallet_id)
    again = phone.user.request(f"{wallet_id}/refresh")
    assert again["roomId"] != room["roomId"]
    phone.finish(again)
    assert_signs(phone, wallet_id)
