"""The backup status that nodes report and users see. A warning appears before a backup is needed."""

import re
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone
from django.utils.html import strip_tags

from foundation.audit import throttle
from foundation.audit.sequencer import current_rows
from tests.quorate.console.conftest import browser_of
from tests.signers.builders import now_ms
from tests.tss.node_api_client import sync
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner
from tss import metrics
from tss.models import ShareBackup, ShareSet
from tss.nodes import backup_status
from vaults.models import Group

pytestmark = pytest.mark.django_db(transaction=True)

DAY_MS = 24 * 3600 * 1000
BACKUP_ACTS = ["node.backed_up", "node.drilled"]


def active_set_hash(group: Group) -> str:
    return ShareSet.objects.get(group=group, active=True).certificate_hash


def report_backup(
    signer: SimulatedSigner, hashes: list[str], *, made: int = 0, drilled: int | None = None
) -> None:
    """Send the node's next sync request with this backup status, however soon after the last."""
    throttle.reset()
    drill = None if drilled is None else {"time": drilled, "sets": hashes}
    sync(signer, backups={"backup": {"time": made or now_ms(), "sets": hashes}, "drill": drill})


def test_enough_backups_of_the_shares_in_use_make_a_vault_recoverable(keyed: SimulatedCoordinator) -> None:
    first, second, _ = keyed.signers
    report_backup(first, [active_set_hash(keyed.group)])
    assert not backup_status.select_recoverable_groups().exists()
    # The same node again does not count twice.
    report_backup(first, [active_set_hash(keyed.group)])
    assert not backup_status.select_recoverable_groups().exists()
    report_backup(second, [active_set_hash(keyed.group)])
    assert list(backup_status.select_recoverable_groups()) == [keyed.group]
    assert backup_status.serialize_backup_statuses([keyed.vault])[keyed.vault.pk]["recoverable"]
    keyed.succeeded(type="Refresh")
    assert not backup_status.select_recoverable_groups().exists(), "the backups are of the shares before"
    assert not backup_status.serialize_backup_statuses([keyed.vault])[keyed.vault.pk]["recoverable"]


def test_a_later_report_without_share_sets_retracts_only_that_nodes_backup(keyed):
    (first, second, _), made = keyed.signers, now_ms()
    for signer in (first, second):
        report_backup(signer, [active_set_hash(keyed.group)], made=made, drilled=made)
    report_backup(first, [], made=made - 1)
    assert backup_status.select_recoverable_groups().exists()
    report_backup(first, [], made=made + 1, drilled=made + 1)
    assert ShareBackup.objects.get().node_id == second.node_id


def test_recovery_counts_as_tested_once_enough_holders_tested_backups_of_one_share_set(
    keyed: SimulatedCoordinator,
) -> None:
    first, second, third = keyed.signers
    made = now_ms() - 9 * DAY_MS
    before = active_set_hash(keyed.group)
    report_backup(first, [before], made=made, drilled=made)
    report_backup(second, [before], made=made)
    keyed.succeeded(type="Refresh")
    # Shares of two epochs do not fit together.
    report_backup(third, [active_set_hash(keyed.group)], made=made + DAY_MS, drilled=made + DAY_MS)
    assert backup_status.find_recovery_tested_at(keyed.vault) is None
    report_backup(second, [before], made=made, drilled=made + 2 * DAY_MS)
    # The holders destroy the backups of the earlier set.
    assert backup_status.find_recovery_tested_at(keyed.vault) is None
    report_backup(second, [active_set_hash(keyed.group)], made=made, drilled=made + 3 * DAY_MS)
    proved = backup_status.find_recovery_tested_at(keyed.vault)
    assert proved.timestamp() * 1000 == pytest.approx(made + DAY_MS, abs=1)


def test_a_backup_report_from_a_non_holder_or_for_an_unknown_share_set_is_ignored(
    keyed: SimulatedCoordinator,
) -> None:
    (stranger,) = keyed.join("Stranger")
    report_backup(stranger, [active_set_hash(keyed.group)])
    report_backup(keyed.signers[0], ["ab" * 32])
    assert not ShareBackup.objects.exists()


def test_each_backup_and_restore_test_is_audited_once(keyed: SimulatedCoordinator) -> None:
    signer, made = keyed.signers[0], now_ms()
    for _ in range(3):
        report_backup(signer, [active_set_hash(keyed.group)], made=made, drilled=made)
    acts = current_rows().filter(subject=f"node:{signer.node_id}", act__in=("node.backed_up", "node.drilled"))
    assert sorted(acts.values_list("act", flat=True)) == ["node.backed_up", "node.drilled"]


