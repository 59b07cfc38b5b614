"""Links on a request's page between a payment and its replacement (a speed-up or a cancellation)."""

from dataclasses import dataclass

from tss.documents import parse_intent
from tss.models import TssRequest
from tss.reports import labels, summaries
from wire.signing.conflict_keys import is_replaced


@dataclass(frozen=True)
class ReplacementLinks:
    """The requests that a payment replaces (`earlier`) and is replaced by (`later`), if any."""

    earlier: TssRequest | None
    earlier_summary: str
    later: TssRequest | None


def load_replacement_links(request: TssRequest) -> ReplacementLinks:
    """Return the request's replacement links. An earlier request is linked only if the intents confirm it.

    Raises CanonicalError or WireError if the stored documents are corrupt.
    """
    earlier = request.replaces
    if earlier is not None and not is_replaced(parse_intent(earlier.intent), parse_intent(request.intent)):
        earlier = None
    earlier_summary = (
        labels.replace_ids_with_names(summaries.summary_sentence(earlier), earlier) if earlier else ""
    )
    return ReplacementLinks(earlier, earlier_summary, request.replaced_by.order_by("-created_at").first())
