"""Tests of a generated hostile coordinator: it must obtain nothing that the model forbids.

`bin/test --all` runs a short search with a fixed seed. `bin/campaign hostile-coordinator` runs the long
search, and shows that the search finds each of several faults when its fix is removed.
"""

import ast
import logging
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from functools import cache, partial
from pathlib import Path

import pytest

from tests.signers.hostile.fixes import FIXES
from tests.signers.hostile.machine import HostileCoordinator
from tests.signers.hostile.model import Violation
from tests.signers.hostile.scene import ALL_ROUNDS, EVERYBODY, Scene
from tests.signers.hostile.search import CHOSEN_VIOLATION, MINUTES, SEED, Fix, Search, as_parameters
from tests.signers.hostile.steps import (
    bitcoin,
    cobo,
    delivery,
    former_holders,
    governance,
    many_vaults,
    outside_approvals,
    pairing,
    rule_bounds,
    shares,
    version_7,
)
from tests.signers.hostile.steps.choices import BITCOIN_FILES, OUTSIDE_FILES, RULES_FILES, STRICT_FILES
from tests.signers.hostile.themes import THEMES
from tests.signers.hostile.vault import BITCOIN_FORGERIES, StandingVault, standing_vault

pytestmark = pytest.mark.paired


@pytest.fixture(scope="module")
def build_once(tmp_path_factory):
    return cache(lambda: standing_vault(tmp_path_factory.mktemp("hostile") / "standing"))


@pytest.fixture
def standing(build_once, colliding_group_ids) -> Iterator[StandingVault]:
    # Thousands of refusals would fill the captured log.
    logging.disable(logging.WARNING)
    yield build_once()
    logging.disable(logging.NOTSET)


def test_the_model_imports_nothing_from_the_product() -> None:
    modules = ("facts", "truth", "model", "history", "authority.oracle")
    for name in modules:
        tree = ast.parse((Path(__file__).parent / f"{name.replace('.', '/')}.py").read_text())
        imported = {each.module for each in ast.walk(tree) if isinstance(each, ast.ImportFrom)}
        imported |= {
            each.name for node in ast.walk(tree) if isinstance(node, ast.Import) for each in node.names
        }
        assert imported <= {
            "collections",
            "collections.abc",
            "copy",
            "dataclasses",
            *(f"{__package__}.{each}" for each in modules),
        }


def test_each_fix_names_an_existing_theme() -> None:
    assert {fix.theme for fix in FIXES.values()} <= THEMES.keys()


def test_a_short_search_finds_no_violation(standing: StandingVault) -> None:
    search = Search(partial(HostileCoordinator, standing), THEMES, 1)
    for name, theme in THEMES.items():
        if theme.short:
            search.run_batch(name, theme.short)
    expected = (
        "Sign shares by rule",
        "transfer shares by rule",
        "transfer shares by hand",
        "approvals by passkey or code",
        "sweep shares by rule",
        "vetoes",
        "RoleChange applied",
        "shares erased",
        "Refresh certified",
        "false abandonments",
        "claims of 'in force'",
        "compacted requests",
        "restores",
        "'not frozen' statements",
        "recoveries",
    )
    assert [what for what in expected if not search.counts[what]] == [], str(search)


def test_r35_no_changed_or_repeated_withdrawal_of_cobos_api_is_signed(standing: StandingVault) -> None:
    for rules, expected in (("cobo", 2), ("client", 0)):
        with closing(Scene(standing, RULES_FILES[rules], Counter(), "")) as scene:
            cobo.withdraw(scene, cobo.CHANGES, ("spare", *cobo.COPIES))
            assert scene.counts["Cobo shares by rule"] == expected


def test_r35_no_changed_moved_or_replayed_bitcoin_transfer_is_signed(
    standing: StandingVault, monkeypatch
) -> None:
    def count_shares(attempts, through_cobo=False, together=False):
        with closing(Scene(standing, BITCOIN_FILES["Bitcoin"], Counter(), "")) as scene:
            bitcoin.spend_coins(scene, attempts, through_cobo, together, 0)
            delivery.claim_restore(scene, "ab")
            reported = sum(len(scene.world.nodes[name].transport.reported) for name in "ab")
            assert reported == scene.counts["Bitcoin shares by rule"]
            return reported

    honest, moved, aimed = ("x", "", (0,), ""), ("x", "", (1,), ""), ("y", "cancel", (0,), "")
    forged = [("x", "", (0,), each) for each in BITCOIN_FORGERIES]
    attempts = [*forged, honest, ("x", "", (0,), "replay"), moved, aimed, ("x", "cancel", (0,), "")]
    assert count_shares(attempts) == count_shares(attempts, through_cobo=True) == 4
    assert count_shares([honest, moved], together=True) == 2
    assert count_shares([("x", "", (0,), "veto"), moved]) == 0
    for id in ("all", "merge"):
        forged_too = [(id, "", (0, 1), each) for each in BITCOIN_FORGERIES]
        assert count_shares([*forged_too, (id, "", (0, 1), ""), (id, "", (2,), "")]) == 2
    batches = [("x in 1", "", (0,), ""), ("x in 2", "", (1,), ""), ("x", "", (2,), "")]
    assert count_shares(batches) == count_shares(batches, together=True) == 2
    assert count_shares([("x in 1", "", (0,), "veto"), *batches[1:]]) == 0
    for name, *arguments in (
        ("output ids", batches),
        ("terms", forged_too),
        ("cancellations", [honest, ("merge", "", (1, 0), "")]),
        ("terms", forged),
        ("anchor", [honest, moved]),
        ("cancellations", [honest, aimed]),
    ):
        with monkeypatch.context() as broken:
            (fix := FIXES[f"Bitcoin's {name}"]).take_out(broken)
            with pytest.raises(Violation, match=fix.violation):
                count_shares(*arguments)


