"""What the app does about its computer: kept network settings, old backup reports and repeated crashes."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from signers.desktop import standby
from signers.errors import NodeError
from signers.store.backup_records import BACKUP, load_backup_status
from signers.store.engine.encryption import write_private_text
from tests.signers.desktop.pages import Visitor, start_page
from tests.signers.erasure_steps import save_backup


def test_the_page_lists_kept_network_settings_without_values_and_removes_them(world, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_private_text(file := Path("network.env"), "HTTPS_PROXY=http://a:hunter2@proxy")
    visitor = Visitor(start_page(world.nodes["a"]))
    page = visitor.get("/app").text
    assert ("HTTPS_PROXY" in page, "hunter2" in page) == (True, False)
    visitor.post("/app/forget-network")
    assert not file.exists()


def test_a_new_backup_password_retracts_the_saved_copy(keyed):
    store = keyed.store("a")
    save_backup(keyed, "a")
    visitor = Visitor(start_page(keyed.nodes["a"]))
    assert load_backup_status(store)[BACKUP]["sets"]
    visitor.post("/setup/new-password")
    assert load_backup_status(store)[BACKUP]["sets"] == []


def test_the_standby_gives_up_after_several_quick_crashes_in_a_row(monkeypatch):
    monkeypatch.setattr(standby, "os", Mock())
    monkeypatch.setattr(standby, "time", Mock(monotonic=iter([0, 1, 0, 61, 0, 1]).__next__))
    assert [standby.wait_for_crash(earlier) for earlier in (2, 3)] == [3, 0]
    with pytest.raises(NodeError, match="is not restarted"):
        standby.wait_for_crash(3)
