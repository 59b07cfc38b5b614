"""Dynamic's refresh flow on a wallet under rules 2, with a real wallet signer."""

import pytest

from quickstart.errors import DemoFailed
from tests.live.wallets.wallet_stack import RoomsApi
from tests.signers.wallets.state_device import Room, UserWallet, id_of

pytestmark = pytest.mark.story


def server_party(held):
    return held.share.statement.context.participants[1].node_id


def test_the_echo_of_the_new_set_succeeds_once_the_state_lists_it(coordinator):
    api = RoomsApi(coordinator, "dave")
    wallet = UserWallet(api).create()

    def post(path, **body):
        return api.user.request(f"{wallet.id}/{path}", body)

    def refuses(path, **body):
        with pytest.raises(DemoFailed, match="wallet_not_active"):
            post(path, **body)

    room = post("refresh")
    assert room["serverKeygenIds"] == [server_party(wallet.device)]
    (share_id,) = post("keyShares/backup", encryptedAccountCredentials=["share"], passwordEncrypted=True)[
        "keyShareIds"
    ]
    location = {"location": "dynamic", "externalKeyShareId": share_id, "passwordEncrypted": True}
    echo = {"shareSetId": room["shareSetId"], "locations": [location]}
    refuses("keyShares/backup/locations", **echo)
    (laptop,) = Room(wallet, room["hello"]).run(wallet.device)
    assert (room["shareSetId"], room["newServerKeygenIds"]) == (id_of(laptop), [server_party(laptop)])
    answer = post("keyShares/backup/locations", **echo)
    assert (answer["shareSetId"], answer["shareSetType"]) == (id_of(laptop), "rootUser")
    assert post("keyShares/backup/locations", **echo) == answer
    assert [each["encryptedAccountCredential"] for each in post("keyShares/recover")["keyShares"]] == [
        "share"
    ]
    for unusable in (wallet.device, wallet.backup):
        refuses("refresh", shareSetId=id_of(unusable))

    # Without an id, the second device refreshes its own set.
    phone = wallet.add_device()
    room = post("refresh")
    assert room["serverKeygenIds"] == [server_party(laptop), server_party(phone)]
    (phone,) = Room(wallet, room["hello"]).run(phone)
    room = post("refresh", shareSetId=id_of(laptop))
    assert room["serverKeygenIds"] == [server_party(laptop)]
    (laptop,) = Room(wallet, room["hello"]).run(laptop)
    refuses("keyShares/backup/locations", **echo)
    assert post("keyShares/recover")["keyShares"] == []
    assert wallet.signs(laptop)
    assert wallet.signs(phone)
