"""Nodes of the previous release give no share proofs, and cannot parse them in statements (R43)."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from tests.signers.world import DEMO_POLICY
from tests.tss.paying_servers import change, node_id, write_rules
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group
from tests.tss.request_helpers import active_set_hash, apply_change
from tests.tss.simulation import SYSTEM, reload_request
from tests.tss.voting.refused_decisions import decision_refusal
from tests.verifier.documents import check
from tss.approval_cache import cache_approvals, get_approvals
from tss.models import Approval, Decision, SignedBy
from tss.reports.advice import advise_on_failure
from tss.reports.verification_documents import build_intent_documents, build_receipt
from tss.services import retry_request
from tss.share_proofs import fit_to_node
from tss.vote_tally import list_unproved
from wire.history.proofs import prove_vote
from wire.intents.sign_batch import BatchItem, SignBatch

BATCH = SignBatch("ed25519", "none", (BatchItem(b"Invoice 17"),))


def give_no_proofs(node):
    stored = node.store.requests
    add = stored.add_decision
    stored.add_decision = lambda decision, origin: add(replace(decision, proof=b""), origin)


@pytest.mark.parametrize(("software", "fields"), [("0.8.0", {"v"}), ("0.9.0", {"v", "proof"})])
def test_a_node_gets_a_statements_proof_only_if_it_can_parse_it(software, fields):
    (relayed,) = fit_to_node(SimpleNamespace(software=software), [{"v": 1, "proof": "00"}])
    assert {*relayed} == fields


def test_a_malformed_statement_is_relayed_to_an_older_node_as_it_is():
    assert fit_to_node(SimpleNamespace(software="0.8.0"), ["text"]) == ["text"]


def prove(keyed, signer, request):
    return prove_vote(signer.shares[active_set_hash(keyed.group)], bytes.fromhex(request.digest))


def test_an_approval_is_unproved_only_if_a_sign_request_needs_more_approvals_than_signers(keyed):
    a, b, c = keyed.signers
    a.decide(request := keyed.request(type="Sign", batch=BATCH))
    assert not list_unproved(reload_request(request))
    assert decision_refusal(b, b.decision(request, proof=prove(keyed, a, request))) == "bad_share_proof"
    apply_change(keyed, type="PolicyChange", policy={"required_approvals": 3})
    a.decide(request := keyed.request(type="Sign", batch=BATCH))
    b.decide(request, proof=prove(keyed, b, request))
    c.decide(request, "reject")
    request = reload_request(request)
    outside = Approval(node_id="outside", kind=SignedBy.NODE, decision=Decision.APPROVE, signed={})
    cache_approvals(request, [*get_approvals(request), outside])
    assert list_unproved(request) == {a.node_id}
    refresh = keyed.request(type="Refresh")
    assert decision_refusal(b, b.decision(refresh, proof=prove(keyed, b, refresh))) == "bad_share_proof"
    a.decide(refresh)
    assert not list_unproved(reload_request(refresh))


@pytest.mark.security
@pytest.mark.parametrize("old", ["", "Carol"])
def test_a_node_that_gives_no_proof_signs_so_that_its_approval_counts(db, template, tmp_path, old):
    team = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    change(team, "PolicyChange", policy={"required_approvals": 3})
    write_rules(team, DEMO_POLICY, *NAMES)
    if old:
        give_no_proofs(team.nodes[old])
    request = team.succeed("Sign", batch=BATCH)
    (ceremony,) = reload_request(request).ceremonies.all()
    assert (node_id(team, "Carol") in ceremony.dealers) == bool(old)
    anchor = team.nodes["Alice"].anchor(str(team.vault.pk)).to_json()
    report, fault = check(build_receipt(reload_request(request)), anchor)
    assert (fault, dict(report.passed)["share proofs"][:11]) == (None, f"{3 - bool(old)} approvers")
    team.close()


@pytest.mark.security
@pytest.mark.parametrize("lost", ["", "Alice"])
def test_a_holder_without_a_share_approves_a_dealing_once_the_dealers_accept_it(db, template, tmp_path, lost):
    team = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    change(team, "PolicyChange", policy={"required_approvals": 3})
    write_rules(team, DEMO_POLICY, *NAMES)
    if lost:
        give_no_proofs(team.nodes[lost])
    signing, main = team.group("Alice", "Bob", type="SigningGroup"), current_main_group(team)
    request = team.run(team.ask("KeyGenFromKeyGroup", signing, source_group_id=str(main.pk)))
    while lost and request.state == "Failed":
        assert "changes accept" in str(advise_on_failure(request, ()))
        for name in ("Bob", "Carol"):
            team.nodes[name].accept_change(request.digest)
        request = team.run(retry_request(actor=SYSTEM, request=request))
    request = reload_request(request)
    assert (request.state, request.attempt > 1) == ("Succeeded", bool(lost))
    assert {node_id(team, "Alice") in each.dealers for each in request.ceremonies.all()} == {not lost}
    anchor = team.nodes["Alice"].anchor(str(team.vault.pk)).to_json()
    report, fault = check(build_intent_documents(request), anchor)
    assert (fault, dict(report.passed)["share proofs"][:11]) == (None, f"{3 - bool(lost)} approvers")
    team.close()
