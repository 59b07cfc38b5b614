"""The warnings about former holders, and about an Erase after a promotion or a settlement."""

from contextlib import closing
from dataclasses import replace
from itertools import permutations

import pytest

from signers.checks.approvals import list_replaced_voters, load_exclusions
from signers.checks.decision_facts import record_acceptance
from signers.checks.roster_warnings import list_roster_warnings
from tests.signers.history_node import HistoryNode
from tests.wire.builders import node_ids
from tests.wire.history.entry_builders import (
    change_policy,
    erase,
    first_key,
    new_group,
    promote,
    recover,
    reshare,
)
from wire.intents.intent import HistoryLink, NodeReplacement

ROOT = first_key(history=HistoryLink())
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "de"), new_group(ROOT, ROOT, "spare", "fg", "recovery")


@pytest.fixture
def node(tmp_path):
    made = HistoryNode(tmp_path, "a", ROOT)
    with closing(made.store):
        yield made


def warnings(node, built):
    found = list_roster_warnings(node.store, built.intent, built.manifest)
    return [each.partition(":")[0] for each in found]


def former_holders(node):
    return "".join(name for name in "abcdefgx" if warnings(node, new_group(ROOT, ROOT, "new", f"{name}z")))


@pytest.mark.parametrize("entries", [*permutations([ROOT, SIGNING, erase(ROOT, ROOT, SIGNING)])])
def test_an_erased_group_has_former_holders_in_any_order_of_entries(node, entries):
    for each in entries:
        assert former_holders(node) == ""
        node.add(each)
    assert former_holders(node) == "de"


@pytest.mark.parametrize(
    ("change", "removed"),
    [
        (reshare(ROOT, ROOT), ""),
        (reshare(ROOT, ROOT, "abx"), "c"),
        (recover(ROOT, SPARE, ROOT, "ax"), "bc"),
        (recover(ROOT, SPARE, ROOT, "ax", into="recovered"), "bc"),
        (promote(ROOT, ROOT, SIGNING, original_main="retired"), "abc"),
        (promote(ROOT, ROOT, SIGNING, original_main="signing"), ""),
        (reshare(ROOT, reshare(ROOT, SIGNING), "dex"), ""),
    ],
)
def test_only_those_who_have_lost_their_share_are_former_holders(node, change, removed):
    node.add(ROOT, SIGNING, SPARE, change)
    assert former_holders(node) == removed


def test_a_holder_who_has_returned_causes_no_warning_in_a_refresh(node):
    node.add(ROOT, without := reshare(ROOT, ROOT, "ab"))
    returned = reshare(ROOT, without, "abc")
    assert warnings(node, returned) == ["FORMER HOLDER"]
    node.add(returned)
    assert warnings(node, reshare(ROOT, returned)) == []


def test_an_erase_warns_until_the_promoted_group_is_refreshed(node):
    node.add(ROOT, SIGNING, SPARE, early := reshare(ROOT, SIGNING), change := change_policy(ROOT, ROOT))
    assert warnings(node, erase(change, ROOT, SPARE)) == []
    node.add(promotion := promote(change, ROOT, early, original_main="signing"))
    node.add(reshare(promotion, SPARE))
    assert warnings(node, erase(promotion, early, ROOT)) == ["REFRESH FIRST"]
    refreshed = reshare(promotion, early)
    assert warnings(node, refreshed) == []
    node.add(refreshed)
    assert warnings(node, erase(promotion, refreshed, ROOT)) == []


def test_an_erase_warns_until_the_group_that_has_won_a_conflict_is_refreshed(node):
    losing, winning = promote(ROOT, ROOT, SIGNING), change_policy(ROOT, ROOT)
    node.add(ROOT, SIGNING, losing, winning, settlement := change_policy(winning, ROOT).settling(losing))
    assert warnings(node, erase(settlement, ROOT, SIGNING)) == ["REFRESH FIRST"]
    node.add(refreshed := reshare(settlement, ROOT))
    assert warnings(node, erase(settlement, refreshed, SIGNING)) == []


def test_a_recovery_that_settles_a_conflict_needs_a_refresh_too(node):
    losing, winning = promote(ROOT, ROOT, SIGNING), change_policy(ROOT, ROOT)
    recovery = recover(winning, SPARE, ROOT, "ax").settling(losing)
    node.add(ROOT, SIGNING, SPARE, losing, winning, recovery)
    assert warnings(node, erase(recovery, recovery, SIGNING)) == ["REFRESH FIRST"]


def test_a_main_holder_whose_other_group_was_erased_is_no_former_holder(node):
    node.add(ROOT, desk := new_group(ROOT, ROOT, "desk", "bd"), erase(ROOT, ROOT, desk))
    assert former_holders(node) == "d"


def test_a_main_holder_who_was_removed_from_another_group_is_a_former_holder(node):
    node.add(ROOT, desk := new_group(ROOT, ROOT, "desk", "bde"), smaller := reshare(ROOT, desk, "de"))
    assert former_holders(node) == "b"
    node.add(erase(ROOT, ROOT, smaller))
    assert former_holders(node) == "bde"


def test_a_removal_ends_when_a_settlement_overrules_it(node):
    losing, winning = recover(ROOT, SPARE, ROOT, "ax", into="recovered"), change_policy(ROOT, ROOT)
    node.add(ROOT, SPARE, losing)
    node.add(winning)
    assert former_holders(node) == "bc"
    node.add(change_policy(winning, ROOT).settling(losing))
    assert former_holders(node) == ""


@pytest.mark.parametrize(
    ("built", "counts"),
    [
        (reshare(ROOT, ROOT, "ax"), True),
        (new_group(ROOT, ROOT, "new", "xy"), True),
        (change_policy(ROOT, ROOT), True),
        (promote(ROOT, ROOT, SIGNING), True),
        (erase(ROOT, ROOT, SIGNING), False),
        (reshare(ROOT, ROOT, "ax", replaces=(NodeReplacement(*node_ids("b", "x")),)), False),
    ],
)
def test_r6_an_acceptance_lets_a_replaced_node_vote_only_on_a_repair(node, built, counts):
    intent = built.intent
    replaced = {intent.eligible[1]}
    for node_id in (*replaced, "outsider"):
        node.store.anchors.revoke(intent.vault_id, node_id)
    assert warnings(node, built) == ["REPLACED NODE"] * counts
    assert load_exclusions(node.store, intent).revoked == {*replaced, "outsider"}
    record_acceptance(node.store, intent.digest().hex())
    assert load_exclusions(node.store, intent).revoked == {"outsider", *(() if counts else replaced)}
    assert list_replaced_voters(node.store, replace(intent, history=None)) == []
