"""Report on the erasure of retired shares, based on the holders' signed statements (R26, R28)."""

from tss.documents import parse_intent, parse_manifest
from tss.models import RequestType, SetStatement, ShareSet, State, TssRequest
from tss.responses import ErasureProgress, NodeMembership
from vaults.representation import membership
from vaults.selectors import memberships_elsewhere
from wire.ceremonies.share_set_statement import ERASED

SAVE_OTHER_SHARES = (
    "A backup has all of a node's shares, so a holder with other shares must first save a new backup."
)


def list_erasure_progress(request: TssRequest) -> list[ErasureProgress]:
    """Return the erasure progress of each share set that the request has retired.

    A set is unusable once n - t + 1 holders have erased their shares.
    """
    # The last set of a retired group is already superseded before its Erase has succeeded.
    if request.type == RequestType.ERASE and request.state != State.SUCCEEDED:
        return []
    hashes = [retired.certificate_hash.hex() for retired in parse_intent(request.intent).retires]
    sets = ShareSet.objects.filter(certificate_hash__in=hashes, superseded_at__isnull=False)
    return [get_erasure_progress(share_set) for share_set in sets.order_by("pk")]


def list_other_memberships(request: TssRequest) -> list[NodeMembership]:
    """Return the other groups in which a replaced node holds shares. Each needs its own change (R28)."""
    return [
        {"tss_node_id": replacement.old, **membership(holder)}
        for replacement in parse_intent(request.intent).replaces
        for holder in memberships_elsewhere(
            organisation=request.organisation, tss_node_id=replacement.old, group=request.target_group
        )
    ]


def get_erasure_progress(share_set: ShareSet) -> ErasureProgress:
    """Return how many holders of the set have signed that they erased their shares, and who has not."""
    manifest = parse_manifest(share_set.manifest)
    statements = SetStatement.objects.filter(ceremony=share_set.ceremony_id, state=ERASED)
    erased = set(statements.values_list("node_id", flat=True))
    enough = manifest.participants - manifest.threshold + 1
    return {
        "key_share_holder_group_id": str(share_set.group_id),
        "epoch": share_set.epoch,
        "participants": manifest.participants,
        "erased": len(erased),
        "worthless_after": enough,
        "worthless": len(erased) >= enough,
        "not_erased": [node_id for node_id in manifest.node_ids if node_id not in erased],
    }
