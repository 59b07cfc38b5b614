"""Models for what each node has reported or verified: epochs, history, freezes, policy and its own setup."""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from tss.models.share_sets import ShareSet
from vaults.models import Group, Node, Vault
from wire.node_api.setup_report import trust_tag
from wire.node_api.state_changes import MAX_POSITION


class ReportedSet(models.Model):
    """A node's report that its newest share set of a group has a different epoch than the database's.

    If the node is behind, it was offline or restored from an old backup, and it is sent the missing
    certificates (`tss.nodes.catch_up`). If it is ahead, the database was restored from an old dump, and
    the vault's requests wait until the set has been restored (`tss.sync.reported_epochs`).
    """

    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="reported_sets")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    epoch = models.PositiveBigIntegerField()
    noticed_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "node"], name="one_reported_set_per_holder")
        ]

    def __str__(self) -> str:
        return f"epoch {self.epoch} by {self.node_id}"


class NodeReport(models.Model):
    """How far the coordinator has a node's epochs and backups (`wire.node_api.state_changes`).

    `epochs_digest` is the node's hex digest of the epochs that its `NodeEpoch` rows copy. `backups_position`
    is the node's own note of how far it has reported its backups. From `backups_retry_at` on, the node is
    asked for them again, because the database could not use all of them.
    """

    node = models.OneToOneField(Node, primary_key=True, on_delete=models.CASCADE, related_name="+")
    epochs_digest = models.CharField(max_length=64, blank=True)
    backups_position = models.CharField(max_length=MAX_POSITION, blank=True)
    backups_retry_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"report of {self.node_id}"


class NodeEpoch(models.Model):
    """The reported epoch of a node's newest share set of a group (`tss.sync.epoch_copies`).

    `epoch` is 0 if the node has no share, and null until it has been asked. `check_at` is when the epoch is
    next compared with the group's share sets, and is null while nothing is left to do.
    """

    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+", db_index=False)
    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="+")
    epoch = models.PositiveBigIntegerField(null=True, blank=True)
    check_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["node", "group"], name="one_epoch_per_group")
        ]
        indexes: ClassVar = [
            models.Index(
                fields=["node", "check_at", "id"], condition=Q(check_at__isnull=False), name="epoch_to_check"
            )
        ]

    def __str__(self) -> str:
        return f"epoch {self.epoch} on {self.node_id}"


class ProvedSet(models.Model):
    """The newest share set of a group that a node has verified, as far as its sync requests show.

    Later requests include only the certificates after this set, and the governance changes after
    `decrees_until` (`tss.sync.proof_cache`).
    """

    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="+")
    share_set = models.ForeignKey(ShareSet, on_delete=models.CASCADE, related_name="+")
    decrees_until = models.DateTimeField()

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["node", "group"], name="one_proved_set_per_group")
        ]

    def __str__(self) -> str:
        return f"{self.share_set_id} by {self.node_id}"


class Freeze(models.Model):
    """A holder's latest freeze of a vault, which lasts until the Main group votes to lift it.

    The field `word` holds the signed statement.
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="freezes")
    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    word = models.JSONField()
    time = models.DateTimeField()
    lifted_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "node"], name="one_freeze_per_holder")
        ]
        indexes: ClassVar = [
            models.Index(fields=["vault"], condition=Q(lifted_at__isnull=True), name="standing_freeze")
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} by {self.node_id}"


class NotFrozenMessage(models.Model):
    """A "not frozen" question or answer that `node` has not fetched yet (`wire.votes.not_frozen`)."""

    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+", db_index=False)
    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+")
    sender = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    is_answer = models.BooleanField()
    content = models.TextField()

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["node", "vault", "sender", "is_answer"], name="one_not_frozen_message"
            )
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} from {self.sender_id} to {self.node_id}"


class PolicyStatement(models.Model):
    """A node's latest signed statement of the policy that it enforces (`wire.policy.policy_statement`).

    `statement` is null until the node has sent one. `has_news` is true if the vault has a governance change
    or a statement that the node has not fetched. `saved` has the node's signed statements that its holder has
    saved a share, by the set's session id (`tss.nodes.saved_shares`).
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    statement = models.JSONField(null=True, blank=True)
    saved = models.JSONField(null=True, blank=True)
    has_news = models.BooleanField(default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "node"], name="one_policy_statement_per_node")
        ]
        indexes: ClassVar = [models.Index(fields=["node"], condition=Q(has_news=True), name="policy_news")]

    def __str__(self) -> str:
        return f"{self.vault_id} by {self.node_id}"


class NodeSetup(models.Model):
    """A node's latest report of its setup state. It is only displayed, and decides nothing."""

    node = models.OneToOneField(Node, primary_key=True, on_delete=models.CASCADE, related_name="setup")
    software = models.CharField(max_length=32)
    trusted = models.JSONField()
    notifications = models.BooleanField()
    outdated_rules = models.BooleanField(default=False, db_default=False)

    def __str__(self) -> str:
        return f"setup of {self.node_id}"

    def trusts(self, trusted_id: str) -> bool:
        """Return whether the node has pinned the node, or the trust anchor of the vault, with this id."""
        return trust_tag(self.node_id, trusted_id) in self.trusted


class PairingSlot(models.Model):
    """A node's message in its latest pairing run. All values are public, and in hex."""

    node = models.OneToOneField(Node, primary_key=True, on_delete=models.CASCADE, related_name="+")
    proposal = models.CharField(max_length=64, db_index=True)
    commitment = models.CharField(max_length=64)
    nonce = models.CharField(max_length=64, blank=True)
    seen_at = models.DateTimeField()

    def __str__(self) -> str:
        return f"pairing of {self.node_id}"


class NodeBacklog(models.Model):
    """The open requests that a node had when it last reached its limit (`tss.sync.node_capacity`).

    `known` has their hex digests. Only the explanation of a waiting request reads it.
    """

    node = models.OneToOneField(Node, primary_key=True, on_delete=models.CASCADE, related_name="+")
    known = models.JSONField()
    reported_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return f"backlog of {self.node_id}"


class OfferedKey(models.Model):
    """A node's upload of a first key, whose vault or group the database lacks (`tss.restore.first_keys`).

    `content` is the verified request with all its documents, as JSON.
    """

    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    vault_id = models.UUIDField()
    entry_id = models.CharField(max_length=64)
    content = models.TextField()

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["entry_id", "node"], name="one_offer_per_node")
        ]

    def __str__(self) -> str:
        return f"{self.vault_id} by {self.node_id}"


class UnconfirmedUpload(models.Model):
    """A node's upload of a past request that waits for other holders or for the operator (`tss.restore`).

    `intent` is the request's canonical intent, and `accepted` is the operator's decision to restore it.
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+")
    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    digest = models.CharField(max_length=64)
    intent = models.TextField()
    reason = models.CharField(max_length=500)
    accepted = models.BooleanField(default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["digest", "node"], name="one_unconfirmed_upload_per_node")
        ]

    def __str__(self) -> str:
        return f"{self.digest[:16]} by {self.node_id}"
