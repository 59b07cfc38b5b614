"""Fixtures that provide real nodes and close them after each test."""

from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Any, TypeVar

import pytest

from tests import fixture_cache
from tests.services.databases import own_database
from tests.signers.vault_history import Lineage, standing_vault
from tests.signers.world import World

T = TypeVar("T", World, Lineage)


@pytest.fixture
def database_url() -> Iterator[str]:
    """Yield the URL of an empty Postgres database."""
    with own_database() as url:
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


def _copy(original: T, folder: Path) -> Iterator[T]:
    made = original.copied(folder)
    yield made
    made.close()


@pytest.fixture(scope="session")
def _standing_world(tmp_path_factory: pytest.TempPathFactory) -> World:
    made = World(tmp_path_factory.mktemp("standing") / "world", ("a", "b", "c"))
    made.close()
    return made


@pytest.fixture
def world(_standing_world: World, tmp_path: Path) -> Iterator[World]:
    """Yield three nodes that have pinned each other and ask their operators about every request."""
    yield from _copy(_standing_world, tmp_path / "world")


@pytest.fixture(scope="session")
def _keyed(_standing_world: World, tmp_path_factory: pytest.TempPathFactory) -> Callable[[bool], World]:
    """Return a cached factory for the template of `keyed`. Its argument says whether the key can sign
    ECDSA.
    """

    @cache
    def make(paired: bool) -> World:
        made = _standing_world.copied(tmp_path_factory.mktemp("standing") / "keyed")
        made.keygen()
        made.close()
        return made

    return make


@pytest.fixture
def keyed(_keyed: Callable[[bool], World], tmp_path: Path) -> Iterator[World]:
    """Yield three nodes that hold a 2-of-3 key."""
    yield from _copy(_keyed(fixture_cache.PAIRED), tmp_path / "keyed")


@pytest.fixture(scope="session")
def _vault(tmp_path_factory: pytest.TempPathFactory) -> Callable[[bool], Lineage]:
    """Return a cached factory for the template of `vault`, whose three ceremonies take far longer than a
    copy.
    """

    @cache
    def make(paired: bool) -> Lineage:
        made = standing_vault(tmp_path_factory.mktemp("standing") / "vault")
        made.close()
        return made

    return make


@pytest.fixture
def vault(_vault: Callable[[bool], Lineage], tmp_path: Path) -> Iterator[Lineage]:
    """Yield a vault with three groups and two more nodes that have its anchor. See `standing_vault`."""
    yield from _copy(_vault(fixture_cache.PAIRED), tmp_path / "vault")
