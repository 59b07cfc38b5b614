"""A cache of the vault history that each node has verified, so that the history is not sent again.

A node verifies a request back to its trust anchor, stores what it verified, and then approves the request or
lists it as known. The cache is only an optimization. A node that lacks proofs, for example after a restore,
refuses the request with a code in `_MISSING_PROOF_CODES` and is then sent the whole history.
"""

import uuid
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import Q

from tss.documents import parse_intent
from tss.models import Decision, Proofs, ProvedSet, ShareSet, State, TssRequest, Voter
from tss.proofs import NOTHING_VERIFIED, VerifiedHistory, build_documents, measure_change
from vaults.models import Node

# A node refuses a request with these codes if it lacks part of the vault's history (`signers.checks`).
_MISSING_PROOF_CODES = (
    "unknown_policy",
    "source_not_certified",
    "target_not_certified",
    "bad_decree",
    "bad_retires",
    "bad_remaining_recovery",
    "source_not_main",
    "source_not_recovery",
    "wrong_role",
    "unknown_history",
    "history_conflict",
)
# A response has at most this many certificates, and a request this many governance changes.
MAX_CERTIFICATES, _MAX_GOVERNANCE_CHANGES = 1024, 256
# This limits the Base64 certificates and the documents of one page.
_MAX_PAGE_BYTES = 8 << 20


def load_verified_epochs(node: Node, group_ids: Collection[uuid.UUID]) -> dict[uuid.UUID, int]:
    """Return the epoch of the newest share set that the node has verified, for these of its groups."""
    rows = ProvedSet.objects.filter(node=node, group__in=group_ids)
    return dict(rows.values_list("group", "share_set__epoch"))


@dataclass(frozen=True)
class ProofBundle:
    """The documents and proofs that a node is sent for a request that it does not know yet.

    `certificate_page` is one page of Base64 certificates, if the history is too long for one response. The
    node verifies and stores each page, refuses the request for the missing rest, and then receives it again
    with the next page. `items_sent` counts the certificates and governance changes in all pages so far.
    """

    documents: dict[str, Any]
    certificate_page: list[str]
    proofs: str
    items_sent: int = 0


def build_proof_bundle(
    node: Node, request: TssRequest, verified: VerifiedHistory, last_change: datetime | None
) -> ProofBundle:
    """Return the documents and proofs to send to the node now.

    Call `record_sent_proofs` when they are sent.
    """
    request_documents = build_documents(request, verified, last_change)
    if _fits_one_response(request_documents):
        has_proofs = bool(request_documents["certificates"] or request_documents["decrees"])
        return ProofBundle(
            request_documents, [], (Proofs.SOME if verified else Proofs.ALL) if has_proofs else Proofs.KNOWN
        )
    if verified:
        request_documents = build_documents(request, NOTHING_VERIFIED, last_change)
    certificates, changes = request_documents["certificates"], request_documents["decrees"]
    voter = Voter.objects.get(node=node, request=request)
    offset = voter.proofs_shown if voter.proofs == Proofs.LACKING else 0
    page = _take_page(certificates[offset:], changes[max(0, offset - len(certificates)) :])
    items_sent = offset + len(page)
    certificate_page = [each for each in page if isinstance(each, str)]
    request_documents |= {"certificates": [], "decrees": page[len(certificate_page) :]}
    has_more = items_sent < len(certificates) + len(changes)
    return ProofBundle(
        request_documents, certificate_page, Proofs.PAGE if has_more else Proofs.ALL, items_sent
    )


def record_sent_proofs(node: Node, request: TssRequest, bundle: ProofBundle) -> None:
    """Record on the node's `Voter` row which proofs it is sent."""
    if bundle.proofs != Proofs.KNOWN:
        voter = Voter.objects.filter(node=node, request=request)
        voter.update(proofs=bundle.proofs, proofs_shown=bundle.items_sent)


def _fits_one_response(request_documents: dict[str, Any]) -> bool:
    certificates, changes = request_documents["certificates"], request_documents["decrees"]
    return len(_take_page(certificates, changes)) == len(certificates) + len(changes)


def _take_page(certificates: list[str], changes: list[dict[str, Any]]) -> list[Any]:
    """Return the leading items that fit into one response.

    Governance changes follow all certificates, because the node needs the certificates to verify them.
    """
    rest = changes[:_MAX_GOVERNANCE_CHANGES] if len(certificates) <= MAX_CERTIFICATES else []
    items: list[Any] = [*certificates[:MAX_CERTIFICATES], *rest]
    bytes_left = _MAX_PAGE_BYTES
    for position, item in enumerate(items):
        bytes_left -= len(item) if isinstance(item, str) else measure_change(item)
        if position and bytes_left < 0:
            return items[:position]
    return items


def confirm_sent_proofs(voters: Iterable[Voter]) -> list[str]:
    """Record that a node has verified the proofs in these `Voter` rows, because it knows their requests.

    Returns the digests of the requests that the node must forget, so that it receives them again with more
    proofs.
    """
    resend = []
    for voter in voters:
        if voter.proofs == Proofs.LACKING:
            resend.append(voter.request.digest)
        else:
            _confirm(voter)
    return resend


def confirm_by_approval(voter: Voter) -> None:
    """Record that a node which has approved the request has verified its proofs.

    A request that is pushed and approved by a rule may end before any sync request lists it as known.
    """
    if voter.proofs in (Proofs.SOME, Proofs.ALL):
        _confirm(voter)


def _confirm(voter: Voter) -> None:
    _store_verified_sets(voter.node_id, voter.request)
    Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.KNOWN)


def retry_with_more_proofs(voter: Voter, code: str) -> bool:
    """Handle a node's refusal code, and return whether the request will be sent again with missing proofs."""
    request = voter.request
    if code == "no_anchor":
        # The operator must pin an anchor first. A later refusal is then treated as a new case.
        clear_verified_history(voter.node, request.vault_id)
        Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.KNOWN)
    if code not in _MISSING_PROOF_CODES:
        return False
    if voter.proofs in (Proofs.ALL, Proofs.IN_VAIN):
        Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.IN_VAIN)
        return False
    clear_verified_history(voter.node, request.vault_id)
    # A node retains a request that it has decided on, or that somebody rejected or withdrew from, so such a
    # request cannot be sent again.
    is_retained = request.approvals.filter(Q(node=voter.node) | ~Q(decision=Decision.APPROVE)).exists()
    if is_retained or request.state != State.AWAITING_APPROVAL:
        return False
    items_sent = voter.proofs_shown if voter.proofs in (Proofs.PAGE, Proofs.LACKING) else 0
    Voter.objects.filter(pk=voter.pk).update(proofs=Proofs.LACKING, proofs_shown=items_sent)
    return True


def clear_verified_history(node: Node, vault_id: uuid.UUID) -> None:
    """Clear the cached history of the vault for a node that may have lost it."""
    ProvedSet.objects.filter(node=node, group__vault=vault_id).delete()


def _store_verified_sets(node_id: str, request: TssRequest) -> None:
    """Record that the node has verified the share sets that the request's intent names."""
    intent = parse_intent(request.intent)
    named = [each.certificate_hash.hex() for each in (intent.source, intent.target) if each]
    for share_set in ShareSet.objects.filter(certificate_hash__in=named):
        ProvedSet.objects.update_or_create(
            node_id=node_id,
            group_id=share_set.group_id,
            defaults={"share_set": share_set, "decrees_until": request.created_at},
        )
