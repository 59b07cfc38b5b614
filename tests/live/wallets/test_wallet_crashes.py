"""After any process is killed at any step of a refresh, the wallet can sign and has one active share set."""

from collections.abc import Callable

import pytest

from signers.errors import NodeError
from signers.rooms.relay_client import HttpRelay
from signers.wallets.device import Wish
from tests.live.wallets.test_wallets import signs
from tests.live.wallets.wallet_stack import Phone, WalletSite
from wire.envelope import Envelope
from wire.room import RoomCall, RoomNews

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.timeout(600)]

ROUNDS = ("hello", "deal", "prepared", "activated")


class Killed(BaseException):
    """The device's process ends here, as kill -9 ends it."""


class Interrupted(HttpRelay):
    """A relay client that runs an action just before the device sends its message of `round`."""

    def __init__(self, url: str, round: int, act: Callable[[], None]) -> None:
        super().__init__(url)
        self._round, self._act, self.done = round, act, False

    def visit(self, room_id: str, call: RoomCall) -> RoomNews:
        if not self.done and any(Envelope.parse(each).round == self._round for each in call.envelopes):
            self.done = True
            self._act()
        return super().visit(room_id, call)


def active_sets(phone: Phone, wallet_id: str) -> list[str]:
    address = phone.sign(wallet_id).address
    known = phone.user.call(f"byWalletAddress/{address}", method="GET")["verifiedCredentials"][0]
    properties = known["wallet_properties"]
    return [properties["shareSetId"], *(each["shareSetId"] for each in properties["otherShareSets"])]


def test_the_signer_or_the_site_dies_in_each_round(site: WalletSite) -> None:
    phone = Phone(site, patience_s=120)
    wallet_id = phone.create("SVM")
    for victim, number in (("wallet-signer", 0), ("site", 1), ("wallet-signer", 2), ("wallet-signer", 3)):

        def die(victim: str = victim) -> None:
            site.kill(victim)
            site.restart(victim)

        room = phone.user.call(f"{wallet_id}/refresh")
        relay = Interrupted(site.url, number, die)
        phone.restart(relay)
        phone.device.join(room["roomId"], Wish())
        assert relay.done, ROUNDS[number]
        phone.activate(room)
        assert active_sets(phone, wallet_id) == [room["shareSetId"]]
        signs(phone, wallet_id, f"the {victim} died at {ROUNDS[number]}")


def test_the_device_dies_in_each_round(site: WalletSite) -> None:
    phone = Phone(site, patience_s=120)
    wallet_id = phone.create("SVM")

    def die() -> None:
        raise Killed

    for number, name in enumerate(ROUNDS):
        room = phone.user.call(f"{wallet_id}/refresh")
        phone.restart(Interrupted(site.url, number, die))
        with pytest.raises(Killed):
            phone.device.join(room["roomId"], Wish())
        phone.restart()
        # The old set signs meanwhile; whoever asks again is shown the same room, and goes on in it.
        signs(phone, wallet_id, f"the device died at {name}")
        assert phone.user.call(f"{wallet_id}/refresh") == room
        phone.finish(room)
        assert active_sets(phone, wallet_id) == [room["shareSetId"]]
        signs(phone, wallet_id)


def test_deaths_around_the_swap(site: WalletSite) -> None:
    phone = Phone(site)
    wallet_id = phone.create("SVM")
    room = phone.user.call(f"{wallet_id}/refresh")
    made = phone.device.join(room["roomId"], Wish())
    # The device has lost the answer: the same room, and what was made in it.
    phone.restart()
    assert phone.device.join(room["roomId"], Wish()) == made
    # The signer hears of the swap when it is back.
    phone.user.call(
        f"{wallet_id}/keyShares/backup/locations", {"shareSetId": room["shareSetId"], "locations": []}
    )
    site.kill("wallet-signer")
    site.kill("site")
    site.restart("site")
    done = phone.activate(room)
    assert done["shareSetId"] == room["shareSetId"]
    site.restart("wallet-signer")
    signs(phone, wallet_id)
    assert active_sets(phone, wallet_id) == [room["shareSetId"]]


def test_a_refresh_that_is_given_up(site: WalletSite) -> None:
    phone = Phone(site)
    wallet_id = phone.create("SVM")
    room = phone.user.call(f"{wallet_id}/refresh")
    phone.user.call(f"ceremonies/{room['roomId']}", method="DELETE")
    with pytest.raises(NodeError, match="no such room"):
        phone.device.join(room["roomId"], Wish())
    signs(phone, wallet_id)
    again = phone.user.call(f"{wallet_id}/refresh")
    assert again["roomId"] != room["roomId"]
    phone.finish(again)
    signs(phone, wallet_id)
