"""Models for the holders' votes on a request: voters, decisions, refusals and introductions."""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from tss.models.requests import TssRequest
from tss.models.shared_texts import SharedJSONField
from vaults.models import Node


class Proofs(models.TextChoices):
    """How much of the vault's history a node was sent to verify a request (`tss.sync.proof_cache`)."""

    KNOWN = "", "No unverified proofs"
    SOME = "some", "Only the unverified proofs"
    PAGE = "page", "One page of the full history"
    ALL = "all", "The full history"
    LACKING = "lacking", "Too few proofs; the full history or its next page will be sent"
    IN_VAIN = "in vain", "The full history, but the node still refuses"


class Voter(models.Model):
    """A holder that receives a request.

    It votes as a source holder, as a target holder, as both, or from `outside` the group that pays (R42).
    Otherwise it is only notified (R17).
    """

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="voters", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="votes")
    name = models.CharField(max_length=100)
    source = models.BooleanField(default=False)
    target = models.BooleanField(default=False)
    outside = models.BooleanField(default=False, db_default=False)
    # R14: this is false for the requester's own nodes, unless their approvals count (`tss.abilities`).
    counts_as_source = models.BooleanField(default=False)
    # For a target holder, this becomes `Holder.signer` in the new roster.
    signer = models.BooleanField(default=False)
    proofs = models.CharField(max_length=7, choices=Proofs.choices, default=Proofs.KNOWN, blank=True)
    # This counts the certificates and governance changes in the pages sent so far.
    proofs_shown = models.PositiveIntegerField(default=0)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node"], name="one_voter_per_holder")
        ]
        indexes: ClassVar = [
            # Every sync request queries this index, which is usually empty.
            models.Index(
                fields=["node"],
                condition=Q(proofs__in=("some", "page", "all", "lacking")),
                name="voter_with_proofs",
            ),
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def has_vote(self) -> bool:
        return self.source or self.target or self.outside

    @property
    def may_approve(self) -> bool:
        return self.counts_as_source or self.target or self.outside


class Decision(models.TextChoices):
    APPROVE = "approve"
    REJECT = "reject"
    WITHDRAW = "withdraw"


class SignedBy(models.TextChoices):
    """The signer of a decision. An approval needs the node, and a passkey if the card requires it (R7)."""

    NODE = "node"
    PASSKEY = "passkey"


class Approval(models.Model):
    """A holder's signed decision. `signed` is the wire form, which every node verifies for itself.

    A withdrawal or a node's rejection overwrites the holder's approval. The decision of an approver whom the
    vault policy lists has that entry's id in `approver`, and no `node` (R42). The lock on the request's row
    keeps it unique.
    """

    request = models.ForeignKey(
        TssRequest, on_delete=models.CASCADE, related_name="approvals", db_index=False
    )
    node = models.ForeignKey(
        Node, null=True, on_delete=models.PROTECT, related_name="approvals", db_index=False
    )
    approver = models.CharField(max_length=36, blank=True, default="", db_default="")
    kind = models.CharField(max_length=7, choices=SignedBy.choices, default=SignedBy.NODE)
    decision = models.CharField(max_length=8, choices=Decision.choices)
    reason = models.CharField(max_length=500, blank=True)
    signed = SharedJSONField()
    # These are the Base64 envelopes of the early round (`tss.ceremonies.early_round`). They are cleared when
    # the request starts or ends.
    early = models.TextField(blank=True, default="", db_default="")
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node", "kind"], name="one_decision_per_holder")
        ]

    def __str__(self) -> str:
        return f"{self.decision} by {self.voter_id}"

    @property
    def voter_id(self) -> str:
        return self.node_id or self.approver


class Objection(models.Model):
    """The signed rejection of a holder who has no vote. It warns the voters, and stops nothing (R17)."""

    request = models.ForeignKey(
        TssRequest, on_delete=models.CASCADE, related_name="objections", db_index=False
    )
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    name = models.CharField(max_length=100)
    signed = models.JSONField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node"], name="one_objection_per_holder")
        ]

    def __str__(self) -> str:
        return f"objection by {self.node_id}"

    @property
    def reason(self) -> str:
        return str(self.signed["reason"])


class Refusal(models.Model):
    """A node's explanation of why it will not take part in a request. It is informational and not binding."""

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="refusals")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    code = models.CharField(max_length=64)
    message = models.CharField(max_length=500)
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "node"], name="one_refusal_per_holder")
        ]

    def __str__(self) -> str:
        return f"{self.code} by {self.node_id}"


class Introduction(models.Model):
    """A holder's signed statement that its operator has pinned another node (`wire.holders.introduction`).

    It is relayed to nodes that accept introductions. The field `word` holds the signed statement.
    """

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="introductions")
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    introduced = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="+")
    word = models.JSONField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["request", "node", "introduced"], name="one_introduction_per_holder"
            )
        ]

    def __str__(self) -> str:
        return f"{self.introduced_id} by {self.node_id}"
