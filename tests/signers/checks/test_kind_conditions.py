"""How a node records the kind of a vault, and which further rules each kind gets (R40)."""

from contextlib import closing

import pytest

from signers.checks.governance.acceptances import may_use_ended_source
from signers.checks.history.switch import open_switch_checks
from signers.store.tables.vault_kinds import PROVED, UNKNOWN, UNPROVED
from tests.signers.history_node import HistoryNode
from tests.wire.builders import VAULT
from tests.wire.history.entry_builders import first_key, new_group, recover, reshare

pytestmark = pytest.mark.unproved

FIRST = first_key()


@pytest.fixture
def node(tmp_path):
    """A node with a trust anchor, but without the record of the kind, which older releases did not write."""
    node = HistoryNode(tmp_path / "node", "a", FIRST)
    with closing(node.store):
        node.store.database.execute("DELETE FROM facts")
        yield node


@pytest.mark.parametrize(("is_proved", "kind"), [(True, PROVED), (False, UNPROVED)])
def test_only_the_first_record_counts_and_the_running_node_notices_it(node, is_proved, kind):
    before = node.anchors.revision()
    for claim in (is_proved, not is_proved):
        node.store.vault_kinds.record_first_key(FIRST.set_hash, is_proved=claim)
    assert node.store.vault_kinds.get(VAULT) == kind
    assert (open_switch_checks(node.store, node.data_key, VAULT) is None) == is_proved
    assert node.anchors.revision() != before


def test_a_share_without_any_entry_shows_that_the_vault_is_unproved(node):
    assert node.store.vault_kinds.get(VAULT) == UNKNOWN
    node.hold(FIRST)
    assert node.store.vault_kinds.get(VAULT) == UNPROVED


def test_only_a_proved_recovery_may_use_a_set_that_has_ended(node):
    spare = new_group(None, FIRST, "spare", "fg", "recovery")
    requests = (
        recover(FIRST, spare, FIRST, "ax"),
        recover(None, spare, FIRST, "ax"),
        reshare(FIRST, spare, "ax"),
    )
    assert [may_use_ended_source(node.store, each.intent) for each in requests] == [True, False, False]
