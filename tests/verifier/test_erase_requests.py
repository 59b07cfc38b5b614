"""Tests of how the verifier checks an Erase: its target, the remaining Recovery group and the key proof."""

import copy
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from mpc import pop
from mpc.curves import ED25519, SECP256K1
from tests.verifier.documents import check, fault_of, notes_of
from tests.verifier.sample_vault import Document, GroupState, Vault, ancestors
from tests.wire.builders import manifest
from verifier import quorate_verify
from verifier.quorate_verify import Fault, VerificationReport, check_erase, is_key_proof

BOUND = bytes(range(32))


@cache
def sample() -> tuple[Vault, dict[str, GroupState]]:
    """Return a vault with two Recovery groups and its share sets. The first group has rotated its shares."""
    vault = Vault()
    main = vault.run("KeyGen", "KeyGen", manifest("alice", "bob"))

    def new_group(*names: str, **changes: Any) -> GroupState:
        roster = replace(manifest(*names, role="recovery"), **changes)
        return vault.run(names[0], "KeyGenFromKeyGroup", roster, main, dealers=("alice", "bob"))

    old = new_group("frank", "grace")
    other = new_group("heidi", "ivan", group_id="another-recovery-group")
    roster = replace(old.roster, epoch=2)
    rotated = vault.run("Refresh", "Refresh", roster, old, old, ("frank", "grace"), retires=old.retired())
    roster = manifest("dave", "erin", role="signing")
    signing = vault.run("Signing", "KeyGenFromKeyGroup", roster, main, dealers=("alice", "bob"))
    return vault, {"main": main, "old": old, "rotated": rotated, "other": other, "signing": signing}


def anchor() -> Any:
    return sample()[0].anchor().to_json()


def erase(target: str = "rotated", remaining: str = "", source: str = "main") -> Document:
    """Return an approved Erase of one share set of `sample`, which may name another set as remaining."""
    vault, sets = sample()
    named = sets[remaining].certificate.hash() if remaining else b""
    vault.erase(sets[target], sets[source], remaining_recovery=named)
    return copy.deepcopy(vault.documents["Erase"]) | {"certificates": ancestors(*sets.values())}


@pytest.mark.parametrize(("target", "remaining"), [("rotated", "other"), ("other", "rotated")])
def test_there_is_no_warning_if_another_recovery_group_remains(target: str, remaining: str) -> None:
    report, fault = check(erase(target, remaining), anchor())
    assert (fault, report.notes) == (None, [])
    assert "proof" in dict(report.passed)


@pytest.mark.core
def test_erasing_the_last_recovery_group_is_noted() -> None:
    (note,) = notes_of(erase(), anchor())
    assert "LAST Recovery group" in note


@pytest.mark.parametrize("remaining", ["main", "rotated", "old"])
def test_the_main_group_and_any_epoch_of_the_erased_group_do_not_count_as_remaining(remaining: str) -> None:
    assert fault_of(erase("rotated", remaining), anchor()).what == "intent.remaining_recovery"


@pytest.mark.core
def test_the_remaining_group_needs_its_certificate() -> None:
    document = erase("rotated", "other") | {"certificates": ancestors(sample()[1]["rotated"])}
    assert fault_of(document, anchor()).what == "intent.remaining_recovery"


def test_a_promoted_group_that_erases_the_former_main_group_is_compared_with_the_anchor() -> None:
    document = erase("main", source="signing")
    assert notes_of(document, anchor() | {"main_group_id": document["intent"]["source"]["group_id"]}) == []
    (note,) = notes_of(document, anchor())
    assert "different Main group" in note


def test_an_erase_retires_exactly_its_target_and_never_the_main_group() -> None:
    document = erase()
    intent = document["intent"]
    for field, value in (("target", intent["source"]), ("retires", [])):
        with pytest.raises(Fault, match=rf"^intent\.{field}: "):
            check_erase(document, intent | {field: value}, {}, False, VerificationReport())


@pytest.mark.core
def test_an_erase_without_a_proof_is_accepted_only_as_open() -> None:
    document = erase("rotated", "other")
    del document["proof"]
    assert fault_of(document, anchor()).what == "proof"
    report, fault = check(document, anchor(), is_open=True)
    assert fault is None
    assert [note[:5] for note in report.notes] == ["OPEN:"]


def test_the_proof_must_be_strict_base64() -> None:
    document = erase()
    for proof in (None, "\u00e9", "\n" + document["proof"]):
        assert fault_of(document | {"proof": proof}, anchor()).what == "proof"


def ed25519_proof_holds(nonce: bytes, secret_nonce: int, excess: int = 0, size: int = 32) -> bool:
    """Check a proof for the private key 1, whose response has `size` bytes and is too large by `excess`."""
    key = ED25519.base_multiply(ED25519.encode_int(1))
    challenge = int.from_bytes(pop.challenge(ED25519, BOUND, 0, key, nonce), "little")
    response = (secret_nonce + challenge) % ED25519.order + excess
    return is_key_proof("ed25519", key.encoded, BOUND, nonce + response.to_bytes(size, "little"))


def test_a_key_proof_with_a_noncanonical_scalar_or_an_identity_nonce_is_refused() -> None:
    nonce = ED25519.base_multiply(ED25519.encode_int(7)).encoded
    assert ed25519_proof_holds(nonce, 7)
    assert not ed25519_proof_holds(nonce, 7, excess=ED25519.order)
    assert not ed25519_proof_holds(nonce, 7, size=33)
    identity = (1).to_bytes(32, "little")
    assert not ed25519_proof_holds(identity, 0)


@pytest.mark.parametrize("first_half", [0, SECP256K1.order], ids=["zero", "order"])
def test_the_second_half_of_the_hash_replaces_an_invalid_challenge(
    monkeypatch: pytest.MonkeyPatch, first_half: int
) -> None:
    halves = {b"\0": first_half.to_bytes(32), b"\1": (5).to_bytes(32)}
    monkeypatch.setattr(quorate_verify, "tagged_hash", lambda tag, half, *fields: halves[half])
    # With the private key 1, the nonce -5 and the challenge 5, the response is 0.
    key, nonce = (SECP256K1.base_multiply(each.to_bytes(32)).encoded for each in (1, SECP256K1.order - 5))
    assert is_key_proof("secp256k1", key, BOUND, nonce + bytes(32))
    assert not is_key_proof("secp256k1", key, BOUND, nonce + SECP256K1.order.to_bytes(32))
