"""Automatic Refresh requests: those on a group's schedule, and the Refresh that follows an Import.

A group's interval is set by `vaults.services.schedule_refresh`.
"""

import logging
from datetime import timedelta

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from tss.builders import RequestParams
from tss.models import RequestType
from tss.services.creation import SCHEDULE_ACTOR, create_request
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group, GroupStatus

# The Refresh after an Import is requested at this interval until it succeeds.
_IMPORT_REFRESH_INTERVAL = timedelta(days=1)

logger = logging.getLogger(__name__)


def select_due_groups() -> QuerySet[Group]:
    return Group.objects.filter(
        next_refresh_at__lte=timezone.now(), status=GroupStatus.VALID, retired_at=None
    )


def request_due_refreshes(limit: int = 100) -> None:
    """Create a Refresh request for every group that is due. One failure does not stop the others."""
    for group in (
        select_due_groups().select_related("vault__organisation").order_by("next_refresh_at")[:limit]
    ):
        try:
            _request_refresh(group)
        except Exception:  # A database error for one group must not stop the sweeper.
            logger.exception("the scheduled Refresh request for group %s could not be created", group.pk)


def _request_refresh(group: Group) -> None:
    """Create the group's Refresh request, once per period however many sweepers run.

    Only the sweeper that advances `next_refresh_at` creates the request.
    """
    # The next period starts now and not at the due time, so a long outage causes one Refresh and not many.
    next_time = timezone.now() + (group.refresh_every or _IMPORT_REFRESH_INTERVAL)
    with transaction.atomic():
        # The vault is locked before the group's row, in the same order as in a change of shares.
        vaults.lock_vault(group.vault)
        unchanged = Group.objects.filter(pk=group.pk, next_refresh_at=group.next_refresh_at)
        if unchanged.update(next_refresh_at=next_time) != 1:
            return
        try:
            create_request(
                RequestParams(
                    actor=SCHEDULE_ACTOR,
                    vault=group.vault,
                    type=RequestType.REFRESH,
                    target_group_id=str(group.id),
                    description="Scheduled Refresh",
                )
            )
        except ServiceError as error:
            # Another request is open, or the policy forbids a Refresh. The next period tries again.
            SCHEDULE_ACTOR.record_change("group.refresh_skipped", group, {"reason": error.message})
