"""A vault with years of history: what its nodes are sent, and who can sign.

`bin/campaign years` simulates one.
"""

import cProfile
import statistics
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from foundation.audit import throttle
from signers.store.engine.encryption import parse_password
from tests.campaigns.size import scaled
from tests.tss.aging import add_history, change_policy_quickly, main_group, refresh_quickly
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.real_vaults import wants_proved_history
from tests.tss.simulation import earlier_release
from tss.models import OPEN_STATES, State, TssRequest
from vaults.services import HolderChoice
from wire.intents.sign_batch import BatchItem, SignBatch

pytestmark = pytest.mark.paired

PAYMENT = SignBatch("ed25519", "none", (BatchItem(b"pay 1"),))
PASSWORD = parse_password("a password for backups")


@pytest.fixture
def vault(db: None, template: Path, tmp_path: Path, request) -> Iterator[CoordinatorWithRealNodes]:
    """Three real nodes that hold a key, 2 of 3."""
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", proved=wants_proved_history(request))
    yield made
    made.close()


def age(coordinator: CoordinatorWithRealNodes, refreshes: int, changes: int) -> None:
    with earlier_release():
        refresh_quickly(coordinator)
        change_policy_quickly(coordinator, erase_grace=1000)
        add_history(coordinator, refreshes - 1, changes - 1)


def join(coordinator: CoordinatorWithRealNodes, name: str, **anchor: bytes) -> TssRequest:
    """Add a node that pins another node's trust anchor with these changes, and return a request naming it."""
    coordinator.join(name)
    pinned = replace(coordinator.nodes["Alice"].anchor(str(coordinator.vault.id)), **anchor)
    coordinator.nodes[name].pin_anchor(pinned, checked_how="test", pinned_by="tester")
    holders = [HolderChoice(coordinator.nodes[each].identity.node_id) for each in (*NAMES, name)]
    return coordinator.ask("Reshare", main_group(), holders=holders, threshold=2)


@dataclass(frozen=True)
class Cost:
    """The medians of several Signs: `carried` bytes of traffic, and `calls` of functions in all parties.

    Unlike a time, these do not depend on what else the machine does during a long run.
    """

    carried: float
    calls: float


def cost_of_signing(coordinator: CoordinatorWithRealNodes, times: int = 15) -> Cost:
    """Measure signing. The first Sign after a change carries the new proofs and is not counted."""
    carried, calls = [], []
    for _ in range(times + 1):
        before = _carried(coordinator)
        with cProfile.Profile() as profile:
            coordinator.succeed("Sign", batch=PAYMENT)
        carried.append(_carried(coordinator) - before)
        calls.append(sum(each.callcount for each in profile.getstats()))
    return Cost(statistics.median(carried[1:]), statistics.median(calls[1:]))


def _carried(coordinator: CoordinatorWithRealNodes) -> int:
    return sum(node.transport.carried for node in coordinator.nodes.values())


def sign(coordinator: CoordinatorWithRealNodes, *names: str) -> str:
    """Run a Sign in which only these nodes take part, and return its outcome."""
    everybody, request = coordinator.nodes, coordinator.ask("Sign", batch=PAYMENT)
    coordinator.nodes = {name: everybody[name] for name in names}
    for _ in range(12):
        coordinator.step(request)
        if request.state not in OPEN_STATES:
            break
    coordinator.nodes = everybody
    return request.state


@pytest.mark.campaign
@pytest.mark.timeout(4 * 3600)
@pytest.mark.usefixtures("unproved")
def test_signing_cost_stays_flat_and_nodes_can_join_after_2000_refreshes(
    vault: CoordinatorWithRealNodes,
) -> None:
    with connection.cursor() as cursor:
        # Who joins verifies a thousand certificates for a minute, and all of this is one transaction.
        cursor.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
    young = cost_of_signing(vault)
    age(vault, scaled(2000), scaled(500))
    # Who was always there.
    old = cost_of_signing(vault)
    for name, cost in (("new", young), ("old", old)):
        print(f"{name} vault: a Sign takes {cost.carried:.0f} bytes, {cost.calls:.0f} calls")

    vault.succeed("PolicyChange", prove_history=True)
    # Who joins now.
    assert vault.run(join(vault, "Dora")).state == State.SUCCEEDED
    assert sign(vault, "Alice", "Dora") == State.SUCCEEDED
    assert old.carried < 1.2 * young.carried
    assert old.calls < 1.05 * young.calls


def test_a_sign_reads_no_entries_and_no_erased_sets(vault: CoordinatorWithRealNodes) -> None:
    refresh_quickly(vault)
    vault.succeed("PolicyChange", policy={"erase_grace": 1000})
    # With this Sign, the nodes confirm what they have verified.
    vault.succeed("Sign", batch=PAYMENT)
    with CaptureQueriesContext(connection) as queries:
        vault.succeed("Sign", batch=PAYMENT)
    assert any("tss_tssrequest" in each["sql"] for each in queries)
    assert not any("tss_historyentry" in each["sql"] for each in queries)
    assert not any('COUNT("tss_setstatement"' in each["sql"] for each in queries)


@pytest.mark.campaign
@pytest.mark.timeout(4 * 3600)
def test_signing_cost_stays_flat_after_1000_proved_refreshes(vault: CoordinatorWithRealNodes) -> None:
    refresh_quickly(vault)
    young = cost_of_signing(vault)
    for number in range(scaled(1000) - 1):
        # Autovacuum cannot see this transaction's rows, so Postgres would keep its plans for empty tables.
        if number % 50 == 0:
            with connection.cursor() as cursor:
                cursor.execute("ANALYZE")
        refresh_quickly(vault)
    old = cost_of_signing(vault)
    for name, cost in (("1 Refresh", young), (f"{scaled(1000):,} Refreshes", old)):
        print(f"after {name}: a Sign takes {cost.carried:.0f} bytes, {cost.calls:.0f} calls")
    assert old.carried < 1.2 * young.carried
    assert old.calls < 1.05 * young.calls
