"""Models for the comments on a request, and its reminders.

They are not timeline events of the request, so they leave its row and its version alone and cannot conflict
with a vote. Nodes never receive them.
"""

from typing import ClassVar

from django.db import models
from django.utils import timezone

from tss.models.requests import TssRequest

MAX_COMMENT = 1000


class Comment(models.Model):
    """The text that a member or an API key has added to a request."""

    request = models.ForeignKey(TssRequest, on_delete=models.CASCADE, related_name="comments")
    actor = models.CharField(max_length=120)
    text = models.CharField(max_length=MAX_COMMENT)
    is_cancellation_reason = models.BooleanField(default=False)
    created_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return f"comment on {self.request_id}"


class ReminderKind(models.TextChoices):
    """The recipients of a reminder. The values are the kinds of its timeline entries."""

    HOLDERS = "reminded", "holders"
    ADMINISTRATORS = "escalated", "administrators"


class Reminder(models.Model):
    """A reminder of a request that awaits approval. `number` counts those of one kind, and stops doubles."""

    request = models.ForeignKey(
        TssRequest, on_delete=models.CASCADE, related_name="reminders", db_index=False
    )
    kind = models.CharField(max_length=16, choices=ReminderKind.choices)
    number = models.PositiveIntegerField()
    actor = models.CharField(max_length=120)
    created_at = models.DateTimeField(default=timezone.now)
    has_emails = models.BooleanField(default=False)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["request", "kind", "number"], name="one_reminder_per_number")
        ]

    def __str__(self) -> str:
        return f"{self.request_id} {self.kind} {self.number}"
