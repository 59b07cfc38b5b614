"""Tests of passkey credentials on holder cards and of passkey votes: strict parsing with one encoding per
meaning (R7, R9).
"""

import base64
import json
from dataclasses import replace
from hashlib import sha256
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature

from tests.quorate.accounts.authenticator import PRESENT, VERIFIED, Authenticator
from tests.wire.builders import NOW, VAULT, approval, card, main_group, signer
from tests.wire.passkey_builders import ALICE, DIGEST, INTENT, authenticator, check, vote, with_passkeys
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.holders.passkey_credential import ALGORITHMS, EDDSA, RS256, PasskeyCredential
from wire.votes.freeze import SignedFreeze
from wire.votes.passkey_approval import PasskeyApproval, is_passkey_approval
from wire.votes.vote_checks import complete_voters, holder_cards
from wire.votes.webauthn_assertion import PasskeyError

P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def assertion_refusal(given: PasskeyApproval, device: Authenticator | None = None) -> str:
    with pytest.raises(PasskeyError) as caught:
        given.verify((device or authenticator()).credential())
    assert str(caught.value) == caught.value.message
    return caught.value.code


def test_a_card_without_passkeys_keeps_its_original_fields() -> None:
    assert card("alice").body()["credentials"] == []
    assert set(card("alice").body()) == {
        *("v", "node_id", "signing_key", "encryption_key", "kind", "version", "method", "credentials")
    }


@pytest.mark.parametrize("algorithm", ALGORITHMS)
def test_a_card_with_passkeys_round_trips(algorithm: str) -> None:
    holder = with_passkeys("alice", authenticator(algorithm=algorithm).credential("blue key"), method="both")
    assert HolderCard.from_json(json.loads(json.dumps(holder.to_json()))) == holder


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("id", ""),
        ("id", "00" * 1024),
        ("algorithm", "RS1"),
        ("public_key", "02" + "ff" * 32),
        ("public_key", "04" + "11" * 32),
        ("rp_id", "Localhost"),
        ("origins", []),
        ("origins", ["http://example.com"]),
        ("origins", ["https://evil.example"]),
        ("origins", ["http://localhost", "http://localhost"]),
        ("origins", ["http://localhost/"]),
        ("user_verification", "preferred"),
        ("label", "a\u202eb"),
        ("extra", 1),
    ],
)
def test_r7_a_malformed_credential_names_its_field(field: str, value: Any) -> None:
    with pytest.raises(WireError) as caught:
        PasskeyCredential.from_json({**authenticator().credential().to_json(), field: value})
    assert caught.value.field.startswith(f"credential.{field}")


def test_an_origin_outside_the_rp_id_is_refused() -> None:
    good = authenticator().credential(rp_id="example.com", origins=("https://a.example.com:8443",))
    assert PasskeyCredential.from_json(good.to_json()) == good
    bad = replace(good, origins=("https://notexample.com",))
    with pytest.raises(WireError, match=r"origins\[0\]"):
        PasskeyCredential.from_json(bad.to_json())


def test_r7_a_card_that_requires_a_passkey_but_lists_none_is_refused() -> None:
    with pytest.raises(WireError, match="has none"):
        HolderCard.from_json(with_passkeys("alice").to_json())


@pytest.mark.parametrize("same", ["id", "public_key"])
def test_r7_one_passkey_under_two_holders_makes_the_manifest_invalid(same: str) -> None:
    first, second = authenticator("alice").credential(), authenticator("bob").credential()
    second = replace(second, **{same: getattr(first, same)})
    holders = (with_passkeys("alice", first), with_passkeys("bob", second), card("carol"))
    with pytest.raises(WireError, match=f"two passkeys have the same {same}"):
        Manifest.parse(replace(main_group(), holders=holders).encode())


@pytest.mark.parametrize("algorithm", ALGORITHMS)
@pytest.mark.parametrize("decision", ["approve", "reject", "withdraw"])
def test_r9_a_passkey_vote_verifies_and_round_trips(algorithm: str, decision: str) -> None:
    device = authenticator(algorithm=algorithm)
    given = vote(device, decision=decision, reason="because")
    assert given.verify(device.credential()) == device.counter == 1
    assert is_passkey_approval(given.to_json())
    assert PasskeyApproval.from_json(json.loads(json.dumps(given.to_json()))) == given


def test_a_node_approval_is_not_mistaken_for_a_passkey_approval() -> None:
    for value in (approval("alice", DIGEST).to_json(), "credential_id", None):
        assert not is_passkey_approval(value)


