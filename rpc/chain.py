"""Nodes of Ethereum and chains like it that the site's operator named; callers cannot name any."""

import json
import logging
from collections.abc import Sequence
from contextlib import closing
from functools import lru_cache
from typing import Any

import httpx2
from django.conf import settings

from rpc.errors import INTERNAL, NO_CHAIN, RpcError

logger = logging.getLogger("quorate.rpc")

_TIMEOUT_S = 4.0
_MAX_ANSWER = 16 * 1024 * 1024


class Away(RpcError):
    """The node gave no answer: later it may."""


class Chain:
    """chain_id: of which the operator has a node. Raises RpcError where not."""

    def __init__(self, chain_id: int) -> None:
        self.id = chain_id
        self._url: str = settings.QUORATE["ETHEREUM_NODES"].get(chain_id, "")
        if not self._url:
            raise RpcError(
                NO_CHAIN,
                f"This site has no node of chain {chain_id}: its operator names one in ETHEREUM_NODES.",
            )

    def ask(self, method: str, parameters: Sequence[Any] = ()) -> Any:
        """Raises Away, and the node's own error as it stands."""
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        try:
            with closing(self._send(body)) as response:
                content = b""
                for part in response.iter_bytes():
                    content += part
                    if len(content) > _MAX_ANSWER:
                        raise RpcError(INTERNAL, "The answer of the chain's node is too large: ask for less.")
            answer = json.loads(content)
            refused = answer.get("error")
        except (httpx2.HTTPError, httpx2.InvalidURL, ValueError, AttributeError) as error:
            # Not its text: the address may hold the operator's password.
            logger.warning("the node of chain %d: %s", self.id, type(error).__name__)
            raise Away(INTERNAL, f"The site's node of chain {self.id} does not answer.") from None
        if refused:
            raise RpcError(
                int(refused.get("code", INTERNAL)), str(refused.get("message", "")), refused.get("data")
            )
        return answer.get("result")

    def _send(self, body: dict[str, Any]) -> httpx2.Response:
        """Send a request, and again if the provider closed the connection just as it was reused.

        That is safe: every method only reads, or broadcasts the same signed bytes.
        """
        request = _client().build_request("POST", self._url, json=body)
        try:
            return _client().send(request, stream=True)
        except (httpx2.RemoteProtocolError, httpx2.ReadError, httpx2.WriteError):
            return _client().send(request, stream=True)

    def number(self, method: str, *parameters: Any) -> int:
        return int(self.ask(method, parameters), 16)


@lru_cache(maxsize=1)
def _client() -> httpx2.Client:
    """Follows no redirect: only where the operator said."""
    return httpx2.Client(timeout=_TIMEOUT_S, follow_redirects=False)
