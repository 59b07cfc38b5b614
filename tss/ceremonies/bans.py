"""The bans that nodes report (R31). They are displayed, and no security decision depends on them."""

from collections.abc import Collection
from contextlib import suppress

from tss.documents import get_signing_context
from tss.models import Ban, Ceremony
from vaults.models import Holder, Node
from wire.ceremonies.abort import Abort
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError

# A node aborts with one of these codes when it bans a peer, or meets a peer that it has banned.
_ABORT_CODES = ("ot_extension_check", "product_check", "gamma_check", "banned_peer")


def record_bans(node: Node, bans: Collection[tuple[bytes, int]]) -> None:
    """Store the node's bans in its active share sets. Each is a certificate hash and an index."""
    wanted = {(certificate_hash.hex(), index) for certificate_hash, index in bans}
    holders = Holder.objects.filter(
        group__share_sets__active=True,
        group__share_sets__certificate_hash__in={each for each, _ in wanted},
        group__holders__node=node,
    ).values_list("group__holders", "pk", "group__share_sets__certificate_hash", "index")
    rows = [
        Ban(holder_id=own, peer_id=peer) for own, peer, *ban in holders if own != peer and (*ban,) in wanted
    ]
    Ban.objects.bulk_create(rows, ignore_conflicts=True)


def record_abort(node: Node, ceremony: Ceremony, body: bytes) -> None:
    """Store the ban that a verified ABORT message shows. The node's next setup report repeats it."""
    with suppress(CanonicalError, WireError):  # `blame.check_abort` handles a malformed message.
        abort = Abort.parse(body)
        if abort.code in _ABORT_CODES and not ceremony.changes_shares:
            record_bans(node, [(get_signing_context(ceremony).certificate_hash, abort.blamed)])
