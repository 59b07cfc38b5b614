"""Tests of the verifier with payments that need approvals by people outside the group that signs (R42).

Alice, Bob and Carol hold the Main group, Dave and Erin sign, and the policy lists Olga and Omar.
"""

import json
from dataclasses import replace
from functools import cache

import pytest

from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.verifier.documents import PAID, check, fault_of, signature
from tests.verifier.sample_vault import FIRST_POLICY, Vault, ancestors, imported_vault, node_id, vault
from tests.wire.builders import GROUPS, NOW, approval, card, intent, manifest
from tests.wire.outside_builders import approver, approver_vote, tier
from tests.wire.passkey_builders import authenticator, with_passkeys
from verifier.quorate_verify import Fault, policy_shape, required_votes
from wire.history.proofs import prove_vote
from wire.policy import required_approvals

OFFICERS = (approver("Olga"), approver("Omar"))
POLICY = replace(FIRST_POLICY, spending=(tier(1), tier(10, 2), tier(100, 3)), approvers=OFFICERS)
ANCHOR = imported_vault().anchor().to_json() | {"policy_hash": POLICY.hash().hex()}
(MAIN,) = imported_vault().groups.values()


def holder_with(name, passkey, method="node"):
    return with_passkeys(name, authenticator(passkey).credential(), method=method)


@cache
def dealt(*cards, role="signing"):
    """Return a certified share set of these holders, which the first Main group has dealt."""
    made, roster = Vault(keys=imported_vault().keys), replace(manifest(role=role), holders=cards)
    if role != "main":
        return made.run("", "KeyGenFromKeyGroup", roster, MAIN, dealers=("alice", "bob"))
    changes = {"dealers": ("alice", "bob"), "retires": MAIN.retired()}
    return made.run("", "Reshare", replace(roster, epoch=2), MAIN, MAIN, **changes)


def receipt(*voters, ether=50, main=MAIN, paying=None, rules=POLICY):
    """Return the receipt of a payment, which the signers and the `voters` have approved."""
    paying = paying or dealt(card("dave"), card("erin"))
    batch = replace(PAID, items=(replace(PAID.items[0], message=transaction(PAYEE, value=ether * ETH)),))
    group = {"source": paying.reference(), "target": paying.reference(), "eligible": paying.roster.node_ids}
    asked = intent("Sign", sign=batch, protocol=batch.protocol, policy_hash=rules.hash(), **group)
    signers = ("alice", "bob") if paying is MAIN else ("dave", "erin")
    document = {
        "intent": asked.to_json(),
        "canonical": asked.encode().decode(),
        "digest": asked.digest().hex(),
        **dict.fromkeys(("manifest", "source_manifest"), paying.roster.encode().decode()),
        "main_manifest": main.roster.encode().decode(),
        "policy": rules.encode().decode(),
        "new_policy": "",
        "approvals": [],
        "certificate": "",
        "certificates": ancestors(paying, main),
        "signatures": [{"signature": signature(batch, batch.items[0]).hex()}],
        "names": {node_id("alice"): "Alice", OFFICERS[0].id: "The chief"},
    }
    for name in (*signers, *voters):
        add_vote(document, name)
    return document


def add_vote(document, name, **changes):
    """Add a vote. Names with a capital letter vote by passkey, and the others with a node."""
    digest = bytes.fromhex(changes.pop("digest", document["digest"]))
    vote = (approver_vote if name.istitle() else approval)(name, digest, **changes)
    document["approvals"].append(vote.to_json() | {"digest": document["digest"]})
    return document


def add_proof(document, name, group=MAIN, key="proof"):
    """Add the proof of a holder's share of `group` to that holder's approval."""
    (vote,) = (each for each in document["approvals"] if each["node_id"] == node_id(name))
    share = group.ceremony.shares[group.roster.index_of(node_id(name))]
    vote[key] = prove_vote(share, bytes.fromhex(document["digest"]), vote["reason"]).hex()
    return document


def problem(document, anchor=ANCHOR):
    return str(fault_of(document, anchor))


def notes(document, anchor=ANCHOR, **options):
    report, fault = check(document, anchor, **options)
    assert fault is None, fault
    return " ".join(report.notes)


