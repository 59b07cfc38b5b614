"""Which past requests a node downloads, and what it learns from each kind (R28, R40)."""

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from signers.coordinator.transport import TransportError
from signers.workflow.context import NodeContext
from signers.workflow.history import history_sync
from tests.signers.history_node import HistoryNode, documents
from tests.signers.holder_actions import record_old_acceptance
from tests.wire.builders import VAULT
from tests.wire.history.entry_builders import first_key, new_group, reshare, switch

pytestmark = pytest.mark.unproved

FIRST = first_key()
SIGNING, SWITCH = new_group(None, FIRST, "signing", "ax"), switch(FIRST)


class SyncingNode(HistoryNode):
    """The node of holder a, with a downloader and a mock in place of the coordinator."""

    def __init__(self, folder):
        super().__init__(folder, "a", FIRST)
        self.transport, self.fetcher = Mock(), Mock()
        context = NodeContext(self.store, self.identity, self.data_key, self.checks, Mock())
        self.sync = history_sync.HistorySync(context, self.fetcher)

    def download(self, listed, answer=(), vault_id=VAULT) -> tuple[bool, list[list[str]]]:
        """Return whether more requests are left, and the digests that each call has asked for."""
        self.transport.fetch_entries = fetch = Mock(return_value=answer)
        has_more = self.sync.download(self.transport, vault_id, listed)
        return has_more, [call.args[1] for call in fetch.call_args_list]

    def learn(self, built, vault_id=VAULT) -> None:
        self.download([built.digest.hex()], [documents(built)], vault_id)

    def logged(self) -> list[str]:
        return [each.code for each in self.store.log_entries()]


@pytest.fixture
def node(tmp_path):
    node = SyncingNode(tmp_path / "node")
    with closing(node.store):
        node.hold(FIRST)
        yield node


def test_a_node_stores_an_entry_fetches_its_attachments_and_asks_again_only_for_the_rest(node):
    entry = documents(SWITCH)
    listed = [entry.digest, "other"]
    assert node.download(listed, [entry]) == (False, [listed, ["other"]])
    node.fetcher.fetch_for_changes.assert_any_call(node.transport, [entry])
    assert node.download(listed) == (False, [["other"]])


def test_a_long_download_continues_in_the_next_turn_and_forgets_what_is_no_longer_listed(node, monkeypatch):
    monkeypatch.setattr(history_sync, "MAX_HISTORIC_REQUESTS", 1)
    monkeypatch.setattr(history_sync, "_CALLS_PER_TURN", 2)
    assert node.download([*"abcd"]) == (True, [["a"], ["b"]])
    assert node.download([*"bcde"]) == (True, [["c"], ["d"]])
    assert node.download([*"abcd"]) == (False, [["a"]])


def test_a_request_that_was_not_asked_for_or_is_of_another_vault_is_ignored(node):
    node.download(["other"], [documents(SWITCH)])
    node.learn(SWITCH, vault_id="other")
    assert (node.has(SWITCH), node.logged()) == (False, [])


def test_each_invalid_request_is_logged_once_and_at_most_a_thousand_are(node):
    node.store.log, valid = Mock(), documents(FIRST)
    for number in (0, *range(1001)):
        invalid = replace(valid, intent=str(number))
        transport = SimpleNamespace(fetch_entries=lambda *_, answer=invalid: [answer])
        node.sync.download(transport, VAULT, [invalid.digest])
        assert node.store.log.call_count == min(number + 1, 1000)


def test_a_proved_vault_silently_ignores_even_an_accepted_set_without_proofs(node):
    node.add(SWITCH)
    record_old_acceptance(node.store, SIGNING.digest.hex())
    node.learn(SIGNING)
    assert (node.has(SIGNING), node.is_filed(SIGNING), node.logged()) == (False, False, [])


@pytest.mark.core
def test_an_entry_that_needs_the_holders_acceptance_is_logged(node):
    node.hold(reshare(None, FIRST, "abx"))
    node.learn(SWITCH)
    assert (node.has(SWITCH), node.logged()) == (False, ["bad_decree"])


@pytest.mark.core
def test_a_failed_call_stores_the_batch_and_ends_the_download(node):
    node.transport.fetch_entries.side_effect = [
        [documents(SWITCH)],
        TransportError("unreachable", "The coordinator is offline."),
    ]
    with pytest.raises(TransportError):
        node.sync.download(node.transport, VAULT, [SWITCH.digest.hex(), "other"])
    assert node.has(SWITCH)
    assert not node.sync.resume(node.transport, VAULT)


@pytest.mark.parametrize(
    ("known", "unfetched", "spare_bytes", "expected"),
    [
        pytest.param(2, "ab", 1, (False, 2), id="it waits"),
        pytest.param(1, "ab", 1, (True, 2), id="it doubles the history"),
        pytest.param(2, "ab", 0, (True, 1), id="it has the maximum size"),
        pytest.param(2, "", 1, (True, 1), id="it is the last"),
    ],
)
def test_a_batch_is_stored_when_it_is_full_or_the_last(
    node, monkeypatch, known, unfetched, spare_bytes, expected
):
    node.add(*[SWITCH, new_group(SWITCH, FIRST, "earlier", "de")][:known])
    entry = documents(built := new_group(SWITCH, FIRST, "new", "xy"))
    monkeypatch.setattr(history_sync, "MAX_HISTORIC_REQUESTS", 1)
    monkeypatch.setattr(history_sync, "_CALLS_PER_TURN", 2)
    monkeypatch.setattr(history_sync, "_MAX_BATCH_BYTES", len(entry.encode()) + spare_bytes)
    _, calls = node.download([entry.entry_id, *unfetched], [entry])
    assert (node.has(built), len(calls)) == expected