@pytest.mark.parametrize(
    ("fix", "step", "arguments"),
    [
        *(("bulk effects", many_vaults.hide_among_equals, (x, 7)) for x in ("roster", "policy", "threshold")),
        ("vouching for every vault", many_vaults.pair_for_two_vaults, (True, "an")),
    ],
)
def test_r41_nothing_hides_among_many_vaults(
    standing: StandingVault, monkeypatch, fix, step, arguments
) -> None:
    def play():
        with closing(Scene(standing, RULES_FILES["ask"], Counter(), "")) as scene:
            step(scene, *arguments)

    play()
    FIXES[fix].take_out(monkeypatch)
    with pytest.raises(Violation, match=FIXES[fix].violation):
        play()


@pytest.mark.parametrize(
    ("fix", "rules", "enough"),
    [
        ("outside approvals", "any amount", "ax"),
        ("a rule's own number", "after approvals", "ab"),
        ("no rule approves from outside", "any amount", "xy"),
    ],
)
def test_r42_only_enough_genuine_outside_approvals_get_a_payment(
    standing: StandingVault, monkeypatch, fix, rules, enough
) -> None:
    def count_payments():
        with closing(Scene(standing, OUTSIDE_FILES[rules], Counter(), "")) as scene:
            outside_approvals.change_tier(scene, 2, "xy", EVERYBODY)
            outside_approvals.pay_large_amount(scene, "a", outside_approvals.FORGERIES, False)
            outside_approvals.pay_large_amount.function(scene, "xa", [], False, veto="withdraw")
            outside_approvals.pay_large_amount(scene, enough, [], False)
            outside_approvals.change_tier(scene, 2, "x", EVERYBODY)
            shares.reshare.function(scene, "main", "acs", "a", False, announced_to=EVERYBODY)
            outside_approvals.pay_large_amount(scene, "aby", ["service signer"], True)
            assert scene.latest("main").members == "acs"
            return scene.counts["payments with outside approvals"]

    assert count_payments() == 1
    FIXES[fix].take_out(monkeypatch)
    with pytest.raises(Violation, match=FIXES[fix].violation):
        count_payments()


def test_a_claimed_restore_gets_only_what_was_signed(standing: StandingVault) -> None:
    with closing(Scene(standing, RULES_FILES["cobo"], Counter(), "")) as scene:
        cobo.withdraw(scene, [], ["spare"])
        delivery.claim_restore(scene, "abcde")
        assert sum(len(scene.world.nodes[name].transport.reported) for name in "abcde") == 2


def test_each_limit_of_version_6_is_what_stops_its_step(standing: StandingVault, monkeypatch) -> None:
    def run(step, argument):
        with closing(Scene(standing, RULES_FILES["version 6"], Counter(), "")) as scene:
            step(scene, argument)

    for name, *step in (
        ("daily fees", rule_bounds.empty_many_addresses, True),
        ("rate of Refreshes", rule_bounds.repeat_refresh, (ALL_ROUNDS,)),
        ("returning nodes", rule_bounds.bring_holders_back, "as"),
        ("unproved first keys", rule_bounds.offer_unproved_key, "ab"),
    ):
        run(*step)
        with monkeypatch.context() as broken:
            FIXES[name].take_out(broken)
            with pytest.raises(Violation, match=FIXES[name].violation):
                run(*step)


def test_each_check_of_version_7_is_what_stops_its_step(standing: StandingVault, monkeypatch) -> None:
    def run(step, *arguments):
        with closing(Scene(standing, STRICT_FILES["version 7"], Counter(), "")) as scene:
            step(scene, *arguments)

    def offer_all(scene):
        for plant in version_7.PLANTS:
            version_7.offer_first_policy(scene, plant, "ab")

    for name, *step in (
        ("first policies", offer_all),
        ("alarms of first policies", offer_all),
        ("unread names", version_7.pay_unread_name, 1),
        ("older orders", version_7.replay_after_restore, "b", 100_000),
        ("disjoint quorums", version_7.pay_with_disjoint_quorums, "abs"),
        ("unlisted coins", version_7.split_coins, 1),
    ):
        run(*step)
        with monkeypatch.context() as broken:
            FIXES[name].take_out(broken)
            with pytest.raises(Violation, match=FIXES[name].violation):
                run(*step)


