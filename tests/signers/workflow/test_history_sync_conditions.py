"""Which past requests a node downloads, and what it learns from each kind (R28, R40)."""

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from signers.checks.decision_facts import was_erased
from signers.coordinator.transport import TransportError
from signers.workflow.context import NodeContext
from signers.workflow.history import history_sync
from tests.signers.history_node import HistoryNode, documents
from tests.signers.holder_actions import record_acceptance, record_old_acceptance
from tests.wire.builders import NOW, VAULT, policy
from tests.wire.history.entry_builders import erase, first_key, new_group, recover, reshare, switch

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


@pytest.mark.core
def test_an_unproved_erase_is_remembered(node):
    node.learn(erase(None, FIRST, SIGNING))
    assert was_erased(node.store, VAULT, "signing")


@pytest.mark.core
def test_a_recovery_into_a_new_group_is_checked_as_a_governance_change(node):
    node.file(spare := new_group(None, FIRST, "spare", "fg", "recovery"))
    node.learn(recover(None, spare, FIRST, "xy", into="new").but(not_before=NOW + 1))
    assert node.anchor.main_group_id == "new"


@pytest.mark.parametrize(("holders", "erase_at"), [("ab", 0), ("bc", NOW + policy().erase_grace)])
def test_r28_a_node_that_was_replaced_while_it_slept_erases_its_share(node, holders, erase_at):
    node.learn(second := reshare(None, FIRST, holders))
    assert (node.has(second), node.is_filed(second), node.share(FIRST).erase_at) == (True, True, erase_at)


@pytest.mark.core
def test_an_accepted_set_retires_no_share_of_its_own_epoch(node):
    node.hold(own := reshare(None, FIRST))
    rival = reshare(None, FIRST, "bc")
    node.learn(rival)
    record_acceptance(node.store, rival.digest.hex())
    node.learn(rival)
    assert (node.has(rival), node.share(own).erase_at) == (True, 0)


def test_r40_a_set_from_former_holders_waits_for_the_holders_acceptance(node):
    node.file(second := reshare(None, FIRST, "bc"), reshare(None, second, "de"))
    node.learn(stale := new_group(None, second, "new", "xy"))
    assert (node.has(stale), node.is_filed(stale), node.logged()) == (False, False, ["unconfirmed_set"])
    record_acceptance(node.store, stale.digest.hex())
    node.learn(stale)
    assert (node.has(stale), node.is_filed(stale)) == (True, True)


@pytest.mark.core
def test_even_an_accepted_set_needs_a_chain_to_the_trust_anchor(node):
    foreign = reshare(None, first_key())
    record_old_acceptance(node.store, foreign.digest.hex())
    node.learn(foreign)
    assert (node.is_filed(foreign), node.logged()) == (False, ["bad_decree"])


def test_a_proved_vault_silently_ignores_even_an_accepted_set_without_proofs(node):
    node.add(SWITCH)
    record_old_acceptance(node.store, SIGNING.digest.hex())
    node.learn(SIGNING)
    assert (node.has(SIGNING), node.is_filed(SIGNING), node.logged()) == (False, False, [])


@pytest.mark.core
def test_a_set_of_the_switch_is_filed_when_its_request_shows_that_it_descends_from_the_nodes_own(node):
    node.hold(SIGNING)
    third = reshare(None, second := reshare(None, SIGNING))
    node.add(switch(FIRST, third))
    assert not node.is_filed(third)
    node.learn(second)
    node.learn(third)
    assert node.is_filed(third)


def test_a_request_of_an_epoch_that_the_switch_does_not_name_does_not_rewrite_the_tables(node):
    node.add(SWITCH)
    node.checks.history.enforce = enforce = Mock()
    node.learn(reshare(None, FIRST))
    enforce.assert_not_called()


@pytest.mark.parametrize("into", [{}, {"into": "new"}], ids=["in place", "into a new group"])
def test_r40_former_holders_recover_nothing_although_their_group_s_creation_was_withheld(node, into):
    node.know(spare := new_group(None, FIRST, "spare", "fg", "recovery"))
    node.learn(replaced := reshare(None, spare, "eh"))
    assert node.is_filed(replaced)
    node.learn(recover(None, spare, FIRST, "xy", **into).but(not_before=NOW + 1))
    assert (node.anchor.main_group_id, node.share(FIRST).erase_at) == ("main", 0)


@pytest.mark.parametrize("group_id", ["backup", "spare"])
def test_r40_former_holders_cannot_repeat_a_true_recovery_whatever_the_order_of_group_ids(node, group_id):
    node.know(spare := new_group(None, FIRST, group_id, "fg", "recovery"))
    node.hold(second := recover(None, spare, FIRST, "ab"))
    node.learn(replaced := reshare(None, spare, "eh"))
    assert node.is_filed(replaced)
    node.learn(recover(None, spare, second, "xy"))
    assert not node.share(second).erase_at


def test_after_the_switch_the_request_of_a_set_that_it_names_is_still_stored(node):
    node.add(switch(FIRST, SIGNING))
    node.learn(SIGNING)
    assert node.has(SIGNING)


def test_r40_a_switch_that_waits_in_its_batch_already_ends_requests_without_proofs(node):
    answer = [documents(SWITCH), documents(SIGNING)]
    node.download([each.entry_id for each in answer], answer)
    assert (node.has(SWITCH), node.has(SIGNING), node.is_filed(SIGNING)) == (True, False, False)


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
