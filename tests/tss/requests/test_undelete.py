"""A deleted group that is put back works on real nodes, whatever has happened while it was gone."""

import pytest

from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group
from tests.tss.request_helpers import create_member
from tests.tss.restore.helpers import (
    add_nodes,
    change_policy,
    deal_group,
    reshare,
    run_with_consent,
    succeed_with_consent,
    sync,
)
from tests.tss.simulation import SYSTEM
from tss.services.guarded_group_changes import delete_group, undelete_group
from tss.services.node_retirement import retire_node
from vaults import policies
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, Node, Vault

BOARD = ("Dora", "Erin")


def _delete_a_recovery_group(site):
    add_nodes(site, *BOARD, "Finn", "Gina")
    deal_group(site, *BOARD, type="RecoveryGroup")
    delete_group(actor=SYSTEM, group=Group.objects.get(type="RecoveryGroup"))


def _open(template, tmp_path, proved):
    made = CoordinatorWithRealNodes.keyed(
        template, tmp_path / "nodes", _delete_a_recovery_group, proved=proved
    )
    made.admin = Actor.of_member(create_member(made, "ada", "admin"))
    made.board = Group.objects.get(type="RecoveryGroup")
    yield made
    made.close()


@pytest.fixture
def site(db, template, tmp_path):
    yield from _open(template, tmp_path, proved=True)


@pytest.fixture
def old_site(db, template, tmp_path):
    yield from _open(template, tmp_path, proved=False)


def ask_recovery(site):
    """Lose all Main nodes, put the group back, and ask it for a new Main group."""
    for holder in current_main_group(site).holders.all():
        site.nodes.pop(holder.node.name).store.close()
    target = site.group("Finn", "Gina")
    with pytest.raises(ServiceError):
        site.ask("Recovery", target, source_group_id=str(site.board.pk))
    undelete_group(actor=site.admin, group=site.board)
    return site.ask("Recovery", target, source_group_id=str(site.board.pk))


def retire_its_nodes(site):
    for node in Node.objects.filter(name__in=BOARD):
        retire_node(actor=SYSTEM, node=node)


def promote_another_group(site):
    add_nodes(site, "Hugo", "Iris")
    succeed_with_consent(
        site, "RoleChange", deal_group(site, "Hugo", "Iris").target_group, original_main="retired"
    )


MEANWHILE = {
    "nothing": lambda site: None,
    "policy": lambda site: change_policy(site, 2000),
    "reshare": lambda site: reshare(site, "Alice", "Bob"),
    "retired nodes": retire_its_nodes,
    "another Main group": promote_another_group,
}


@pytest.mark.security
@pytest.mark.parametrize("change", MEANWHILE)
def test_a_recovery_succeeds_from_a_group_that_was_put_back(site, change):
    offline = {name: site.nodes.pop(name) for name in BOARD}
    MEANWHILE[change](site)
    site.nodes |= offline
    request = run_with_consent(site, ask_recovery(site))
    assert current_main_group(site) == request.target_group


@pytest.mark.released
@pytest.mark.unproved
def test_a_group_that_the_switch_to_a_proved_history_omitted_needs_its_holders_acceptance(old_site):
    succeed_with_consent(old_site, "PolicyChange", prove_history=True)
    request = ask_recovery(old_site)
    sync(old_site)
    assert set(request.refusals.values_list("node__name", "code")) == {(x, "disputed_source") for x in BOARD}
    for name in BOARD:
        old_site.nodes[name].accept_change(request.digest)
    assert run_with_consent(old_site, request).target_group == current_main_group(old_site)


def erase(site):
    creators = policies.current_policy(Vault.objects.get()).to_json()["creators"]
    site.succeed("PolicyChange", policy={"creators": creators | {"Erase": ["admin", "robot"]}})
    return succeed_with_consent(site, "Erase", site.board).target_group


def recover(site):
    main = current_main_group(site)
    run_with_consent(site, ask_recovery(site))
    return main


def demote(site):
    main = current_main_group(site)
    promote_another_group(site)
    return main


def delete_new(site):
    return delete_group(actor=SYSTEM, group=site.group("Finn", "Gina", type="SigningGroup"))


@pytest.mark.security
@pytest.mark.parametrize("end", [erase, recover, demote, delete_new])
def test_a_group_that_has_ended_or_never_had_shares_cannot_be_put_back(site, end):
    group = end(site)
    with pytest.raises(ServiceError, match="cannot be put back"):
        undelete_group(actor=site.admin, group=group)
    assert Group.objects.get(pk=group.pk).retired_at
