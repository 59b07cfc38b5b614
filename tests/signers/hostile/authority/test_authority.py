"""Tests of a generated attacker on a vault's history: it must not take over, erase or stop the vault.

`bin/test --all` runs a short search with a fixed seed, and takes one rule out. `bin/campaign
hostile-coordinator` runs the long search, and takes each rule out.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import cache, partial

import pytest

from tests.signers.hostile.authority import steps
from tests.signers.hostile.authority.fixes import FIXES
from tests.signers.hostile.authority.forging import WAYS, forge
from tests.signers.hostile.authority.machine import PROVED, THEMES, UNPROVED, HostileHistory
from tests.signers.hostile.authority.replacement import check_replacement
from tests.signers.hostile.authority.scene import Conduct, Scene
from tests.signers.hostile.authority.vault import FirstVault, build_first_vault
from tests.signers.hostile.facts import MAIN, SIGNING
from tests.signers.hostile.model import Violation
from tests.signers.hostile.search import CHOSEN_VIOLATION, MINUTES, SEED, Fix, Search, as_parameters
from tests.signers.world import VAULT

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("colliding_group_ids")]


@pytest.fixture(scope="module")
def vaults(tmp_path_factory) -> Callable[[str], FirstVault]:
    return cache(lambda kind: build_first_vault(tmp_path_factory.mktemp(kind), proved=kind == PROVED))


@pytest.fixture
def make_search(vaults) -> Iterator[Callable[..., Search]]:
    # Thousands of refusals would fill the captured log.
    logging.disable(logging.WARNING)
    yield partial(Search, partial(HostileHistory, vaults), THEMES)
    logging.disable(logging.NOTSET)


@pytest.fixture
def scene(vaults) -> Iterator[Scene]:
    with closing(Scene(vaults(PROVED), Counter(), "")) as made:
        yield made


def restore_into_quarantine(scene: Scene, name: str) -> None:
    """Restore a node from its first backup, and show it the certificates that it has forgotten."""
    steps.restore(scene, name)
    scene.world.nodes[name].runner.lifecycle.handle_certificates(scene.coordinator.certificates)
    assert scene.world.store(name).shares.quarantine(VAULT)


def test_r30_a_vault_continues_after_a_signer_has_lost_its_share_of_a_retired_group(scene: Scene) -> None:
    """The Signing group needs g, which has lost its share of a Main group that no Refresh can renew."""
    steps.change_policy(scene, 0, "now", Conduct(told=""))
    steps.go_back(scene, 1)
    steps.recover(scene, False, "now", Conduct(told=""))
    restore_into_quarantine(scene, "g")
    steps.recover(scene, False, "now", Conduct(told=""))
    check_replacement(scene)
    assert scene.counts["vaults continued by the real coordinator"] == 1
    assert scene.counts["quarantines lifted"] == 1


def test_r30_a_vault_continues_after_a_signer_has_lost_its_share_of_the_main_group(scene: Scene) -> None:
    steps.recover(scene, False, "now", Conduct())
    restore_into_quarantine(scene, "g")
    check_replacement(scene)
    assert scene.counts["vaults continued by the real coordinator"] == 1
    assert scene.counts["Refreshes for a quarantined node, completed"] == 1
    assert scene.counts["quarantines lifted"] == 0


@pytest.mark.story
@pytest.mark.unproved
def test_the_refresh_that_ends_a_quarantine_erases_nothing_before_a_backup(vaults) -> None:
    with closing(Scene(vaults(UNPROVED), Counter(), "")) as scene:
        steps.switch(scene, "now", Conduct())
        steps.recover(scene, False, "now", Conduct(quorum=1, told=""))
        steps.restore(scene, "g")
        scene.check_all()
        check_replacement(scene)
        assert scene.counts["Refreshes for a quarantined node, completed"] == 1
        assert scene.view.main_shares.hash in scene.observe("j").held


@pytest.mark.parametrize("name", ["c", "i"], ids=["older share", "no share"])
def test_r30_a_refresh_ends_a_quarantine_after_the_group_has_changed_its_role(
    scene: Scene, name: str
) -> None:
    steps.replace_holder(scene, 3, False, "now", Conduct(told=""))
    restore_into_quarantine(scene, name)
    steps.promote(scene, MAIN, False, "now", Conduct(told=""))
    steps.refresh(scene, SIGNING, "now", Conduct(told=""))
    assert scene.counts["Refresh completed, proved"] == 1
    assert scene.world.store(name).shares.quarantine(VAULT) is None


def test_a_vault_continues_after_a_withheld_change_whose_approver_was_revoked(scene: Scene) -> None:
    steps.change_policy(scene, 0, "now", Conduct(told=""))
    steps.go_back(scene, 1)
    steps.replace_holder(scene, 1, True, "now", Conduct(quorum=1, told=""))
    steps.reveal(scene, "abcdi", False)
    check_replacement(scene)
    assert scene.counts["vaults continued by the real coordinator"] == 1
    assert not scene.counts["changes accepted despite a revoked approval"]


def test_a_vault_continues_after_a_late_approval_that_names_a_dropped_set(scene: Scene) -> None:
    steps.add_group(scene, SIGNING, "", "now", Conduct(told=""))
    steps.go_back(scene, 1)
    steps.add_group(scene, SIGNING, "ij", "now", Conduct(quorum=1))
    steps.promote(scene, MAIN, False, "now", Conduct(quorum=1, told="ac"))
    steps.deliver_some(scene, "efgh", [2, 0, 1], "decrees")
    check_replacement(scene)
    assert scene.counts["vaults continued by the real coordinator"] == 1


@pytest.mark.unproved
def test_a_node_that_waits_for_an_entry_does_not_download_a_forgery_without_pause(vaults) -> None:
    with closing(Scene(vaults(UNPROVED), Counter(), "")) as scene:
        steps.switch(scene, "now", Conduct())
        steps.replace_holder(scene, 1, False, "now", Conduct())
        steps.recover(scene, False, "now", Conduct(trick="last round", told=""))
        forge(scene, "take_over_group", 1, "none", "now", False, ("downloads",), "e")
        assert scene.counts["forgeries shown, proved"] == 1
        assert not scene.world.nodes["e"].policy_sync.has_more


@pytest.mark.unproved
def test_r40_only_a_true_recovery_group_switches_and_recovers_a_vault(vaults) -> None:
    with closing(Scene(vaults(UNPROVED), Counter(), "")) as scene:
        forge(scene, "switch_by_recovery_group", 1, "none", "now", False, WAYS, "aeg")
        assert scene.counts["forgeries shown, not proved"] == 3
        steps.switch_by_recovery_group(scene, Conduct())
        steps.recover(scene, False, "now", Conduct())
        scene.check_all()
        assert scene.counts["Recovery completed, proved"] == 1
        check_replacement(scene)
        assert scene.counts["vaults continued by the real coordinator"] == 1


@pytest.mark.security
@pytest.mark.unproved
def test_r40_only_the_seal_stops_a_change_without_share_proofs(vaults, monkeypatch) -> None:
    with closing(Scene(vaults(UNPROVED), Counter(), "")) as scene:
        steps.change_policy(scene, 0, "now", Conduct())
        assert scene.counts["requests without enough approvals"] == 1
        FIXES["seal"].take_out(monkeypatch)
        with pytest.raises(Violation, match="unsealed"):
            steps.change_policy(scene, 0, "now", Conduct())


def test_r39_a_node_reports_a_rival_change_whose_approver_it_has_revoked(scene: Scene) -> None:
    steps.change_policy(scene, 0, "now", Conduct(told=""))
    steps.go_back(scene, 1)
    steps.recover(scene, True, "now", Conduct(quorum=1, told=""))
    steps.reveal(scene, "a", False)
    assert scene.observe("a").conflict


@pytest.mark.parametrize("way", ["decrees", "downloads"])
def test_each_way_of_delivery_reaches_a_node(scene: Scene, way: str) -> None:
    steps.change_policy(scene, 0, "now", Conduct(told=""))
    assert scene.observe("g").policy != scene.view.policy
    scene.give("g", scene.view.requests, way)
    assert scene.observe("g").policy == scene.view.policy


@pytest.mark.parametrize("fix", ["pause", "signed backups", "saved shares"])
def test_the_oracle_notices_an_erasure_that_should_have_waited(scene: Scene, monkeypatch, fix: str) -> None:
    if fix == "pause":
        steps.pause(scene, "a", True)
    steps.refresh(scene, MAIN, "now", Conduct(told="a" if fix != "pause" else "ab"))
    for name in "ab" if fix == "pause" else ():
        scene.save_shares(name)
    steps.claim_backups(scene, "a")
    FIXES[fix].take_out(monkeypatch)
    with pytest.raises(Violation, match="erased"):
        steps.claim_backups(scene, "a")


def test_a_short_search_finds_no_violation(make_search) -> None:
    search = make_search(1)
    for theme in ("former holders", "conflicts"):
        search.run_batch(theme, 1)
    expected = ("forgeries shown, proved", "conflicts reported", "vaults continued by the real coordinator")
    assert [what for what in expected if not search.counts[what]] == [], str(search)


@pytest.mark.unproved
def test_a_short_search_of_an_unproved_vault_finds_no_violation(make_search) -> None:
    search = make_search(1)
    search.run_batch("the switch", 1)
    assert search.counts["forgeries shown, not proved"], str(search)


@pytest.mark.story
def test_a_vault_continues_after_withheld_approvals(make_search) -> None:
    search = make_search(1)
    search.run_batch("withheld approvals", 5)
    assert search.counts["vaults continued by the real coordinator"], str(search)


@pytest.mark.parametrize(
    "name",
    [
        "vote proofs",
        "dealer and receiver proofs",
        "own approval",
    ],
)
def test_a_short_search_finds_the_fault_without_its_fix(make_search, monkeypatch, name: str) -> None:
    (fix := FIXES[name]).take_out(monkeypatch)
    with pytest.raises(Violation, match=fix.violation):
        make_search(1).run_batch(fix.theme, 5)


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_a_long_search_finds_no_violation(make_search) -> None:
    search = make_search(SEED, CHOSEN_VIOLATION, shrink=not CHOSEN_VIOLATION)
    try:
        search.run_for(MINUTES)
    finally:
        print(f"\n{search}")


@pytest.mark.campaign
@pytest.mark.parametrize("fix", as_parameters(FIXES))
@pytest.mark.timeout(0)
def test_the_search_finds_the_fault_when_its_fix_is_taken_out(make_search, monkeypatch, fix: Fix) -> None:
    fix.take_out(monkeypatch)
    search = make_search(SEED, only=fix.violation)
    search.expect_violation(fix.theme)
