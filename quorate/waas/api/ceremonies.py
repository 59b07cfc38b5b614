"""Wallet API handlers that start, show and cancel ceremonies, and that create rooms."""

import re
from typing import Any

from quorate.waas import share_layouts
from quorate.waas.api.base import WalletApiRequest
from quorate.waas.errors import WalletError, malformed
from quorate.waas.models import Ceremony
from quorate.waas.representation import serialize_ceremony
from quorate.waas.selectors import (
    get_acting_set_id,
    get_active_share_set,
    get_ceremony,
    parse_uuid,
    signed_state,
)
from quorate.waas.services import outcomes, start_ceremony
from quorate.waas.share_layouts import ShareLayout, layout_of
from vaults.api.body import RequestBody
from vaults.api.operations import BOOLEAN, TEXT, strict_object
from wire.codec.fields import WireError
from wire.node_api.node_api_limits import MAX_WALLET_MESSAGE
from wire.wallets.room import parse_party_id
from wire.wallets.wallet_state import Opening, Operation, WalletState

_MAX_IDS = 100
_MAX_ROOMS = 20
NEW_ROOM = strict_object(
    {"operation": TEXT, "nonce": TEXT, "chain": TEXT},
    {"shareSetId": TEXT, "addressType": TEXT, "storesFiles": BOOLEAN, "joinsOpenRoom": BOOLEAN},
)


def create(request: WalletApiRequest) -> Ceremony:
    """Start the ceremony that generates the key of a new wallet."""
    return _create_wallet(request, imported=False)


def import_key(request: WalletApiRequest) -> Ceremony:
    """Start the ceremony that imports the user's own key into a new wallet."""
    return _create_wallet(request, imported=True)


def _create_wallet(request: WalletApiRequest, *, imported: bool) -> Ceremony:
    client_ids = _parse_party_ids(request.body)
    return start_ceremony.create_wallet(
        caller=request.caller,
        chain=request.body.text("chain"),
        address_type=request.body.optional_text("addressType"),
        layout=_parse_layout(request.body, "thresholdSignatureScheme", len(client_ids)),
        client_ids=client_ids,
        imported=imported,
        idempotency_key=request.idempotency_key,
    )


def open_room(request: WalletApiRequest) -> Ceremony:
    """Start an operation under rules 2. The device chooses the id of a new wallet."""
    body = request.body
    operation, nonce, set_id = body.text("operation"), body.text("nonce"), body.optional_text("shareSetId")
    if operation not in tuple(Operation):
        raise malformed("operation", f"must be one of {', '.join(Operation)}")
    if not re.fullmatch("[0-9a-f]{64}", nonce):
        raise malformed("nonce", "must be 64 lower-case hex digits")
    if set_id and operation in (Operation.STATUS, Operation.CREATE, Operation.UPGRADE):
        raise malformed("shareSetId", f"must be empty for {operation}")
    if body.optional_text("addressType") and body.text("chain") != "BTC":
        raise malformed("addressType", "must be empty unless the chain is BTC")
    if body.boolean("joinsOpenRoom") and operation != Operation.REFRESH:
        raise malformed("joinsOpenRoom", "is only for refresh")
    opening = Opening(
        operation=Operation(operation),
        environment_id=str(request.caller.environment.pk),
        wallet_id=str(parse_uuid(request.ids["wallet_id"], "walletId")),
        room_id="",
        chain=body.text("chain"),
        address_type=body.optional_text("addressType"),
        share_set_id=set_id and str(parse_uuid(set_id, "shareSetId")),
        nonce=nonce,
    )
    return start_ceremony.open_room(
        caller=request.caller,
        opening=opening,
        idempotency_key=request.idempotency_key,
        expects_files=body.boolean("storesFiles"),
        joins_open_room=body.boolean("joinsOpenRoom"),
    )


def _open_room_for_dynamic(
    request: WalletApiRequest,
    state: WalletState,
    operation: Operation,
    message: str = "",
    room_id: str = "",
    address_type: str = "",
) -> Ceremony:
    """Serve one of Dynamic's requests under rules 2. The signer compares `message` with the device's."""
    opening = Opening(
        operation=operation,
        environment_id=state.environment_id,
        wallet_id=state.wallet_id,
        room_id=room_id and str(parse_uuid(room_id, "roomId")),
        chain=state.chain,
        address_type=address_type or state.address_type,
        share_set_id=get_acting_set_id(state, request.body.optional_text("shareSetId")),
        nonce="",
    )
    return start_ceremony.open_room(
        caller=request.caller,
        opening=opening,
        idempotency_key=request.idempotency_key,
        message=message,
        joins_open_room=operation is Operation.REFRESH,
    )


def refresh(request: WalletApiRequest) -> Ceremony:
    """Start a key share refresh, which gives the same holders new shares."""
    if state := signed_state(request.wallet):
        return _open_room_for_dynamic(request, state, Operation.REFRESH)
    share_set = get_active_share_set(request.wallet, request.body.optional_text("shareSetId"))
    return start_ceremony.refresh(caller=request.caller, wallet=request.wallet, share_set=share_set)


