"""The record of a node's last request, from which follows whether the node is online."""

from datetime import timedelta

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from foundation.runtime import db_clock
from product import PREVIOUS_VERSION
from tss import job_queue
from tss.ceremonies import outages, supervisor
from tss.models import PolicyStatement
from vaults.errors import wrong_state
from vaults.models import Node, NodeKind
from vaults.representation import is_online, is_outdated

_LAST_SEEN_INTERVAL = timedelta(seconds=5)
# The node's sync waits while these requests are enqueued. Any others start at their next regular check.
_MAX_RESUMED = 50


def update_last_seen(node: Node, software: str) -> None:
    """Record the node's software version and the time of its request, at most once every few seconds.

    Only the version of an outdated node is recorded, so that the node counts as offline.
    """
    if node.software != software:
        was_outdated, node.software = is_outdated(node), software
        with transaction.atomic():
            Node.objects.filter(pk=node.pk).update(software=software)
            if was_outdated:
                # The older release may have skipped what it could not read.
                PolicyStatement.objects.filter(node=node).update(has_news=True)
    seen = node.last_seen_at
    if is_outdated(node) or (seen and abs(timezone.now() - seen) < _LAST_SEEN_INTERVAL):
        return
    if node.kind != NodeKind.SERVICE and not (seen and timezone.now() - seen < outages.SILENCE):
        supervisor.resume_after_outage()
    stale = Q(last_seen_at__isnull=True) | Q(last_seen_at__lt=db_clock.now_for_write() - _LAST_SEEN_INTERVAL)
    Node.objects.filter(stale, pk=node.pk).update(last_seen_at=db_clock.now_for_write())
    if seen and not is_online(node):
        job_queue.enqueue_waiting_on_commit(Q(voters__node=node), _MAX_RESUMED)


def refuse_outdated(node: Node) -> None:
    """Raise ServiceError 2029 if the node's holder must upgrade it. Every release logs the message."""
    if is_outdated(node):
        raise wrong_state(
            f"software_too_old: The coordinator needs nodes of version {PREVIOUS_VERSION} or newer. Upgrade "
            "this node, which keeps its key shares. Until then, it can only freeze, reject and withdraw."
        )
