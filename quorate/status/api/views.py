"""API views for the status of vaults and nodes, and for the requests that wait for a holder."""

from collections.abc import Sequence
from typing import Any

from django.db.models import Exists, OuterRef, QuerySet, Subquery, prefetch_related_objects

from quorate.restore.state import select_open
from quorate.status import vault_health
from quorate.status.api import responses
from quorate.status.nodes import describe_nodes, match_involved, select_nodes
from quorate.status.readiness import Survey
from tss.api.filters import parse_uuids
from tss.models import Ban, ShareSet, State
from tss.nodes.backup_status import serialize_backup_statuses
from tss.representation import milliseconds, serialize_request
from tss.responses import RequestPage
from tss.selectors import open_votes, select_requests
from vaults import representation
from vaults.api.base import ApiRequest, ApiView
from vaults.api.converters import is_id
from vaults.api.operations import NODE_ID, UUID, ApiOperation, QueryParameter, choice
from vaults.api.pagination import PageOrder, paginate_without_total
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.api.views import require_vault
from vaults.errors import not_found
from vaults.models import Group, GroupType, Holder, Node, Vault
from vaults.representation import vault_with_signing_group
from wire.votes.freeze import SignedFreeze

# A vault's status names its holders, so it has the scope of groups, like its backups.
_SCOPE, _TAG = "mpc_key_group.read", "Dashboards"


