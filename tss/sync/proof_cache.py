"""A cache of the vault history that each node has verified, so that the history is not sent again.

A node verifies a request back to its trust anchor, stores what it verified, and then lists the request as
known. The cache is only an optimization. A node that lacks proofs, for example after a restore, refuses the
request with a code in `_LACKING` and is then sent the whole history.
"""

import uuid
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import Exists, Q, QuerySet

from quorate.db import BoundQuery, CompiledQuery
from tss.documents import intent_of
from tss.models import Decision, Proofs, ProvedSet, ShareSet, State, TssRequest, Voter
from tss.proofs import NOTHING, Proved, documents
from vaults.models import Node

# A node refuses a request with these codes if it lacks part of the vault's history (`signers.checks`).
_LACKING = (
    "unknown_policy",
    "source_not_certified",
    "target_not_certified",
    "bad_decree",
    "bad_retires",
    "bad_remaining_recovery",
    "source_not_main",
    "source_not_recovery",
    "wrong_role",
)
# A node of 0.1.0 accepts this many certificates in a response, and this many governance changes in a request.
MAX_CERTIFICATES, _MAX_DECREES = 1024, 256
# This limits the Base64 certificates and the documents of one page.
_MAX_PAGE_BYTES = 8 << 20


def _of_vault(node: Any, request: Any, vault: Any) -> "QuerySet[ProvedSet, tuple[str, datetime]]":
    lacked = Voter.objects.filter(node=node, request=request, proofs=Proofs.LACKING)
    rows = ProvedSet.objects.filter(~Exists(lacked), node=node, group__vault=vault)
    return rows.values_list("share_set__certificate_hash", "decrees_until")


_PROVED = CompiledQuery(_of_vault)
_BY_NODE = CompiledQuery(
    lambda vault: ProvedSet.objects.filter(group__vault=vault).values_list(
        "node", "share_set__certificate_hash", "decrees_until"
    )
)
# This query runs in every sync request of a node that knows open requests.
_SHOWN = CompiledQuery(
    lambda node, known: Voter.objects.filter(
        node=node,
        proofs__in=(Proofs.SOME, Proofs.PAGE, Proofs.ALL, Proofs.LACKING),
        request__digest__in=known,
    ).select_related("request")
)


def query(node: Node, request_id: str, vault_id: uuid.UUID) -> BoundQuery:
    """Return the query that `by` runs, for `preload`."""
    return _PROVED.bind(node=node.pk, request=request_id, vault=vault_id)


def by(node: Node, request: TssRequest) -> Proved:
    """Return the history of the request's vault that the node has verified.

    The result is empty if the node has refused this request for missing proofs.
    """
    if request.source_group_id is None:
        return NOTHING
    rows = _PROVED(node=node.pk, request=request.pk, vault=request.vault_id)
    if not rows:
        return NOTHING
    return Proved(frozenset(each for each, _ in rows), max(until for _, until in rows))


def of_vault(vault_id: uuid.UUID) -> BoundQuery:
    """Return the query that `alike` runs, for `preload`."""
    return _BY_NODE.bind(vault=vault_id)


def alike(node_ids: Collection[str], vault_id: uuid.UUID) -> list[tuple[Proved, list[str]]]:
    """Group the nodes by the share sets that they have verified, and return each group's history and node
    ids.
    """
    sets: dict[str, set[str]] = {}
    until: dict[str, datetime] = {}
    for node_id, certificate_hash, decrees_until in of_vault(vault_id)():
        if node_id not in node_ids:
            continue
        sets.setdefault(node_id, set()).add(certificate_hash)
        until[node_id] = max(until.get(node_id, decrees_until), decrees_until)
    groups: dict[frozenset[str], list[str]] = {}
    for node_id, proved in sets.items():
        groups.setdefault(frozenset(proved), []).append(node_id)
    return [(Proved(each, min(map(until.__getitem__, ids))), ids) for each, ids in groups.items()]


def epochs(node: Node) -> dict[uuid.UUID, int]:
    """Return the epoch of the newest share set that the node has verified, by group id."""
    return dict(ProvedSet.objects.filter(node=node).values_list("group", "share_set__epoch"))


@dataclass(frozen=True)
class Showing:
    """The documents and proofs that a node is sent for a request that it does not know yet.

    `beside` is one page of Base64 certificates, if the history is too long for one response. The node
    verifies and stores each page, refuses the request for the missing rest, and then receives it again with
    the next page. `until` counts the certificates and governance changes in all pages so far.
    """

    documents: dict[str, Any]
    beside: list[str]
    proofs: str
    until: int = 0


