"""Dynamic's generated client, and a listener like that of its wallet SDK, against a live coordinator.

Only the base path is changed. Node.js and the client come from the environment that bin/test --all creates,
not from the machine.
"""

import json
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from mpc.base58 import b58encode
from mpc.curves import ED25519
from signers.wallets.device import DeviceParams
from tests.live.wallets.dynamic_client import call_sdk, call_sdk_for_error, start_nodejs
from tests.live.wallets.wallet_stack import Phone, WalletStack

pytestmark = pytest.mark.timeout(600)

NOBODY = "95b11417-f18f-457f-8804-68e361f9164f"


def events(process: subprocess.Popen[str]) -> Iterator[tuple[Any, Any]]:
    assert process.stdout is not None
    for line in process.stdout:
        event = json.loads(line)
        yield event["event"], event["data"]


def test_the_sdk_refreshes_a_wallet_and_stores_and_recovers_its_backup(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    known = call_sdk(
        coordinator, "getWaasWalletWithVerifiedCredentials", walletAddress=phone.sign(wallet_id).address
    )
    old = known["verifiedCredentials"][0]["walletProperties"]["shareSetId"]
    # With the share set, and without it: the same pending refresh.
    room = call_sdk(
        coordinator, "refreshKeyShares", walletId=wallet_id, refreshKeySharesRequest={"shareSetId": old}
    )
    assert room == call_sdk(coordinator, "refreshKeyShares", walletId=wallet_id)
    assert room == call_sdk(coordinator, "refreshKeyShares", walletId=wallet_id, refreshKeySharesRequest={})
    assert room["walletId"] == wallet_id
    assert room["newServerKeygenIds"] == []
    assert len(room["serverKeygenIds"]) == 1
    assert room["shareSetId"] not in (None, old)
    location = {"location": "external", "externalKeyShareId": "drawer", "passwordEncrypted": True}
    backup = {"shareSetId": room["shareSetId"], "locations": [location]}
    request = {"walletId": wallet_id, "backupKeySharesToLocationsRequest": backup}
    status, refused = call_sdk_for_error(coordinator, "backupKeySharesToLocations", **request)
    assert (status, refused["code"]) == (422, "wallet_not_active")
    phone.device.join(room["roomId"], DeviceParams())
    done = call_sdk(coordinator, "backupKeySharesToLocations", **request)
    assert (done["walletActive"], done["shareSetId"]) == (True, room["shareSetId"])
    assert call_sdk(coordinator, "backupKeySharesToLocations", **request) == done
    recovered = call_sdk(
        coordinator, "recoverKeyShares", walletId=wallet_id, recoverMultipleClientKeySharesRequest={}
    )
    (share,) = recovered["keyShares"]
    assert (share["backupLocation"], share["externalKeyShareId"]) == ("external", "drawer")
    stale = {"shareSetId": old}
    status, refused = call_sdk_for_error(
        coordinator, "refreshKeyShares", walletId=wallet_id, refreshKeySharesRequest=stale
    )
    assert (status, refused["code"]) == (422, "wallet_not_active")
    assert call_sdk_for_error(coordinator, "refreshKeyShares", walletId=NOBODY)[0] == 404


@pytest.mark.story
def test_an_export_through_the_sdk_returns_the_private_key_of_the_address(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    address = phone.sign(wallet_id).address
    recipient = {"exportId": min(key.party_id for key in phone.keys.owned_by(wallet_id))}
    room = call_sdk(
        coordinator, "exportPrivateKey", walletId=wallet_id, exportWaasWalletPrivateKeyRequest=recipient
    )
    assert room["walletId"] == wallet_id
    assert len(room["serverKeygenIds"]) == 1
    exported = phone.device.join(room["roomId"], DeviceParams(export=True)).private_key
    assert b58encode(ED25519.base_multiply(bytes.fromhex(exported)).encoded) == address


@pytest.mark.story
def test_a_refresh_streams_room_created_and_then_ceremony_complete(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    path = f"/sdk/{coordinator.environment_id}/waas/{wallet_id}/refresh"
    with start_nodejs(coordinator, "listen", path=path) as process:
        heard = events(process)
        name, room = next(heard)
        assert name == "room_created"
        phone.device.join(room["roomId"], DeviceParams())
        name, end = next(heard)
        assert name == "ceremony_complete"
        assert end["shareSetId"] == room["shareSetId"]
        assert (end["walletId"], end["accountAddress"]) == (wallet_id, room["accountAddress"])
        assert end["shareSetType"] == "rootUser"
        assert list(heard) == []
    phone.activate(room)


@pytest.mark.story
def test_the_stream_reports_an_unknown_share_set_and_a_cancelled_ceremony_as_errors(
    coordinator: WalletStack,
) -> None:
    wallet_id = Phone(coordinator).create("SVM")
    path = f"/sdk/{coordinator.environment_id}/waas/{wallet_id}/refresh"
    with start_nodejs(coordinator, "listen", path=path, body={"shareSetId": NOBODY}) as process:
        assert [name for name, _ in events(process)] == [404]
    with start_nodejs(coordinator, "listen", path=path) as process:
        heard = events(process)
        _, room = next(heard)
        coordinator.user().request(f"ceremonies/{room['roomId']}", method="DELETE")
        assert next(heard) == ("error", {"error": "the user cancelled the ceremony", "code": "cancelled"})
