"""The job that creates and cancels the requests of bulk changes.

An item's `task` says what is due, and the state of its request says how far it has come. These invariants
hold:

* An item is requested only when the earlier stages of its change have no open item. A cancellation does not
  wait.
* Each item has its own transaction, which also clears its task. No vault is therefore locked for long, and a
  crash doubles nothing.
* That transaction locks the change, so nobody cancels or retries the change during an item.
* The actor's rights and vault limits are checked again for each item. A refused item does not stop the
  others.
* A retry keeps an earlier request that can still succeed, together with its approvals.
* A restore drops all planned requests (`changes.drop_all_planned`), because the lost commits may have made
  them.
"""

import logging
from contextlib import suppress
from datetime import timedelta

from django.db import OperationalError, transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from foundation.runtime.jobs import NOW, Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.bulk import key_changes, new_vaults, rights
from quorate.dashboard.models import BulkChange, BulkItem, BulkTask, BulkType
from quorate.restore.state import notice_evidence
from tss.models import OPEN_STATES, State, TssRequest
from tss.services import cancel_request, retry_request
from vaults import limits
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.scopes import CANCEL_SCOPE

logger = logging.getLogger(__name__)

_ITEMS_PER_STEP = 20


def _select_ready_items() -> QuerySet[BulkItem]:
    earlier = BulkItem.objects.filter(
        BulkItem.IS_OPEN, change=OuterRef("change"), stage__lt=OuterRef("stage")
    )
    return BulkItem.objects.filter(~Q(task=""), Q(task=BulkTask.CANCEL) | ~Exists(earlier))


def _select_changes() -> QuerySet[BulkChange]:
    return BulkChange.objects.filter(Exists(_select_ready_items().filter(change=OuterRef("pk"))))


def _do_next_items(lease: Lease[BulkChange]) -> timedelta:
    # After a restore this drops the planned requests, which may have been made or cancelled since the backup.
    notice_evidence()
    ready = _select_ready_items().filter(change=lease.row).order_by("pk")
    for _ in range(_ITEMS_PER_STEP):
        with transaction.atomic():
            # This locks the change, so that nobody cancels or retries it during an item.
            lease.renew()
            if (item := ready.select_related("change__organisation").first()) is None:
                break
            _try_item(item)
    return NOW


def _try_item(item: BulkItem) -> None:
    row = BulkItem.objects.filter(pk=item.pk)
    try:
        request = _do_item(item)
    except ServiceError as error:
        row.update(task="", problem=error.message)
    except OperationalError:
        # The database is away or has a conflict, and the runner repeats the step.
        raise
    except Exception:
        logger.exception("item %s of bulk change %s has failed", item.pk, item.change_id)
        row.update(task="", problem="The coordinator had an internal error, which its log describes.")
    else:
        row.update(task="", problem="", group=item.group, request=request)


def _do_item(item: BulkItem) -> TssRequest:
    change, actor = item.change, rights.load_actor(item.change)
    if item.vault_id:
        limits.check_may_act(actor, item.vault_id)
    if item.task == BulkTask.CANCEL and item.request:
        rights.check_scopes(actor, CANCEL_SCOPE)
        return cancel_request(actor=actor, request=item.request)
    rights.check_may_request(actor, change)
    if resumed := _resume_request(actor, item.request):
        return resumed
    if change.type == BulkType.OFFBOARDING:
        # The leaver's node loses its vote even if the Reshare cannot be requested.
        with transaction.atomic():
            key_changes.name_replacements(actor, change, item)
    create = new_vaults.request_group if change.type == BulkType.CREATE_VAULTS else key_changes.request_change
    with transaction.atomic():
        return create(actor, change, item)


def _resume_request(actor: Actor, request: TssRequest | None) -> TssRequest | None:
    """Return the item's earlier request if it can still succeed, because it keeps its approvals."""
    if request and request.state == State.FAILED:
        with suppress(ServiceError), transaction.atomic():
            return retry_request(actor=actor, request=request)
    return request if request and request.state in (*OPEN_STATES, State.SUCCEEDED) else None


JOB = Job("bulk_changes", Queue.CHAINS, _select_changes, _do_next_items, threads=lambda: 2)
