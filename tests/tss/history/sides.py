"""Helpers that change a vault, read its entries, and give its history a second side."""

import json
from contextlib import contextmanager
from datetime import timedelta

from django.db import transaction
from django.utils import timezone

from tests.tss.request_helpers import apply_change
from tests.tss.simulation import drive_ceremony, reload_request
from tss import history
from tss.models import Ceremony, HistoryEntry
from tss.requests.expiry import recheck_requests
from vaults.models import Node, Vault
from wire.codec.fields import FieldReader
from wire.history.entry import verify_completed
from wire.intents.sign_batch import BatchItem, SignBatch

BATCH = SignBatch("bip340", "sha256", (BatchItem(b"pay nobody"),))


def allow(*types, **rules):
    creators = ("PolicyChange", "KeyGen", "Refresh", *types)
    return {"creators": {type: ["robot"] for type in creators}, **rules}


def recover_into_new_group(keyed, recovery_group):
    group = keyed.new_group(signers=keyed.join("Gina", "Hugo"))
    return {"group": group, "type": "Recovery", "source_group_id": str(recovery_group.id)}


def run_key_proof(coordinator, *group, **params):
    """Complete an Erase or an Export, whose ceremony is a signature, and return the request."""
    ceremony = coordinator.started(*group, **params)
    coordinator.sign(ceremony)
    drive_ceremony(ceremony)
    return reload_request(ceremony.request)


def tip_of(coordinator):
    return Vault.objects.get(pk=coordinator.vault.pk).history_tip


def has_conflict(coordinator):
    return Vault.objects.get(pk=coordinator.vault.pk).history_conflict


def stored_entries():
    """Return all stored entries, oldest first, verified as a node verifies them."""
    contents = HistoryEntry.objects.order_by("pk").values_list("content", flat=True)
    return [verify_completed(FieldReader(json.loads(each), "entry")) for each in contents]


@contextmanager
def lost_changes():
    """Roll back what happens inside. The yielded list then has the entries that were lost."""
    before, lost = HistoryEntry.objects.count(), []
    with transaction.atomic():
        yield lost
        lost += stored_entries()[before:]
        transaction.set_rollback(True)


def upload(coordinator, entries):
    """Store entries that do not follow from the database's rows, as the upload of a node does."""
    for each in entries:
        history.store_entry(coordinator.vault.pk, each)
    recheck_requests(coordinator.vault)


def change_policy(coordinator, **rules):
    request = apply_change(coordinator, type="PolicyChange", policy=rules)
    assert request.state == "Succeeded", request.state_reason
    return request


def fork_policy(coordinator, **lost_rules):
    """Make two policy changes from the same tip. Return the lost one's entry, and the database's request."""
    with lost_changes() as lost:
        change_policy(coordinator, erase_grace=1000, **lost_rules)
    kept = change_policy(coordinator, erase_grace=2000)
    upload(coordinator, lost)
    return lost[0], kept


def report_version(version, *signers):
    Node.objects.filter(pk__in=[each.node_id for each in signers]).update(software=version)


def stall(keyed, ceremony, last=None):
    """Let all prepare their shares, and time out. Return the participant whose last message is missing."""
    keyed.play(ceremony, rounds=2)
    last = last or keyed.participants(ceremony)[-1]
    for signer in keyed.participants(ceremony):
        if signer is not last:
            signer.receive(ceremony)
    past = timezone.now() - timedelta(seconds=1)
    Ceremony.objects.filter(pk=ceremony.pk).update(deadline=past)
    drive_ceremony(ceremony)
    assert Ceremony.objects.get(pk=ceremony.pk).state == "stalled"
    return last
