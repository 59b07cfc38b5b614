"""The final certificate of a ceremony that creates shares (R25)."""

from mpc.certificate import Certificate
from mpc.dealing import certificate_of
from tss.ceremonies import rounds
from tss.documents import get_dealing_context, load_dealing_source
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
