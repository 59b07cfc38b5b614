"""How far the holders have set up their nodes: pins, passkeys, notifications and backups.

The coordinator knows passkeys from the cards, backups from the sync requests, and the rest from the nodes'
setup reports (`wire.node_api.setup_report`).
"""

import uuid
from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from django.db.models import BooleanField, Exists, ExpressionWrapper, OuterRef, Q, QuerySet

import product
from quorate.accounts.models import Passkey
from quorate.waas.models import Environment
from tss.models import NodeSetup, Participant, Refusal, RequestType, TssRequest
from tss.nodes.backup_status import select_holders_with_backups
from tss.reports.advice import get_code
from tss.reports.advice_table import DECIDE_ON_NODE
from vaults.models import GroupStatus, Node
from vaults.selectors import retired_nodes
from wire.holders.holder_card import BOTH


def node_page_url(path: str) -> str:
    """Return the URL of a page of the viewer's own node. It works only on that node's machine."""
    return f"http://127.0.0.1:{product.NODE_PAGE_PORT}{path}"


def card_passkey_ids(node: Node) -> set[str]:
    """Return the credential ids (hex) of the passkeys on the node's current holder card."""
    return {credential["id"] for credential in node.holder_card["card"]["credentials"]}


def current_report(node: Node) -> NodeSetup | None:
    """Return the node's setup report, or None if the release that it runs has sent none. Load `setup`."""
    report: NodeSetup | None = getattr(node, "setup", None)
    return report if report is not None and report.software == node.software else None


@dataclass(frozen=True)
class NodeProgress:
    """The setup state of one node.

    `peers` are the names of the nodes that its holder should pin, and `unpinned` are those still missing.
    `candidates` are the unpinned nodes with which it shares no group or set-up yet.
    `unpinned` and `notifications` are None if the node does not report them. `has_passkey` is true if a
    passkey of the owner's account is on the card. `backed_up` is None until the node has a key share.
    """

    node: Node
    peers: tuple[str, ...]
    unpinned: tuple[str, ...] | None
    candidates: tuple[str, ...]
    has_passkey: bool
    notifications: bool | None
    backed_up: bool | None


def load_progress(nodes: QuerySet[Node], planned: Iterable[tuple[uuid.UUID, str]]) -> list[NodeProgress]:
    """Return the setup state of nodes that have an owner, with at most four queries.

    `planned` has the vault's id and a node's id for each holder of a running set-up.
    """
    rows = list(nodes.select_related("setup", "owner").order_by("name", "pk"))
    if not rows:
        return []
    backed_up: dict[str, bool] = {}
    for node_id, time in (
        select_holders_with_backups().filter(node__in=rows).values_list("node", "backed_up_at")
    ):
        backed_up[node_id] = backed_up.get(node_id, True) and time is not None
    directory = _PeerDirectory({node.organisation_id for node in rows if node.organisation_id}, planned)
    owners = {node.pk: node.owner.user_id for node in rows if node.owner and card_passkey_ids(node)}
    passkeys = set(Passkey.objects.filter(user__in=owners.values()).values_list("user", "credential_id"))
    progress = []
    for node in rows:
        report, peers = current_report(node), directory.peers_of(node)
        unpinned = {peer: name for peer, name in peers.items() if report and not report.trusts(peer)}
        progress.append(
            NodeProgress(
                node,
                peers=tuple(peers.values()),
                unpinned=tuple(unpinned.values()) if report else None,
                candidates=tuple(unpinned[x] for x in unpinned if not directory.share_group(node.pk, x)),
                has_passkey=any((owners[node.pk], each) in passkeys for each in card_passkey_ids(node)),
                notifications=report.notifications if report else None,
                backed_up=backed_up.get(node.pk),
            )
        )
    return progress


class _PeerDirectory:
    """The nodes of some organisations with their groups, from which follows who should pin whom."""

    def __init__(
        self, organisation_ids: Collection[uuid.UUID], planned: Iterable[tuple[uuid.UUID, str]]
    ) -> None:
        # A replaced node is no longer a holder, and a wallet signer never was one. Neither is about to join.
        had_other_share = Q(holders=None) & (
            Exists(Participant.objects.filter(node=OuterRef("pk"), ceremony__share_set__isnull=False))
            | Exists(Environment.objects.filter(signer=OuterRef("pk")))
        )
        # Service signers belong to no organisation. They matter only where they are in a group.
        rows = (
            Node.objects.exclude(pk__in=retired_nodes())
            .filter(
                Q(organisation__in=organisation_ids)
                | Q(holders__group__vault__organisation__in=organisation_ids)
            )
            .values_list(
                "pk",
                "name",
                "organisation",
                "holders__group",
                "holders__group__status",
                "holders__group__retired_at",
                ExpressionWrapper(had_other_share, BooleanField()),
            )
            .order_by("name", "pk")
        )
        self._nodes: dict[str, tuple[str, uuid.UUID | None]] = {}
        self._current_groups: defaultdict[str, set[uuid.UUID]] = defaultdict(set)
        self._had_share: set[str] = set()
        for node_id, name, organisation_id, group_id, status, retired_at, had_share in rows:
            self._nodes[node_id] = name, organisation_id
            if had_share:
                self._had_share.add(node_id)
            # The join yields NULL for a node that is in no group.
            if not status:
                continue
            if status != GroupStatus.NEW:
                self._had_share.add(node_id)
            if status != GroupStatus.UNAVAILABLE and retired_at is None:
                self._current_groups[node_id].add(group_id)
        # The holders of a set-up count as a group before all of them have a node.
        for vault_id, node_id in planned:
            if node_id not in self._had_share or self._current_groups[node_id]:
                self._current_groups[node_id].add(vault_id)

    def share_group(self, node_id: str, other: str) -> bool:
        return bool(self._current_groups[node_id] & self._current_groups[other])

    def peers_of(self, node: Node) -> dict[str, str]:
        """Return the names of the nodes that `node` should pin, by id.

        These are the nodes in its groups. A new node and the organisation's other nodes also pin each other,
        because they are about to share a key, unless the node already has a group or a set-up. Nodes
        that have left all their groups are ignored.
        """
        own_groups, is_new = self._current_groups[node.pk], node.pk not in self._had_share
        peers, meets_others = {}, not (is_new and own_groups)
        for other, (name, organisation_id) in self._nodes.items():
            groups = self._current_groups[other]
            may_join = meets_others and (other not in self._had_share or (is_new and groups))
            if not own_groups.isdisjoint(groups) or (may_join and organisation_id == node.organisation_id):
                peers[other] = name
        peers.pop(node.pk, None)
        return peers


def may_get_code(request: TssRequest, node: Node, refusal: Refusal | None) -> bool:
    """Return whether a confirmation code from the node may approve the request, as far as is known (R33)."""
    if has_notifications_off(node):
        return False
    if request.type in (RequestType.EXPORT, RequestType.ERASE) or node.holder_card["card"]["method"] == BOTH:
        return False
    return refusal is None or get_code(refusal) != DECIDE_ON_NODE


def has_notifications_off(node: Node) -> bool:
    report = current_report(node)
    return report is not None and not report.notifications
