"""Nodes of the previous release give no share proofs, and cannot parse them in statements (R43)."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from tests.signers.world import DEMO_POLICY
from tests.tss.paying_servers import change, node_id, write_rules
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.simulation import reload_request
from tests.verifier.documents import check
from tss.reports.verification_documents import build_receipt
from tss.share_proofs import fit_to_node
from wire.intents.sign_batch import BatchItem, SignBatch


@pytest.mark.parametrize(("software", "fields"), [("0.8.0", {"v"}), ("0.9.0", {"v", "proof"})])
def test_a_node_gets_a_statements_proof_only_if_it_can_parse_it(software, fields):
    (relayed,) = fit_to_node(SimpleNamespace(software=software), [{"v": 1, "proof": "00"}])
    assert {*relayed} == fields


@pytest.mark.security
@pytest.mark.parametrize("old", ["", "Carol"])
def test_a_node_that_gives_no_proof_signs_so_that_its_approval_counts(db, template, tmp_path, old):
    team = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    change(team, "PolicyChange", policy={"required_approvals": 3})
    write_rules(team, DEMO_POLICY, *NAMES)
    if old:
        stored = team.nodes[old].store.requests
        add = stored.add_decision
        stored.add_decision = lambda decision, origin: add(replace(decision, proof=b""), origin)
    request = team.succeed("Sign", batch=SignBatch("ed25519", "none", (BatchItem(b"Invoice 17"),)))
    (ceremony,) = reload_request(request).ceremonies.all()
    assert (node_id(team, "Carol") in ceremony.dealers) == bool(old)
    anchor = team.nodes["Alice"].anchor(str(team.vault.pk)).to_json()
    report, fault = check(build_receipt(reload_request(request)), anchor)
    assert (fault, dict(report.passed)["share proofs"][:11]) == (None, f"{3 - bool(old)} approvers")
    team.close()
