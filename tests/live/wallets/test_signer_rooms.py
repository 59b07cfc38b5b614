"""A running wallet signer returns to a room that the user joins late, and refuses the old ECDSA."""

import time
from dataclasses import replace

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from config.secret_files import load_or_create_secret
from mpc.signing import SIGN_ECDSA_1
from signers.rooms import signing
from signers.rooms.errors import CeremonyFailed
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
    user = replace(phone.user, token=jwt.encode(claims, key, algorithm="EdDSA"))
    room = user.request(f"{wallet_id}/signMessage", {"message": "late"})["roomId"]
    coordinator.wait_for(lambda: f"room_empty room={room}" in read_logs(coordinator), "the signer to leave")
    coordinator.wait_for(lambda: time.time() > claims["exp"], "the token to expire")
    assert f"room_empty room={rooms[0]}" not in read_logs(coordinator)
    for each in (room, *rooms):
        assert phone.device.join(each, DeviceParams("late")).signature


@pytest.mark.security
def test_only_version_1_of_the_rules_allows_the_old_ecdsa(coordinator, monkeypatch, request):
    phone, sign = Phone(coordinator), signing.sign
    wallet_id = phone.create("EVM")
    monkeypatch.setattr(
        signing,
        "sign",
        lambda keys, key, room, _, items, **options: sign(keys, key, room, SIGN_ECDSA_1, items),
    )
    with pytest.raises(CeremonyFailed):
        phone.sign(wallet_id)
    coordinator.wait_for(lambda: "code=old_protocol" in read_logs(coordinator), "the refusal")

    rules = coordinator.folder / "wallets" / "wallets.toml"
    text = rules.read_text()
    request.addfinalizer(lambda: rules.write_text(text))
    rules.write_text(text.replace("version = 2", "version = 1"))
    assert phone.sign(wallet_id).signature


def read_logs(coordinator):
    return "".join(path.read_text() for path in (coordinator.folder / "logs").glob("*.log"))
