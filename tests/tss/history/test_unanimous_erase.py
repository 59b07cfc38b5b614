"""The coordinator builds only an Erase that real nodes accept, if necessary one that all must approve."""

import pytest

from foundation.audit import throttle
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group
from tests.tss.request_helpers import create_member
from tests.tss.restore.helpers import (
    add_nodes,
    change_policy,
    deal_group,
    only,
    run_with_consent,
    succeed_with_consent,
    sync,
)
from tests.tss.simulation import SYSTEM
from tss.documents import parse_intent
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, Node
from wire.intents.intent import EXPORT, REQUEST_TYPES

MAIN = ("Alice", "Bob", "Dave")


def promote(site):
    add_nodes(site, "Dave")
    creators = {each: ["admin", "robot"] for each in REQUEST_TYPES if each != EXPORT}
    succeed_with_consent(site, "PolicyChange", policy={"creators": creators, "erase_grace": 0})
    succeed_with_consent(site, "RoleChange", deal_group(site, *MAIN).target_group, original_main="retired")


@pytest.fixture
def site(db, template, tmp_path):
    """Return a vault whose Main group has just been promoted. Carol is only in the former Main group."""
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", promote)
    yield made
    made.close()


def former_main():
    return Group.objects.earliest("created_at")


def approvals_of(request):
    return parse_intent(request.intent).history.approvals


def keepers(site):
    return [name for name in NAMES if site.nodes[name].store.shares.epoch_of(str(former_main().pk))]


def test_after_a_promotion_every_main_holder_approves(site):
    Node.objects.filter(name="Dave").update(owner=(member := create_member(site, "dave", "admin")))
    request = site.ask("Erase", former_main(), actor=Actor.of_member(member))
    assert approvals_of(request) == 3
    with only(site, *MAIN):
        run_with_consent(site, request)
    sync(site)
    assert keepers(site) == []


def test_after_a_refresh_the_usual_quorum_convinces_a_node_that_slept(site):
    with only(site, *MAIN):
        site.succeed("Refresh", current_main_group(site))
        request = site.ask("Erase", former_main())
        assert approvals_of(request) == 0
        run_with_consent(site, request)
    sync(site)
    assert keepers(site) == []
    assert not any("was refused" in each for each in site.logs()["Carol"])


@pytest.mark.security
def test_a_refresh_is_demanded_if_a_unanimous_vote_is_impossible(site):
    def assert_refused(reason):
        with pytest.raises(ServiceError, match=f"Run a Refresh.*{reason}") as caught:
            site.ask("Erase", former_main())
        assert caught.value.code == 2029

    current_main_group(site).holders.filter(name="Dave").update(replaced_elsewhere=True)
    assert_refused("Dave is being replaced")


def test_a_recovery_that_anybody_approved_needs_a_policy_change_first(site):
    add_nodes(site, "Erin")
    spare = deal_group(site, "Carol", "Erin", type="RecoveryGroup").target_group
    early = site.ask("Erase", spare)
    assert find_unsatisfiable_reason(early) == ""
    cancel_request(actor=SYSTEM, request=early)
    recovery = site.ask("Recovery", site.group("Carol", "Erin"), source_group_id=str(spare.pk))
    sync(site, "Erin")
    if not recovery.approvals.exists():
        site.nodes["Erin"].approve(site.nodes["Erin"].store.requests.get(recovery.digest))
        sync(site, "Erin")
    cancel_request(actor=SYSTEM, request=recovery)
    assert recovery.pk in find_unsatisfiable_reason(early)
    recovery.approvals.update(decision="withdraw")
    with pytest.raises(ServiceError, match=f"{recovery.pk}.*any PolicyChange"):
        site.ask("Erase", spare)
    site.succeed("Refresh", current_main_group(site))
    change_policy(site, 1000)
    request = site.ask("Erase", spare)
    assert approvals_of(request) == 3
    run_with_consent(site, request)
    sync(site)
    assert not site.nodes["Erin"].store.shares.epoch_of(str(spare.pk))
