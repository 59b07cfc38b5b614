"""The tables of e-mails, planned keys, bulk changes, address book drafts and the search index."""

import uuid
from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from foundation.runtime.models import Leased
from tss.models import OPEN_STATES, TssRequest
from vaults.models import ApiKey, Group, GroupType, Member, Node, Organisation, Vault

MAX_TERM_LENGTH = 128


class LetterKind(models.TextChoices):
    """The kinds of e-mail about a request."""

    WAITING = "waiting", "a request waits for your vote"
    REMINDER = "reminder", "a request that waits for your vote ends soon"
    OVERDUE = "overdue", "a request in your organisation has waited too long"
    OFFLINE = "offline", "an approved request waits for a node that is offline"
    NOTICE = "notice", "you can object to a request"
    OBJECTED = "objected", "a holder objects to a request on which you vote"


class QueuedEmail(Leased):
    """An e-mail to one member.

    `message_id` is the same in every attempt, so that mail clients show a duplicate only once. A worker holds
    the row's lease while it sends the e-mail, and only that worker may record the result. Only
    `quorate.emails.approver_emails` changes these rows.
    """

    message_id = models.CharField(max_length=64, unique=True)
    created_at = models.DateTimeField(default=timezone.now)
    due_at = models.DateTimeField(default=timezone.now)
    attempts = models.PositiveIntegerField(default=0)
    sent_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        abstract = True


class Letter(QueuedEmail):
    """An e-mail about one request. A constraint allows only one e-mail of each kind for each member."""

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="letters")
    member = models.ForeignKey(Member, on_delete=models.CASCADE, related_name="letters")
    # These are the choices of 0.3.0, because later migrations only add. The database accepts every kind.
    kind = models.CharField(max_length=8, choices=LetterKind.choices[:2])

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "member", "kind"], name="one_letter_of_each_kind"),
        ]
        indexes: ClassVar = [
            models.Index(
                fields=["due_at"], condition=Q(sent_at__isnull=True), name="unsent_letter_by_due_time"
            ),
            models.Index(fields=["sent_at"], condition=Q(sent_at__isnull=False), name="letter_by_sent_time"),
        ]

    def __str__(self) -> str:
        return f"{self.kind} {self.request_id}"


