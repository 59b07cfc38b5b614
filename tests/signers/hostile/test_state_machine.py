"""Tests of a generated hostile coordinator: it must obtain no signature share that the model forbids.

`bin/test` runs a short search with a fixed seed. `bin/hostile-coordinator` runs the long search, and shows
that the search finds each of four faults when its fix is removed.
"""

import logging
import os
import secrets
from collections import Counter
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from signers.checks import former_main_group, pending_restrictions
from signers.checks.spending_limits import SpendingLimits
from signers.store.anchors import AnchorStore
from signers.store.request_ids import RequestIdBindings
from tests.signers.hostile.machine import HostileCoordinator, standing_world
from tests.signers.hostile.model import Violation
from tests.signers.world import World

pytestmark = [pytest.mark.slow, pytest.mark.paired]

EXAMPLES = int(os.environ.get("QUORATE_HOSTILE_EXAMPLES", "1000"))
SEED = int(os.environ.get("QUORATE_HOSTILE_SEED") or secrets.randbits(32))
# For each fix: the attributes that take it out, and the violation that has to follow.
FIXES = {
    "pending changes": (
        [(pending_restrictions, "find_restricting_changes", lambda store, intent: [])],
        "pending_change",
    ),
    "closed requests": ([(RequestIdBindings, "final_state", lambda self, digest: "")], "closed"),
    "retired Main": (
        [
            (AnchorStore, "retire_group", lambda *arguments: None),
            (former_main_group, "check_kept_for_signing", lambda *arguments: None),
        ],
        "retired",
    ),
    "fee limit": ([(SpendingLimits, "allows_fee", lambda self, fee: True)], "fee"),
}


@pytest.fixture
def template_world(tmp_path) -> Iterator[World]:
    # Thousands of refusals would fill the captured log.
    logging.disable(logging.WARNING)
    yield standing_world(tmp_path / "standing")
    logging.disable(logging.NOTSET)


def search(
    standing: World, counts: Counter[str], examples: int, seed_value: int, *, shrink: bool = True
) -> None:
    options = settings(
        max_examples=examples,
        stateful_step_count=12,
        database=None,
        deadline=None,
        report_multiple_bugs=False,
        phases=[Phase.generate, *([Phase.shrink] if shrink else [])],
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(
        seed(seed_value)(lambda: HostileCoordinator(standing, counts)), settings=options
    )


def test_a_short_search_finds_no_violation(template_world: World) -> None:
    counts = Counter[str]()
    search(template_world, counts, 25, 32, shrink=False)
    assert counts["signature shares"]
    assert counts["changes applied"]


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_a_long_search_finds_no_violation(template_world: World) -> None:
    counts = Counter[str]()
    try:
        search(template_world, counts, EXAMPLES, SEED)
    finally:
        print(f"\nseed {SEED}: {dict(counts)}")


@pytest.mark.campaign
@pytest.mark.timeout(0)
@pytest.mark.parametrize("fix", FIXES)
def test_the_search_finds_the_fault_when_its_fix_is_taken_out(
    template_world: World, monkeypatch, fix: str
) -> None:
    counts, (patches, kind) = Counter[str](), FIXES[fix]
    for patched in patches:
        monkeypatch.setattr(*patched)
    with pytest.raises(Violation) as caught:
        search(template_world, counts, 2000, SEED, shrink=False)
    # Hypothesis runs the failing example a second time.
    print(f"\nseed {SEED}, without {fix}: {caught.value.kind} in example {counts['examples'] - 1}")
    assert caught.value.kind == kind
