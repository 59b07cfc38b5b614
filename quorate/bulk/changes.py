"""Services that store, cancel and retry a bulk change. They only give tasks to `quorate.bulk.worker`."""

from collections.abc import Callable, Iterable
from uuid import UUID

from django.db import transaction
from django.db.models import F

from foundation.runtime import db_clock
from quorate.bulk import rights
from quorate.dashboard.models import BulkChange, BulkItem, BulkTask
from tss.models import State
from tss.requests.lifecycle import CANCELLABLE_STATES
from vaults import limits
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, duplicate, wrong_state
from vaults.models import Organisation
from vaults.revocations import changes, kinds
from vaults.scopes import CANCEL_SCOPE
from vaults.text_validation import check_text


@transaction.atomic
def submit(actor: Actor, change: BulkChange, plan: Callable[[], Iterable[BulkItem]]) -> BulkChange:
    """Store the change with the items that `plan` returns, or return the change that has its `external_id`.

    Raises ServiceError 2040 if that change has other parameters.
    """
    rights.check_may_request(actor, change)
    check_text(change.description, field="description", max_length=1000)
    check_text(change.external_id, field="external_id", max_length=255)
    lock_organisation(change.organisation_id)
    same_id = BulkChange.objects.filter(creator=actor.label, external_id=change.external_id)
    if change.external_id and (earlier := same_id.first()):
        if any(getattr(earlier, x) != getattr(change, x) for x in ("type", "parameters", "description")):
            raise duplicate("external_id", "belongs to a different bulk change; use a new value")
        return earlier
    items = list(plan())
    change.creator, change.member, change.api_key = actor.label, actor.member, actor.api_key
    change.look_at = db_clock.now()
    change.save(force_insert=True)
    for item in items:
        item.change = change
    BulkItem.objects.bulk_create(items, batch_size=50)
    detail = {"type": change.type, "count": len(items), "leaver": str(change.leaver_id or "")}
    actor.record_change("bulk_change.created", change, detail)
    return change


def lock_organisation(organisation_id: UUID) -> None:
    """Take the lock by which concurrent calls find each other's ids, vault names and items."""
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)


@transaction.atomic
def cancel(*, actor: Actor, change: BulkChange) -> None:
    """Drop the planned requests, and cancel those that have not started. Raises ServiceError 2025 or 2029."""
    rights.check_scopes(actor, CANCEL_SCOPE)
    _take_over(actor, change)
    waiting = change.items.filter(task="", request__state__in=CANCELLABLE_STATES)
    if not waiting.update(task=BulkTask.CANCEL) + _drop_planned(change):
        raise wrong_state("The bulk change has no request left that can be cancelled.")
    changes.note("bulk_change", change.pk)
    actor.record_change("bulk_change.cancelled", change, {})


@transaction.atomic
def cancel_again(change_id: str, value: str) -> BulkChange | None:
    """Drop the planned requests that a restore of the database has brought back (`vaults.revocations`)."""
    change = BulkChange.objects.select_for_update(no_key=True).filter(pk=change_id).first()
    return change if change and value != kinds.GRANTED and _drop_planned(change) else None


@transaction.atomic
def retry(*, actor: Actor, change: BulkChange) -> None:
    """Plan again each request that has failed or was not created. Raises ServiceError 2025 or 2029."""
    rights.check_may_request(actor, change)
    _take_over(actor, change)
    failed = change.items.exclude(BulkItem.IS_OPEN).exclude(request__state=State.SUCCEEDED)
    if not failed.update(task=BulkTask.REQUEST, problem="", attempt=F("attempt") + 1):
        raise wrong_state("The bulk change has no failed request.")
    changes.note("bulk_change", change.pk, kinds.GRANTED)
    actor.record_change("bulk_change.retried", change, {})


def drop_all_planned() -> None:
    """Drop every planned request after a restore, because the lost part of the database may have had it."""
    problem = "The database was restored. Check that this was not done already, before you retry."
    BulkItem.objects.filter(task=BulkTask.REQUEST).update(task="", problem=problem)


def _take_over(actor: Actor, change: BulkChange) -> None:
    """Let the worker act for this actor from now on. The update waits for the worker's current item."""
    for right in limits.list_limited(actor):
        if change.items.exclude(limits.in_vaults(limits.find_covered(right))).exists():
            raise ServiceError(ErrorCode.FORBIDDEN, "The bulk change includes vaults outside your limit.")
    BulkChange.objects.filter(pk=change.pk).update(member=actor.member, api_key=actor.api_key)


def _drop_planned(change: BulkChange) -> int:
    return change.items.filter(task=BulkTask.REQUEST).update(
        task="", problem="The bulk change was cancelled."
    )
