"""The final certificate of a ceremony that creates shares (R25)."""

from mpc.certificate import Certificate
from mpc.dealing import certificate_of
from mpc.dealing_messages import ROUND_ACTIVATED, ROUND_PREPARED, collect_share_proofs
from tss.ceremonies import rounds
from tss.documents import get_dealing_context, load_dealing_source, parse_intent
from tss.models import Ceremony


def build_certificate(ceremony: Ceremony) -> Certificate | None:
    """Build the certificate from the ceremony's messages, or return None unless all are present and valid.

    Every node derives the same certificate from the same messages, so no node submits it and no node can
    substitute another. The context comes from the request alone. Raises the errors of `get_dealing_context`
    and `load_dealing_source`.
    """
    if not ceremony.changes_shares or ceremony.round < ceremony.rounds:
        return None
    return certificate_of(
        get_dealing_context(ceremony), rounds.load_transcript(ceremony), load_dealing_source(ceremony)
    )


def load_share_proofs(ceremony: Ceremony) -> tuple[bytes, ...]:
    """Return the share proofs in a ceremony that has a certificate, or () if it needs none."""
    if not needs_share_proofs(ceremony):
        return ()
    bodies = rounds.load_transcript(ceremony)
    return collect_share_proofs(
        get_dealing_context(ceremony), bodies[ROUND_PREPARED], bodies[ROUND_ACTIVATED]
    )


def needs_share_proofs(ceremony: Ceremony) -> bool:
    """Return whether the participants of a ceremony that creates shares must prove their shares (R38)."""
    intent = parse_intent(ceremony.request.intent)
    return intent.history is not None and intent.source is not None
