"""Who may decide the switch of an unproved vault (R40)."""

import json

import pytest
from django.contrib.auth.models import User

from quorate.dashboard.models import LetterKind
from quorate.emails import alert_emails
from tests.tss.history.sides import report_version, tip_of
from tests.tss.request_helpers import anchor_of, apply_change, intent, overwrite_policy, request_error
from tests.tss.simulation import SYSTEM
from tests.verifier.documents import check
from tss import services
from tss.models import ReportedSet, TssRequest
from tss.reports.verification_documents import build_intent_documents
from vaults.models import Node
from vaults.policies import current_policy
from vaults.services import add_member

pytestmark = [pytest.mark.usefixtures("unproved"), pytest.mark.security]
SWITCH = {"type": "PolicyChange", "prove_history": True}


def assert_verifies(request):
    anchor = json.loads(anchor_of(TssRequest.objects.get(type="KeyGen")))
    assert request.state == "Succeeded"
    assert check(build_intent_documents(request), anchor)[1] is None


def test_a_lost_node_does_not_block_a_switch_that_keeps_the_policy(keyed):
    overwrite_policy(keyed, spending=[{"above": {"ETH": "5"}, "approvals": 3}])
    changing = keyed.request(**SWITCH, policy={"erase_grace": 1000})
    assert changing.approvals_needed == 3
    services.cancel_request(actor=keyed.actor, request=changing)
    report_version("0.7.0", keyed.signers[2])
    request = apply_change(keyed, **SWITCH)
    assert request.approvals.count() == 2
    assert tip_of(keyed) == request.digest
    assert_verifies(request)


@pytest.mark.parametrize(("approvals", "count"), [(2, 0), (3, 1)])
def test_holders_without_their_share_give_only_the_approvals_beyond_the_threshold(keyed, approvals, count):
    overwrite_policy(keyed, required_approvals=approvals)
    for each in keyed.signers[1:]:
        ReportedSet.objects.update_or_create(group=keyed.group, node=each.row, defaults={"epoch": 0})
    request = apply_change(keyed, **SWITCH)
    assert len(intent(request).history.repairs) == count
    assert_verifies(request)


def test_a_policy_that_can_never_change_allows_only_a_switch_that_keeps_it(keyed):
    creators = {
        type: [*who] for type, who in current_policy(keyed.vault).creators.items() if type != "PolicyChange"
    }
    overwrite_policy(keyed, creators=creators)
    assert request_error(keyed, **SWITCH, policy={"erase_grace": 1000}).code == 2025
    assert_verifies(apply_change(keyed, **SWITCH))


def test_a_recovery_group_decides_only_a_switch_that_keeps_the_policy(keyed, recovery_group, signing_group):
    by_recovery = SWITCH | {"source_group_id": str(recovery_group.pk)}
    assert request_error(keyed, **by_recovery, policy={"erase_grace": 1000}).field == "policy"
    assert request_error(keyed, **SWITCH, source_group_id=str(signing_group.pk)).code == 2006
    request = services.cancel_request(actor=keyed.actor, request=keyed.request(**by_recovery))
    again = services.resubmit_request(actor=keyed.actor, request=request)
    assert (again.source_group, again.target_group) == (recovery_group, keyed.group)
    told = again.voters.filter(source=False).values_list("node", flat=True)
    assert {*told} == {each.node_id for each in keyed.signers[:2]}
    services.cancel_request(actor=keyed.actor, request=again)
    assert_verifies(apply_change(keyed, **by_recovery))


def test_a_main_holder_gets_an_email_about_a_recovery_groups_switch(keyed, recovery_group):
    user = User.objects.create(username="alice", email="alice@example.com")
    owner = add_member(
        actor=SYSTEM, organisation=keyed.organisation, user=user, role="approver", name="Alice"
    )
    Node.objects.filter(pk=keyed.signers[0].node_id).update(owner=owner)
    request = keyed.request(**SWITCH, source_group_id=str(recovery_group.pk))
    assert alert_emails.list_due(LetterKind.NOTICE) == {(request.pk, owner.pk)}


def test_a_recovery_groups_switch_needs_the_right_to_request_a_recovery(keyed, recovery_group):
    overwrite_policy(keyed, creators={"PolicyChange": ["robot"], "Recovery": ["admin"]})
    assert request_error(keyed, **SWITCH, source_group_id=str(recovery_group.pk)).code == 2025
