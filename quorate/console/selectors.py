"""Database queries for the console's pages, limited to what the viewer may see."""

import re
import uuid
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import Count, Exists, Min, OuterRef, Prefetch, Q, QuerySet
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.audit.models import AuditCheckpoint, AuditRow
from foundation.audit.sequencer import current_rows
from foundation.events.models import WebhookEndpoint
from quorate.console.payments.payment_status import prefetch_transfers
from quorate.console.permissions import Viewer
from quorate.status.nodes import NodeListItem, describe_nodes, match_involved, select_nodes
from quorate.status.readiness import Survey
from quorate.vault_setup.archiving import HAS_KEY, in_archive
from quorate.waas.models import Environment
from tss.models import OPEN_STATES, Ceremony, CeremonyState, ShareSet, State, TssRequest, Voter
from tss.reports.summaries import summary_sentence
from tss.representation import get_voter_names, tallies_or_empty
from tss.selectors import open_votes
from tss.vote_tally import Tally, get_holder_decisions
from vaults.models import Group, GroupType, Holder, Node, Role, Vault
from vaults.representation import is_online
from vaults.selectors import retired_nodes
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.typed_input import chain_name

INBOX_PAGE_SIZE = 25
_LIST_LIMIT = 100


@dataclass(frozen=True)
class InboxItem:
    """A request in the inbox.

    `sentence` is its summary, or "" if its documents are corrupt. `mine` are the names under which it waits
    for the viewer.
    """

    request: TssRequest
    sentence: str
    tallies: tuple[Tally, ...]
    mine: tuple[str, ...]


def inbox(viewer: Viewer, *, page: int = 1, size: int = INBOX_PAGE_SIZE) -> tuple[list[InboxItem], bool]:
    """Return one page of the viewer's inbox, soonest expiry first, and whether there are more pages."""
    start = (page - 1) * size
    rows = list(_waiting_requests(viewer).order_by("expires_at", "id")[start : start + size + 1])
    return [_inbox_item(viewer, row) for row in rows[:size]], len(rows) > size


def count_waiting(viewer: Viewer) -> int:
    """Return the number of requests in the viewer's inbox, counting up to 100."""
    return _waiting_requests(viewer).prefetch_related(None).values("pk")[:_LIST_LIMIT].count()


def _waiting_requests(viewer: Viewer) -> QuerySet[TssRequest]:
    """Return the requests that await the viewer's vote, or any vote in an organisation they administer.

    A superuser gets all requests that await approval.
    """
    rows = TssRequest.objects.filter(state=State.AWAITING_APPROVAL)
    if not viewer.is_superuser:
        rows = rows.filter(organisation__in=viewer.organisations)
    # Postgres takes 10 ms to plan the test of a vote, which an administrator does not need.
    if not (viewer.is_superuser or viewer.organisations <= viewer.administers):
        vaults = [key for key, role in viewer.managed.items() if role == Role.ADMIN]
        rows = rows.filter(
            Q(organisation__in=viewer.administers) | Q(vault__in=vaults) | _has_own_open_vote(viewer)
        )
    return prefetch_votes(rows)


def filter_awaiting_own_vote(viewer: Viewer, rows: QuerySet[TssRequest]) -> QuerySet[TssRequest]:
    """Filter requests to those that wait for the vote of the viewer, or of one of their nodes."""
    return rows.filter(_has_own_open_vote(viewer), state=State.AWAITING_APPROVAL)


def _has_own_open_vote(viewer: Viewer) -> Q:
    by_node = Exists(open_votes().filter(request=OuterRef("pk"), node__owner__user=viewer.user))
    return Q(by_node, *(Q(awaited_outside__contains=each) for each in viewer.member_ids), _connector=Q.OR)


def open_requests(viewer: Viewer, vault: Vault, size: int) -> tuple[list[InboxItem], bool]:
    """Return the vault's newest open requests, and whether there are more."""
    rows = prefetch_votes(TssRequest.objects.filter(vault=vault, state__in=OPEN_STATES))
    newest = list(rows.order_by("-created_at", "-id")[: size + 1])
    return [_inbox_item(viewer, row) for row in newest[:size]], len(newest) > size


def prefetch_votes(rows: QuerySet[TssRequest]) -> QuerySet[TssRequest]:
    """Return the requests with everything that their tallies and `own_open_votes` read."""
    voters = Voter.objects.select_related("node__owner").order_by("pk")
    return rows.select_related("vault", "target_group").prefetch_related(
        Prefetch("voters", voters), "approvals"
    )


