"""The ids of the tests' groups. Nodes accept only an id that is derived from the group's holders (R36)."""

from collections.abc import Container
from dataclasses import replace
from hashlib import sha512
from itertools import count

import pytest

from signers.checks.share_sets import source_and_target
from signers.store.identity import NodeIdentity
from wire.holders.manifest import Manifest, derive_group_id


def fixed_identity(name: str) -> NodeIdentity:
    """Return the same identity for a name in every run, so that the ids of its groups can be constants."""
    return NodeIdentity(sha512(name.encode()).digest())


def fixed_group_id(vault_id: str, names: str, role: str) -> str:
    """Return the id of the first group of these nodes, which must have their `fixed_identity`."""
    return derive_group_id(vault_id, role, (fixed_identity(name).node_id for name in names), "000")


def with_derived_id(first: Manifest, taken: Container[str]) -> Manifest:
    """Give a new group's roster the first of its possible ids that is not taken."""
    ids = (derive_group_id(first.vault_id, first.role, first.node_ids, f"{salt:03x}") for salt in count())
    return replace(first, group_id=next(each for each in ids if each not in taken))


@pytest.fixture
def colliding_group_ids(monkeypatch):
    """Let nodes accept any id for a new group, as if the attacker could find collisions of the hash.

    The rules of a vault's history must also hold when two groups have one id, which older releases allowed.
    """
    for check in ("has_derived_id", "is_bound_group_id"):
        monkeypatch.setattr(source_and_target, check, lambda *arguments: True)
