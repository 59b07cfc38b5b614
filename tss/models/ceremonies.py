"""Models for ceremonies: their participants, mailbox, evidence and signatures.

Constraints allow only one running ceremony that changes a vault's shares (R24), and one message in each
mailbox slot (R22).
"""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from mpc.signing import EARLY
from tss.models.requests import TssRequest
from vaults.models import Node, Vault


class CeremonyState(models.TextChoices):
    """The state of a ceremony.

    A STALLED ceremony failed after all participants had prepared their shares, so some may have activated
    them. No other attempt replaces it, and it accepts its missing messages at any time (R26).
    """

    OPEN = "open"
    STALLED = "stalled"
    SUCCEEDED = "succeeded"
    FAILED = "failed"


class Ceremony(models.Model):
    """One attempt to run a request's MPC protocol. `round` is the first round that is not complete yet."""

    session_id = models.CharField(primary_key=True, max_length=64)
    request = models.ForeignKey(
        TssRequest, on_delete=models.PROTECT, related_name="ceremonies", db_index=False
    )
    vault = models.ForeignKey(Vault, on_delete=models.PROTECT, related_name="ceremonies")
    attempt = models.PositiveSmallIntegerField()
    # This is true for a first attempt whose first-round messages arrived with the approvals.
    early = models.BooleanField(default=False, db_default=False)
    protocol = models.CharField(max_length=32)
    changes_shares = models.BooleanField(default=True)
    # These are the node ids of the source holders that deal or sign in this attempt (R21). A KeyGen has none.
    dealers = models.JSONField(default=list)
    participants = models.PositiveSmallIntegerField()
    rounds = models.PositiveSmallIntegerField()
    state = models.CharField(max_length=10, choices=CeremonyState.choices, default=CeremonyState.OPEN)
    round = models.PositiveSmallIntegerField(default=0)
    reason = models.CharField(max_length=500, blank=True)
    blamed_node_ids = models.JSONField(default=list)
    # This is true if the blamed nodes' signed messages prove the fault, and false if they were silent or only
    # accused.
    proven = models.BooleanField(default=False)
    # This is the node that made an unproven accusation.
    accuser_node_id = models.CharField(max_length=64, blank=True, default="")
    started_at = models.DateTimeField(default=timezone.now)
    progress_at = models.DateTimeField(default=timezone.now)
    deadline = models.DateTimeField()
    finished_at = models.DateTimeField(null=True, blank=True)
    # `look_at` is the time of a worker's next check, which defaults to the round timeout (`tss.job_queue`).
    # `looks` counts the checks since the last progress.
    look_at = models.DateTimeField(null=True, blank=True)
    looks = models.PositiveIntegerField(default=0, db_default=0)

    class Meta:
        verbose_name_plural = "ceremonies"
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "attempt"], name="one_ceremony_per_attempt"),
            # R24: only one ceremony that changes shares may run for a key.
            models.UniqueConstraint(
                fields=["vault"],
                condition=Q(state="open", changes_shares=True),
                name="one_open_ceremony_per_vault",
            ),
        ]
        indexes: ClassVar = [
            # Every sync request queries the open ceremonies.
            models.Index(fields=["state"], condition=Q(state="open"), name="open_ceremony"),
            models.Index(fields=["state"], condition=Q(state="stalled"), name="stalled_ceremony"),
        ]

    def __str__(self) -> str:
        return self.session_id[:16]

    @property
    def session_attempt(self) -> int:
        """Return the attempt number from which the session id is derived (R20)."""
        return EARLY if self.early else self.attempt


class Participant(models.Model):
    """A node in a ceremony. `index` is its position among the participants.

    The successful ceremony of an old Sign request has no rows. See `tss.archive.list_participants`.
    """

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="members", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="ceremonies")
    index = models.PositiveSmallIntegerField()
    name = models.CharField(max_length=100)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["ceremony", "index"], name="participant_index_once"),
            models.UniqueConstraint(fields=["ceremony", "node"], name="participant_node_once"),
        ]

    def __str__(self) -> str:
        return self.name


class Message(models.Model):
    """A signed envelope in a write-once slot of a ceremony's mailbox (R22)."""

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="messages", db_index=False)
    type = models.PositiveSmallIntegerField()
    round = models.PositiveSmallIntegerField()
    sender = models.PositiveSmallIntegerField()
    recipient = models.PositiveSmallIntegerField()
    envelope = models.BinaryField()
    received_at = models.DateTimeField(default=timezone.now)
    # `tss.retention` examines the message MAILBOX_GRACE_S after this time, and deletes it or moves the time.
    grace_from = models.DateTimeField(default=timezone.now, db_index=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["ceremony", "type", "round", "sender", "recipient"], name="one_value_per_slot"
            ),
        ]

    def __str__(self) -> str:
        return f"round {self.round} from {self.sender}"


class SigningResult(models.Model):
    """The verified signatures of a Sign request, in the order of its items.

    Each entry of `signatures` has "signature" and "public_key" in hex, and for ECDSA also "recovery_id" and
    "der" (`tss.ceremonies.signatures`).
    """

    request = models.OneToOneField(TssRequest, on_delete=models.CASCADE, related_name="signing_result")
    signatures = models.JSONField()

    def __str__(self) -> str:
        return f"{len(self.signatures)} signatures"


class EvidenceKind(models.TextChoices):
    EQUIVOCATION = "equivocation", "one sender signed two messages for one slot"
    SPLIT_VIEW = "split_view", "two participants signed messages of different sessions or transcripts"


class Evidence(models.Model):
    """Two validly signed envelopes that cannot both be honest (R22).

    `reporter` is the node that submitted them, or null if the coordinator's mailbox detected the conflict.
    """

    ceremony = models.ForeignKey(Ceremony, on_delete=models.CASCADE, related_name="evidence")
    kind = models.CharField(max_length=12, choices=EvidenceKind.choices)
    sender = models.PositiveSmallIntegerField()
    round = models.PositiveSmallIntegerField()
    first = models.BinaryField()
    second = models.BinaryField()
    reporter = models.ForeignKey(Node, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "evidence"
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["ceremony", "kind", "sender", "round"], name="one_evidence_per_sender_and_round"
            )
        ]

    def __str__(self) -> str:
        return f"round {self.round} from {self.sender}"