class FreezeLetter(QueuedEmail):
    """An e-mail about a holder's freeze.

    `policy` is a hash of the vault policy, which changes when a freeze is lifted. A holder who only repeats a
    freeze therefore causes no further e-mails.
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+", db_index=False)
    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="+")
    policy = models.CharField(max_length=64)
    member = models.ForeignKey(Member, on_delete=models.CASCADE, related_name="+")

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["vault", "node", "policy", "member"], name="one_letter_per_freeze"
            )
        ]

    def __str__(self) -> str:
        return f"freeze of {self.vault_id}"


class DeletionLetter(QueuedEmail):
    """An e-mail about one deletion of a group that has shares."""

    group = models.ForeignKey(Group, on_delete=models.CASCADE, related_name="+", db_index=False)
    deleted_at = models.DateTimeField()
    member = models.ForeignKey(Member, on_delete=models.CASCADE, related_name="+")

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["group", "deleted_at", "member"], name="one_letter_per_deletion")
        ]

    def __str__(self) -> str:
        return f"deletion of {self.group_id}"


class KeyPlan(models.Model):
    """A vault's first key, while its invited holders set up their nodes.

    Only `quorate.vault_setup.key_plans` changes these rows, and deletes them when the key has been
    requested.
    """

    vault = models.OneToOneField(Vault, primary_key=True, on_delete=models.CASCADE, related_name="+")
    requester = models.ForeignKey(Member, on_delete=models.PROTECT, related_name="+")
    holders = models.ManyToManyField(Member, related_name="+")
    threshold = models.PositiveSmallIntegerField()
    # This is a chain's name in the address book, such as "chain 1", or "" if none was chosen.
    network = models.CharField(max_length=32, blank=True)
    group = models.ForeignKey(Group, null=True, blank=True, on_delete=models.SET_NULL, related_name="+")
    # This says why the last attempt to create the group or the request failed.
    problem = models.TextField(blank=True)

    def __str__(self) -> str:
        return f"planned key of {self.vault_id}"


class BulkType(models.TextChoices):
    CREATE_VAULTS = "CreateVaults", "Create vaults"
    REFRESH = "Refresh", "Rotate key shares"
    RESHARE = "Reshare", "Change holders"
    RECOVERY = "Recovery", "Recover Main groups"
    POLICY_CHANGE = "PolicyChange", "Change vault policies"
    ERASE = "Erase", "Erase ended groups"
    OFFBOARDING = "Offboarding", "Replace a leaver"


class BulkChange(Leased):
    """The same change in many vaults. Only `quorate.bulk` changes these rows and their items."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation = models.ForeignKey(Organisation, on_delete=models.PROTECT, related_name="+")
    type = models.CharField(max_length=16, choices=BulkType.choices)
    # These are the parameters of the type, with the API's names.
    parameters = models.JSONField(default=dict)
    description = models.CharField(max_length=1000, blank=True)
    # This is the audit log's label of the creator, for whom `external_id` is unique.
    creator = models.CharField(max_length=64)
    external_id = models.CharField(max_length=255, blank=True)
    # The worker acts for this member or API key, which has last created, retried or cancelled the change.
    member = models.ForeignKey(Member, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    api_key = models.ForeignKey(ApiKey, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    leaver = models.ForeignKey(Member, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    created_at = models.DateTimeField(default=timezone.now)
    look_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["creator", "external_id"], condition=~Q(external_id=""), name="bulk_change_once"
            )
        ]

    def __str__(self) -> str:
        return self.get_type_display()


class BulkTask(models.TextChoices):
    REQUEST = "request"
    CANCEL = "cancel"


class BulkItem(models.Model):
    """One request of a bulk change, from before the worker creates it."""

    change = models.ForeignKey(BulkChange, on_delete=models.CASCADE, related_name="items")
    stage = models.PositiveSmallIntegerField(default=1)
    # Each retry of the change increments this in the items that it repeats.
    attempt = models.PositiveIntegerField(default=1)
    # This is the name of a vault that the change creates.
    new_name = models.CharField(max_length=30, blank=True)
    vault = models.ForeignKey(Vault, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    group_type = models.CharField(max_length=16, choices=GroupType.choices)
    group = models.ForeignKey(Group, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    # A database constraint would stop the previous release from deleting a request.
    request = models.OneToOneField(
        TssRequest, null=True, blank=True, on_delete=models.DO_NOTHING, db_constraint=False, related_name="+"
    )
    # This is what the worker still has to do, or "".
    task = models.CharField(max_length=8, choices=BulkTask.choices, blank=True, default=BulkTask.REQUEST)
    # This says why the last task was not done.
    problem = models.TextField(blank=True)

    IS_OPEN: ClassVar = ~Q(task="") | Q(request__state__in=OPEN_STATES)

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["change", "stage"], condition=~Q(task=""), name="bulk_item_with_task")
        ]

    def __str__(self) -> str:
        return f"stage {self.stage} of {self.change_id}"

    @property
    def vault_name(self) -> str:
        return self.vault.name if self.vault else self.new_name

    @property
    def state(self) -> str:
        """Return the request's state, or else "Planned" or "NotRequested"."""
        if self.task == BulkTask.REQUEST:
            return "Planned"
        return self.request.state if self.request else "NotRequested"


class PolicyDraft(models.Model):
    """One member's unsubmitted edits of a vault's address book and spending tiers.

    Only `quorate.console.address_book.drafts` changes these rows.
    """

    vault = models.ForeignKey(Vault, on_delete=models.CASCADE, related_name="+", db_index=False)
    member = models.ForeignKey(Member, on_delete=models.CASCADE, related_name="+")
    # This maps the name of a table to its edits, each with the row before and the row after.
    edits = models.JSONField(default=dict)
    # These fields describe the last submission. With them, a repeated submission finds its request, and the
    # edits of a rejected request can be restored.
    request = models.ForeignKey(
        TssRequest, on_delete=models.SET_NULL, null=True, blank=True, related_name="+"
    )
    submitted_version = models.CharField(max_length=32, blank=True)
    submitted_edits = models.JSONField(default=dict)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["vault", "member"], name="one_policy_draft_for_each_member"),
        ]

    def __str__(self) -> str:
        return f"draft of {self.member_id} for {self.vault_id}"


class SearchTerm(models.Model):
    """A term by which a request can be found (see `quorate.search.terms`)."""

    # A database constraint would make each insert lock the row of a request that is being signed.
    request = models.ForeignKey(
        TssRequest, on_delete=models.CASCADE, related_name="+", db_constraint=False, db_index=False
    )
    term = models.CharField(max_length=MAX_TERM_LENGTH)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "term"], name="one_row_per_search_term")
        ]
        indexes: ClassVar = [
            models.Index(fields=["term"], opclasses=["varchar_pattern_ops"], name="search_by_term")
        ]

    def __str__(self) -> str:
        return self.term


class SearchProgress(models.Model):
    """The single row that says which requests are in the search index. Deleting it restarts the indexing."""

    # The requests that the audit log names up to this row are indexed, unless they are older than the index.
    audit_sequence = models.PositiveBigIntegerField()
    # The requests that are older than the index are indexed down to this id, or all of them if `backfilled`.
    oldest_request_id = models.CharField(max_length=32, blank=True)
    backfilled = models.BooleanField(default=False)
    # `quorate.search.untracked_requests` has passed the requests up to this id.
    marked_request_id = models.CharField(max_length=32, blank=True, default="", db_default="")

    class Meta:
        verbose_name_plural = "search progress rows"

    def __str__(self) -> str:
        return f"up to audit event {self.audit_sequence}"
