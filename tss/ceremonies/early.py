"""The first round of a signature that came with the approvals.

Nodes whose rule approves at once send their first messages along, for each of the few sets of signers that
are likely (wire.session.early_signers). They wait beside the approvals. Where the last approval finds those
of one set complete, the ceremony begins with its second round. Otherwise it begins as any other, with another
session id, and nobody uses what was said.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from django.utils import timezone

from mpc.signing import EARLY, SCHEMES, Delivery, SigningContext
from tss.ceremonies import slots
from tss.documents import intent_of, signing_context
from tss.errors import REFUSALS, ItemRefused
from tss.models import Decision, TssRequest
from tss.proofs import from_base64
from tss.requests.approvals import approvals_of
from tss.votes import decisions_of
from wire.envelope import ROUND_MESSAGE, Envelope
from wire.session import early_signers

# Nodes keep what belongs to their messages for a minute, and lose it when they restart.
_FRESH = timedelta(seconds=20)
# Of the base64 that goes with one approval.
MAX_EARLY = 1 << 17


@dataclass(frozen=True)
class FirstRound:
    """signers: node ids, as `choose_dealers` gives them; envelopes: all of round 0."""

    signers: tuple[str, ...]
    envelopes: Sequence[Envelope]


def first_round(request: TssRequest) -> FirstRound | None:
    """The first complete one among those who approved; None where there is none. Reads `approvals`."""
    since = timezone.now() - _FRESH
    said = {row.node_id: row.early for row in approvals_of(request) if row.early and row.received_at > since}
    if not said:
        return None
    decided = decisions_of(request)
    try:
        envelopes = {
            node_id: [Envelope.parse(from_base64(each)) for each in text.split()]
            for node_id, text in said.items()
            if decided.get(node_id) == Decision.APPROVE
        }
        for signers in early_signers(intent_of(request.intent)):
            if envelopes.keys() >= set(signers):
                context = signing_context(request, EARLY, signers)
                if found := _complete(context, envelopes):
                    return FirstRound(signers, found)
    except REFUSALS:
        pass  # whoever said it says it properly, or is named, once the ceremony has begun
    return None


def _complete(context: SigningContext, said: dict[str, list[Envelope]]) -> list[Envelope]:
    """Round 0 of the session, or nothing if some of it is missing. Raises ItemRefused, as the mailbox."""
    found: dict[tuple[int, ...], Envelope] = {}
    for signer in context.signers:
        for envelope in said[signer.node_id]:
            if envelope.session_id != context.session_id():
                continue
            slots.check(context, signer.index, envelope)
            if (envelope.type, envelope.round) != (ROUND_MESSAGE, 0) or envelope.slot in found:
                raise ItemRefused("wrong_round", "one message of the first round goes with an approval")
            found[envelope.slot] = envelope
    pairwise = SCHEMES[context.protocol].rounds[0] is Delivery.PAIRWISE
    each = len(context.signers) - 1 if pairwise else 1
    return list(found.values()) if len(found) == each * len(context.signers) else []
