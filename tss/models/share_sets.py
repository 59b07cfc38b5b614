"""Models for certified share sets, their backups and their erasure, and for a vault's proved history."""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from tss.models.ceremonies import (
    Ceremony,
)
from tss.models.requests import TssRequest
from vaults.models import Group, Holder, Node, Vault


class ShareSet(models.Model):
    """The certified shares of one group at one epoch. `certificate` is the encoded certificate (R25).

    `manifest` is the set's roster as canonical JSON. `previous_hash` is the certificate hash of the set that
    dealt this set, or "" for a KeyGen. `active` marks the set that the group currently uses. `superseded_at`
    is when a later set replaced it or its group was retired.
    """

    group = models.ForeignKey(Group, on_delete=models.PROTECT, related_name="share_sets")
    ceremony = models.OneToOneField(Ceremony, on_delete=models.PROTECT, related_name="share_set")
    epoch = models.PositiveIntegerField()
    manifest = models.TextField()
    certificate = models.BinaryField()
    certificate_hash = models.CharField(max_length=64, unique=True)
    previous_hash = models.CharField(max_length=64, blank=True)
    active = models.BooleanField(default=False)
    created_at = models.DateTimeField(default=timezone.now)
    superseded_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "epoch"], name="one_share_set_per_epoch"),
            models.UniqueConstraint(fields=["group"], condition=Q(active=True), name="one_active_share_set"),
        ]

    def __str__(self) -> str:
        return self.certificate_hash[:16]


class ShareBackup(models.Model):
    """A node's report that one of its backups contains its share of this set (`tss.nodes.backup_status`).

    `drilled_at` is the time of the last restore test, in which the node started a copy of itself from a
    backup.
    """

    share_set = models.ForeignKey(ShareSet, on_delete=models.CASCADE, related_name="backups")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    made_at = models.DateTimeField()
    drilled_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["share_set", "node"], name="one_share_backup_per_holder")
        ]
        # The last restore test of a node is looked up for each of its shares.
        indexes: ClassVar = [models.Index(fields=["node", "drilled_at"], name="share_backup_by_restore_test")]

    def __str__(self) -> str:
        return f"backup of {self.node_id}"


class Ban(models.Model):
    """A node's report that it makes no more ECDSA signatures with another holder of its group (R31).

    A new share set replaces the group's holder rows, and thereby ends the ban. Older releases delete those
    rows too, so the database has no constraint on them.
    """

    holder = models.ForeignKey(Holder, on_delete=models.CASCADE, related_name="+", db_constraint=False)
    peer = models.ForeignKey(Holder, on_delete=models.CASCADE, related_name="+", db_constraint=False)

    class Meta:
        constraints: ClassVar = [models.UniqueConstraint(fields=["holder", "peer"], name="one_ban_per_pair")]

    def __str__(self) -> str:
        return f"ban {self.pk}"


class SetStatement(models.Model):
    """A holder's signed statement that it has erased or abandoned its share of a set (R26, R28)."""

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="statements")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    state = models.CharField(max_length=9)
    signed = models.JSONField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["ceremony", "node", "state"], name="one_set_statement_per_state")
        ]

    def __str__(self) -> str:
        return f"{self.state} by {self.node_id}"


class Erasure(models.Model):
    """The Main group's proof of a successful Erase, accepted until `valid_until`."""

    request = models.OneToOneField(TssRequest, on_delete=models.CASCADE, related_name="erasure")
    group = models.ForeignKey(Group, on_delete=models.PROTECT, related_name="erasures")
    proof = models.BinaryField()
    valid_until = models.DateTimeField()

    def __str__(self) -> str:
        return f"Erase of group {self.group_id}"


class HistoryEntry(models.Model):
    """A verified entry of a vault's proved history (R38). Rows never change, and `id` is their order.

    `content` is the JSON text of the entry's wire form. `set_hash` is the hex hash of the certificate that
    the entry created, or "". An entry that a node has uploaded may have no request in the database.
    """

    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="history_entries")
    # This is `wire.history.state.Entry.id` in hex.
    entry_id = models.CharField(max_length=64, unique=True)
    digest = models.CharField(max_length=64, db_index=True)
    set_hash = models.CharField(max_length=64, blank=True)
    # This marks the governance entries, so that they are found without reading years of Refreshes.
    extends_chain = models.BooleanField()
    content = models.TextField()
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "history entries"
        indexes: ClassVar = [
            models.Index(
                fields=["vault", "created_at"], condition=Q(extends_chain=True), name="governance_entry"
            )
        ]

    def __str__(self) -> str:
        return self.digest[:16]