@pytest.mark.core
def test_a_receipt_names_the_people_who_approved_and_what_it_cannot_show():
    report, fault = check(receipt("alice", "Olga"), ANCHOR)
    assert fault is None, fault
    words = "\n".join(report.receipt)
    assert "APPROVED BY: 2 of 2 holders (2 required)" in words
    assert (
        f'APPROVED OUTSIDE THE GROUP BY: 2 (2 required)\n  "Alice" ({node_id("alice")}), a Main holder\n'
        "    2023-11-14 22:13:20 UTC on their own signer node\n"
        f"  Olga ({OFFICERS[0].id}), an approver in the policy\n    2023-11-14 22:13:20 UTC with the passkey"
    ) in words
    assert "above 1 ETH\n    2 approvals for amounts above 10 ETH, and 2 from outside the group\n" in words
    assert f"{node_id('alice')}, Olga ({OFFICERS[0].id})" in dict(report.passed)["outside vote"]
    unproved, note = report.notes
    assert unproved.startswith(f"NO SHARE PROOF: the outside approvals of {node_id('alice')} are signed")
    assert f"group {GROUPS['main']}, epoch 1" in note
    assert "cannot show whether they were still Main holders" in note


def test_listed_approvers_need_no_note_about_the_main_group():
    assert notes(receipt("Olga", "Omar")) == ""


def test_a_receipt_says_which_main_holders_have_proved_their_shares():
    document = receipt("alice", "bob")
    assert "main proofs" not in dict(check(document, ANCHOR)[0].passed)
    assert f"approvals of {node_id('bob')} are signed with" in notes(add_proof(document, "alice"))
    assert "NO SHARE PROOF" not in notes(add_proof(document, "bob"))
    assert dict(check(document, ANCHOR)[0].passed)["main proofs"].startswith("2 Main holders")
    assert "is not allowed" in problem(add_proof(document, "bob", key="target_proof"))


def test_a_proof_covers_the_warnings_that_the_approval_states():
    unwarned = add_proof(receipt("bob", "alice"), "alice")["approvals"][-1]["proof"]
    document = add_vote(receipt("bob"), "alice", reason="Warned of the same payment in: " + "00" * 20)
    assert check(add_proof(document, "alice"), ANCHOR)[1] is None
    document["approvals"][-1]["proof"] = unwarned
    assert "is not a proof" in problem(document)


def test_a_proof_under_another_share_set_is_refused():
    later = dealt(card("alice"), card("dave"), card("judy", kind="service"), role="main")
    assert "is not a proof" in problem(add_proof(receipt("alice", "bob"), "alice", later))


def test_the_paying_group_may_give_share_proofs_under_its_own_set():
    paying = dealt(card("dave"), card("erin"), card("frank"))
    usual = receipt("frank", "Olga", "Omar", paying=paying)
    assert check(add_proof(usual, "frank", paying), ANCHOR)[1] is None
    other = dealt(card("frank"), card("erin"), card("dave"))
    assert "is not a proof" in problem(add_proof(usual, "frank", other))
    stricter = receipt("frank", "Olga", "Omar", paying=paying, rules=replace(POLICY, required_approvals=3))
    report, fault = check(add_proof(stricter, "frank", paying), ANCHOR)
    assert (fault, dict(report.passed)["share proofs"][:11]) == (None, "1 approvers")


def test_a_payment_below_the_tier_has_no_outside_vote():
    document = receipt(ether=5)
    assert problem(document).startswith("main_manifest: is not allowed")
    del document["main_manifest"]
    assert "OUTSIDE" not in str(check(document, ANCHOR)[0].receipt)
    assert notes(document) == ""
    assert "node_id: may not vote" in problem(add_vote(document, "Olga"))


@pytest.mark.security
@pytest.mark.parametrize(("ether", "needed"), [(50, 2), (101, 3)])
def test_too_few_outside_approvals_pass_only_as_an_open_request(ether, needed):
    document = receipt(*("alice", "Olga")[: needed - 1], ether=ether)
    summary = (
        f"outside vote: {needed - 1} of the Main holders and listed approvers approved ({needed} required)"
    )
    assert problem(document) == summary
    assert f"OPEN: {summary}" in notes(document, is_open=True)


@pytest.mark.security
@pytest.mark.parametrize(
    ("name", "changes", "expected"),
    [
        ("alice", {"time": NOW + 5}, "has voted twice"),
        ("bob", {"digest": "00" * 32}, "is not a valid signature"),
        ("bob", {"time": 1}, "is outside the request's validity period"),
        ("bob", {"decision": "withdraw"}, "outside vote: 1 of"),
        ("bob", {"decision": "reject"}, "has rejected"),
        ("mallory", {}, "is not a holder who may vote"),
        ("Olga", {"digest": "00" * 32}, "does not match this vote"),
        ("Olga", {"time": 1}, "is outside the request's validity period"),
        ("Olga", {"decision": "withdraw"}, "outside vote: 1 of"),
        ("Olga", {"decision": "reject"}, "has rejected"),
        ("Olga", {"node_id": OFFICERS[1].id}, "credential_id"),
        ("Olga", {"node_id": node_id("bob")}, "credential_id"),
        ("Mallory", {}, "may not vote"),
    ],
)
def test_one_approval_does_not_become_two(name, changes, expected):
    assert expected in problem(add_vote(receipt("alice"), name, **changes))


