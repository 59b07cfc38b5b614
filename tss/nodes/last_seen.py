"""The record of a node's last request, from which follows whether the node is online."""

from datetime import timedelta

from django.db.models import Q
from django.utils import timezone

from foundation.runtime import db_clock
from tss import job_queue
from tss.models import PolicyStatement
from vaults.models import Node
from vaults.representation import is_online, reads_history

_LAST_SEEN_INTERVAL = timedelta(seconds=5)
# The node's sync waits while these requests are enqueued. Any others start at their next regular check.
_MAX_RESUMED = 50


def update_last_seen(node: Node, software: str) -> None:
    """Record the node's software version and the time of its request, at most once every few seconds."""
    now = timezone.now()
    if node.software == software and node.last_seen_at and abs(now - node.last_seen_at) < _LAST_SEEN_INTERVAL:
        return
    stale = (
        Q(last_seen_at__isnull=True)
        | Q(last_seen_at__lt=db_clock.now_for_write() - _LAST_SEEN_INTERVAL)
        | ~Q(software=software)
    )
    Node.objects.filter(stale, pk=node.pk).update(last_seen_at=db_clock.now_for_write(), software=software)
    if node.last_seen_at and not is_online(node):
        job_queue.enqueue_waiting_on_commit(Q(voters__node=node), _MAX_RESUMED)
    # The first response after an upgrade must already have what the new version can read.
    was_too_old, node.software = not reads_history(node), software
    if was_too_old and reads_history(node):
        # Its earlier policy exchanges left out the history of its vaults.
        PolicyStatement.objects.filter(node=node).update(has_news=True)
