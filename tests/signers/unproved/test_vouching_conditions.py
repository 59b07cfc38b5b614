"""Each condition under which a node gives authority to a share set that has no share proofs (R40)."""

from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from signers.checks.decision_facts import record_erased_group, was_erased
from signers.checks.share_sets.lineage import may_replace
from signers.checks.share_sets.source_and_target import file_set
from signers.checks.unproved.vouching import (
    Vouching,
    retire_replaced,
)
from signers.errors import RefusalError
from signers.store.tables.sessions import FINISHED, RUNNING
from signers.store.tables.shares import FINAL, PREPARED
from tests.signers.history_node import HistoryNode
from tests.wire.builders import VAULT, card
from tests.wire.history.entry_builders import (
    build,
    erase,
    first_key,
    new_group,
    recover,
    reshare,
    roster,
    switch,
)

pytestmark = pytest.mark.unproved

FIRST = first_key()
# This set replaces a and b, who are the dealers of everything that comes from the first set.
SECOND = reshare(None, FIRST, "cde")
SIGNING, SPARE = new_group(None, FIRST, "signing", "gh"), new_group(None, FIRST, "spare", "fg", "recovery")
NEXT_SPARE, RECOVERED = reshare(None, SPARE, "eh"), recover(None, SPARE, FIRST, "xy")
# The id of this Recovery group sorts before that of the Main group.
BACKUP = new_group(None, FIRST, "backup", "fg", "recovery")


@pytest.fixture
def node(tmp_path):
    node = HistoryNode(tmp_path / "node", "z", FIRST)
    with closing(node.store):
        yield node


def vouching(node, main="main") -> Vouching:
    return Vouching(node.store, node.data_key, replace(node.anchor, main_group_id=main))


def is_vouched(node, built, main="main") -> bool:
    node.know(built)
    return vouching(node, main).is_vouched(built.certificate, built.group_id)


def deal(source, names, role="signing"):
    return new_group(None, source, "new", names, role)


def take_over(source, names):
    return recover(None, source, FIRST, names, into="new")


def test_a_set_is_filed_only_if_it_is_vouched_for(node):
    node.file(SECOND)
    for built, expected in ((deal(FIRST, "xy"), False), (deal(SECOND, "xy"), True)):
        assert vouching(node).file(built.certificate, "new") == node.is_filed(built) == expected


@pytest.mark.parametrize(("state", "expected"), [(RUNNING, False), (FINISHED, True)])
def test_a_participant_files_no_set_before_its_ceremony_ends(node, state, expected):
    node.file(FIRST)
    node.join(SIGNING, state)
    assert vouching(node).file(SIGNING.certificate, "signing") == expected


def test_in_a_proved_vault_vouching_files_no_further_set(node):
    node.add(switch(FIRST))
    assert file_set(node.store, node.data_key, VAULT, FIRST.certificate, "main")
    assert not file_set(node.store, node.data_key, VAULT, SIGNING.certificate, "signing")


def test_r36_the_group_id_of_another_vault_is_refused_even_for_an_unconfirmed_set(node):
    node.anchors.trust(SPARE.certificate, "other", node.data_key, group_id="signing")
    with pytest.raises(RefusalError, match="in another vault"):
        vouching(node).file(SIGNING.certificate, "signing")


def test_a_set_needs_a_chain_to_the_first_key(node):
    assert not vouching(node).is_vouched(SIGNING.certificate, "signing")
    assert is_vouched(node, FIRST)
    assert is_vouched(node, SIGNING)


def test_a_filed_set_belongs_to_its_own_group_only(node):
    node.file(SIGNING)
    assert is_vouched(node, SIGNING)
    assert not vouching(node).is_vouched(SIGNING.certificate, "other")


def test_an_unproved_erase_ends_a_group_unless_that_is_the_main_group(node):
    record_erased_group(node.store, erase(FIRST, FIRST, SIGNING).intent)
    assert not was_erased(node.store, VAULT, "signing")
    record_erased_group(node.store, erase(None, FIRST, SIGNING).intent)
    assert not is_vouched(node, SIGNING)
    assert is_vouched(node, SIGNING, main="signing")


