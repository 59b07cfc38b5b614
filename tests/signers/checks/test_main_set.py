"""Each condition under which a node takes a share set for the Main group's current set (R42)."""

from contextlib import closing

import pytest

from signers.checks.history.main_set import load_main_set
from tests.signers.history_node import HistoryNode
from tests.wire.builders import VAULT
from tests.wire.history.entry_builders import first_key, keep, new_group, reshare
from wire.intents.intent import HistoryLink

ROOT = first_key(history=HistoryLink())
REFRESHED, RESHARED = reshare(ROOT, ROOT), reshare(ROOT, ROOT, "abx")


@pytest.fixture
def node(tmp_path):
    node = HistoryNode(tmp_path / "node", "d", ROOT)
    with closing(node.store):
        yield node


def main_set(node):
    return load_main_set(node.store, node.data_key, node.checks.history, VAULT)


def test_a_set_is_current_until_an_entry_shows_a_rival_of_the_same_epoch(node):
    node.add(ROOT, REFRESHED)
    assert (main_set(node).roster, main_set(node).is_current) == (REFRESHED.manifest, True)
    node.add(new_group(ROOT, RESHARED, "signing", "de"))
    assert not main_set(node).is_current


def test_a_rival_set_does_not_matter_once_a_settlement_has_dropped_it(node):
    node.add(ROOT, REFRESHED, RESHARED, keep(ROOT, RESHARED, RESHARED))
    assert (main_set(node).roster, main_set(node).is_current) == (RESHARED.manifest, True)


def test_there_is_no_main_set_without_the_first_entry(node):
    node.add(ROOT, REFRESHED)
    node.store.database.execute("DELETE FROM history WHERE digest = ?", (ROOT.digest.hex(),))
    assert main_set(node) is None


def test_there_is_no_main_set_if_its_certificate_is_filed_under_another_vault(node):
    node.add(ROOT)
    node.anchors.store_certificate(ROOT.certificate, "another vault", ROOT.group_id, node.data_key)
    assert main_set(node) is None