def _inbox_item(viewer: Viewer, request: TssRequest) -> InboxItem:
    try:
        # The sentences that nodes share with the console give a test network only by its id.
        sentence = re.sub(r"(?<= on )chain \d+", lambda x: chain_name(x[0]), summary_sentence(request))
    except CanonicalError, WireError:
        sentence = ""
    return InboxItem(request, sentence, tallies_or_empty(request), list_own_awaited(viewer, request))


def own_open_votes(viewer: Viewer, request: TssRequest) -> tuple[Voter, ...]:
    """Return the viewer's voters that have not decided. Prefetch `voters` with owners, and `approvals`."""
    decided = {*get_holder_decisions(request), *request.excluded_nodes.split()}
    return tuple(
        voter
        for voter in request.voters.all()
        if voter.may_approve and voter.node_id not in decided and viewer.owns(voter.node)
    )


def list_own_awaited(viewer: Viewer, request: TssRequest) -> tuple[str, ...]:
    """Return the names under which the request waits for the viewer, as `tss.selectors.open_votes` does."""
    voters, awaited = own_open_votes(viewer, request), request.awaited_outside.split()
    if not awaited:
        return tuple(each.name for each in voters if not each.outside)
    own = viewer.member_ids.union(each.node_id for each in voters).intersection(awaited)
    return tuple(name for voter_id, name in get_voter_names(request).items() if voter_id in own)


def find_request(viewer: Viewer, request_id: str) -> TssRequest | None:
    """Return the request with this id, or None if it does not exist or the viewer may not see it."""
    voters = Voter.objects.select_related("node__owner", "node__setup").order_by("pk")
    rows = TssRequest.objects.select_related("vault", "target_group", "organisation", "requester_member")
    rows = rows.prefetch_related(Prefetch("voters", voters), "approvals")
    return viewer.filter_visible(rows, "organisation").filter(pk=request_id).first()


def vault_groups(vault: Vault) -> list[Group]:
    """Return the vault's groups that are not retired, Main group first, with their holders and nodes."""
    order = {GroupType.MAIN: 0, GroupType.SIGNING: 1, GroupType.RECOVERY: 2}
    holders = Holder.objects.select_related("node__owner", "replacement").order_by("index")
    rows = vault.groups.filter(retired_at=None).prefetch_related(Prefetch("holders", holders))
    return sorted(rows, key=lambda group: (order[GroupType(group.type)], group.created_at, str(group.pk)))


def newest_requests(viewer: Viewer, *, limit: int = 10) -> list[TssRequest]:
    """Return the newest requests that the viewer may see."""
    rows = viewer.filter_visible(TssRequest.objects.select_related("vault", "target_group"), "organisation")
    rows = rows.prefetch_related(*prefetch_transfers())
    return list(newest_first(viewer, rows)[:limit])


def newest_first(viewer: Viewer, rows: QuerySet[TssRequest]) -> QuerySet[TssRequest]:
    """Order requests from newest to oldest, in a way that an index supports for this viewer."""
    # Across all organisations the primary key's index is used, because ids start with the creation time.
    return rows.order_by("-id") if viewer.is_superuser else rows.order_by("-created_at", "-id")


def running_ceremonies(viewer: Viewer, limit: int = 10) -> list[Ceremony]:
    """Return the running ceremonies that the viewer may see, newest first."""
    rows = viewer.filter_visible(Ceremony.objects.filter(state=CeremonyState.OPEN), "request__organisation")
    return list(
        rows.select_related("request__vault", "request__target_group").order_by("-started_at")[:limit]
    )


def recently_failed_requests(viewer: Viewer, limit: int = 5) -> list[TssRequest]:
    """Return the failed requests of the last seven days that the viewer may see, newest first."""
    rows = viewer.filter_visible(TssRequest.objects.filter(state=State.FAILED), "organisation")
    since = timezone.now() - timedelta(days=7)
    rows = rows.filter(~in_archive("vault"), created_at__gt=since, id__gte=since.strftime("%Y%m%d%H%M%S"))
    return list(newest_first(viewer, rows.select_related("vault", "target_group"))[:limit])


def list_vaults(viewer: Viewer, name: str, *, archived: bool = False) -> tuple[list[Vault], bool]:
    """Return the first visible vaults whose name contains `name`, and whether there are more."""
    vaults = list(select_vaults(viewer, archived=archived).filter(name__icontains=name)[: _LIST_LIMIT + 1])
    return vaults[:_LIST_LIMIT], len(vaults) > _LIST_LIMIT


def select_vaults(viewer: Viewer, *, archived: bool = False) -> QuerySet[Vault]:
    """Select the visible vaults. Those with a key come first, so that unused vaults cannot displace them."""
    rows = Vault.objects.filter(in_archive() if archived else ~in_archive())
    rows = viewer.filter_visible(rows, "organisation").select_related("organisation")
    return rows.prefetch_related("root_keys").order_by(HAS_KEY.desc(), "-created_at", "-id")


