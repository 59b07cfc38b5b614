"""Each record from which a node decides about a retired share, by itself (R26).

`tests/signers/workflow/test_kept_shares.py` has the same decisions on nodes that run ceremonies.
"""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from signers.checks.share_sets import retired_shares
from signers.checks.share_sets.erasure_rules import OVERDUE_MS, ErasureFacts, Reason, Successor
from signers.checks.share_sets.retired_shares import RetiredShare
from signers.store.tables.shares import ShareRecord
from tests.wire.builders import GROUPS, VAULT, card, manifest

pytestmark = pytest.mark.usefixtures("without_backup_wait")

MAIN, SIGNING, NOW = GROUPS["main"], GROUPS["signing"], 1000
PEOPLE = frozenset(card(name).node_id for name in ("alice", "bob", "carol"))
SHARE = ShareRecord(
    group_id=SIGNING,
    epoch=2,
    digest="",
    attempt=1,
    session_id="old",
    base=b"",
    state="final",
    number=0,
    vault_id=VAULT,
    domain="",
    role="signing",
    sealed=b"share",
    erase_at=NOW,
)
MAIN_SET, SIGNING_SET = (
    manifest("alice", "bob", "carol", threshold=3),
    manifest("alice", "bob", role="signing"),
)


class Vault:
    """A real store whose history and newest share sets are given, instead of being reached by ceremonies."""

    def __init__(self, store, monkeypatch):
        self.store, self.entries, self.certificates = store, {}, {}
        self.status, self.has_ended = SimpleNamespace(tip="tip", conflict=""), False
        self.anchor, self.revoked = SimpleNamespace(main_group_id=MAIN), set()
        self.entries["tip"] = SimpleNamespace(manifest=MAIN_SET.encode().decode())
        answers = {
            (store.history, "status"): lambda _: self.status,
            (store.history, "get"): lambda keys: [self.entries[key] for key in keys if key in self.entries],
            (store.anchors, "is_out_of_use"): lambda *_: self.has_ended,
            (store.anchors, "unauthenticated"): lambda _: self.anchor,
            (store.anchors, "revoked"): lambda _: self.revoked,
            (store.anchors, "newest_certificate"): self.certificates.get,
            (store.anchors, "newest"): self.certificates.get,
        }
        for (table, name), answer in answers.items():
            monkeypatch.setattr(table, name, answer)

    def add_set(self, roster, *, epoch=3, has_entry=True):
        key = roster.hash()
        statement = SimpleNamespace(context=SimpleNamespace(digest=key, manifest_hash=key))
        self.certificates[roster.group_id] = SimpleNamespace(
            statement=statement, hash=lambda: key, epoch=epoch
        )
        if has_entry:
            self.entries[key.hex()] = SimpleNamespace(manifest=roster.encode().decode())

    def examine(self, share=SHARE):
        (examined,) = retired_shares.examine(self.store, [share], NOW)
        return examined

    def read_log(self):
        return [each.code for each in reversed(self.store.log_entries())]


@pytest.fixture
def vault(store, monkeypatch):
    return Vault(store, monkeypatch)


@pytest.fixture
def former_holders(monkeypatch):
    """Return a share of a finished ceremony, none of whose holders is in a newer set."""
    monkeypatch.setattr(retired_shares, "parse_certificate", lambda _: None)
    monkeypatch.setattr(retired_shares, "holders_of", lambda _: {"former": b""})
    return replace(SHARE, certificate=b"certificate")


def test_a_successor_has_the_people_of_the_groups_newest_set_and_their_statements(vault):
    service = card("dave", kind="service")
    vault.add_set(roster := replace(SIGNING_SET, holders=(*SIGNING_SET.holders, service)))
    retired_shares.record_statement(vault.store, retired_shares.INFORMED, roster.hash(), "informed node")
    retired_shares.record_statement(vault.store, retired_shares.SAVED, roster.hash(), "saving node")
    people = PEOPLE - {card("carol").node_id}
    assert vault.examine().known.successor == Successor(2, people, {"informed node"}, {"saving node"})


def test_a_set_without_an_entry_is_a_successor_only_if_the_latest_entry_has_its_roster(vault):
    vault.add_set(MAIN_SET, has_entry=False)
    vault.add_set(SIGNING_SET, has_entry=False)
    assert vault.examine(replace(SHARE, group_id=MAIN)).known.successor == Successor(3, PEOPLE)
    assert vault.examine().known.successor is None


def test_a_share_has_no_successor_without_a_newest_set_or_without_a_proved_history(vault):
    assert vault.examine().known.successor is None
    vault.add_set(SIGNING_SET)
    vault.status = None
    assert vault.examine().known == ErasureFacts(NOW, erase_at=NOW)


