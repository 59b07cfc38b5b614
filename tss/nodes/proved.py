"""What each node has proved for itself of a vault, so that it is not shown the whole history again.

A node that is shown a request proves it back to its anchor, keeps what it proved, and lists the request among
those that it knows. Nothing rests on this: a node that lacks something, as after a restore, refuses the
request by one of the codes below, and is shown everything.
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

# How a node refuses a request whose vault it knows too little of (signers.checks).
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
# What a node of 0.1.0 takes in one answer: certificates, and decrees of one request.
MAX_CERTIFICATES, _MAX_DECREES = 1024, 256
# Of base64 and documents in one page.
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
# Asked with every call of a node that knows open requests.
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
    """What the node has proved of the request's vault; nothing where it lacked what this one needs."""
    if request.source_group_id is None:
        return NOTHING
    known = _PROVED(node=node.pk, request=request.pk, vault=request.vault_id)
    if not known:
        return NOTHING
    return Proved(frozenset(each for each, _ in known), max(until for _, until in known))


def of_vault(vault_id: uuid.UUID) -> BoundQuery:
    """Return the query that `alike` runs, for `preload`."""
    return _BY_NODE.bind(vault=vault_id)


def alike(node_ids: Collection[str], vault_id: uuid.UUID) -> list[tuple[Proved, list[str]]]:
    """What all of several nodes have proved of a vault; those that have proved the same sets together."""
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
    """Group -> epoch of the newest set that the node has proved."""
    return dict(ProvedSet.objects.filter(node=node).values_list("group", "share_set__epoch"))


@dataclass(frozen=True)
class Showing:
    """What a node that does not know a request is given of it.

    beside: certificates (base64), one page of a history that is too long for one answer. The node proves and
    keeps each page, refuses the request for what is missing, and is shown it again with the next.
    until: how many certificates and decrees the pages had by then.
    """

    documents: dict[str, Any]
    beside: list[str]
    proofs: str
    until: int = 0


def showing(node: Node, request: TssRequest) -> Showing:
    """What to show the node of the request now; `note` it once that is sent."""
    known = by(node, request)
    shown = documents(request, known)
    if _fits(shown):
        new = bool(shown["certificates"] or shown["decrees"])
        return Showing(shown, [], (Proofs.SOME if known else Proofs.ALL) if new else Proofs.KNOWN)
    if known:
        shown = documents(request)
    certificates, decrees = shown["certificates"], shown["decrees"]
    voter = Voter.objects.get(node=node, request=request)
    begin = voter.proofs_shown if voter.proofs == Proofs.LACKING else 0
    page = _page(certificates[begin:], decrees[max(0, begin - len(certificates)) :])
    until = begin + len(page)
    beside = [each for each in page if isinstance(each, str)]
    shown |= {"certificates": [], "decrees": page[len(beside) :]}
    more = until < len(certificates) + len(decrees)
    return Showing(shown, beside, Proofs.PAGE if more else Proofs.ALL, until)


def note(node: Node, request: TssRequest, shown: Showing) -> None:
    """The node is given this."""
    if shown.proofs != Proofs.KNOWN:
        voter = Voter.objects.filter(node=node, request=request)
        voter.update(proofs=shown.proofs, proofs_shown=shown.until)


def _fits(shown: dict[str, Any]) -> bool:
    certificates, decrees = shown["certificates"], shown["decrees"]
    return len(_page(certificates, decrees)) == len(certificates) + len(decrees)


def _page(certificates: list[str], decrees: list[dict[str, Any]]) -> list[Any]:
    """The first that fit into one answer; decrees after all certificates, by which they are proved."""
    rest = decrees[:_MAX_DECREES] if len(certificates) <= MAX_CERTIFICATES else []
    items: list[Any] = [*certificates[:MAX_CERTIFICATES], *rest]
    room = _MAX_PAGE_BYTES
    for position, each in enumerate(items):
        room -= len(each) if isinstance(each, str) else sum(len(value) for value in each.values())
        if position and room < 0:
            return items[:position]
    return items


def taking(node: Node, known: Iterable[str]) -> BoundQuery:
    """Return the query that `take` runs, for `preload`."""
    return _SHOWN.bind(node=node.pk, known=sorted(known))


def take(node: Node, known: Iterable[str]) -> list[str]:
    """Note what the node has proved by now: it knows the requests with these digests.

    Returns the digests of those that it is to forget, so that it is shown them again, with more.
    """
    again = []
    for voter in _SHOWN(node=node.pk, known=sorted(known)):
        if voter.proofs == Proofs.LACKING:
            again.append(voter.request.digest)
        else:
            _keep(node, voter.request)
            Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.KNOWN)
    return again


def refused(voter: Voter, code: str) -> bool:
    """A node refuses a request by its own code; whether that is for what it was not shown, and will be."""
    request = voter.request
    if code == "no_anchor":
        # Its operator pins one first. What it refuses the request for then is looked at anew.
        forget(voter.node, request.vault_id)
        Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.KNOWN)
    if code not in _LACKING:
        return False
    if voter.proofs in (Proofs.ALL, Proofs.IN_VAIN):
        Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.IN_VAIN)
        return False
    forget(voter.node, request.vault_id)
    # A node keeps a request about which somebody has decided: it cannot be shown that one anew.
    kept = request.approvals.filter(Q(node=voter.node) | ~Q(decision=Decision.APPROVE)).exists()
    if kept or request.state != State.AWAITING_APPROVAL:
        return False
    until = voter.proofs_shown if voter.proofs in (Proofs.PAGE, Proofs.LACKING) else 0
    Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.LACKING, proofs_shown=until)
    return True


def forget(node: Node, vault_id: uuid.UUID) -> None:
    """The node may have lost what it had proved of the vault."""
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
