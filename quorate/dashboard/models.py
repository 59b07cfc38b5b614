"""The queue and history of e-mails to approvers.

Only `quorate.dashboard.approver_emails` changes these rows.
"""

from typing import ClassVar

from django.db import models
from django.db.models import Q
from django.utils import timezone

from quorate.runtime.models import Leased
from tss.models import TssRequest
from vaults.models import Member


class LetterKind(models.TextChoices):
    """The kinds of e-mail: the first notification and the reminder."""

    WAITING = "waiting", "a request waits for your vote"
    REMINDER = "reminder", "a request that waits for your vote ends soon"


class Letter(Leased):
    """An e-mail to one approver about one request. A constraint allows only one e-mail of each kind.

    `message_id` is the same in every attempt, so that mail clients show a duplicate only once. A worker holds
    the row's lease while it sends the e-mail, and only that worker may record the result.
    """

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="letters")
    member = models.ForeignKey(Member, on_delete=models.CASCADE, related_name="letters")
    kind = models.CharField(max_length=8, choices=LetterKind.choices)
    message_id = models.CharField(max_length=64, unique=True)
    created_at = models.DateTimeField(default=timezone.now)
    due_at = models.DateTimeField(default=timezone.now)
    attempts = models.PositiveIntegerField(default=0)
    sent_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "member", "kind"], name="one_letter_of_each_kind"),
        ]
        indexes: ClassVar = [
            models.Index(
                fields=["due_at"], condition=Q(sent_at__isnull=True), name="unsent_letter_by_due_time"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.kind} {self.request_id}"