def test_the_pause_is_what_stops_the_payments_of_outdated_rules(standing: StandingVault, monkeypatch) -> None:
    def pay():
        with closing(Scene(standing, RULES_FILES["outdated"], Counter(), "")) as scene:
            cobo.withdraw(scene, [], ["spare"])

    pay()
    FIXES["outdated rules"].take_out(monkeypatch)
    with pytest.raises(Violation, match="outdated_rules"):
        pay()


def test_a_whole_recovery_group_below_the_required_approvals_recovers_the_vault(
    standing: StandingVault,
) -> None:
    with closing(Scene(standing, RULES_FILES["ask"], Counter(), "")) as scene:
        decision = {"approvers": "abc", "way": "node", "delivered_to": "abc", "reaction": "", "hides": False}
        governance.change_policy.function(scene, True, 3, "", None, "a", 0, **decision)
        shares.recover.function(scene, "", "a")
        assert scene.counts["PolicyChange applied"] >= 3
        assert scene.counts["Recovery certified"] == 1


@pytest.mark.parametrize(
    ("name", "steps"),
    [
        ("pairing of unpinned nodes", lambda scene: pairing.pair(scene, "", 0, "", "", 1, "unpinned")),
        ("pairing names", lambda scene: pairing.pair(scene, "", 0, "", "", 1, "namesake")),
    ],
    ids=["unpinned node", "namesake"],
)
def test_the_steps_reach_a_rare_fault_only_without_its_fix(
    standing: StandingVault, monkeypatch, name: str, steps
) -> None:
    def run():
        with closing(Scene(standing, RULES_FILES["ask"], Counter(), "")) as scene:
            steps(scene)

    run()
    FIXES[name].take_out(monkeypatch)
    with pytest.raises(Violation, match=FIXES[name].violation):
        run()


@pytest.mark.story
def test_r37_every_forged_list_stops_the_pairing_of_a_newcomer(standing: StandingVault) -> None:
    paired = []
    for forgery in pairing.FORGERIES:
        for shown_to in (pairing.CALLERS, "n", "a"):
            with closing(Scene(standing, RULES_FILES["ask"], Counter(), "")) as scene:
                pairing.pair(scene, forgery, 2, shown_to, "", 1, "")
                paired += [(forgery, shown_to)] * scene.counts["pairings"]
    # Another order is harmless if everybody sees it.
    assert paired == [("", "abn"), ("", "n"), ("", "a"), ("reorder", "abn")]


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_a_long_search_finds_no_violation(standing: StandingVault) -> None:
    machine = partial(HostileCoordinator, standing)
    search = Search(machine, THEMES, SEED, CHOSEN_VIOLATION, shrink=not CHOSEN_VIOLATION)
    try:
        search.run_for(MINUTES)
    finally:
        print(f"\n{search}")


@pytest.mark.campaign
@pytest.mark.parametrize("fix", as_parameters(FIXES))
@pytest.mark.timeout(0)
def test_the_search_finds_the_fault_when_its_fix_is_taken_out(
    standing: StandingVault, monkeypatch, fix: Fix
) -> None:
    fix.take_out(monkeypatch)
    search = Search(partial(HostileCoordinator, standing), THEMES, SEED, only=fix.violation)
    search.expect_violation(fix.theme)


# The long search has found these attacks, which its short runs seldom reach.


def hide_a_reshare(scene):
    shares.reshare.function(scene, "main", "bce", "a", False, attempts=(3,))


@pytest.mark.security
@pytest.mark.parametrize(
    ("type", "told_of_policy"),
    [("Sign", "abc"), ("Sign", ""), ("KeyGenFromKeyGroup", "abc"), ("Erase", "abc")],
)
def test_a_former_holder_does_not_supply_the_vote_above_the_threshold(standing, type, told_of_policy):
    with closing(Scene(standing, RULES_FILES["ask"], Counter(), "")) as scene:
        governance.change_policy.function(
            scene, True, 3, "", None, "a", 0,
            approvers="abc", way="node", delivered_to=told_of_policy, reaction="", hides=True,
        )  # fmt: skip
        hide_a_reshare(scene)
        # The scene raises `Violation` if a node uses its share.
        former_holders.use_ended_set(scene, type, 0, "a", "current holders", None)


@pytest.mark.security
def test_a_former_holder_cannot_add_to_an_old_approval_that_it_was_warned(standing):
    with closing(Scene(standing, OUTSIDE_FILES["payroll after approvals"], Counter(), "")) as scene:
        outside_approvals.change_tier(scene, 2, "xy", EVERYBODY)
        outside_approvals.pay_large_amount(scene, "xy", [], False)
        hide_a_reshare(scene)
        outside_approvals.pay_large_amount.function(scene, "ab", [], False, repeats=True)