def showing(node: Node, request: TssRequest) -> Showing:
    """Return the documents and proofs to send to the node now. Call `note` when they are sent."""
    verified = by(node, request)
    request_documents = documents(request, verified)
    if _fits(request_documents):
        new = bool(request_documents["certificates"] or request_documents["decrees"])
        return Showing(
            request_documents, [], (Proofs.SOME if verified else Proofs.ALL) if new else Proofs.KNOWN
        )
    if verified:
        request_documents = documents(request)
    certificates, changes = request_documents["certificates"], request_documents["decrees"]
    voter = Voter.objects.get(node=node, request=request)
    offset = voter.proofs_shown if voter.proofs == Proofs.LACKING else 0
    page = _page(certificates[offset:], changes[max(0, offset - len(certificates)) :])
    until = offset + len(page)
    certificate_page = [each for each in page if isinstance(each, str)]
    request_documents |= {"certificates": [], "decrees": page[len(certificate_page) :]}
    more = until < len(certificates) + len(changes)
    return Showing(request_documents, certificate_page, Proofs.PAGE if more else Proofs.ALL, until)


def note(node: Node, request: TssRequest, bundle: Showing) -> None:
    """Record on the node's `Voter` row which proofs it is sent."""
    if bundle.proofs != Proofs.KNOWN:
        voter = Voter.objects.filter(node=node, request=request)
        voter.update(proofs=bundle.proofs, proofs_shown=bundle.until)


def _fits(request_documents: dict[str, Any]) -> bool:
    certificates, changes = request_documents["certificates"], request_documents["decrees"]
    return len(_page(certificates, changes)) == len(certificates) + len(changes)


def _page(certificates: list[str], changes: list[dict[str, Any]]) -> list[Any]:
    """Return the leading items that fit into one response.

    Governance changes follow all certificates, because the node needs the certificates to verify them.
    """
    rest = changes[:_MAX_DECREES] if len(certificates) <= MAX_CERTIFICATES else []
    items: list[Any] = [*certificates[:MAX_CERTIFICATES], *rest]
    bytes_left = _MAX_PAGE_BYTES
    for position, item in enumerate(items):
        bytes_left -= len(item) if isinstance(item, str) else sum(len(value) for value in item.values())
        if position and bytes_left < 0:
            return items[:position]
    return items


def taking(node: Node, known: Iterable[str]) -> BoundQuery:
    """Return the query that `take` runs, for `preload`."""
    return _SHOWN.bind(node=node.pk, known=sorted(known))


def take(node: Node, known: Iterable[str]) -> list[str]:
    """Record the history that the node has verified, given that it knows the requests with the digests in
    `known`.

    Returns the digests of the requests that the node must forget, so that it receives them again with more
    proofs.
    """
    resend = []
    for voter in _SHOWN(node=node.pk, known=sorted(known)):
        if voter.proofs == Proofs.LACKING:
            resend.append(voter.request.digest)
        else:
            _keep(node, voter.request)
            Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.KNOWN)
    return resend


def refused(voter: Voter, code: str) -> bool:
    """Handle a node's refusal code, and return whether the request will be sent again with missing proofs."""
    request = voter.request
    if code == "no_anchor":
        # The operator must pin an anchor first. A later refusal is then treated as a new case.
        forget(voter.node, request.vault_id)
        Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.KNOWN)
    if code not in _LACKING:
        return False
    if voter.proofs in (Proofs.ALL, Proofs.IN_VAIN):
        Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.IN_VAIN)
        return False
    forget(voter.node, request.vault_id)
    # A node retains a request that it has decided on, or that somebody rejected or withdrew from, so such a
    # request cannot be sent again.
    is_retained = request.approvals.filter(Q(node=voter.node) | ~Q(decision=Decision.APPROVE)).exists()
    if is_retained or request.state != State.AWAITING_APPROVAL:
        return False
    until = voter.proofs_shown if voter.proofs in (Proofs.PAGE, Proofs.LACKING) else 0
    Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.LACKING, proofs_shown=until)
    return True


def forget(node: Node, vault_id: uuid.UUID) -> None:
    """Clear the cached history of the vault for a node that may have lost it."""
    ProvedSet.objects.filter(node=node, group__vault=vault_id).delete()


def _keep(node: Node, request: TssRequest) -> None:
    intent = intent_of(request.intent)
    named = [each.certificate_hash.hex() for each in (intent.source, intent.target) if each]
    for share_set in ShareSet.objects.filter(certificate_hash__in=named):
        ProvedSet.objects.update_or_create(
            node=node,
            group_id=share_set.group_id,
            defaults={"share_set": share_set, "decrees_until": request.created_at},
        )
