"""Replacement of a signed payment that is not mined: speeding it up with higher fees, or cancelling it."""

from chains.bitcoin.replace_by_fee import NotReplaceableError
from tss.builders import RequestParams
from tss.documents import parse_intent
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.notes import is_bitcoin_transfer
from tss.services.creation import create_request
from vaults.actors import Actor
from vaults.errors import as_api_errors, invalid, wrong_state
from vaults.models import GroupStatus
from wire.signing.fee_bump import build_replacement_batch, can_be_replaced
from wire.signing.signed_request import SignedHttpRequest, SignedRequestChain


def replace_request(
    *,
    actor: Actor,
    request: TssRequest,
    call_off: bool = False,
    rise: int | None = None,
    description: str = "",
    external_id: str = "",
    signed_call: SignedHttpRequest | None = None,
    replaces_hash: str = "",
) -> TssRequest:
    """Create a Sign request that reuses the nonces or coins of a successful Sign request.

    The chain accepts only one of the two transactions. `call_off` cancels the payment with a transaction to
    the vault's own account. `rise` is the fee increase in percent. `external_id`, if given, must be that of
    the replaced request, and `replaces_hash` that of the HTTP request that created it. Raises ServiceError
    like `create_request`, and 2029 if the request cannot be replaced.
    """
    if problem := explain_not_replaceable(request):
        raise wrong_state(problem)
    if external_id and external_id != request.external_id:
        original_id = request.external_id or "none"
        raise invalid(
            "external_id", f"must be the same as the external_id of the replaced request ({original_id})"
        )
    if replaces_hash and request.signed_request:
        created_by = SignedRequestChain.parse(request.signed_request.encode()).calls[-1]
        if replaces_hash.lower() != created_by.content_hash:
            raise invalid(
                "replaces_hash",
                f"must be the SHA-256 of PATH|BODY of the HTTP request that created request {request.pk}",
            )
    intent = parse_intent(request.intent)
    try:
        with as_api_errors():
            batch = build_replacement_batch(intent, rise, call_off=call_off)
    except NotReplaceableError as error:
        raise wrong_state(f"The payment cannot be replaced: {error}.") from None
    group = request.target_group
    in_use = group.status == GroupStatus.VALID and group.retired_at is None
    return create_request(
        RequestParams(
            actor=actor,
            vault=request.vault,
            type=RequestType.SIGN,
            target_group_id=str(group.id) if in_use else "",
            description=description,
            batch=batch,
            gas_for=() if call_off else intent.gas_for,
            replaces=request,
            note_details=request.note_details,
            external_id=request.external_id,
            signed_call=signed_call,
        )
    )


def explain_not_replaceable(request: TssRequest) -> str:
    """Return why the request's payment cannot be sped up or cancelled, or "" if it can."""
    if request.type != RequestType.SIGN or request.state != State.SUCCEEDED:
        return (
            "Only a Sign request that has succeeded can be replaced. If the request has not been signed "
            "yet, cancel it instead."
        )
    if is_bitcoin_transfer(request):
        return "This request signs a Bitcoin transfer. Speed up or cancel that transfer instead."
    if not can_be_replaced(parse_intent(request.intent)):
        return (
            "Only transactions on EVM chains and Bitcoin can be replaced, and this request did not sign "
            "such a transaction."
        )
    later = request.replaced_by.filter(state__in=(*OPEN_STATES, State.SUCCEEDED)).first()
    return (
        f"Request {later.id} already replaces this request. Continue with that request instead."
        if later
        else ""
    )
