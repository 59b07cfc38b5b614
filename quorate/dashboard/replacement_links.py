"""Links on a request's page between a payment and its replacement (a speed-up or a cancellation)."""

from dataclasses import dataclass

from quorate.dashboard import labels, summaries
from tss.documents import intent_of
from tss.models import TssRequest
from wire.conflict_keys import is_replaced


@dataclass(frozen=True)
class Replacing:
    """The requests that a payment replaces (`earlier`) and is replaced by (`later`), if any."""

    earlier: TssRequest | None
    earlier_summary: str
    later: TssRequest | None


def replacing(request: TssRequest) -> Replacing:
    """Return the request's replacement links. An earlier request is linked only if the intents confirm it.

    Raises CanonicalError or WireError if the stored documents are corrupt.
    """
    earlier = request.replaces
    if earlier is not None and not is_replaced(intent_of(earlier.intent), intent_of(request.intent)):
        earlier = None
    earlier_summary = labels.named(summaries.sentence_of(earlier), earlier) if earlier else ""
    return Replacing(earlier, earlier_summary, request.replaced_by.order_by("-created_at").first())
