"""Fixtures for the tests of requests and ceremonies."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from foundation.audit import throttle
from foundation.runtime import pubsub
from tests.fixture_cache import cached_setup
from tests.tss.push_network import PushNetwork, text_batch
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import wants_proved_history
from tests.tss.simulation import SimulatedCoordinator
from tests.vaults.conftest import documented_parameters, other_tenant, service_node, tenant
from vaults.models import Group

__all__ = ["documented_parameters", "other_tenant", "service_node", "tenant"]


@pytest.fixture(autouse=True)
def _reset_throttle() -> None:
    """Reset audit throttling, which is per process and would outlive a test."""
    throttle.reset()


@pytest.fixture
def coordinator(db: None, request: pytest.FixtureRequest) -> SimulatedCoordinator:
    """A coordinator with a 2-of-3 group."""
    return coordinator_for(request)


def coordinator_for(request: pytest.FixtureRequest) -> SimulatedCoordinator:
    """Return a cached coordinator that already has the key and groups of the test's other fixtures."""
    groups = [name for name in _SHARED if name in request.fixturenames]
    proved = wants_proved_history(request)
    if groups:
        return cached_setup(_with_groups, proved, *groups)
    if "keyed" in request.fixturenames:
        return cached_setup(SimulatedCoordinator.with_key, 3, 2, proved)
    return cached_setup(SimulatedCoordinator.make)


@pytest.fixture
def unproved() -> None:
    """Give the coordinator with a key a vault whose history is not proved."""


def _with_groups(proved: bool, *names: str) -> SimulatedCoordinator:
    coordinator = cached_setup(SimulatedCoordinator.with_key, 3, 2, proved)
    for name in names:
        type, joining, holder = _SHARED[name]
        group = coordinator.new_group(
            type=type, signers=[*coordinator.join(*joining), coordinator.signers[holder]]
        )
        coordinator.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    return coordinator


# For each fixture: the group's type, the holders who join for it, and the Main group's holder who is in it.
_SHARED = {
    "recovery_group": ("RecoveryGroup", ("Erin", "Frida"), 2),
    "signing_group": ("SigningGroup", ("Dora",), 0),
}


@pytest.fixture
def keyed(coordinator: SimulatedCoordinator) -> SimulatedCoordinator:
    """A coordinator whose 2-of-3 group has generated its key."""
    return coordinator


@pytest.fixture
def recovery_group(keyed: SimulatedCoordinator) -> Group:
    """2 of 3: Erin, Frida and Holder C of the Main group, with shares."""
    return Group.objects.get(type="RecoveryGroup")


@pytest.fixture
def signing_group(keyed: SimulatedCoordinator) -> Group:
    """2 of 2: Dora and Holder A of the Main group, with shares."""
    return Group.objects.get(type="SigningGroup")


@pytest.fixture
def push_network(
    db: None, template: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[PushNetwork]:
    """The pushed events of a coordinator whose real nodes are up to date and no longer poll."""
    coordinator = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    # This signature cannot be a cached step, because the tests need nodes that have their share in memory.
    coordinator.succeed("Sign", batch=text_batch("first"))
    post = PushNetwork(coordinator)
    monkeypatch.setattr(pubsub, "publish", post.take)
    yield post
    coordinator.close()
