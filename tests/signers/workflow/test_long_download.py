"""A long history is downloaded in linear time, and each stored entry is enforced at every moment."""

import cProfile
import time
from contextlib import closing, contextmanager
from dataclasses import replace
from unittest.mock import Mock

import pytest

from signers.backups.backup_restore import _seal
from signers.checks.history import history_effects, proved_history
from signers.cli.app import _NodeFolder
from signers.cli.context import CliContext
from signers.coordinator.responses import PolicySyncResponse
from signers.coordinator.transport import TransportError
from signers.desktop.welcome import WelcomePage
from signers.store.tables.shares import FINAL
from signers.workflow.history import history_sync
from signers.workflow.node import SignerNode
from tests.campaigns.size import scaled
from tests.signers.desktop.pages import Visitor, start_page
from tests.signers.history_node import HistoryNode, documents
from tests.wire.builders import VAULT
from tests.wire.history.entry_builders import build, change_policy, new_group, reshare, roster
from wire.intents.intent import HistoryLink

FIRST = build("KeyGen", None, None, roster("main", "ab", "main"), history=HistoryLink())
SPARE = new_group(FIRST, FIRST, "spare", "fg", "recovery")


def make_history(length):
    """Return valid entries: a first key, a Recovery group, and Refreshes of the Main group."""
    entries, last = [documents(FIRST), documents(SPARE)], FIRST
    while len(entries) < length:
        entries.append(documents(last := reshare(FIRST, last)))
        object.__setattr__(last, "source", None)  # This frees the earlier sets.
    return entries


class Download:
    """The node of a Recovery holder that has none of the `entries`, and the coordinator that has them."""

    def __init__(self, folder, entries):
        made = HistoryNode(folder, "f", FIRST)
        self.store, self.node = made.store, SignerNode(made.store, made.data_key, folder)
        share = _seal(SPARE.share(1), VAULT, "spare", made.identity.node_id, made.data_key)
        self.store.shares.add(replace(share, state=FINAL, certificate=SPARE.certificate.encode()))
        self.entries, self.decrees, self.exchanges = {each.entry_id: each for each in entries}, (), 0

    def close(self):
        self.store.close()

    def policies(self, *statements, history_page):
        self.exchanges += 1
        return PolicySyncResponse((), self.decrees, (), (), history=tuple(self.entries))

    def fetch_entries(self, vault_id, digests):
        return [self.entries[each] for each in digests]

    def take_turns(self, count, announced=()):
        for _ in range(count):
            self.node.policy_sync.exchange(self, announced)

    def finish(self):
        self.take_turns(1, [VAULT])
        while self.node.policy_sync.has_more:
            self.take_turns(1)
        assert self.count_stored() == len(self.entries)

    def count_stored(self):
        """Return the number of stored entries, after asserting that the tables show the last of them."""
        stored = len(self.store.history.entries(VAULT))
        assert self.store.anchors.newest("main").epoch == max(1, stored - 1)
        return stored


@pytest.fixture(scope="module")
def entries():
    return make_history(32)


@pytest.fixture
def download(tmp_path, entries, monkeypatch):
    monkeypatch.setattr(history_sync, "MAX_HISTORIC_REQUESTS", 1)
    monkeypatch.setattr(history_sync, "_CALLS_PER_TURN", 1)
    with closing(Download(tmp_path / "node", entries)) as made:
        yield made


@pytest.fixture
def visited(monkeypatch):
    """Return the list of the numbers of entries from which the state was computed."""
    sizes, compute = [], proved_history.compute_state
    monkeypatch.setattr(proved_history, "compute_state", lambda x: sizes.append(len(x)) or compute(x))
    return sizes


def test_the_state_is_computed_when_the_history_has_doubled_and_the_list_is_fetched_twice(download, visited):
    download.finish()
    assert (visited, download.exchanges) == ([1, 2, 4, 8, 16, 32], 2)