def test_a_backup_report_dated_in_the_future_is_ignored(keyed: SimulatedCoordinator) -> None:
    """A clock that ran ahead must not make it look fresh for years."""
    report_backup(
        keyed.signers[0], [active_set_hash(keyed.group)], made=now_ms() + DAY_MS, drilled=now_ms() + DAY_MS
    )
    assert not ShareBackup.objects.exists()


def test_pages_flag_backups_whose_restore_test_is_missing_or_overdue(keyed: SimulatedCoordinator) -> None:
    assign_nodes(create_member(keyed, "ann", "approver"), keyed.signers[0])
    browser = browser_of("ann")

    def page(name: str) -> str:
        return browser.get(reverse(f"admin:{name}")).content.decode()

    assert page("nodes").count("1 share not backed up") == 3
    assert page("nodes").count("a current share is untested") == 3
    for signer in keyed.signers:
        report_backup(signer, [active_set_hash(keyed.group)], drilled=now_ms())
    assert "not backed up" not in page("nodes")
    assert "overdue" not in page("nodes")
    assert "a current share is untested" not in page("nodes")
    assert re.search(r'q-good">\s*<dt>Backups tested</dt>\s*<dd>\s*<a [^>]*>3 of 3<', page("index"))
    ShareBackup.objects.filter(node=keyed.signers[1].node_id).update(
        drilled_at=timezone.now() - timedelta(days=91)
    )
    # 91 days are two or three whole months, depending on today's date.
    assert len(re.findall(r'q-tag-bad">[23]\smonths[^<]* ago \(overdue\)', page("nodes"))) == 1
    assert re.search(r'q-warn">\s*<dt>Backups tested</dt>\s*<dd>\s*<a [^>]*>2 of 3<', page("index"))
    shown = backup_status.serialize_backup_statuses([keyed.vault])[keyed.vault.pk]["groups"][0][
        "key_share_holders"
    ]
    assert [each["drill_overdue"] for each in shown] == [False, True, False]


def test_the_page_of_nodes_tells_the_age_of_each_newest_backup(keyed: SimulatedCoordinator) -> None:
    assign_nodes(create_member(keyed, "ann", "approver"), keyed.signers[0])
    browser = browser_of("ann")

    def ages() -> list[str]:
        """Of Holder A, B and C."""
        page = browser.get(reverse("admin:nodes")).content.decode()
        cells = re.findall(r'data-column="Last backup">(.+?)</td>', page)
        return sorted(" ".join(strip_tags(cell).replace("\xa0", " ").split()) for cell in cells)

    before, first = now_ms(), active_set_hash(keyed.group)
    report_backup(keyed.signers[0], [first], made=before - 9 * DAY_MS)
    report_backup(keyed.signers[0], [first], made=before - 3 * DAY_MS)
    report_backup(keyed.signers[1], [first], made=before - 5 * DAY_MS)
    assert ages() == ["3 days ago", "5 days ago", "none 1 share not backed up"]
    # New shares do not make the old backup younger, or forgotten.
    keyed.succeeded(type="Refresh")
    report_backup(keyed.signers[1], [active_set_hash(keyed.group)], made=before - DAY_MS)
    assert ages() == ["1 day ago", "3 days ago 1 share not backed up", "none 1 share not backed up"]


def test_metrics_count_unrecoverable_vaults_missing_backups_and_overdue_restore_tests(
    keyed: SimulatedCoordinator,
) -> None:
    def figures() -> dict[str, float]:
        samples = [sample for metric in metrics.collect() for sample in metric.samples]
        return {f"{each.name} {each.labels.get('recoverable', '')}".strip(): each.value for each in samples}

    before = figures()
    assert (before["quorate_vaults yes"], before["quorate_vaults no"]) == (0, 1)
    assert (before["quorate_shares_without_backup"], before["quorate_drills_overdue"]) == (3, 3)
    for signer in keyed.signers[:2]:
        report_backup(signer, [active_set_hash(keyed.group)], drilled=now_ms())
    after = figures()
    assert (after["quorate_vaults yes"], after["quorate_vaults no"]) == (1, 0)
    assert (after["quorate_shares_without_backup"], after["quorate_drills_overdue"]) == (1, 1)