@pytest.mark.parametrize(
    ("code", "changes"),
    [
        ("wrong_type", {"type": "webauthn.create"}),
        ("wrong_challenge", {"challenge": base64.urlsafe_b64encode(bytes(32)).rstrip(b"=").decode()}),
        ("wrong_origin", {"origin": "https://localhost"}),
        ("wrong_origin", {"origin": "http://localhost.evil.example"}),
        ("cross_origin", {"cross_origin": True}),
        ("cross_origin", {"cross_origin": 0}),
        ("wrong_rp_id", {"rp_id": "evil.example"}),
        ("user_not_present", {"flags": VERIFIED}),
        ("user_not_verified", {"flags": PRESENT}),
        ("bad_authenticator_data", {"flags": PRESENT | VERIFIED | 0x40}),
        ("bad_authenticator_data", {"flags": PRESENT | VERIFIED | 0x80}),
    ],
)
def test_a_passkey_assertion_made_for_another_purpose_is_refused(code: str, changes: dict[str, Any]) -> None:
    assert assertion_refusal(vote(**changes)) == code


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("digest", bytes(32)),
        ("decision", "reject"),
        ("node_id", card("bob").node_id),
        ("time", NOW + 2),
        ("reason", "changed"),
    ],
)
def test_r9_every_field_of_a_vote_is_in_the_challenge(field: str, value: Any) -> None:
    assert assertion_refusal(replace(vote(), **{field: value})) == "wrong_challenge"


def test_another_credential_or_algorithm_is_refused() -> None:
    other = authenticator("bob")
    assert assertion_refusal(vote(other)) == "unknown_credential"
    assert assertion_refusal(replace(vote(other), credential_id=authenticator().id)) == "wrong_challenge"
    mixed = authenticator(algorithm=EDDSA)
    assert assertion_refusal(vote(), mixed) == assertion_refusal(vote(mixed)) == "forged_passkey"


@pytest.mark.parametrize("data", [b"", b"[]", b"{", b'{"type":"a","type":"webauthn.get"}', b"\xff"])
def test_malformed_or_ambiguous_client_data_is_refused(data: bytes) -> None:
    assert assertion_refusal(replace(vote(), client_data=data)) in ("bad_client_data", "wrong_type")


def test_authenticator_data_of_the_wrong_length_is_refused() -> None:
    given = vote()
    for data in (b"", given.authenticator_data[:-1], given.authenticator_data + b"\x00"):
        assert assertion_refusal(replace(given, authenticator_data=data)) == "bad_authenticator_data"


def test_a_vote_with_extensions_and_without_cross_origin_is_accepted() -> None:
    device = authenticator()
    given = vote(device, flags=PRESENT | VERIFIED | 0x80, cross_origin=None)
    data = given.authenticator_data + b"\xa0"
    signature = device.sign(data + sha256(given.client_data).digest())
    said = replace(given, authenticator_data=data, signature=signature)
    assert b"crossOrigin" not in said.client_data
    assert said.verify(device.credential()) == 1


def _high_s(signature: bytes) -> bytes:
    r, s = decode_dss_signature(signature)
    return encode_dss_signature(r, P256_ORDER - s)


def test_a_high_s_signature_is_accepted_and_noncanonical_der_is_refused() -> None:
    given = vote()
    other = replace(given, signature=_high_s(given.signature))
    assert other.verify(authenticator().credential()) == 1
    r_size = given.signature[3]
    # A leading zero more in r, a longer length form, bytes behind.
    padded = bytes([0x30, given.signature[1] + 1, 2, r_size + 1, 0]) + given.signature[4:]
    long_form = b"\x30\x81" + given.signature[1:]
    for bad in (padded, long_form, given.signature + b"\x00", b"", bytes(70)):
        assert assertion_refusal(replace(given, signature=bad)) == "forged_passkey"


def test_a_malleated_ed25519_signature_is_refused() -> None:
    device = authenticator(algorithm=EDDSA)
    given = vote(device)
    order = 2**252 + 27742317777372353535851937790883648493
    s = int.from_bytes(given.signature[32:], "little") + order
    bad = given.signature[:32] + s.to_bytes(32, "little")
    assert assertion_refusal(replace(given, signature=bad), device) == "forged_passkey"