def test_a_batch_has_a_limited_size(download, entries, visited, monkeypatch):
    monkeypatch.setattr(history_sync, "_MAX_BATCH_BYTES", 5.5 * len(entries[-1].encode()))
    download.finish()
    assert visited == [1, 2, 4, 8, 14, 20, 26, 32]


def test_a_crash_leaves_no_stored_entry_unenforced(download, monkeypatch):
    download.take_turns(7)
    with monkeypatch.context() as patch:
        patch.setattr(history_effects, "enforce", Mock(side_effect=SystemExit))
        with pytest.raises(SystemExit):
            download.take_turns(1)
    assert download.count_stored() == 4
    download.node = SignerNode(download.store, download.node.data_key, download.node.policy_path.parent)
    download.finish()


def test_a_failed_call_keeps_what_was_downloaded(download):
    download.take_turns(7)
    download.fetch_entries = Mock(side_effect=TransportError("unreachable", "no answer"))
    download.take_turns(1)
    assert download.count_stored() == 7


def test_an_announced_change_does_not_wait_for_the_end_of_a_download(download):
    download.take_turns(5)
    download.decrees = (documents(change := change_policy(FIRST, FIRST)),)
    download.take_turns(1, [VAULT])
    assert download.node.anchor(VAULT).policy_hash == change.new_policy.hash()


def test_an_invalid_entry_is_left_out_of_its_batch_and_the_download_ends(download, entries):
    download.entries[entries[-1].entry_id] = replace(entries[-1], proofs=entries[-2].proofs)
    download.take_turns(34)
    assert (download.count_stored(), download.node.policy_sync.has_more) == (31, False)


@contextmanager
def measure(step):
    start = time.process_time()
    yield
    print(f"{step}: {time.process_time() - start:.1f} s of processor time", flush=True)


@pytest.fixture(scope="module")
def many_entries():
    with measure(f"building {scaled(20_000):,} entries"):
        return make_history(scaled(20_000))


@pytest.mark.campaign
@pytest.mark.timeout(3600)
@pytest.mark.skipif(scaled(20_000) < 5000, reason="the ratio holds only for histories of many batches")
def test_5000_entries_take_at_most_12_times_the_work_of_500(many_entries, tmp_path, visited):
    def count_work(length):
        visited.clear()
        steps = []
        with closing(Download(tmp_path / str(length), many_entries[:length])) as download:
            download.store.database._connection.set_progress_handler(lambda: steps.append(0), 100)
            with measure(f"{length} entries, profiled"), cProfile.Profile() as profile:
                download.finish()
        return sum(each.callcount for each in profile.getstats()), 100 * len(steps), sum(visited)

    short, long = count_work(500), count_work(5000)
    print(f"calls, SQLite instructions and entries in state computations: {short} and {long}")
    assert all(more <= 12 * less for less, more in zip(short, long, strict=True))


@pytest.mark.campaign
@pytest.mark.timeout(3600)
def test_20000_entries_are_downloaded_put_into_a_kit_and_restored(many_entries, tmp_path):
    with closing(Download(tmp_path / "node", many_entries)) as download:
        with measure("download"):
            download.finish()
        visitor = Visitor(start_page(download.node))
        with measure("writing and testing the kit"):
            kit = visitor.download(password := visitor.confirm_password())
        with measure(f"testing the saved kit of {len(kit) >> 20} MiB"):
            assert "match their certificates" in visitor.upload("/backup/test", kit, password=password).text
    context = CliContext(tmp_path / "new laptop")
    context.sibling_path(".app").mkdir()
    welcome = Visitor(WelcomePage(pytest.fail, _NodeFolder(context, 0).restore, None))
    with measure("restore"):
        assert welcome.upload("/restore", kit, password=password, retired="on").status == 303
    with measure("opening the kit offline"):
        assert welcome.upload("/recover", kit, password=password, offline="on").status == 303
    with context.unlock_node() as node:
        assert len(node.store.history.entries(VAULT)) == len(many_entries)
