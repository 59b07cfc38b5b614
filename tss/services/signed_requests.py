"""The API client's signed request that is stored with a Sign request and forwarded to the nodes (R35)."""

from tss.builders import Wish
from tss.documents import intent_of
from wire.signed_request import MAX_CALLS, SignedCall, SignedRequest


def signed_request_of(wish: Wish) -> str:
    """Return the canonical text that lets nodes verify the requester, or "" if they could not."""
    if wish.signed_call is None or wish.actor.api_key is None or wish.batch is None:
        return ""
    earlier: tuple[SignedCall, ...] = ()
    if (replaced := wish.replaces) is not None:
        same_key = intent_of(replaced.intent).requester.api_key == wish.actor.api_key.public_key
        if not same_key or not replaced.signed_request:
            return ""
        earlier = SignedRequest.parse(replaced.signed_request.encode()).calls
    text = SignedRequest((*earlier, wish.signed_call)).encode().decode()
    return text if len(earlier) < MAX_CALLS and len(text) <= SignedRequest.MAX_BYTES else ""