class VaultStatusListView(ApiView):
    @ApiOperation(_SCOPE, "List vaults with their health, freezes and backups", _TAG, PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.VaultStatusPage:
        rows = request.organisation.vaults.filter(request.in_vaults("pk"))
        page = paginate_without_total(rows, request, shape=lambda row: row)
        return {"data": _serialize_vaults(page["data"]), "pagination": page["pagination"]}


class VaultStatusView(ApiView):
    @ApiOperation(_SCOPE, "Get a vault with its health, freezes and backups", _TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.VaultStatus:
        return _serialize_vaults([require_vault(request, ids["vault_id"])])[0]


class GroupStatusListView(ApiView):
    @ApiOperation(
        _SCOPE,
        "List the groups of all vaults, with the age of their shares",
        _TAG,
        (
            QueryParameter("vault_id", UUID, "Filter by vault"),
            QueryParameter("type", choice(*GroupType.values), "Filter by type"),
            QueryParameter("tss_node_id", NODE_ID, "Filter by holder"),
            *PAGE_PARAMETERS,
        ),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.GroupStatusPage:
        rows = Group.objects.filter(
            request.in_vaults(), vault__organisation=request.organisation, retired_at=None
        )
        if vault_ids := parse_uuids(request, "vault_id"):
            rows = rows.filter(vault__in=[require_vault(request, str(each)) for each in vault_ids])
        if types := request.query_choices("type", GroupType.values):
            rows = rows.filter(type__in=types)
        if node_ids := request.query_values("tss_node_id"):
            nodes = [_get_node(request, {"tss_node_id": each}) for each in node_ids]
            rows = rows.filter(Exists(Holder.objects.filter(group=OuterRef("pk"), node__in=nodes)))
        made = ShareSet.objects.filter(group=OuterRef("pk"), active=True).values("created_at")
        listed = rows.annotate(shares_at=Subquery(made)).select_related("vault")
        return paginate_without_total(
            listed.prefetch_related("holders__node", "key_share_groups"), request, shape=_serialize_group
        )


class NodeStatusListView(ApiView):
    @ApiOperation(_SCOPE, "List the nodes that are not retired", _TAG, PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.NodeStatusPage:
        order = PageOrder("enrolled_at")
        page = paginate_without_total(_select_nodes(request), request, shape=lambda row: row, order=order)
        return {"data": _serialize_nodes(request, page["data"]), "pagination": page["pagination"]}


class NodeStatusView(ApiView):
    @ApiOperation(_SCOPE, "Get a node", _TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.NodeStatus:
        return _serialize_nodes(request, [_get_node(request, ids)])[0]


class WaitingRequestListView(ApiView):
    @ApiOperation(_SCOPE, "List the requests that wait for a holder's vote", _TAG, PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> RequestPage:
        votes = open_votes().filter(request=OuterRef("pk"), node=_get_node(request, ids))
        rows = select_requests(request.organisation).filter(
            request.in_vaults(), Exists(votes), state=State.AWAITING_APPROVAL
        )
        order = PageOrder("expires_at", descending=False)
        return paginate_without_total(rows, request, shape=serialize_request, order=order)


def _serialize_vaults(vaults: Sequence[Vault]) -> list[responses.VaultStatus]:
    prefetch_related_objects(vaults, "root_keys", "freezes", "groups", "labels")
    survey = Survey(vaults)
    health, waiting = vault_health.assess(survey), vault_health.count_awaiting_approval(vaults)
    restored = set(select_open().filter(vault__in=vaults).values_list("vault", flat=True))
    backups = serialize_backup_statuses(vaults)
    rows = Ban.objects.filter(holder__group__vault__in=vaults, holder__group__retired_at=None).order_by("pk")
    bans = rows.values_list("holder__group__vault", "holder__group", "holder__node", "peer__node")
    return [
        {
            **vault_with_signing_group(vault),
            "labels": sorted(each.name for each in vault.labels.all()),
            "health": {"level": state.level, "label": state.label, "message": state.sentence},
            "can_sign": survey.can_sign(vault),
            "restored": vault.pk in restored,
            "freezes": [
                {"tss_node_id": each.card.node_id, "reason": each.reason, "created_timestamp": each.time}
                for each in _list_freezes(vault)
            ],
            "bans": [
                {"key_share_holder_group_id": str(group), "tss_node_id": node, "banned_node_id": peer}
                for vault_id, group, node, peer in bans
                if vault_id == vault.pk
            ],
            "backups": backups[vault.pk],
            "awaiting_approval": waiting.get(vault.pk, 0),
        }
        for vault, state in ((each, health[each.pk]) for each in vaults)
    ]


def _serialize_group(row: Any) -> responses.GroupStatus:
    return {
        **representation.group(row),
        "vault_name": row.vault.name,
        "shares_timestamp": milliseconds(row.shares_at) if row.shares_at else None,
    }


def _list_freezes(vault: Vault) -> list[SignedFreeze]:
    """Return the vault's active freezes, oldest first. Prefetch `freezes`."""
    rows = sorted((each for each in vault.freezes.all() if each.lifted_at is None), key=lambda each: each.pk)
    return [SignedFreeze.from_json(each.word) for each in rows]


def _select_nodes(request: ApiRequest) -> QuerySet[Node]:
    return select_nodes([request.organisation.pk]).filter(match_involved(request.vault_ids))


def _get_node(request: ApiRequest, ids: dict[str, str]) -> Node:
    node_id = ids["tss_node_id"]
    if not is_id(node_id) or (node := _select_nodes(request).filter(pk=node_id).first()) is None:
        raise not_found("node")
    return node


def _serialize_nodes(request: ApiRequest, nodes: Sequence[Node]) -> list[responses.NodeStatus]:
    vaults = request.organisation.vaults.filter(request.in_vaults("pk"))
    return [
        {
            "tss_node_id": item.node.pk,
            "name": item.node.name,
            "type": item.node.kind,
            "owner_id": str(item.node.owner.pk) if item.node.owner else None,
            "owner_name": item.node.owner.name if item.node.owner else None,
            "owner_disabled": bool(item.node.owner and not item.node.owner.user.is_active),
            "software": item.node.software,
            "online": item.online,
            "last_seen_timestamp": milliseconds(item.node.last_seen_at) if item.node.last_seen_at else None,
            "shares": item.groups,
            "shares_behind": item.behind,
            "shares_ahead": item.ahead,
            "shares_being_replaced": item.being_replaced,
            "shares_without_backup": item.unsaved,
            "backup_timestamp": milliseconds(item.backed_up_at) if item.backed_up_at else None,
            "drill_timestamp": milliseconds(item.drilled_at) if item.drilled_at else None,
            "drill_overdue": item.groups > 0 and item.drill_overdue,
        }
        for item in describe_nodes(nodes, vaults)
    ]