def test_an_invalid_rs256_modulus_or_signature_is_refused() -> None:
    """Windows Hello: a modulus of 2048 to 4096 bits, and PKCS #1 v1.5."""
    device = authenticator(algorithm=RS256)
    written = device.credential().to_json()
    modulus = device.public_key
    for bad in (modulus[:128], modulus[1:], b"\x00" + modulus, modulus[:-1] + b"\x02", modulus * 3):
        with pytest.raises(WireError) as caught:
            PasskeyCredential.from_json({**written, "public_key": bad.hex()})
        assert caught.value.field == "credential.public_key"
    given = vote(device)
    for signature in (given.signature[:-1], given.signature + b"\x00", bytes(256), b"\x00" + given.signature):
        assert assertion_refusal(replace(given, signature=signature), device) == "forged_passkey"


@pytest.mark.parametrize(
    ("code", "changes"),
    [
        ("passkey_of_other_request", {"digest": bytes(32)}),
        ("unknown_approver", {"node_id": card("dave").node_id}),
        ("unknown_credential", {"node_id": card("bob").node_id}),
        ("passkey_out_of_time", {"time": NOW - 1}),
        ("passkey_out_of_time", {"time": INTENT.expires + 1}),
    ],
)
def test_a_vote_for_another_request_holder_or_time_is_refused(code: str, changes: dict[str, Any]) -> None:
    holders = with_passkeys("alice", authenticator().credential()), card("bob"), card("carol")
    assert check(vote(), *holders) == check(vote(time=NOW), *holders) == 1
    # A rejection counts whenever it was signed.
    assert check(vote(time=INTENT.expires + 1, decision="reject"), *holders) == 1
    with pytest.raises(PasskeyError) as caught:
        check(vote(**changes), *holders)
    assert caught.value.code == code


def test_the_newer_card_is_used_if_two_rosters_list_the_same_holder() -> None:
    old, new = with_passkeys("alice", authenticator().credential()), card("alice", version=3)
    source, target = replace(main_group(), holders=(old,)), replace(main_group(), holders=(new,))
    assert holder_cards(target, source)[ALICE] == holder_cards(source, target)[ALICE] == new


def test_r7_a_vote_needs_every_signature_of_its_card() -> None:
    credential = authenticator().credential()
    for method in ("passkey", "both"):
        cards = {ALICE: with_passkeys("alice", credential, method=method)}
        assert complete_voters(cards, {ALICE}, set()) == set()
        assert complete_voters(cards, set(), {ALICE}) == set()
        assert complete_voters(cards, {ALICE}, {ALICE}) == {ALICE}
    assert complete_voters({ALICE: card("alice")}, {ALICE, card("dave").node_id}, set()) == {ALICE}


def test_r7_a_card_that_lists_one_credential_id_twice_is_refused() -> None:
    first = authenticator().credential()
    second = replace(authenticator("bob").credential(), id=first.id)
    with pytest.raises(WireError, match="credentials: must not list the same credential twice"):
        HolderCard.from_json(with_passkeys("alice", first, second).to_json())


def passkey_freeze(device: Authenticator | None = None, **changes: Any) -> SignedFreeze:
    freeze = SignedFreeze(VAULT, with_passkeys("alice", authenticator().credential()), NOW, "lost laptop")
    return replace(freeze, passkey=vote(device, digest=freeze.digest(), **changes))


@pytest.mark.parametrize("change", [{"vault_id": "another"}, {"time": NOW + 1}, {"reason": ""}], ids=str)
def test_a_passkey_freeze_is_valid_only_for_its_vault_time_and_reason(change: dict[str, Any]) -> None:
    freeze = SignedFreeze.from_json(passkey_freeze().to_json())
    freeze.verify()
    with pytest.raises(WireError, match=r"freeze\.passkey: .* is for a different digest"):
        replace(freeze, **change).verify()


def test_a_passkey_freeze_needs_an_approval_by_the_holders_passkey_and_no_other_signature() -> None:
    forger = Authenticator("ES256", id=authenticator().id, seed=sha256(b"forger").digest())
    for freeze, reason in (
        (passkey_freeze(decision="reject"), "must have the decision approve"),
        (passkey_freeze().signed_by(signer("alice")), "cannot be combined with a node signature"),
        (passkey_freeze(authenticator("bob")), "is not on the card"),
        (passkey_freeze(node_id=card("bob").node_id), "is not a holder"),
        (passkey_freeze(forger), "signature"),
    ):
        with pytest.raises(WireError, match=rf"freeze\.passkey: .*{reason}"):
            freeze.verify()
