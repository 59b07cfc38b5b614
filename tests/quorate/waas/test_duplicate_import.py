"""An imported key that the same user already has is reported, and other users' wallets never are."""

import pytest

from mpc.xpub import ExtendedPublicKey
from quorate.waas.models import Ceremony, ShareSet, Wallet
from quorate.waas.representation import serialize_completion

pytestmark = pytest.mark.django_db(transaction=True)


def import_key_of(wallet_env, original, subject):
    """Return an import of the key with which `original` signs, as it is stored after the ceremony."""
    body = {"chain": "EVM", "clientKeygenIds": wallet_env.client_ids()}
    room = wallet_env.opened(
        "privateKey/import", body, subject=subject, X_Idempotency_Key=body["clientKeygenIds"][0]
    )
    child = ExtendedPublicKey.parse(original.root_key, "secp256k1").derive(original.on_chain().path)
    root = ExtendedPublicKey(child.curve, child.key, bytes(32))
    Wallet.objects.filter(pk=room["walletId"]).update(root_key=root.encode())
    return room


def test_a_second_import_names_only_the_users_own_wallets(wallet_env):
    original = Wallet.objects.get(pk=wallet_env.wallet())
    wallet_env.wallet()

    def same_key_as(room, subject="alice"):
        shown = wallet_env.call(f"ceremonies/{room['roomId']}", method="GET", subject=subject).json
        completion = serialize_completion(Ceremony.objects.get(room_id=room["roomId"]))
        assert shown.get("sameKeyAs") == completion.get("sameKeyAs")
        return shown.get("sameKeyAs")

    assert same_key_as(import_key_of(wallet_env, original, "bob"), "bob") is None
    first, second = (import_key_of(wallet_env, original, "alice") for _ in range(2))
    assert same_key_as(first) == [str(original.pk)]
    assert same_key_as(second) == [str(original.pk), first["walletId"]]
    ShareSet.objects.filter(wallet=first["walletId"]).update(state="abandoned", until=None)
    assert same_key_as(second) == [str(original.pk)]


def test_an_import_that_has_no_key_yet_names_no_wallet(wallet_env):
    body = {"chain": "EVM", "clientKeygenIds": wallet_env.client_ids()}
    room = wallet_env.opened("privateKey/import", body, X_Idempotency_Key="first")
    shown = wallet_env.call(f"ceremonies/{room['roomId']}", method="GET")
    assert (shown.status, "sameKeyAs" in shown.json) == (200, False)
