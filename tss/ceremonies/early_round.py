"""The early round: first-round signing messages that nodes send together with their approvals.

A node whose rule approves automatically attaches its first messages for each of the few likely signer sets
(`wire.ceremonies.ceremony_context.early_signer_sets`). The messages are stored with the approval. If those of
one signer set are complete at the last approval, the ceremony starts in its second round. Otherwise it starts
normally with a different session id, and the early messages are never used.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from django.utils import timezone

from mpc.signing import EARLY, SCHEMES, RoundDelivery, SigningContext
from tss.approval_cache import get_approvals
from tss.ceremonies import envelope_checks
from tss.documents import build_signing_context, parse_intent
from tss.errors import ITEM_ERRORS, ItemRefused
from tss.models import Decision, TssRequest
from tss.proofs import from_base64
from tss.vote_tally import get_holder_decisions, list_unproved
from wire.ceremonies.ceremony_context import early_signer_sets
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope

# Nodes hold the secret state of their early messages for one minute, and lose it when they restart.
_MAX_AGE = timedelta(seconds=20)
# This limits the length of the Base64 text that accompanies one approval.
MAX_EARLY_LENGTH = 1 << 17


@dataclass(frozen=True)
class FirstRound:
    """All round 0 `envelopes` of one signer set. `signers` has the node ids, in order of preference."""

    signers: tuple[str, ...]
    envelopes: Sequence[Envelope]


def find_early_round(request: TssRequest) -> FirstRound | None:
    """Return the first signer set whose recent early messages are complete, or None. Reads the approvals."""
    cutoff = timezone.now() - _MAX_AGE
    early_texts = {
        row.voter_id: row.early for row in get_approvals(request) if row.early and row.received_at > cutoff
    }
    if not early_texts or list_unproved(request):
        return None
    decisions = get_holder_decisions(request)
    try:
        envelopes = {
            node_id: [Envelope.parse(from_base64(encoded)) for encoded in text.split()]
            for node_id, text in early_texts.items()
            if decisions.get(node_id) == Decision.APPROVE
        }
        for signers in early_signer_sets(parse_intent(request.intent)):
            if envelopes.keys() >= set(signers):
                context = build_signing_context(request, EARLY, signers)
                if complete := _collect_complete_round(context, envelopes):
                    return FirstRound(signers, complete)
    except ITEM_ERRORS:
        pass  # The ceremony starts normally. The sender then sends a valid message or is blamed.
    return None


def _collect_complete_round(context: SigningContext, envelopes: dict[str, list[Envelope]]) -> list[Envelope]:
    """Return the session's round 0 envelopes, or [] if any is missing. Raises ItemRefused if invalid."""
    by_slot: dict[tuple[int, ...], Envelope] = {}
    for signer in context.signers:
        for envelope in envelopes[signer.node_id]:
            if envelope.session_id != context.session_id():
                continue
            envelope_checks.check_envelope(context, signer.index, envelope)
            if (envelope.type, envelope.round) != (ROUND_MESSAGE, 0) or envelope.slot in by_slot:
                raise ItemRefused(
                    "wrong_round",
                    "an approval may carry only first-round messages, and each of them only once",
                )
            by_slot[envelope.slot] = envelope
    pairwise = SCHEMES[context.protocol].rounds[0] is RoundDelivery.PAIRWISE
    per_signer = len(context.signers) - 1 if pairwise else 1
    return list(by_slot.values()) if len(by_slot) == per_signer * len(context.signers) else []
