"""An entry is valid only with its own documents, approvals, certificates and share proofs (R38)."""

from base64 import b64encode
from copy import deepcopy
from dataclasses import replace
from types import SimpleNamespace

import pytest

from mpc import share_proof
from mpc.certificate import Certificate, activated_message, prepared_message
from mpc.curves import curve_named
from mpc.keyshare import KeyShare
from tests.signers.forgeries import sign_approvals
from tests.signers.holder_actions import change_policy
from tests.signers.world import GROUP, World
from tests.wire.builders import intent as sample_intent
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import FieldReader, WireError
from wire.history import proofs
from wire.history.entry import EntryError, verify_completed
from wire.intents.intent import HistoryLink, Intent, NamedSet
from wire.votes.approval import REJECT


@pytest.fixture(scope="module")
def vault(tmp_path_factory):
    """Return the nodes of a proved vault, and its completed requests by type."""
    world = World(tmp_path_factory.mktemp("entries") / "world", "abcst")
    signing_id = world.group_id("st")
    requests = [world.keygen("abc", history=HistoryLink()), world.run(world.ask.share_to("st"))]
    world.announce()
    requests.append(world.run(world.ask.erase(signing_id)))
    world.approve(change := change_policy(world, erase_grace=1), "a", "b")
    yield world, {each.intent.type: each for each in (*requests, change)}
    world.close()


def entry(vault, type, **changes):
    world, requests = vault
    return deepcopy(world.mailbox.entries[requests[type].digest]) | changes


def outcome(value) -> str:
    try:
        verify_completed(FieldReader(value, "entry"))
    except EntryError as error:
        return error.code
    return ""


def own_share(vault, name="a") -> KeyShare:
    world, requests = vault
    return world.nodes[name].checks.open_source_share(requests["PolicyChange"].intent)


@pytest.mark.parametrize("type", ["KeyGen", "KeyGenFromKeyGroup", "Erase", "PolicyChange"])
def test_a_real_entry_is_valid_and_keeps_only_what_counts(vault, type):
    value = entry(vault, type)
    padded = value | {"decisions": [*value["decisions"], *value["decisions"], {"v": 1}, 7]}
    assert verify_completed(FieldReader(padded, "entry")).to_json() == value
    assert outcome(value | {"decisions": value["decisions"][:1] * 3}) == "missing_approval"


@pytest.mark.parametrize(
    ("type", "field", "other", "code"),
    [
        ("KeyGenFromKeyGroup", "manifest", "KeyGen", "documents_mismatch"),
        ("KeyGenFromKeyGroup", "source_manifest", "KeyGen", "documents_mismatch"),
        ("KeyGen", "source_manifest", "Erase", "documents_mismatch"),
        ("PolicyChange", "new_policy", "KeyGen", "documents_mismatch"),
        ("KeyGen", "new_policy", "PolicyChange", "documents_mismatch"),
        ("KeyGenFromKeyGroup", "certificate", "KeyGen", "invalid_certificate"),
        ("KeyGen", "certificate", "PolicyChange", "no_certificate"),
        ("PolicyChange", "certificate", "KeyGen", "no_certificate"),
        ("KeyGen", "certificate", "Erase", "invalid_certificate"),
        ("Erase", "certificate", "KeyGen", "bad_key_proof"),
        ("PolicyChange", "decisions", "Erase", "missing_approval"),
    ],
)
def test_an_entry_with_a_part_of_another_request_is_invalid(vault, type, field, other, code):
    assert outcome(entry(vault, type, **{field: entry(vault, other)[field]})) == code


def test_an_entry_needs_the_certificate_of_its_source_and_valid_base64(vault):
    other = [entry(vault, "KeyGenFromKeyGroup")["certificate"]]
    assert outcome(entry(vault, "PolicyChange", named=other)) == "no_certificate"
    assert outcome(entry(vault, "PolicyChange", named=["?"])) == "malformed"


def test_r38_a_dealing_needs_the_proof_of_each_dealer_and_receiver_in_its_place(vault):
    valid = entry(vault, "KeyGenFromKeyGroup")["proofs"]
    assert len(valid) >= 4
    for position in range(len(valid)):
        repeated = [*valid[:position], valid[position - 1], *valid[position + 1 :]]
        for wrong in (valid[:position], repeated):
            assert outcome(entry(vault, "KeyGenFromKeyGroup", proofs=wrong)) == "bad_share_proof"


def test_r38_an_approval_counts_only_with_its_own_holders_proof(vault):
    value = entry(vault, "PolicyChange")
    value["decisions"][0]["proof"] = value["decisions"][1]["proof"]
    assert outcome(value) == "missing_approval"
    del value["decisions"][0]["proof"]
    assert outcome(value) == "missing_approval"


