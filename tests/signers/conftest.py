"""Fixtures that provide real nodes and close them after each test."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from signers.checks.share_sets import retired_shares
from signers.checks.share_sets.erasure_rules import list_reasons_to_keep
from signers.store.store import NodeStore
from tests import fixture_cache
from tests.services.databases import temporary_database
from tests.signers.earlier_release import unsealed_nodes
from tests.signers.group_ids import colliding_group_ids
from tests.signers.vault_history import Member, VaultHistory, build_three_group_vault
from tests.signers.world import World

__all__ = ["colliding_group_ids"]


@pytest.fixture(params=["proved", pytest.param("unproved", marks=pytest.mark.unproved)])
def both_kinds() -> Iterator[None]:
    """Run the test on a proved vault, and again on an unproved vault whose ceremonies 0.7.0 has begun."""
    with unsealed_nodes(not fixture_cache.PROVED):
        yield


@pytest.fixture
def unsealed() -> Iterator[None]:
    """Let the nodes begin unproved ceremonies, as 0.7.0 did, in a test of the state that this leaves."""
    with unsealed_nodes():
        yield


@pytest.fixture
def without_backup_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    """Take out the wait for backups, which would hide whether the other reasons to keep a share work."""
    monkeypatch.setattr(
        retired_shares, "list_reasons_to_keep", lambda x: list_reasons_to_keep(replace(x, is_proved=False))
    )


@pytest.fixture
def database_url() -> Iterator[str]:
    """Yield the URL of an empty Postgres database."""
    with temporary_database() as url:
        yield url


@pytest.fixture
def make_world(tmp_path: Path) -> Iterator[Callable[..., World]]:
    worlds: list[World] = []

    def make(*names: str, **arguments: Any) -> World:
        worlds.append(World(tmp_path / f"world{len(worlds)}", names or ("a", "b", "c"), **arguments))
        return worlds[-1]

    yield make
    for world in worlds:
        world.close()


def _copy[T: (World, VaultHistory)](original: T, folder: Path) -> Iterator[T]:
    made = original.copied(folder)
    yield made
    made.close()


@pytest.fixture(scope="session")
def _world_template(tmp_path_factory: pytest.TempPathFactory) -> World:
    made = World(tmp_path_factory.mktemp("standing") / "world", ("a", "b", "c"))
    made.close()
    return made


@pytest.fixture
def world(_world_template: World, tmp_path: Path) -> Iterator[World]:
    """Yield three nodes that have pinned each other and ask their operators about every request."""
    yield from _copy(_world_template, tmp_path / "world")


@pytest.fixture(scope="session")
def _keyed_world_template(
    _world_template: World, tmp_path_factory: pytest.TempPathFactory
) -> Callable[[bool, bool], World]:
    """Return a cached factory for the template of `keyed`. Its arguments only keep the templates apart."""

    @cache
    def make(paired: bool, proved: bool) -> World:
        made = _world_template.copied(tmp_path_factory.mktemp("standing") / "keyed")
        made.keygen()
        for node in made.nodes.values():
            node.signing.pairwise_setup.finish_one()
        made.close()
        return made

    return make


@pytest.fixture
def keyed(_keyed_world_template: Callable[[bool, bool], World], tmp_path: Path) -> Iterator[World]:
    """Yield three nodes that hold a 2-of-3 key."""
    yield from _copy(_keyed_world_template(fixture_cache.PAIRED, fixture_cache.PROVED), tmp_path / "keyed")


@pytest.fixture(scope="session")
def _vault_template(tmp_path_factory: pytest.TempPathFactory) -> Callable[[bool, bool], VaultHistory]:
    """Return a cached factory for the template of `vault`, whose three ceremonies take far longer than a
    copy.
    """

    @cache
    def make(paired: bool, proved: bool) -> VaultHistory:
        made = build_three_group_vault(tmp_path_factory.mktemp("standing") / "vault")
        made.close()
        return made

    return make


@pytest.fixture
def vault(_vault_template: Callable[[bool, bool], VaultHistory], tmp_path: Path) -> Iterator[VaultHistory]:
    """Yield a vault with three groups and two more nodes that have its anchor.

    See `build_three_group_vault`.
    """
    yield from _copy(_vault_template(fixture_cache.PAIRED, fixture_cache.PROVED), tmp_path / "vault")


@pytest.fixture(scope="session")
def _lone_template(tmp_path_factory: pytest.TempPathFactory) -> VaultHistory:
    made = VaultHistory(tmp_path_factory.mktemp("standing") / "lone", "a")
    made.close()
    return made


@pytest.fixture
def lone(_lone_template: VaultHistory, tmp_path: Path) -> Iterator[Member]:
    """Yield a node that knows no vault and no other node."""
    for made in _copy(_lone_template, tmp_path / "lone"):
        yield made.members["a"]


@pytest.fixture
def store(lone: Member) -> NodeStore:
    """Return the store of `lone`."""
    return lone.store
