"""A running wallet signer returns to a room that the user joins late."""

import time
from dataclasses import replace

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from config.secret_files import load_or_create_secret
from signers.wallets.device import DeviceParams
from signers.wallets.wallet_shares import MAX_LONG_WAITS
from tests.live.wallets.wallet_stack import Phone

pytestmark = pytest.mark.story


def test_a_room_stays_joinable_after_the_signer_has_left_and_the_token_has_expired(coordinator):
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    rooms = [
        phone.user.request(f"{wallet_id}/signMessage", {"message": "late"})["roomId"]
        for _ in range(MAX_LONG_WAITS)
    ]
    key = Ed25519PrivateKey.from_private_bytes(
        load_or_create_secret(coordinator.folder / "site/wallet_issuer_key")
    )
    claims = jwt.decode(coordinator.token, options={"verify_signature": False})
    claims |= {"jti": "short", "exp": int(time.time()) + 10}
    user = replace(phone.user, token=jwt.encode(claims, jwt.Key.load(key, "EdDSA")))
    room = user.request(f"{wallet_id}/signMessage", {"message": "late"})["roomId"]
    coordinator.wait_for(lambda: f"room_empty room={room}" in read_logs(coordinator), "the signer to leave")
    coordinator.wait_for(lambda: time.time() > claims["exp"], "the token to expire")
    assert f"room_empty room={rooms[0]}" not in read_logs(coordinator)
    for each in (room, *rooms):
        assert phone.device.join(each, DeviceParams("late")).signature


def read_logs(coordinator):
    return "".join(path.read_text() for path in (coordinator.folder / "logs").glob("*.log"))
