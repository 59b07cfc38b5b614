"""Any change outdates an automatic backup, except that payments do so only after a day."""

from itertools import count

import pytest

from signers.backups import contents, rotation, tables
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import PASSWORD
from tests.signers.checks.client_requests import AUTO, PAYMENT, Transfers
from tests.signers.holder_actions import change_policy, reject, write_policies
from tests.signers.world import DAY, GROUP, VAULT, now_ms

pytestmark = pytest.mark.security


@pytest.fixture
def rotates(keyed, tmp_path, monkeypatch):
    (folder := tmp_path / "backups").mkdir()
    seconds = count(step=1000)

    def rotate(after: int = 0) -> bool:
        now = now_ms() + after + next(seconds)
        monkeypatch.setattr(rotation, "clock", lambda: now)
        return rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7).created

    return rotate


def test_every_kind_of_change_causes_exactly_one_backup(keyed, rotates):
    node, store, passkey = keyed.nodes["a"], keyed.store("a"), Authenticator().credential("key")
    changes = {
        "first backup": lambda: None,
        "veto": lambda: reject(keyed, change_policy(keyed, erase_grace=5)),
        "policy": lambda: (keyed.approve(change_policy(keyed, erase_grace=7), "b", "c"), keyed.announce()),
        "rules": lambda: write_policies(keyed, "version = 7\r\n# e\u0301\t\n", "a"),
        "no rules": node.policy_path.unlink,
        "new passkey": lambda: node.add_passkey(passkey),
        "removed passkey": lambda: node.remove_passkey(passkey.fingerprint().hex()),
        "label": lambda: keyed.pin("a", keyed.card("b"), "Bob"),
        "removed pin": lambda: store.pins.remove(keyed.node_id("c")),
        "card of a peer": lambda: store.cards.remember(keyed.nodes["b"].add_passkey(passkey)),
        "revoked node": lambda: store.anchors.revoke(VAULT, keyed.node_id("b")),
        "retired group": lambda: store.anchors.retire_group(VAULT, GROUP),
        "export": lambda: store.anchors.mark_exported(VAULT, 1),
        "coordinator": lambda: store.set_setting("coordinator", "http://127.0.0.1:2"),
    }
    for name, change in changes.items():
        change()
        assert [rotates(), rotates()] == [True, False], name


def test_a_new_table_of_backups_counts_by_default(keyed, rotates, monkeypatch):
    database = keyed.store("a").database
    database.execute("CREATE TABLE later (name TEXT, value TEXT)")
    monkeypatch.setitem(tables.TABLES, "later", ("name", "value"))
    assert rotates()
    for sql in ("INSERT INTO later VALUES ('a', 'b')", "DELETE FROM later"):
        database.execute(sql)
        assert [rotates(), rotates()] == [True, False]


@pytest.mark.paired
def test_payments_cause_one_backup_a_day(keyed, rotates, monkeypatch):
    monkeypatch.setattr(contents, "PART_BYTES", 300)
    transfers = Transfers(keyed, AUTO)
    assert [rotates(), rotates(DAY)] == [True, False]
    assert transfers.sign_by("ab", transfers.present(PAYMENT, transfers.create()))
    assert [rotates(DAY // 2), rotates(DAY)] == [False, True]
