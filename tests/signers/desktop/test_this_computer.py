"""What the app does about its computer: kept network settings, old backup reports and repeated crashes."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from signers.backups.saved_copy import SavedCopy
from signers.desktop import standby
from signers.errors import NodeError
from signers.store.backup_records import BACKUP, load_backup_status, record_backup_event
from signers.store.engine.encryption import write_private_text
from tests.signers.desktop.pages import Visitor, start_page


def test_the_page_lists_kept_network_settings_without_values_and_removes_them(world, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_private_text(file := Path("network.env"), "HTTPS_PROXY=http://a:hunter2@proxy")
    visitor = Visitor(start_page(world.nodes["a"]))
    page = visitor.get("/app").text
    assert ("HTTPS_PROXY" in page, "hunter2" in page) == (True, False)
    visitor.post("/app/forget-network")
    assert not file.exists()


def test_only_a_backup_with_a_confirmed_copy_stays_reported(keyed):
    store = keyed.store("a")
    record_backup_event(store, BACKUP, ["ab"], 1)
    start_page(keyed.nodes["a"])
    assert load_backup_status(store)[BACKUP] == {"time": 2, "sets": []}
    copy = SavedCopy(store)
    copy.record_test(copy.hash_shares(), ["ab"], 5)
    copy.confirm("the safe")
    visitor = Visitor(start_page(keyed.nodes["a"]))
    assert load_backup_status(store)[BACKUP]["sets"] == ["ab"]
    visitor.post("/setup/new-password")
    assert load_backup_status(store)[BACKUP]["sets"] == []


def test_the_standby_gives_up_after_several_quick_crashes_in_a_row(monkeypatch):
    monkeypatch.setattr(standby, "os", Mock())
    monkeypatch.setattr(standby, "time", Mock(monotonic=iter([0, 1, 0, 61, 0, 1]).__next__))
    assert [standby.wait_for_crash(earlier) for earlier in (2, 3)] == [3, 0]
    with pytest.raises(NodeError, match="is not restarted"):
        standby.wait_for_crash(3)
