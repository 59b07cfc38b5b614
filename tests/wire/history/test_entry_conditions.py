"""Each condition of a valid entry, broken by itself in an entry that is otherwise valid (R38)."""

from dataclasses import replace

import pytest

from mpc import share_proof
from tests.wire.builders import DAY, NOW, card, node_ids, policy, signer
from tests.wire.history.entry_builders import (
    KEY,
    build,
    certify,
    change_policy,
    encode,
    erase,
    first_key,
    new_group,
    promote,
    reshare,
    roster,
    switch,
)
from tests.wire.passkey_builders import authenticator, with_passkeys
from wire.codec.fields import FieldReader
from wire.history.entry import EntryError, verify_completed
from wire.intents.intent import HistoryLink
from wire.intents.key_import_export import Importer
from wire.votes.approval import REJECT

ROOT = first_key(history=HistoryLink())
SIGNING, CHANGE = new_group(ROOT, ROOT, "signing", "de"), change_policy(ROOT, ROOT)


def verify(built, **changes):
    return verify_completed(FieldReader(built.to_json() | changes, "entry"))


def refusal(built, **changes) -> str:
    with pytest.raises(EntryError) as caught:
        verify(built, **changes)
    assert caught.value.field == "entry"
    return caught.value.code


def as_json(*votes):
    return [each.to_json() for each in votes]


def without_signatures(certificate) -> str:
    return encode(replace(certificate, activated=certificate.prepared).encode())


VALID = {
    "first key": ROOT,
    "import": build("Import", None, None, ROOT.manifest, importer=Importer(card("a").node_id)),
    "new group": SIGNING,
    "policy change": CHANGE,
    "promotion": promote(ROOT, ROOT, SIGNING),
    "erase": erase(ROOT, ROOT, SIGNING),
    "switch": switch(ROOT, SIGNING),
    "unproved refresh": reshare(None, ROOT),
}


@pytest.mark.parametrize("name", VALID)
def test_a_valid_entry_keeps_its_facts_and_its_wire_form(name):
    completed = verify(built := VALID[name])
    assert (completed.entry, completed.to_json()) == (built.entry, built.to_json())
    assert bool(completed.key_proof) == (name == "erase")


@pytest.mark.parametrize("name", VALID)
def test_only_a_proved_dealing_is_named_by_its_set(name):
    built = VALID[name]
    assert verify(built).entry_id == (built.set_hash if name == "new group" else built.digest).hex()


FOREIGN_POLICY = policy(vault_id="other")
MISMATCHED = {
    "a Sign": build("Sign", None, ROOT, ROOT.manifest, ROOT.set_hash),
    "target roster": replace(CHANGE, manifest=roster("main", "abx", "main")),
    "source roster": CHANGE.but(source=replace(ROOT.reference, role="recovery")),
    "organisation": CHANGE.but(organisation_id="other"),
    "policy": replace(SIGNING, policy=policy(erase_grace=1)),
    "predecessor of the new policy": change_policy(ROOT, ROOT, predecessor=bytes(32)),
    "vault of the policy": replace(SIGNING, policy=FOREIGN_POLICY).but(policy_hash=FOREIGN_POLICY.hash()),
    "vault of the new policy": change_policy(ROOT, ROOT, vault_id="other"),
}


@pytest.mark.parametrize("name", MISMATCHED)
def test_each_document_must_belong_to_the_intent(name):
    assert refusal(MISMATCHED[name]) == "documents_mismatch"


def test_only_holders_of_the_source_group_are_eligible():
    assert refusal(CHANGE.but(eligible=node_ids(*"abx"))) == "bad_eligible"


def test_r38_a_signing_group_cannot_decide_under_a_roster_that_calls_it_main():
    posing = replace(SIGNING, manifest=roster("main", "de", "main"))
    vars(posing)["certificate"] = SIGNING.certificate
    assert refusal(change_policy(ROOT, posing)) == "documents_mismatch"


def test_a_named_certificate_must_be_present_signed_and_of_the_expected_key():
    assert refusal(CHANGE, named=[]) == "no_certificate"
    assert refusal(CHANGE, named=[without_signatures(ROOT.certificate)]) == "invalid_certificate"
    assert refusal(CHANGE.but(expected=(replace(KEY, chain_code=b"\1" * 32),))) == "foreign_certificate"