def test_only_a_successor_or_a_recovery_of_the_main_group_supersedes_a_set(node):
    node.file(FIRST, SIGNING, SPARE)
    assert is_vouched(node, SECOND)
    assert is_vouched(node, RECOVERED)
    same_id = new_group(None, FIRST, "main", "xy")
    for built in (same_id, reshare(None, same_id), recover(None, SPARE, SIGNING, "xy")):
        assert not is_vouched(node, built)


def test_a_rival_of_the_newest_set_supersedes_nothing(node):
    node.file(FIRST, SECOND, SPARE)
    assert not is_vouched(node, reshare(None, FIRST, "cde"))
    assert not is_vouched(node, RECOVERED)


def test_an_ancestor_of_the_newest_set_needs_no_current_holders(node):
    node.file(FIRST, reshare(None, SECOND, "xy"))
    assert is_vouched(node, SECOND)


@pytest.mark.parametrize("others", [(), (FIRST,), (BACKUP,)])
def test_a_dealing_by_a_replaced_set_needs_t_current_holders_or_the_node_itself(node, others):
    node.file(SECOND, *others)
    for names, expected in (("xy", False), ("cx", False), ("cd", True), ("xz", True)):
        assert is_vouched(node, deal(FIRST, names)) == expected


def test_a_revoked_holder_vouches_for_nothing_but_its_set_stays_current(node):
    node.file(SECOND)
    node.anchors.revoke(VAULT, card("c").node_id)
    assert not is_vouched(node, deal(FIRST, "cd"))
    assert is_vouched(node, deal(SECOND, "xy"))


def test_a_set_that_a_recovery_has_replaced_deals_nothing_even_after_its_group_has_retired(node):
    node.file(SECOND, SIGNING, recover(None, SPARE, SECOND, "xy"))
    assert not is_vouched(node, deal(SECOND, "cd"))
    node.anchors.retire_group(VAULT, "main")
    assert not is_vouched(node, deal(SECOND, "cd"), main="signing")


def test_a_new_signing_group_creates_no_recovery_group_whatever_it_calls_itself(node):
    node.file(FIRST)
    assert is_vouched(node, SPARE)
    assert is_vouched(node, reshare(None, SIGNING))
    posing = build("Refresh", None, SIGNING, roster("signing", "gh", "main", epoch=2))
    for source in (SIGNING, posing):
        assert not is_vouched(node, deal(source, "xy", "recovery"))


def test_a_recovered_set_deals_unless_the_main_group_has_reached_its_epoch(node):
    node.file(FIRST, SPARE)
    assert is_vouched(node, deal(RECOVERED, "gh"))
    node.file(SECOND)
    assert not is_vouched(node, deal(RECOVERED, "gh"))
    assert is_vouched(node, reshare(None, take_over(SPARE, "xy")))


def test_successors_and_confirmed_new_groups_deal_by_themselves_but_a_rival_does_not(node):
    node.file(SECOND, SIGNING)
    assert is_vouched(node, reshare(None, reshare(None, SIGNING, "xy")))
    assert is_vouched(node, reshare(None, deal(FIRST, "xycd"), "xy"))
    assert not is_vouched(node, deal(reshare(None, FIRST, "xycd"), "xy"))


@pytest.mark.parametrize("others", [(SECOND,), (SPARE, RECOVERED)])
def test_only_its_own_successors_vouch_for_a_replaced_recovery_set(node, others):
    node.file(NEXT_SPARE, *others)
    assert is_vouched(node, take_over(SPARE, "eh"))
    assert not is_vouched(node, take_over(SPARE, "cdxy"))


@pytest.mark.parametrize("filed", [(SPARE, FIRST), (SPARE, RECOVERED), (NEXT_SPARE,)])
@pytest.mark.parametrize("is_erased", [False, True])
def test_a_retired_or_erased_recovery_group_recovers_nothing(node, filed, is_erased):
    node.file(*filed)
    if is_erased:
        record_erased_group(node.store, erase(None, FIRST, SPARE).intent)
    else:
        node.anchors.retire_group(VAULT, "spare")
    assert not is_vouched(node, take_over(SPARE, "fg"))


