"""Online and offline events for nodes, derived from the time of each node's last contact."""

from datetime import timedelta

from django.db import IntegrityError, transaction
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.events import outbox
from foundation.events.models import NodePresence
from foundation.runtime import db_clock
from vaults.models import Node, NodeKind, Organisation


def announce_changes() -> None:
    """Emit an online or offline event for every node whose status differs from the last announced status."""
    cutoff = db_clock.now() - timedelta(seconds=app_settings.NODE_ONLINE_S)
    online_nodes = Node.objects.filter(last_seen_at__gte=cutoff)
    announced_online = NodePresence.objects.filter(online=True).values("tss_node_id")
    for node in online_nodes.exclude(pk__in=announced_online):
        _announce(node, online=True)
    for node in Node.objects.filter(pk__in=announced_online).exclude(last_seen_at__gte=cutoff):
        _announce(node, online=False)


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