def count_archived(viewer: Viewer) -> int:
    return viewer.filter_visible(Vault.objects.filter(in_archive()), "organisation").count()


@dataclass(frozen=True)
class HealthSummary:
    """The summary tiles at the top of the overview page.

    * `can_sign` counts the vaults with a group that can sign now, no conflict and no missing address book.
    * `recoverable` counts the vaults whose key can be restored from the backups of enough holders.
    * `holders` counts the nodes with a share of a vault's key, and `holders_tested` those of them that have
      passed a restore test recently.
    * `nodes` counts the holders and the signers of embedded wallets, and `nodes_online` those online.
      `spare_offline` counts the offline nodes that have no such job, for example because they were replaced.
    * `oldest_shares` is the creation time of the oldest share set in use.
    * `checkpoint` is the audit log's latest signed checkpoint.
    * `endpoints` counts the webhook endpoints, and `endpoints_working` those that are not failing and were
      not disabled for failing.
    """

    vaults: int
    can_sign: int
    recoverable: int
    holders: int
    holders_tested: int
    oldest_shares: datetime | None
    waiting: int
    nodes: int
    nodes_online: int
    spare_offline: int
    checkpoint: AuditCheckpoint | None
    endpoints: int
    endpoints_working: int


def health(viewer: Viewer, survey: Survey) -> HealthSummary:
    """Return the health summary of the surveyed vaults, and of the viewer's nodes and webhook endpoints."""
    since = timezone.now() - timedelta(seconds=app_settings.NODE_ONLINE_S)
    sets = viewer.filter_visible(ShareSet.objects.filter(active=True), "group__vault__organisation")
    shares = [holder for vault in survey.vaults for holder in survey.list_holders(vault)]
    holders = {each.node_id for each in shares}
    untested = {each.node_id for each in shares if not each.is_tested}
    environments = viewer.filter_visible(Environment.objects.all(), "organisation")
    needed = holders.union(environments.values_list("signer", flat=True))
    # The service signer belongs to no organisation, so it is visible only as a holder.
    own = viewer.filter_visible(Node.objects.exclude(pk__in=retired_nodes()), "organisation")
    shown = needed.union(own.values_list("pk", flat=True))
    online = set(Node.objects.filter(pk__in=shown, last_seen_at__gte=since).values_list("pk", flat=True))
    endpoints = viewer.filter_visible(WebhookEndpoint.objects.all(), "organisation_id").aggregate(
        all=Count("pk"), failing=Count("pk", filter=Q(failing_since__isnull=False) | ~Q(disabled_reason=""))
    )
    return HealthSummary(
        vaults=len(survey.groups),
        can_sign=sum(map(survey.can_sign, survey.vaults)),
        recoverable=sum(map(survey.is_recoverable, survey.vaults)),
        holders=len(holders),
        holders_tested=len(holders - untested),
        oldest_shares=sets.aggregate(oldest=Min("created_at"))["oldest"],
        waiting=count_waiting(viewer),
        nodes=len(needed),
        nodes_online=len(needed & online),
        spare_offline=len(shown - needed - online),
        checkpoint=AuditCheckpoint.objects.order_by("-sequence").first(),
        endpoints=endpoints["all"],
        endpoints_working=endpoints["all"] - endpoints["failing"],
    )


def list_nodes(viewer: Viewer) -> list[NodeListItem]:
    """Return the nodes of the viewer's organisations and the service signers, those online first."""
    rows = select_nodes(None if viewer.is_superuser else viewer.organisations)
    if viewer.limited and not viewer.is_superuser:
        others = ~Q(organisation__in=viewer.limited) | Q(owner__user=viewer.user)
        rows = rows.filter(Q(others, *map(match_involved, viewer.limited.values()), _connector=Q.OR))
    # An order by the last contact would move the nodes between the pages.
    nodes = sorted(rows, key=lambda node: (not is_online(node), node.name.casefold(), node.pk))
    return describe_nodes(nodes, viewer.filter_visible(Vault.objects.all(), "organisation"))


def audit_rows(request: TssRequest) -> QuerySet[AuditRow]:
    """Return the audit log rows about a request, in the order of the chain."""
    rows = current_rows().filter(
        organisation_id=str(request.organisation_id), subject=f"tss_request:{request.id}"
    )
    return rows.order_by("sequence")


def share_set_times(groups: Iterable[Group]) -> dict[uuid.UUID, datetime]:
    """Map each group's id to the creation time of its active share set."""
    sets = ShareSet.objects.filter(group__in=list(groups), active=True)
    return dict(sets.values_list("group_id", "created_at"))