def test_a_new_set_needs_the_signed_certificate_of_its_own_request():
    assert refusal(ROOT, certificate="") == "no_certificate"
    assert refusal(ROOT, certificate=without_signatures(ROOT.certificate)) == "invalid_certificate"
    assert refusal(ROOT, certificate=encode(first_key().certificate.encode())) == "foreign_certificate"


def test_a_new_set_must_keep_the_key_of_its_source():
    statement = SIGNING.certificate.statement
    other = replace(statement, curves=(replace(statement.curves[0], chain_code=b"\1" * 32),))
    certificate, proofs = encode(certify(other).encode()), [*map(encode, SIGNING.prove_shares(other))]
    assert refusal(SIGNING, certificate=certificate, proofs=proofs) == "invalid_certificate"


def test_an_erase_needs_its_key_proof():
    assert refusal(VALID["erase"], certificate="") == "bad_key_proof"


def test_r38_a_dealing_needs_the_proofs_of_dealers_and_receivers():
    valid = SIGNING.to_json()["proofs"]
    for proofs in ([], ["", *valid[1:]], valid[:-1]):
        assert refusal(SIGNING, proofs=proofs) == "bad_share_proof"


def test_r38_only_the_index_of_a_holder_has_valid_proofs():
    # Index 0 would select the last public share, whose holder makes this proof.
    proof = share_proof.prove(replace(ROOT.share(3), index=0), b"")
    assert not any(share_proof.is_valid(ROOT.certificate.statement, index, b"", proof) for index in (0, 4))


def test_r38_an_approval_of_a_change_needs_a_share_proof():
    votes = as_json(CHANGE.vote("a"), replace(CHANGE.vote("b"), proof=b""))
    assert refusal(CHANGE, decisions=votes) == "missing_approval"


def test_only_a_holders_signed_approval_of_this_request_within_its_lifetime_counts():
    change = change_policy(None, ROOT)
    invalid = (
        change.vote("x"),
        change.vote("c", digest=bytes(32)),
        change.vote("c", time=NOW - 1),
        change.vote("c", time=NOW + DAY + 1),
        change.vote("c", decision=REJECT),
        change.vote("c").signed_by(signer("x")),
    )
    valid = change.vote("a", time=NOW), change.vote("b", time=NOW + DAY)
    assert verify(change, decisions=as_json(*invalid, *valid)).approvals == valid


def test_r9_a_holder_with_a_passkey_approves_with_both_its_node_and_its_passkey():
    device = authenticator("a")
    holders = with_passkeys("a", device.credential()), card("b")
    built = build("KeyGen", None, None, replace(ROOT.manifest, holders=holders))
    by_node = built.vote("a")
    by_passkey, of_other_request = (
        device.vote(digest=digest, node_id=by_node.node_id, time=NOW) for digest in (built.digest, bytes(32))
    )
    assert len(verify(built, decisions=as_json(built.vote("b"), by_node, by_passkey)).approvers) == 2
    for votes in ([by_node], [by_passkey], [by_node, of_other_request]):
        assert refusal(built, decisions=as_json(built.vote("b"), *votes)) == "missing_approval"


def test_a_proof_is_strict_base64_of_at_most_a_mebibyte():
    assert verify(ROOT, proofs=["A" * 2**20]).share_proofs == ()
    for proof in (7, "AAAA?", "A" * (2**20 + 4)):
        assert refusal(ROOT, proofs=[proof]) == "malformed"


@pytest.mark.parametrize("kind", ["none", "of the source set", "another holder's"])
def test_a_promotion_needs_the_share_proofs_of_the_promoted_group(kind):
    promotion = promote(ROOT, ROOT, new_group(ROOT, ROOT, "signing", "ad"))
    a, b, c, d = map(promotion.vote, "abcd")
    assert len(verify(promotion, decisions=as_json(a, b, d)).approvers) == 3
    proof = {"none": b"", "of the source set": a.proof, "another holder's": d.target_proof}[kind]
    assert (
        refusal(promotion, decisions=as_json(replace(a, target_proof=proof), b, c, d)) == "missing_approval"
    )