def reshare(request: WalletApiRequest) -> Ceremony:
    """Start a reshare, which changes the parties or the threshold."""
    if request.body.boolean("delegateToProjectEnvironment") or request.body.boolean("revokeDelegation"):
        raise WalletError(501, "unsupported", "Delegated share sets are not supported.")
    share_set = get_active_share_set(request.wallet, request.body.optional_text("shareSetId"))
    old = share_layouts.NAMED_LAYOUTS.get(request.body.optional_text("oldThresholdSignatureScheme"))
    if old and old != layout_of(share_set):
        raise malformed("oldThresholdSignatureScheme", "does not match the share set's scheme")
    client_ids = _parse_party_ids(request.body)
    return start_ceremony.reshare(
        caller=request.caller,
        wallet=request.wallet,
        share_set=share_set,
        layout=_parse_layout(request.body, "newThresholdSignatureScheme", len(client_ids)),
        client_ids=client_ids,
    )


def sign(request: WalletApiRequest) -> Ceremony:
    """Start the ceremony that signs a message with the active share set."""
    message = request.body.text("message")
    if len(message) > MAX_WALLET_MESSAGE:
        raise malformed("message", f"must have at most {MAX_WALLET_MESSAGE} characters")
    room_id = request.body.optional_text("roomId")
    bitcoin = request.body.optional_object("bitcoinConfig") or RequestBody({})
    if state := signed_state(request.wallet):
        address_type = bitcoin.optional_text("addressType")
        return _open_room_for_dynamic(request, state, Operation.SIGN, message, room_id, address_type)
    return start_ceremony.sign(
        caller=request.caller,
        wallet=request.wallet,
        share_set=get_active_share_set(request.wallet, request.body.optional_text("shareSetId")),
        message=message,
        formatted=request.body.boolean("isFormatted"),
        address_type=bitcoin.optional_text("addressType"),
        room_id=parse_uuid(room_id, "roomId") if room_id else None,
        idempotency_key=request.idempotency_key,
    )


def export(request: WalletApiRequest) -> Ceremony:
    """Start the ceremony that reveals the whole private key to the user alone."""
    if state := signed_state(request.wallet):
        recipient = _parse_party_id(request.body.text("exportId"), "exportId")
        return _open_room_for_dynamic(request, state, Operation.EXPORT, recipient)
    return start_ceremony.export(
        caller=request.caller,
        wallet=request.wallet,
        share_set=get_active_share_set(request.wallet, request.body.optional_text("shareSetId")),
        recipient=_parse_party_id(request.body.text("exportId"), "exportId"),
    )


def create_rooms(request: WalletApiRequest) -> dict[str, Any]:
    """Create empty rooms for later ceremonies, sized for a layout's threshold or for all its parties."""
    if "wallet_id" in request.ids and request.wallet.state:
        layout = share_layouts.NAMED_LAYOUTS["TWO_OF_TWO"]
    elif "wallet_id" in request.ids:
        layout = layout_of(get_active_share_set(request.wallet))
    else:
        layout = _parse_layout(request.body, "thresholdSignatureScheme", 0)
    kind = request.body.text("roomType")
    if kind not in ("threshold", "full"):
        raise malformed("roomType", "must be threshold or full")
    count = request.body.optional_integer("roomCount") or 1
    if not 1 <= count <= _MAX_ROOMS:
        raise malformed("roomCount", f"must be between 1 and {_MAX_ROOMS}")
    size = layout.size if kind == "full" else layout.threshold
    return {"roomIds": [str(room) for room in start_ceremony.create_rooms(size=size, count=count)]}


def show(request: WalletApiRequest) -> dict[str, Any]:
    """Return the status of a ceremony."""
    return serialize_ceremony(get_ceremony(request.caller, request.ids["room_id"]))


def cancel(request: WalletApiRequest) -> None:
    """Cancel a ceremony."""
    ceremony = get_ceremony(request.caller, request.ids["room_id"])
    outcomes.cancel(ceremony=ceremony)


def _parse_layout(body: RequestBody, name: str, client_shares: int) -> ShareLayout:
    """Return the share layout that the body requests.

    The field `name` holds one of Dynamic's scheme names. Alternatively, `threshold` and `serverShares` select
    any t of n, in which the client has `client_shares` shares.
    """
    threshold = body.optional_integer("threshold")
    if threshold is not None:
        return ShareLayout(threshold, client_shares, body.optional_integer("serverShares") or 1)
    scheme = body.optional_text(name) or share_layouts.DEFAULT_LAYOUT
    if scheme not in share_layouts.NAMED_LAYOUTS:
        raise malformed(name, f"must be one of {', '.join(share_layouts.NAMED_LAYOUTS)}")
    return share_layouts.NAMED_LAYOUTS[scheme]


def _parse_party_ids(body: RequestBody) -> list[str]:
    ids = body.strings("clientKeygenIds", max_length=_MAX_IDS) or []
    return [_parse_party_id(party_id, "clientKeygenIds") for party_id in ids]


def _parse_party_id(text: str, field: str) -> str:
    try:
        parse_party_id(text, field)
    except WireError as error:
        raise malformed(field, error.message) from None
    return text
