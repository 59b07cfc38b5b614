"""The console chooses and offers `erase_after_backup`, and reports an overdue erasure."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from tests.quorate.console.browsing import page, words
from tests.tss.simulation import SYSTEM
from tss import metrics
from tss.documents import parse_policy
from tss.models import SetStatement, ShareSet, TssRequest
from vaults import upgrades
from vaults.models import Holder, HolderStatus, Node

OFFER = "Wait for backups before erasing"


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


@pytest.mark.parametrize("obstacle", ["", "old node", "upgrade", "unproved"])
def test_a_new_vault_waits_for_backups_where_that_is_possible(coordinator, ada, obstacle):
    values = {"name": "New", "threshold": 2, "key_share_holders": [x.node_id for x in coordinator.signers]}
    if obstacle == "old node":
        Node.objects.filter(pk=coordinator.join("Dora")[0].node_id).update(software="0.5.0")
    if obstacle == "upgrade":
        upgrades.reopen(SYSTEM, "0.5.0")
    values |= {"act": "send", "history": "unproved" if obstacle == "unproved" else "proved"}
    ada.post(reverse("desk:new_vault", args=[coordinator.organisation.pk]), values)
    assert parse_policy(TssRequest.objects.get().policy).erase_after_backup == (not obstacle)


def test_the_offer_leads_to_the_option_and_the_page_then_names_the_awaited_backups(keyed, olga, ann):
    assert (OFFER in overview(olga, keyed), OFFER in overview(ann, keyed)) == (True, False)
    url = page(olga, "vault", keyed.vault.pk).context["old_shares"].offer_url
    values = {each.name: each.value() for each in olga.get(url).context["form"] if each.value()}
    assert olga.post(url, values | {"act": "send"}).status_code == 302
    keyed.start_job(keyed.approve(TssRequest.objects.get(type="PolicyChange")))
    assert "They wait until enough holders" in words(page(olga, "vault_policy", keyed.vault.pk))
    assert "Old key shares" not in overview(olga, keyed)
    refresh(keyed)
    assert "Backups are awaited from: Holder A, Holder B, Holder C." in overview(olga, keyed)
    assert count_overdue(9) == 1
    assert "Erasure overdue" in overview(olga, keyed)


def test_the_option_is_not_offered_while_a_node_is_too_old(keyed, olga):
    Node.objects.filter(pk=keyed.signers[2].node_id).update(software="0.5.0")
    assert OFFER not in overview(olga, keyed)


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
