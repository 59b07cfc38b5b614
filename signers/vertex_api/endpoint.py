"""The definition of an endpoint, from which it is routed, validated and documented.

A handler is a function `(request, params)`. The annotation of `params` declares the endpoint's parameters.
The first line of the handler's docstring is published as the summary in the OpenAPI document.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from signers.rooms.key_store import RoomKey, unknown_key_error
from signers.vertex_api.params import VertexParams
from signers.vertex_api.schemes import ECDSA, VertexScheme
from signers.vertex_api.service import VertexService
from signers.vertex_api.users import VertexCaller

ResponseBody = Any  # A JSON value, or a string that is sent as plain text.


class AccessLevel(Enum):
    """The kind of API key that an endpoint requires."""

    PUBLIC = "public"
    USER = "user"
    ADMIN = "admin"
    USER_OR_ADMIN = "user_or_admin"


@dataclass(frozen=True)
class VertexRequest:
    """The context of an authenticated request. `scheme` is the signature scheme in its path, if any."""

    service: VertexService
    caller: VertexCaller
    scheme: VertexScheme = ECDSA

    def get_key(self, key_id: str) -> RoomKey:
        """Return a key of the caller. Raises NodeError unknown_key, also for another user or scheme."""
        key = self.service.keys.get(key_id)
        if (key.owner, key.role) != (self.caller.user_id, self.scheme.name):
            raise unknown_key_error()
        return key


type EndpointHandler = Callable[[VertexRequest, Any], ResponseBody]


@dataclass(frozen=True)
class VertexEndpoint:
    """An endpoint of the API. The OpenAPI schema of its response is inferred from `example`.

    An endpoint that changes something accepts GET only where Sodot's API does, and then accepts POST too.
    """

    methods: tuple[str, ...]
    path: str
    handler: EndpointHandler
    params: type[VertexParams]
    access: AccessLevel = AccessLevel.USER
    scheme: VertexScheme | None = None
    example: ResponseBody = field(default_factory=dict)


def endpoint_factory(
    scheme: VertexScheme | None = None, *, access: AccessLevel = AccessLevel.USER, prefix: str = "/"
) -> Callable[..., VertexEndpoint]:
    """Return a function that defines endpoints with a common access level, below a scheme or a prefix."""
    prefix = f"/{scheme.name}/" if scheme else prefix

    def route(
        methods: str,
        path: str,
        handler: EndpointHandler,
        example: ResponseBody = None,
        params: type[VertexParams] | None = None,
    ) -> VertexEndpoint:
        params = params or handler.__annotations__["params"]
        return VertexEndpoint(
            tuple(methods.split()), prefix + path, handler, params, access, scheme, example or {}
        )

    return route
