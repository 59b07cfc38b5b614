"""Online and offline events for nodes, derived from the time of each node's last contact."""

from datetime import timedelta

from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.events import outbox
from foundation.events.models import NodePresence
from foundation.runtime import db_clock
from vaults.models import Node, NodeKind, Organisation


def select_changes() -> tuple[QuerySet[Node], QuerySet[Node]]:
    """Select the nodes that have come online, and those that have gone offline, since the last event."""
    is_online = Q(last_seen_at__gte=db_clock.now_for_write() - timedelta(seconds=app_settings.NODE_ONLINE_S))
    was_online = Q(pk__in=NodePresence.objects.filter(online=True).values("tss_node_id"))
    return Node.objects.filter(is_online, ~was_online), Node.objects.filter(was_online, ~is_online)


def announce_changes() -> None:
    """Emit an online or offline event for every node whose status differs from the last announced status."""
    for nodes, online in zip(select_changes(), (True, False), strict=True):
        for node in nodes:
            _announce(node, online=online)


def _announce(node: Node, *, online: bool) -> None:
    with transaction.atomic():
        if not _update_presence(node.tss_node_id, online):  # Another sweeper has already announced it.
            return
        for organisation_id in _affected_organisation_ids(node):
            outbox.emit(
                organisation_id=organisation_id,
                type="quorate.node.online" if online else "quorate.node.offline",
                data={"data_type": "Node", "tss_node_id": node.tss_node_id, "name": node.name},
            )


def _update_presence(tss_node_id: str, online: bool) -> bool:
    """Store the node's new status by compare-and-swap, and return whether this call changed it."""
    now = timezone.now()
    if NodePresence.objects.filter(pk=tss_node_id, online=not online).update(online=online, changed_at=now):
        return True
    if not online:
        return False
    try:
        with transaction.atomic():
            NodePresence.objects.create(tss_node_id=tss_node_id, online=online, changed_at=now)
    except IntegrityError:
        return False
    return True


def _affected_organisation_ids(node: Node) -> list[str]:
    """Return the node's organisation or, for a service signer, every organisation that has enabled it."""
    if node.kind != NodeKind.SERVICE:
        return [str(node.organisation_id)]
    organisations = Organisation.objects.filter(service_signer_enabled=True).order_by("pk")
    return [str(pk) for pk in organisations.values_list("pk", flat=True)]
