"""The approval of a replaced node stops counting, in the right requests and only while it is replaced."""

import uuid

import pytest

from tests.tss.history.sides import BATCH
from tests.tss.simulation import SYSTEM, reload_request
from tss.ceremonies import startup
from tss.models import Refusal, State
from tss.requests.expiry import recheck_requests
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.services.guarded_group_changes import replace_holder
from vaults.models import HolderStatus, Vault


def replace_first_holder(keyed):
    """Name a replacement for the first holder, and return the id of the replaced node."""
    (new,), holder = keyed.join("Gina"), keyed.group.holders.get(index=1)
    replace_holder(actor=SYSTEM, holder=holder, new_tss_node_id=new.node_id)
    return holder.node_id


def undo_replacement(keyed):
    keyed.group.holders.update(status=HolderStatus.VALID, replacement=None)
    recheck_requests(keyed.vault)


@pytest.mark.security
def test_an_approved_request_awaits_approval_again_while_an_approver_is_replaced(keyed, monkeypatch):
    monkeypatch.setattr(startup, "start_approved", lambda _: None)  # The start is left to a worker.
    request = keyed.approved(type="Sign", batch=BATCH)
    assert request.state == State.APPROVED
    replace_first_holder(keyed)
    assert reload_request(request).state == State.AWAITING_APPROVAL
    undo_replacement(keyed)
    assert reload_request(request).state == State.APPROVED


def test_after_an_undone_replacement_a_node_stays_excluded_only_where_it_could_not_sign(keyed):
    refused, other = (keyed.request(type="Sign", batch=BATCH) for _ in range(2))
    node_id = replace_first_holder(keyed)
    Refusal.objects.create(request=refused, node_id=node_id, code=REFRESH_NEEDED)
    undo_replacement(keyed)
    assert [reload_request(each).excluded_nodes for each in (refused, other)] == [node_id, ""]


def test_a_change_in_another_vault_does_not_give_a_replaced_node_its_vote_back(keyed):
    request = keyed.request(type="Sign", batch=BATCH)
    node_id = replace_first_holder(keyed)
    recheck_requests(Vault.objects.create(id=uuid.uuid4(), organisation=keyed.vault.organisation))
    assert reload_request(request).excluded_nodes == node_id