def test_a_recovery_replaces_the_main_set_and_not_the_recovery_set(node):
    node.file(RECOVERED)
    assert is_vouched(node, NEXT_SPARE)
    assert not is_vouched(node, deal(FIRST, "gh"))


def test_a_recovery_set_that_was_replaced_after_a_recovery_cannot_recover_again(node):
    node.file(recover(None, BACKUP, FIRST, "xy"), reshare(None, BACKUP, "eh"))
    assert not is_vouched(node, take_over(BACKUP, "fg"))


def test_a_set_that_a_current_set_has_dealt_needs_no_search_through_the_other_groups(node):
    node.file(SECOND, SIGNING)
    node.anchors.groups = list_groups = Mock(wraps=node.anchors.groups)
    assert is_vouched(node, deal(SECOND, "xy"))
    list_groups.assert_not_called()


SAME_ID = reshare(None, new_group(None, FIRST, "spare", "xy"))


@pytest.mark.parametrize(
    ("held", "state", "by", "expected"),
    [
        pytest.param(SPARE, FINAL, reshare(None, NEXT_SPARE), True, id="descendant"),
        pytest.param(SPARE, FINAL, SAME_ID, False, id="another line"),
        pytest.param(SPARE, FINAL, reshare(None, deal(SPARE, "xy")), False, id="through another group"),
        pytest.param(SPARE, FINAL, RECOVERED, False, id="through a Recovery"),
        pytest.param(SPARE, PREPARED, SAME_ID, True, id="uncertified share"),
        pytest.param(FIRST, FINAL, RECOVERED, True, id="Main share"),
    ],
)
def test_a_certified_recovery_share_is_replaced_only_by_its_own_line(node, held, state, by, expected):
    node.hold(held, state=state)
    node.know(by)
    assert may_replace(node.store, node.data_key, by.certificate, node.share(held)) == expected


@pytest.mark.parametrize(("by", "erase_at"), [(NEXT_SPARE, 7), (SAME_ID, 0)])
def test_a_set_retires_only_the_earlier_shares_of_its_group_that_it_may_replace(node, by, erase_at):
    node.hold(*(held := (SPARE, NEXT_SPARE, SIGNING)))
    retire_replaced(node.store, node.data_key, VAULT, *SPARE.retired, by.certificate, 7)
    assert [node.share(each).erase_at for each in held] == [erase_at, 0, 0]


@pytest.mark.parametrize(("is_retired", "vouchers"), [(False, "eh"), (True, "xy")])
def test_a_recovery_set_outside_its_groups_line_needs_that_groups_holders_or_else_mains(
    node, is_retired, vouchers
):
    other_line = reshare(None, new_group(None, FIRST, "spare", "eh", "recovery"))
    node.file(SPARE, RECOVERED, other_line)
    if is_retired:
        node.anchors.retire_group(VAULT, "spare")
    assert [names for names in ("fg", "eh", "xy") if is_vouched(node, take_over(SPARE, names))] == [vouchers]


def test_a_filed_set_stays_filed_while_its_ceremony_runs(node):
    node.file(FIRST, SIGNING)
    node.join(SIGNING, RUNNING)
    assert vouching(node).file(SIGNING.certificate, "signing")


def test_only_a_vouched_set_that_is_neither_filed_nor_replaced_may_be_a_missed_live_set(node):
    assert not vouching(node).may_be_live(SIGNING.certificate)
    node.file(SIGNING, third := reshare(None, SECOND, "cd"))
    node.file(reshare(None, new_group(None, FIRST, "signing", "ex")))
    assert vouching(node).may_be_live(deal(third, "xy").certificate)
    for built in (third, SIGNING, SECOND, deal(FIRST, "xy")):
        assert not vouching(node).may_be_live(built.certificate)
