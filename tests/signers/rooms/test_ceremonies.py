"""Tests of ceremonies in the rooms of a real relay: their results and their refusals."""

from dataclasses import replace
from pathlib import Path

import pytest
from coincurve import PrivateKey, PublicKeyXOnly

from mpc.signing import SIGN_BIP340, SIGN_ECDSA, SIGN_ED25519, SigningItem
from signers.errors import NodeError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.key_store import RoomKey
from signers.rooms.relay_client import HttpRelay
from tests.signers.rooms.holders import (
    ED25519,
    SECP256K1,
    Holder,
    error_codes,
    holders,
    key_gen,
    key_states,
    open_room,
    refresh,
    root_key,
    run_concurrently,
    sign,
    unwrap_results,
)
from wire.codec.signed_record import verify_signature


@pytest.mark.core
def test_any_two_of_three_holders_can_sign_after_a_keygen(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 3)
    keys = key_gen(group, relay, role="ed25519", curves=ED25519)
    assert len({root_key(holder, key) for holder, key in zip(group, keys, strict=True)}) == 1
    for chosen in ((0, 1), (0, 2), (1, 2), (0, 1, 2)):
        signers = [group[each] for each in chosen]
        items = (SigningItem(b"one"), SigningItem(b"two", path=(1, 2)))
        results = sign(signers, [keys[each] for each in chosen], relay, SIGN_ED25519, *items)
        assert all(result == results[0] for result in results)
        assert results[0][0].public_key == root_key(group[0], keys[0])
        for item, signature in zip(items, results[0], strict=True):
            assert verify_signature(signature.public_key, item.message, signature.signature)


def test_refresh_keeps_the_key_and_the_old_share(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 3)
    old = key_gen(group, relay)
    new = refresh(group, old, relay)
    assert {key.key_id for key in new}.isdisjoint(key.key_id for key in old)
    # Others go on to know the holder by the same id.
    assert [key.party_id for key in new] == [key.party_id for key in old]
    for holder, before, after in zip(group, old, new, strict=True):
        assert root_key(holder, before) == root_key(holder, after)
        assert holder.keys.load_share(before).secret_shares != holder.keys.load_share(after).secret_shares
    for keys in (old, new):
        (signature,) = sign(group[:2], keys[:2], relay, SIGN_BIP340, SigningItem(bytes(32)))[0]
        assert PublicKeyXOnly(root_key(group[0], old[0])[1:]).verify(signature.signature, bytes(32))
    # Shares of different sets do not mix (R27).
    with pytest.raises(CeremonyFailed, match="a different session"):
        sign(group[:2], [old[0], new[1]], relay, SIGN_BIP340, SigningItem(b"message"))


def test_a_reshare_to_more_holders_keeps_the_key_and_enforces_the_higher_threshold(
    tmp_path: Path, relay: HttpRelay
) -> None:
    group = holders(tmp_path, 5)
    old = key_gen(group[:3], relay)
    joining = [holder.ceremonies.create("ecdsa") for holder in group[3:]]
    named, room = [key.party_id for key in (*old, *joining)], open_room(relay, 5)

    def act(holder: Holder, key: RoomKey) -> RoomKey:
        if key.state == "ready":
            return holder.ceremonies.reshare(key, room(), named, 3)
        return holder.ceremonies.join_key(key, room(), named, 2, 3)

    new = unwrap_results(run_concurrently(group, [*old, *joining], act))
    roots = {root_key(holder, key) for holder, key in zip(group, new, strict=True)}
    assert roots == {root_key(group[0], old[0])}
    (signature,) = sign(group[2:], new[2:], relay, SIGN_BIP340, SigningItem(bytes(32)))[0]
    assert PublicKeyXOnly(root_key(group[0], old[0])[1:]).verify(signature.signature, bytes(32))
    with pytest.raises(CeremonyFailed, match="3 holders"):
        sign(group[:2], new[:2], relay, SIGN_BIP340, SigningItem(b"message"))


def test_r2_keys_of_one_domain_do_not_exist_in_another(tmp_path: Path, relay: HttpRelay) -> None:
    """One store, two domains."""
    group = holders(tmp_path, 2)
    keys = key_gen(group, relay)
    wallet = Holder(group[0].folder, domain="wallet")
    with pytest.raises(NodeError) as refused:
        wallet.keys.get(keys[0].key_id)
    assert refused.value.code == "unknown_key"
    assert wallet.keys.owned_by("") == []
    # Not even a row that was moved by hand opens there.
    wallet.keys.database.execute("UPDATE local_keys SET domain = 'wallet'")
    with pytest.raises(NodeError) as refused:
        wallet.keys.load_share(wallet.keys.get(keys[0].key_id))
    assert refused.value.code == "sealed_for_another_domain"


def test_a_keygen_with_an_unexpected_party_fails_and_creates_no_key(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 2)
    keys, room = [holder.ceremonies.create("ecdsa") for holder in group], open_room(relay, 2)
    expected = group[0].ceremonies.create("ecdsa").party_id
    named = {keys[0].party_id: [expected], keys[1].party_id: [keys[0].party_id]}
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.key_gen(key, room(), named[key.party_id], 2, SECP256K1),
    )
    assert error_codes(results) == ["wrong_roster", "disagreement"]
    assert key_states(group, keys) == {"new"}


