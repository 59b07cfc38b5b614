"""Dynamic's published client refreshes a wallet of each kind, with the shipped devices."""

import pytest

from tests.live.browser_wallet.entrances import ENTRANCES
from tests.live.wallets.dynamic_client import call_sdk


@pytest.mark.story
@pytest.mark.parametrize("entrance", ENTRANCES)
def test_the_three_steps_refresh_the_wallet_and_leave_a_backup(project, coordinator, application, entrance):
    wallet = ENTRANCES[entrance](project, coordinator, application)

    def call(method, **parameters):
        return call_sdk(coordinator, method, token=wallet.token(), **parameters)

    def active_set():
        (listed,) = call("getWaasWalletWithVerifiedCredentials", walletAddress=wallet.address)[
            "verifiedCredentials"
        ]
        return listed["walletProperties"]["shareSetId"]

    old = active_set()
    room = call("refreshKeyShares", walletId=wallet.id, refreshKeySharesRequest={"shareSetId": old})
    assert call("refreshKeyShares", walletId=wallet.id) == room
    wallet.join(room)
    backup = {"shareSetId": room["shareSetId"], "locations": wallet.store_backup()}
    assert call("backupKeySharesToLocations", walletId=wallet.id, backupKeySharesToLocationsRequest=backup)[
        "walletActive"
    ]
    assert active_set() == room["shareSetId"] != old
    wallet.assert_signs()
    wallet.fail_device("loss")
    wallet.assert_signs()
