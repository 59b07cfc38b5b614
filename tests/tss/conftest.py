"""Fixtures for the tests of requests and ceremonies."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.audit import throttle
from quorate.runtime import pubsub
from tests.fixture_cache import standing
from tests.tss.push_network import Post, batch
from tests.tss.real_nodes import RealSite
from tests.tss.simulation import Site
from tests.vaults.conftest import documented_parameters, other, service_node, tenant
from vaults.models import Group

__all__ = ["documented_parameters", "other", "service_node", "tenant"]


@pytest.fixture(autouse=True)
def _no_rationing() -> None:
    """Reset audit throttling, which is per process and would outlive a test."""
    throttle.forget()


@pytest.fixture
def site(db: None, request: pytest.FixtureRequest) -> Site:
    """A coordinator with a 2-of-3 group."""
    return site_for(request)


def site_for(request: pytest.FixtureRequest) -> Site:
    """Return a cached coordinator that already has the key and groups of the test's other fixtures."""
    groups = [name for name in _SHARED if name in request.fixturenames]
    if groups:
        return standing(_with_groups, *groups)
    return standing(Site.with_key if "keyed" in request.fixturenames else Site.make)


def _with_groups(*names: str) -> Site:
    site = Site.with_key()
    for name in names:
        type, joining, holder = _SHARED[name]
        group = site.new_group(type=type, signers=[*site.join(*joining), site.signers[holder]])
        site.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(site.group.id))
    return site


# For each fixture: the group's type, the holders who join for it, and the Main group's holder who is in it.
_SHARED = {
    "recovery_group": ("RecoveryGroup", ("Erin", "Frida"), 2),
    "signing_group": ("SigningGroup", ("Dora",), 0),
}


@pytest.fixture
def keyed(site: Site) -> Site:
    """A coordinator whose 2-of-3 group has generated its key."""
    return site


@pytest.fixture
def recovery_group(keyed: Site) -> Group:
    """2 of 3: Erin, Frida and Holder C of the Main group, with shares."""
    return Group.objects.get(type="RecoveryGroup")


@pytest.fixture
def signing_group(keyed: Site) -> Group:
    """2 of 2: Dora and Holder A of the Main group, with shares."""
    return Group.objects.get(type="SigningGroup")


@pytest.fixture
def post(db: None, template: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Post]:
    """The pushed events of a coordinator whose real nodes are up to date and no longer poll."""
    site = RealSite.keyed(template, tmp_path / "nodes")
    site.succeed("Sign", batch=batch("first"))
    post = Post(site)
    monkeypatch.setattr(pubsub, "send", post.take)
    yield post
    site.close()
