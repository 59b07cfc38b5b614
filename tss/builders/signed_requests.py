"""The API client's signed request that is stored with a Sign request and forwarded to the nodes (R35)."""

from tss.builders.params import RequestParams
from tss.documents import parse_intent
from wire.signing.signed_request import MAX_HTTP_REQUESTS, SignedHttpRequest, SignedRequestChain


def encode_signed_request(params: RequestParams) -> str:
    """Return the client's signed HTTP requests as canonical JSON, or "" if nodes could not verify them.

    For a replacement, the result also has the signed requests of the payment that it replaces.
    """
    if params.signed_call is None or params.actor.api_key is None or params.batch is None:
        return ""
    earlier: tuple[SignedHttpRequest, ...] = ()
    if (replaced := params.replaces) is not None:
        same_key = parse_intent(replaced.intent).requester.api_key == params.actor.api_key.public_key
        if not same_key or not replaced.signed_request:
            return ""
        earlier = SignedRequestChain.parse(replaced.signed_request.encode()).calls
    text = SignedRequestChain((*earlier, params.signed_call)).encode().decode()
    return text if len(earlier) < MAX_HTTP_REQUESTS and len(text) <= SignedRequestChain.MAX_BYTES else ""