@pytest.mark.security
def test_a_service_signer_or_a_holder_who_signs_is_no_outside_voter():
    main = dealt(card("alice"), card("dave"), card("judy", kind="service"), role="main")
    assert "outside vote: 1 of" in problem(receipt("alice", main=main))
    assert "is not a holder who may vote" in problem(receipt("alice", "judy", main=main))
    assert "outside vote: 1 of" in problem(receipt("carol", "Olga", paying=MAIN))
    assert notes(receipt("Olga", "Omar", paying=MAIN)) == ""


@pytest.mark.security
def test_a_passkey_counts_once_and_never_if_it_is_on_a_signers_card():
    main = dealt(holder_with("alice", "Olga"), card("bob"), role="main")
    assert "outside vote: 1 of" in problem(receipt("alice", "Olga", main=main))
    assert "epoch 2" in notes(receipt("bob", "Olga", main=main))
    paying = dealt(holder_with("dave", "Olga"), card("erin"))
    assert "may not vote" in problem(receipt("bob", "Olga", paying=paying))
    assert "who may vote" in problem(receipt("bob", "alice", paying=paying, main=main))


def test_a_main_holder_needs_every_signature_that_the_card_requires():
    main = dealt(holder_with("alice", "Alice", "both"), card("bob"), role="main")
    assert "outside vote: 1 of" in problem(
        add_vote(receipt("bob", main=main), "Alice", node_id=node_id("alice"))
    )
    document = receipt("alice", "bob", main=main)
    assert "outside vote: 1 of" in problem(document)
    assert "epoch 2" in notes(add_vote(document, "Alice", node_id=node_id("alice")))


@pytest.mark.security
def test_the_main_roster_must_be_certified_for_this_key_and_vault():
    document = receipt("judy", "mallory")
    assert problem({x: y for x, y in document.items() if x != "main_manifest"}) == "main_manifest: is missing"
    invented = manifest("judy", "mallory")
    assert "is not the roster of any certificate" in problem(
        document | {"main_manifest": invented.encode().decode()}
    )
    foreign = replace(invented, vault_id=GROUPS["recovery"])
    assert "main_manifest.vault_id" in problem(document | {"main_manifest": foreign.encode().decode()})
    other_key = vault().groups[GROUPS["main"]]
    assert "is not the certificate that the trust anchor names" in problem(
        receipt("judy", "mallory", main=other_key)
    )


@pytest.mark.security
@pytest.mark.parametrize("role", ["signing", "recovery"])
def test_the_holders_of_another_group_do_not_pass_as_main_holders(role):
    document = receipt("frank", "grace", main=dealt(card("frank"), card("grace"), role=role))
    assert "which the trust anchor does not name as the Main group" in problem(document)


def test_a_role_change_before_or_after_the_payment_is_reported():
    promoted = ANCHOR | {"main_group_id": GROUPS["signing"]}
    document = receipt("frank", "grace", main=dealt(card("frank"), card("grace")))
    assert "names that group as Main" in notes(document, promoted)
    assert "names ANOTHER Main group" in notes(receipt("alice", "bob"), promoted)


@pytest.mark.parametrize(
    ("changes", "path"),
    [
        ({"approvers": []}, "approvers"),
        ({"approvers": [OFFICERS[0].to_json()] * 2}, "approvers[1]"),
        ({"approvers": [OFFICERS[0].to_json(), approver("Omar", "Olga").to_json()]}, "approvers[1]"),
        ({"approvers": [OFFICERS[0].to_json() | {"id": node_id("alice")}]}, "approvers[0].id"),
        ({"approvers": [OFFICERS[0].to_json() | {"credentials": []}]}, "approvers[0].credentials"),
        ({"spending": [tier(1).to_json() | {"outside_approvals": 0}]}, "spending[0].outside_approvals"),
    ],
)
def test_a_malformed_list_of_approvers_or_tier_is_refused(changes, path):
    with pytest.raises(Fault) as raised:
        policy_shape(POLICY.to_json() | changes, "policy")
    assert raised.value.what == f"policy.{path}"


@pytest.mark.parametrize(("outside", "needed"), [(1, 2), (3, 3), (5, 3)])
def test_a_policy_change_needs_as_many_holders_as_a_tier_needs_people(outside, needed):
    rules = replace(POLICY, export_approvals=2, spending=(tier(10, outside),))
    change = intent("PolicyChange")
    (vote,) = required_votes(json.loads(change.encode()), MAIN.roster.node_ids, rules.to_json())
    assert vote.needed == needed == required_approvals.required_votes(change, MAIN.roster, rules)[0].needed
