"""The console names the backups that old shares wait for, and reports an overdue erasure."""

from datetime import timedelta

import pytest
from django.utils import timezone

from tests.quorate.console.browsing import page, words
from tss import metrics
from tss.models import SetStatement, ShareSet
from vaults.models import Holder, HolderStatus, Node


def overview(client, keyed):
    return words(page(client, "vault", keyed.vault.pk))


def days_ago(days):
    return timezone.now() - timedelta(days=days)


def count_overdue(days):
    """Return the metric for this many days after the shares changed. The grace period is one day."""
    ShareSet.objects.update(created_at=days_ago(days))
    ShareSet.objects.filter(active=False).update(superseded_at=days_ago(days))
    [gauge] = (each for each in metrics.collect() if each.name == "quorate_erasures_overdue")
    return gauge.samples[0].value


def refresh(keyed):
    keyed.succeeded(type="Refresh")
    Node.objects.update(last_seen_at=timezone.now())


def test_the_page_names_the_awaited_backups_whatever_the_policy_says(keyed, olga):
    assert "They wait until enough holders" in words(page(olga, "vault_policy", keyed.vault.pk))
    assert "Old key shares" not in overview(olga, keyed)
    refresh(keyed)
    assert "Backups are awaited from: Holder A, Holder B, Holder C." in overview(olga, keyed)
    assert count_overdue(9) == 1
    assert "Erasure overdue" in overview(olga, keyed)


def test_an_erasure_is_overdue_only_while_a_running_node_could_perform_it(keyed):
    refresh(keyed)
    assert [count_overdue(days) for days in (7.5, 8.5, 182)] == [0, 1, 0]
    first, second, third = (each.node_id for each in keyed.signers)
    Node.objects.filter(pk__in=(first, second)).update(last_seen_at=days_ago(8))
    assert count_overdue(9) == 1
    [new] = keyed.join("Dora")
    Holder.objects.filter(node=third).update(status=HolderStatus.CHANGED, replacement=new.node_id)
    assert count_overdue(9) == 0


def test_enough_erasures_of_a_later_set_end_the_alert(keyed):
    refresh(keyed)
    refresh(keyed)
    ceremony = ShareSet.objects.get(epoch=2).ceremony
    for signer, expected in zip(keyed.signers[:2], (2, 0), strict=True):
        SetStatement.objects.create(ceremony=ceremony, node_id=signer.node_id, state="erased", signed={})
        assert count_overdue(9) == expected


@pytest.mark.core
def test_a_set_that_nobody_was_told_to_erase_is_not_overdue(keyed):
    Node.objects.update(last_seen_at=timezone.now())
    ShareSet.objects.update(active=False)
    assert count_overdue(9) == 0
