"""The endpoints that belong to no signature scheme: rooms, the node's identity key, health and version."""

from typing import Annotated

from signers import __version__
from signers.coordinator.transport import TransportError
from signers.vertex_api.endpoint import (
    AccessLevel,
    ResponseBody,
    VertexEndpoint,
    VertexRequest,
    endpoint_factory,
)
from signers.vertex_api.errors import VertexError
from signers.vertex_api.params import MAX_PARTIES, NoParams, OptionalText, VertexParams, integer


class CreateRoomParams(VertexParams):
    room_size: Annotated[int, integer(1, MAX_PARTIES)]
    relay_address: OptionalText = None


def create_room(request: VertexRequest, params: CreateRoomParams) -> ResponseBody:
    """Create a room on the relay for one ceremony with `room_size` parties."""
    relay = request.service.allowed_relay(params.relay_address)
    try:
        return {"room_uuid": relay.create_room(params.room_size)}
    except TransportError as error:
        raise VertexError("room_creation_problem", f"{error.code}: {error.message}") from None


def identity_public_key(request: VertexRequest, params: NoParams) -> ResponseBody:
    """Return, in PEM, the ES256 public key that verifies this node's requests to rule servers."""
    return request.service.rule_client.public_key_pem()


def health(request: VertexRequest, params: NoParams) -> ResponseBody:
    """Respond with 200 if the process is running and can read its database."""
    request.service.store.card()
    return {"status": "ok"}


def version(request: VertexRequest, params: NoParams) -> ResponseBody:
    """Return the version of the node's software."""
    return {"version": __version__}


def endpoints() -> tuple[VertexEndpoint, ...]:
    public_route = endpoint_factory(access=AccessLevel.PUBLIC)
    authenticated_route = endpoint_factory(access=AccessLevel.USER_OR_ADMIN)
    return (
        authenticated_route("POST", "create-room", create_room, {"room_uuid": ""}),
        public_route("GET", "identity-pubkey", identity_public_key, "PEM"),
        public_route("GET", "health", health, {"status": ""}),
        public_route("GET", "version", version, {"version": ""}),
    )