def test_r38_a_proof_binds_its_set_its_holder_its_request_and_its_decision(vault):
    world, requests = vault
    share, approval = own_share(vault), requests["PolicyChange"].decisions[world.node_id("a")]
    assert proofs.is_vote_proved(share.statement, approval)
    assert proofs.prove_vote(share, approval.digest) == approval.proof
    copied = replace(share.statement, ssid=bytes(32))
    assert not proofs.is_vote_proved(copied, approval)
    others = (
        {"decision": REJECT},
        {"digest": bytes(32)},
        {"node_id": world.node_id("b")},
        {"reason": "Warned"},
    )
    for changes in others:
        assert not proofs.is_vote_proved(share.statement, replace(approval, **changes))
    assert not share_proof.is_valid(share.statement, 0, b"", share_proof.prove(own_share(vault, "c"), b""))


def test_r38_an_entrys_vote_with_a_reason_stays_proved_as_earlier_releases_proved_it(vault):
    world, requests = vault
    change, certificate = requests["PolicyChange"], SimpleNamespace(statement=own_share(vault).statement)
    approval = replace(change.decisions[world.node_id("a")], reason="Agreed by phone")
    assert proofs.has_proofs(approval, change.intent, change.manifest, lambda _: certificate)


def test_r38_two_proofs_never_have_the_same_nonce(vault):
    made = [share_proof.prove(own_share(vault, name), text) for name in "ab" for text in (b"1", b"2")]
    assert len({proof[:33] for proof in made}) == 4


@pytest.mark.parametrize(
    ("keeps_root_key", "code"), [(True, "invalid_certificate"), (False, "foreign_certificate")]
)
def test_r38_proofs_for_public_shares_of_another_key_are_worthless(vault, keeps_root_key, code):
    """Former holders certify a sharing of a key that they know, and prove their shares of that."""
    world, _ = vault
    real, curve = world.mailbox.groups[GROUP], curve_named("secp256k1")
    secrets = [number.to_bytes(32, "big") for number in (5, 7, 9, 11)]
    root, *public = (curve.base_multiply(each).encoded for each in secrets)
    first, second = real.certificate.statement.curves
    first = replace(first, public_shares=tuple(public), root_key=first.root_key if keeps_root_key else root)
    statement = replace(real.certificate.statement, curves=(first, second))
    signers = [world.nodes[name].identity.sign for name in "abc"]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    forged = Certificate(
        statement, prepared, tuple(sign(activated_message(statement, prepared)) for sign in signers)
    )
    request = world.ask.policy_change(erase_grace=2)
    named = replace(request.intent.source, certificate_hash=forged.hash())
    request = sign_approvals(
        world, replace(request, intent=replace(request.intent, source=named, target=named)), "ab"
    )
    votes = [
        replace(vote, proof=proofs.prove_vote(KeyShare(index, statement, (secrets[index],) * 2), vote.digest))
        for index, vote in enumerate(request.decisions.values(), start=1)
    ]
    assert all(proofs.is_vote_proved(statement, vote) for vote in votes)
    value = {"decisions": [vote.to_json() for vote in votes], "named": [b64encode(forged.encode()).decode()]}
    assert outcome({**request.texts(), **value, "certificate": ""}) == code


HASH = b"\1" * 32
MAIN = sample_intent("PolicyChange").source.named_set


@pytest.mark.parametrize(
    ("type", "link", "is_valid"),
    [
        ("KeyGen", HistoryLink(), True),
        ("KeyGen", HistoryLink(HASH), False),
        ("Sign", HistoryLink(HASH), False),
        ("Refresh", HistoryLink(HASH), True),
        ("Refresh", HistoryLink(), False),
        ("Refresh", HistoryLink(HASH, settles=(HASH,)), False),
        ("Recovery", HistoryLink(HASH, settles=(HASH,), approvals=3), True),
        ("PolicyChange", HistoryLink(HASH, approvals=3), False),
        ("PolicyChange", HistoryLink(sets=(MAIN,)), True),
        ("PolicyChange", HistoryLink(HASH, sets=(MAIN,)), False),
        ("PolicyChange", HistoryLink(sets=(MAIN,), settles=(HASH,)), False),
        ("PolicyChange", HistoryLink(sets=(NamedSet("other", 1, HASH),)), False),
        ("PolicyChange", HistoryLink(sets=(MAIN, replace(MAIN, epoch=9))), False),
        ("RoleChange", HistoryLink(sets=(MAIN,)), False),
    ],
)
def test_r8_a_link_has_only_the_fields_that_its_request_needs(type, link, is_valid):
    encoded = canonical_bytes(sample_intent(type).to_json() | {"history": link.to_json()})
    if is_valid:
        assert Intent.parse(encoded).history == link
    else:
        with pytest.raises(WireError, match=r"intent\.history"):
            Intent.parse(encoded)
