"""The rule that a member gets one e-mail of each kind for a stage of a bulk change.

Each request has its own `Letter`. The first one is sent, and the others count as sent with it.
"""

from datetime import timedelta

from django.db.models import QuerySet
from django.urls import reverse

from foundation.app_settings import app_settings
from quorate.dashboard.models import BulkItem, BulkTask, Letter, LetterKind
from tss.models import Voter

PAUSE = timedelta(seconds=5)
# Each objection has its own reason, and a reminder lists all that waits (`waiting_requests`).
_NOT_BY_STAGE = (LetterKind.OBJECTED, LetterKind.REMINDER, LetterKind.OVERDUE)


class StageEmail:
    """An e-mail about a request of a bulk change, with the member's e-mails about the rest of its stage."""

    def __init__(self, email: Letter, item: BulkItem) -> None:
        self._email, self._item = email, item
        self._stage = BulkItem.objects.filter(change=item.change_id, stage=item.stage, attempt=item.attempt)

    @property
    def siblings(self) -> QuerySet[Letter]:
        rows = Letter.objects.filter(member=self._email.member_id, kind=self._email.kind)
        return rows.filter(request__in=self._stage.values("request")).exclude(pk=self._email.pk)

    def is_covered(self) -> bool:
        return self.siblings.exclude(sent_at=None).exists()

    def must_wait(self) -> bool:
        """Return whether the stage still lacks requests, or an earlier e-mail is about to be sent."""
        is_releasing = self._stage.filter(task=BulkTask.REQUEST).exists()
        return is_releasing or self.siblings.filter(pk__lt=self._email.pk).exists()

    def describe(self) -> str:
        """Return the paragraph that begins the e-mail, or "" if the member has only this request."""
        asked = Voter.objects.filter(
            request__in=self._stage.values("request"), node__owner=self._email.member_id
        )
        if (count := asked.values("request").distinct().count()) < 2:
            return ""
        url = app_settings.SITE_URL + reverse("desk:bulk_change", args=[self._item.change_id])
        return (
            f"This e-mail stands for {count} requests of one bulk change, and describes one of them. Your\n"
            f"node shows equal requests together. The web console lists them all:\n{url}\n\n"
        )


def find_stage_email(email: object) -> StageEmail | None:
    if not isinstance(email, Letter) or email.kind in _NOT_BY_STAGE:
        return None
    item = BulkItem.objects.filter(request=email.request_id).first()
    return StageEmail(email, item) if item else None
