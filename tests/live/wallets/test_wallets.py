"""Wallets from creation to a signature with refreshed shares, with real processes throughout."""

import shutil

import pytest
from coincurve import PublicKey, PublicKeyXOnly
from Crypto.Hash import keccak
from embit import bech32
from nacl.signing import SigningKey

from mpc.base58 import b58encode
from mpc.curves import ED25519
from quickstart.nodes import DemoNode
from signers.errors import NodeError
from signers.wallets.device import DeviceParams
from tests.live.wallets.wallet_stack import ELSEWHERE, Phone, WalletStack, assert_signs

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


def test_a_personal_message_signature_recovers_to_the_address_of_the_wallet(coordinator: WalletStack) -> None:
    """Whoever recovers the signer of a personal message finds the wallet's address."""
    phone = Phone(coordinator)
    wallet_id = phone.create("EVM")
    for message in ("hello", "with new shares"):
        outcome = phone.sign(wallet_id, message)
        assert outcome.signature is not None
        text = f"\x19Ethereum Signed Message:\n{len(message)}{message}".encode()
        digest = keccak.new(digest_bits=256, data=text).digest()
        signature = outcome.signature.signature + bytes([outcome.signature.recovery_id])
        signer = PublicKey.from_signature_and_message(signature, digest, hasher=None)
        account = keccak.new(digest_bits=256, data=signer.format(compressed=False)[1:]).digest()[-20:]
        assert outcome.address.lower() == f"0x{account.hex()}"
        phone.refresh(wallet_id)


def test_a_backup_restores_a_wallet_on_a_new_device_from_the_command_line(coordinator: WalletStack) -> None:
    """The user's own backup, kept as ciphertext by the service, brings the wallet to a new device."""
    user = coordinator.user("lost")
    wallet_id, share_set_id, address = user.create_wallet("EVM")
    backup = coordinator.folder / "lost.quorate"
    DemoNode("lost", user.device).back_up(backup)
    contents = {"encryptedAccountCredentials": [backup.read_text()], "passwordEncrypted": True}
    (stored,) = user.request(f"{wallet_id}/keyShares/backup", contents)["keyShareIds"]
    location = {"location": "dynamic", "externalKeyShareId": stored, "passwordEncrypted": True}
    user.request(
        f"{wallet_id}/keyShares/backup/locations", {"shareSetId": share_set_id, "locations": [location]}
    )
    shutil.rmtree(user.device)
    backup.unlink()

    (share,) = user.request(f"{wallet_id}/keyShares/recover")["keyShares"]
    backup.write_text(share["encryptedAccountCredential"])
    found = coordinator.user("found")
    password = str(backup.with_suffix(".password"))
    DemoNode("found", found.device).run_command("restore", str(backup), "--backup-password-file", password)
    # What ECDSA needs of each two parties is in no backup (R30): new shares bring it.
    assert found.finish_ceremony(found.request(f"{wallet_id}/refresh"), [ELSEWHERE]).address == address
    room = found.request(f"{wallet_id}/signMessage", {"message": "hello"})
    signed = found.run_party("--room", room["roomId"], "--message", "hello")
    assert (signed["wallet_id"], signed["address"]) == (wallet_id, address)
    assert len(bytes.fromhex(signed["signature"])) == 64


def count_share_sets(phone: Phone, wallet_id: str) -> int:
    """How many share sets of the wallet are on the device."""
    return len({key.certificate for key in phone.keys.owned_by(wallet_id)})


def test_a_wallet_signs_before_and_after_its_refreshed_shares_are_activated(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    assert_signs(phone, wallet_id)
    room = phone.user.request(f"{wallet_id}/refresh")
    phone.device.join(room["roomId"], DeviceParams())
    # Both sides keep the old shares, and sign with them, until the swap.
    assert_signs(phone, wallet_id)
    assert count_share_sets(phone, wallet_id) == 2
    phone.activate(room)
    assert_signs(phone, wallet_id, "with new shares")
    assert count_share_sets(phone, wallet_id) == 1


def test_a_taproot_signature_verifies_against_the_address_of_the_wallet(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    outcome = phone.sign(phone.create("BTC"), "ab" * 32, isFormatted=True)
    assert outcome.signature is not None
    version, program = bech32.decode("bc", outcome.address)
    assert version == 1
    assert PublicKeyXOnly(bytes(program)).verify(outcome.signature.signature, b"\xab" * 32)


@pytest.mark.parametrize(
    ("shares", "options"),
    [
        (2, {"thresholdSignatureScheme": "TWO_OF_THREE"}),
        (3, {"thresholdSignatureScheme": "THREE_OF_FIVE"}),
        (2, {"threshold": 3, "serverShares": 2}),
    ],
)
def test_a_wallet_with_several_shares_per_party_signs_before_and_after_a_refresh(
    coordinator: WalletStack, shares: int, options: dict[str, object]
) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM", shares, **options)
    assert_signs(phone, wallet_id)
    phone.refresh(wallet_id)
    assert_signs(phone, wallet_id)


def test_resharing_to_larger_and_smaller_schemes_keeps_the_wallet_address(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    before = phone.sign(wallet_id).address
    held = 1
    for shares, scheme in ((2, "TWO_OF_THREE"), (3, "THREE_OF_FIVE"), (2, "TWO_OF_THREE"), (1, "TWO_OF_TWO")):
        ids = sorted({key.party_id for key in phone.keys.owned_by(wallet_id)})[:shares]
        ids += phone.device.create_parties(shares - len(ids)) if shares > len(ids) else []
        asked = {"clientKeygenIds": ids, "newThresholdSignatureScheme": scheme}
        room = phone.user.request(f"{wallet_id}/reshare", asked)
        assert len(room["newServerKeygenIds"]) == (1 if (held, shares) == (2, 3) else 0)
        phone.finish(room)
        assert_signs(phone, wallet_id)
        held = shares
    assert phone.sign(wallet_id).address == before


def test_an_imported_key_signs_and_is_exported_unchanged(coordinator: WalletStack) -> None:
    phone = Phone(coordinator)
    secret = SigningKey.generate()
    seed, address = secret.encode().hex(), b58encode(secret.verify_key.encode())
    asked = {
        "chain": "SVM",
        "clientKeygenIds": phone.device.create_parties(2),
        "thresholdSignatureScheme": "TWO_OF_THREE",
    }
    wallet_id = phone.finish(
        phone.user.request("privateKey/import", asked), DeviceParams(private_key=seed, ed25519_hex="seed")
    )
    assert_signs(phone, wallet_id)
    phone.refresh(wallet_id)
    assert phone.sign(wallet_id).address == address
    (recipient, _) = sorted({key.party_id for key in phone.keys.owned_by(wallet_id)})
    room = phone.user.request(f"{wallet_id}/privateKey/export", {"exportId": recipient})
    with pytest.raises(NodeError, match="you must allow the export"):
        phone.device.join(room["roomId"], DeviceParams())
    exported = phone.device.join(room["roomId"], DeviceParams(export=True)).private_key
    point = ED25519.base_multiply(bytes.fromhex(exported))
    assert point.encoded == secret.verify_key.encode()

    shown: list[str] = []
    phone.device._show = shown.append
    again = phone.user.request(
        "privateKey/import", asked | {"clientKeygenIds": phone.device.create_parties(2)}
    )
    phone.finish(again, DeviceParams(private_key=seed, ed25519_hex="seed"))
    assert f"Wallet {wallet_id} already has this key." in shown
