"""The retired share sets that running nodes have not erased yet, as far as their statements show (R26)."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.utils import timezone

from tss.documents import parse_intent, parse_manifest, parse_policy
from tss.models import Participant, RequestType, SetStatement, ShareSet, State, TssRequest
from tss.selectors import list_replaced_nodes
from vaults.models import Node, Vault
from wire.ceremonies.share_set_statement import ERASED

# Nodes alert their holders after the same time. A node that has been silent for so long may be lost.
OVERDUE = timedelta(days=7)
# A restore of a node or of the database can lose a statement for good, so every alert must end by itself.
_MAX_AGE = timedelta(days=180)


@dataclass(frozen=True)
class PendingErasure:
    """A retired set, the end of its grace period, and the running nodes that still have a share.

    `is_usable` says that t shares may be left, including those of lost nodes.
    """

    share_set: ShareSet
    due_at: datetime
    nodes: list[Node]
    is_usable: bool

    @property
    def is_overdue(self) -> bool:
        return self.is_usable and self.due_at + OVERDUE <= timezone.now()


def list_pending_erasures(
    vault: Vault | None = None, min_age: timedelta = timedelta()
) -> Iterator[PendingErasure]:
    """Yield the sets of one vault or of all that were superseded at least `min_age` ago, oldest first."""
    now = timezone.now()
    keeping = select_keeping().filter(ceremony=OuterRef("ceremony"), node__last_seen_at__gt=now - OVERDUE)
    sets = ShareSet.objects.filter(group__vault=vault) if vault else ShareSet.objects.all()
    sets = sets.filter(Exists(keeping), superseded_at__lte=now - min_age).defer("certificate")
    for share_set in sets.select_related("group__vault").order_by("pk"):
        if pending := _examine(share_set, now):
            yield pending


def select_keeping() -> QuerySet[Participant]:
    """Select the participants who have got a share from their ceremony, and have not reported its erasure."""
    erased = _select_erased(OuterRef("ceremony__share_set__group"), OuterRef("ceremony__share_set__epoch"))
    return Participant.objects.filter(
        ~Exists(erased.filter(node=OuterRef("node"))),
        # A mere dealer has no share to erase.
        ceremony__share_set__manifest__contains=F("node"),
    )


def _select_erased(group: object, epoch: object) -> QuerySet[SetStatement]:
    """Select the statements about this epoch or a later one, which make up for a statement that was lost."""
    sets = {"ceremony__share_set__group": group, "ceremony__share_set__epoch__gte": epoch}
    # The last set of an ended group can be erased before the earlier ones.
    in_order = Q(ceremony__share_set__epoch=epoch) | Q(ceremony__share_set__group__retired_at=None)
    return SetStatement.objects.filter(in_order, state=ERASED, **sets)


def _examine(share_set: ShareSet, now: datetime) -> PendingErasure | None:
    roster, erased = parse_manifest(share_set.manifest), _select_erased(share_set.group_id, share_set.epoch)
    left = set(roster.node_ids) - set(erased.values_list("node", flat=True))
    due_at = _find_due_time(share_set) if left else None
    if due_at is None or due_at < now - _MAX_AGE:
        return None
    able = left - list_replaced_nodes(share_set.group.vault.organisation_id)
    nodes = list(Node.objects.filter(pk__in=able, last_seen_at__gt=now - OVERDUE).order_by("name"))
    return PendingErasure(share_set, due_at, nodes, len(left) >= roster.threshold) if nodes else None


def _find_due_time(share_set: ShareSet) -> datetime | None:
    """Return the end of the grace period, or None if no request has told the nodes to erase the set."""
    group = share_set.group
    later = group.share_sets.filter(epoch__gt=share_set.epoch).select_related("ceremony__request")
    if successor := later.order_by("epoch").first():
        return _add_grace(successor.created_at, successor.ceremony.request)
    endings = TssRequest.objects.filter(
        organisation=group.vault.organisation_id,
        vault=group.vault_id,
        type__in=(RequestType.RECOVERY, RequestType.ERASE),
        state=State.SUCCEEDED,
    )
    for request in endings.order_by("pk"):
        if any(each.group_id == str(group.pk) for each in parse_intent(request.intent).retires):
            return _add_grace(request.updated_at, request)
    return None


def _add_grace(time: datetime, request: TssRequest) -> datetime:
    return time + timedelta(milliseconds=parse_policy(request.policy).erase_grace)
