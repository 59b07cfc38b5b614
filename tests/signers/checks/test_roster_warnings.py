"""The warnings about a request's holders, and the record of removed holders behind them."""

from contextlib import closing
from dataclasses import replace
from itertools import permutations

import pytest

from signers.checks.governance.approvals import list_replaced_voters, load_exclusions
from signers.checks.history.removed_holders import list_removed_since_approval
from signers.checks.holders.roster_warnings import list_returning_nodes, list_roster_warnings
from signers.store.tables.requests import OPERATOR, RULE
from tests.signers.history_node import HistoryNode
from tests.signers.holder_actions import record_acceptance
from tests.wire.builders import card, node_ids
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
        (reshare(ROOT, new_group(ROOT, ROOT, "withheld", "dx"), "de"), ""),
        (change_policy(ROOT, reshare(ROOT, ROOT, "abx")), ""),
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
    settlement = change_policy(winning, ROOT).settling(losing)
    node.checks.history.follow_settlement(node.anchor, settlement.intent)
    assert former_holders(node) == "bc"
    node.add(settlement)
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


def repairing(built, names):
    return built.but(history=replace(built.intent.history, repairs=node_ids(*names)))


@pytest.mark.parametrize(
    ("built", "expected"),
    [
        pytest.param(reshare(ROOT, ROOT), [], id="proves its share"),
        pytest.param(
            repairing(reshare(ROOT, ROOT), "b"), ["HOLDER WITHOUT A SHARE", "FORMER HOLDER"], id="repair"
        ),
        pytest.param(promote(ROOT, ROOT, new_group(ROOT, ROOT, "new", "bx")), [], id="no new shares"),
        pytest.param(recover(ROOT, SPARE, ROOT, "bx"), [], id="Recovery in place"),
        pytest.param(
            recover(ROOT, SPARE, ROOT, "bx", into="new"),
            ["FORMER HOLDER", "CHECK THE NEW HOLDERS"],
            id="Recovery into a new group",
        ),
        pytest.param(recover(None, SPARE, ROOT, "bx", into="new"), [], id="unproved request"),
    ],
)
def test_a_holder_who_left_another_group_causes_warnings_only_as_a_receiver_without_proof(
    node, built, expected
):
    node.add(ROOT, desk := new_group(ROOT, ROOT, "desk", "bde"), reshare(ROOT, desk, "de"))
    assert warnings(node, built) == expected


def test_a_warning_names_a_node_by_its_label_or_else_by_its_id(node):
    built = repairing(reshare(ROOT, ROOT), "ab")
    (warning,) = list_roster_warnings(node.store, built.intent, built.manifest)
    assert f": your node, {card('b').node_id} would get" in warning


@pytest.mark.parametrize(
    ("origin", "delay", "removed"), [(OPERATOR, 1, "c"), (OPERATOR, 0, ""), (RULE, 1, ""), (None, 1, "")]
)
def test_r38_a_removal_voids_only_an_earlier_approval_by_a_person(node, origin, delay, removed):
    built = new_group(ROOT, ROOT, "new", "cx")
    if origin:
        node.store.requests.add_decision(built.vote("a"), origin)
    node.now += delay
    node.add(ROOT, reshare(ROOT, ROOT, "ab"))
    assert list_removed_since_approval(node.store, built.intent, built.manifest) == [*node_ids(*removed)]


def test_an_old_refresh_that_arrives_late_does_not_make_a_known_removal_new(node):
    refresh, built = reshare(ROOT, ROOT), new_group(ROOT, ROOT, "new", "cx")
    node.add(ROOT, SPARE, recover(ROOT, SPARE, reshare(ROOT, refresh), "ab"))
    assert former_holders(node) == "c"
    node.store.requests.add_decision(built.vote("a"), OPERATOR)
    node.now += 1
    node.add(refresh)
    assert list_removed_since_approval(node.store, built.intent, built.manifest) == []


@pytest.mark.parametrize(
    ("built", "names"),
    [
        pytest.param(recover(ROOT, SPARE, ROOT, "bcfz", into="new"), "bc", id="Recovery into a new group"),
        pytest.param(recover(None, SPARE, ROOT, "bcfz", into="new"), "", id="unproved Recovery"),
        pytest.param(recover(ROOT, SPARE, ROOT, "bdfz"), "", id="Recovery in place"),
        pytest.param(new_group(ROOT, ROOT, "new", "dez"), "e", id="new group"),
    ],
)
def test_a_receiver_is_returning_if_it_was_removed_or_a_recovery_group_cannot_tell(node, built, names):
    node.add(ROOT, SIGNING, SPARE, reshare(ROOT, SIGNING, "dx"))
    assert set(list_returning_nodes(node.store, built.intent, built.manifest)) == set(node_ids(*names))