def test_a_keygen_fails_with_disagreement_if_the_thresholds_differ(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 3)
    keys, room = [holder.ceremonies.create("ecdsa") for holder in group], open_room(relay, 3)
    named = [key.party_id for key in keys]
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.key_gen(
            key, room(), named, 3 if holder is group[2] else 2, SECP256K1
        ),
    )
    assert set(error_codes(results)) == {"disagreement"}
    # All of them can try again in another room.
    assert key_states(group, keys) == {"new"}


def test_a_second_ceremony_in_the_same_room_fails(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 2)
    keys, room = key_gen(group, relay, role="ed25519", curves=ED25519), open_room(relay, 2)

    def both(message: bytes) -> list[object]:
        return list(
            run_concurrently(
                group,
                keys,
                lambda holder, key: holder.ceremonies.sign(
                    key, room(), SIGN_ED25519, (SigningItem(message),)
                ),
            )
        )

    assert error_codes(both(b"one")) == ["", ""]
    assert set(error_codes(both(b"two"))) <= {"slot_taken", "disagreement"}


def test_an_imported_key_signs_and_is_exported_only_to_the_recipient(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """One of three has the key; later two of them give it to one, and the other learns nothing."""
    group, secret = holders(tmp_path, 3), PrivateKey()
    keys, room = [holder.ceremonies.create("bip340") for holder in group], open_room(relay, 3)
    named = [key.party_id for key in keys]
    keys = unwrap_results(
        run_concurrently(
            group,
            keys,
            lambda holder, key: holder.ceremonies.import_key(
                key, room(), named, 2, SECP256K1, (secret.secret,) if holder is group[1] else ()
            ),
        )
    )
    assert root_key(group[0], keys[0]) == secret.public_key.format()
    (signature,) = sign(group[::2], keys[::2], relay, SIGN_BIP340, SigningItem(bytes(32)))[0]
    assert PublicKeyXOnly(secret.public_key.format()[1:]).verify(signature.signature, bytes(32))
    exit_room = open_room(relay, 2)
    nothing, exported = unwrap_results(
        run_concurrently(
            group[1:], keys[1:], lambda holder, key: holder.ceremonies.export(key, exit_room(), named[2])
        )
    )
    assert nothing == ()
    assert [key.secret for key in exported] == [secret.secret]
    marks = [holder.keys.get(key.key_id).exported for holder, key in zip(group, keys, strict=True)]
    assert marks == [0, 1, 1]


@pytest.mark.core
def test_an_import_without_exactly_one_dealer_is_refused(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 2)
    keys, room = [holder.ceremonies.create("bip340") for holder in group], open_room(relay, 2)
    named = [key.party_id for key in keys]
    for secrets in ((), (bytes(31) + b"\x01",)):
        results = run_concurrently(
            group,
            keys,
            lambda holder, key, room=room, secrets=secrets: holder.ceremonies.import_key(  # type: ignore[misc]
                key, room(), named, 2, SECP256K1, secrets
            ),
        )
        assert set(error_codes(results)) == {"wrong_roster"}
        room = open_room(relay, 2)


@pytest.mark.core
def test_an_import_of_an_invalid_private_key_fails_and_creates_no_key(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """The private key of a secp256k1 import is no scalar: its owner finds out before it says anything."""
    group = holders(tmp_path, 2)
    keys, room = [holder.ceremonies.create("bip340") for holder in group], open_room(relay, 2, 10)
    named = [key.party_id for key in keys]
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.import_key(
            key, room(), named, 2, SECP256K1, (bytes(32),) if holder is group[0] else ()
        ),
    )
    assert error_codes(results) == ["invalid_parameters", "peer_left"]
    assert key_states(group, keys) == {"new"}


def test_r31_a_party_that_fails_an_ecdsa_check_is_banned_until_a_refresh(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """One holder uses other transfers than it agreed on, which is how it would learn bits of a secret."""
    group = holders(tmp_path, 2)
    keys, item = key_gen(group, relay), SigningItem(bytes(range(32)))
    pairs = group[1].keys.load_pairs(keys[1])
    assert pairs is not None
    (index, pair), *_ = pairs.by_index.items()
    corrupted = replace(pair, chosen=replace(pair.chosen, seeds=pair.chosen.seeds[::-1]))
    sealed = group[1].keys.seal(keys[1], "pairs", replace(pairs, by_index={index: corrupted}).encode())
    cheating = [keys[0], group[1].keys.update(keys[1], pairs=sealed)]

    def both(keys: list[RoomKey]) -> list[str]:
        room = open_room(relay, 2, 5)

        def act(holder: Holder, key: RoomKey) -> object:
            return holder.ceremonies.sign(key, room(), SIGN_ECDSA, (item,))

        return error_codes(run_concurrently(group, keys, act))

    assert sorted(both(cheating)) == ["ot_extension_check", "peer_left"]
    assert sorted(both(keys)) == ["banned_peer", "peer_left"]
    # What needs no transfers goes on, and new shares come with new ones.
    assert sign(group, keys, relay, SIGN_BIP340, item)
    assert both(refresh(group, keys, relay)) == ["", ""]
