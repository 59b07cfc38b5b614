"""Real nodes see no conflict if one of them sleeps through the end of a Reshare and a policy change."""

import pytest

from tests.tss.real_vaults import SIGN, coordinator, current_main_group
from tests.tss.restore.helpers import add_nodes, only, sync
from tests.tss.simulation import SYSTEM, drive_ceremony
from tss.models import Ceremony
from tss.services.guarded_group_changes import replace_holder
from vaults.models import Holder, Vault
from vaults.services import HolderChoice

__all__ = ["coordinator"]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_node_that_wakes_up_causes_no_conflict(coordinator, is_replaced):
    ids = {name: node.identity.node_id for name, node in coordinator.nodes.items()}
    add_nodes(coordinator, "Dave")
    dave = coordinator.nodes["Dave"].identity.node_id
    reshare = coordinator.ask(
        "Reshare",
        current_main_group(coordinator),
        holders=list(map(HolderChoice, [*ids.values(), dave])),
        threshold=2,
    )
    last_round = Ceremony.objects.filter(request=reshare, round=3)
    for name in list(coordinator.nodes) * 20:
        if not last_round.exists():
            with only(coordinator, name):
                coordinator.step(reshare)
    ceremony = last_round.get()
    activated = ceremony.messages.filter(round=3).values("sender")
    sleeper = ceremony.members.exclude(index__in=activated).exclude(node=dave).first()
    with only(coordinator, *(coordinator.nodes.keys() - {sleeper.name})):
        sync(coordinator)
        last_round.update(deadline=ceremony.started_at)
        drive_ceremony(ceremony)
        if is_replaced:
            replace_holder(actor=SYSTEM, holder=Holder.objects.get(node=sleeper.node), new_tss_node_id=dave)
        change = coordinator.ask("PolicyChange", policy={"erase_grace": 3_600_000})
        for _ in range(4):
            coordinator.step(change)
        assert change.state == ("Succeeded" if is_replaced else "Approved")
    for _ in range(4):
        coordinator.step(reshare)
    assert reshare.state == ("Failed" if is_replaced else "Succeeded")
    assert not Vault.objects.get().history_conflict
    coordinator.succeed("Sign", batch=SIGN)
    assert not [line for log in coordinator.logs().values() for line in log if "contradict" in line]