@pytest.mark.parametrize(
    ("has_ended", "epoch", "is_released", "has_anchor", "successor"),
    [
        (False, 2, True, True, SIGNING_SET),
        (True, 2, False, True, MAIN_SET),
        (True, 3, False, True, SIGNING_SET),
        (True, 3, True, True, MAIN_SET),
        (True, 2, False, False, SIGNING_SET),
        (True, None, False, True, MAIN_SET),
    ],
)
def test_mains_set_replaces_a_share_of_an_ended_group_that_is_its_last_or_is_released(
    vault, has_ended, epoch, is_released, has_anchor, successor
):
    vault.add_set(MAIN_SET)
    if epoch:
        vault.add_set(SIGNING_SET, epoch=epoch)
    if is_released:
        retired_shares.release(vault.store, VAULT, [vault.examine()])
    vault.has_ended, vault.anchor = has_ended, vault.anchor if has_anchor else None
    assert vault.examine().known.successor.threshold == successor.threshold


def test_only_a_share_of_a_finished_ceremony_waits_for_joining_holders(vault, former_holders):
    vault.add_set(SIGNING_SET)
    assert (vault.examine().reasons, vault.examine(former_holders).reasons) == ([], [Reason.UNCONFIRMED])


@pytest.mark.parametrize(
    ("has_ended", "epoch", "can"), [(False, 3, False), (True, 3, True), (True, 2, False)]
)
def test_the_holder_can_end_the_wait_for_joining_holders_only_of_an_ended_group(
    vault, former_holders, has_ended, epoch, can
):
    vault.add_set(MAIN_SET)
    vault.add_set(SIGNING_SET, epoch=epoch)
    vault.has_ended = has_ended
    examined = vault.examine(former_holders)
    assert (examined.reasons, examined.can_be_released) == ([Reason.UNCONFIRMED], can)
    assert not vault.examine().can_be_released


def test_the_holder_can_end_a_pause_and_both_steps_are_logged(vault):
    retired_shares.set_paused(vault.store, VAULT, True)
    assert (vault.examine().reasons, vault.examine().can_be_released) == ([Reason.PAUSED], True)
    assert vault.read_log()[0] == "erasures_paused"
    retired_shares.set_paused(vault.store, VAULT, False)
    assert (vault.examine().reasons, vault.read_log()[0]) == ([], "erasures_resumed")


def test_only_a_restored_share_is_logged_as_released_after_a_restore(vault):
    retired_shares.release_restored(vault.store, [vault.examine()])
    assert "share_released" not in vault.read_log()


def test_the_retired_shares_of_one_vault_or_of_all_are_listed(vault, monkeypatch):
    monkeypatch.setattr(vault.store.shares, "retired", lambda: [SHARE, replace(SHARE, vault_id="other")])
    assert [each.record for each in retired_shares.list_retired(vault.store, VAULT)] == [SHARE]
    assert len(retired_shares.list_retired(vault.store)) == 2


@pytest.mark.parametrize(
    ("reasons", "waited", "can_be_released", "revoked", "alert"),
    [
        ([Reason.PAUSED], OVERDUE_MS, True, set(), "is overdue"),
        ([Reason.PAUSED], OVERDUE_MS - 1, True, set(), ""),
        ([], OVERDUE_MS, True, {"holder"}, ""),
        ([Reason.PAUSED], 0, True, {"holder"}, "node holder was replaced"),
        ([Reason.GRACE], 0, False, {"holder"}, ""),
    ],
)
def test_a_kept_share_raises_an_alert_if_it_is_overdue_or_could_help_a_thief(
    vault, reasons, waited, can_be_released, revoked, alert
):
    vault.revoked, known = revoked, ErasureFacts(NOW + waited, holders=frozenset({"holder"}))
    alerts = retired_shares.map_alerts(vault.store, [RetiredShare(SHARE, known, reasons, can_be_released)])
    assert [alert in text for text in alerts.values()] == [True] * bool(alert)


@pytest.mark.parametrize(
    ("reasons", "successor", "ending"),
    [
        ([], Successor(1, frozenset({"node"})), "is due for erasure."),
        ([Reason.GRACE], None, "has not ended. The grace period ends at 1970-01-01 00:00:01 UTC."),
        ([Reason.RESTORED], None, "or when you release this share."),
        ([Reason.UNSAVED], None, "that they saved a backup."),
        ([Reason.UNSAVED], Successor(1, frozenset({"node"})), "Not saved yet by: node."),
        ([Reason.UNSAVED], Successor(2, frozenset({"node"})), "Not saved yet by: node, a service signer."),
        ([Reason.UNSAVED], Successor(2, frozenset({"node"}), saved={"service"}), "Not saved yet by: node."),
    ],
)
def test_a_description_says_what_ends_each_reason(store, reasons, successor, ending):
    share = RetiredShare(SHARE, ErasureFacts(NOW, successor=successor), reasons, can_be_released=False)
    assert share.describe(store).endswith(ending)
