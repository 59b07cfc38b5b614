"""The client for programs that wait for an answer."""

import time
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TypeVar, Unpack

import httpx2

from . import steps
from .answers import Address, Answer, Descriptors, Explanation, RequestData
from .payloads import Wanted, erase_request, sign_request
from .site import Site
from .steps import HOUR_S, Requests, Steps

if TYPE_CHECKING:
    from .ethereum_account import VaultAccount
    from .solana_signer import SolanaSigner

T = TypeVar("T")


class Quorate:
    """A site's API, with one of its keys. AsyncQuorate has the same calls, to be awaited.

    url: of the site; key: the API key's secret, hex; response_key: what the site signs answers with, hex;
    http: a client of your own, with your proxy or certificates.
    """

    def __init__(self, url: str, key: str, response_key: str, *, http: httpx2.Client | None = None) -> None:
        self._site = Site(url, key, response_key)
        self._http = http or httpx2.Client(**self._site.options())
        self._requests = Requests(lambda answer: Request(self, answer))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, type: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        self._http.close()

    def get(self, path: str, **query: Any) -> Any:
        """Any call of docs/api.md: path after /v2. A list in the query lets through what fits either."""
        return self.run(steps.ask("GET", path, query=query))

    def post(self, path: str, body: Any = None, *, idempotency_key: str = "", wait_s: int = 0) -> Any:
        """wait_s: how long the site may wait for the end of a request that the call makes."""
        return self.run(steps.ask("POST", path, body=body, once=idempotency_key, wait_s=wait_s))

    def put(self, path: str, body: Any) -> Any:
        return self.run(steps.ask("PUT", path, body=body))

    def vault(self, name: str) -> "Vault":
        """By its name or id."""
        return Vault(self, self.run(steps.vault(name)))

    def request(self, id: str) -> "Request":
        """As it is now."""
        return self.run(self._requests.get(id))

    def run(self, wanted: Steps[T]) -> T:
        """For what is built on this client."""
        answer: httpx2.Response | httpx2.TransportError | None = None
        while True:
            try:
                step = wanted.send(answer)
            except StopIteration as end:
                result: T = end.value
                return result
            answer = None
            if isinstance(step, steps.Pause):
                time.sleep(step.seconds)
                continue
            try:
                answer = self._http.request(**self._site.arguments(step, self._http.timeout))
            except httpx2.TransportError as error:
                answer = error


class Vault:
    """answer: as the API has it."""

    def __init__(self, client: Quorate, answer: Answer) -> None:
        self._client, self.answer = client, answer
        self.id, self.name = str(answer["vault_id"]), str(answer["name"])

    def address(self, chain: str, index: int = 0, *, type: str = "") -> Address:
        """Compare it with what a node prints before you fund it (docs/api.md)."""
        return self._client.run(steps.address(self.id, chain, index, type))

    def descriptors(self, chain: str = "btc", type: str = "p2wpkh") -> Descriptors:
        """For a program of Bitcoin that is to watch the vault."""
        return self._client.run(steps.descriptors(self.id, chain, type))

    def sign(self, **wanted: Unpack[Wanted]) -> "Request":
        """Ask for signatures, which the request has once `wait()` returns."""
        body, once = sign_request(wanted), wanted.get("idempotency_key", "")
        return self._client.run(self._client._requests.make(self.id, body, once))

    def signed(self, *, timeout: float = HOUR_S, **wanted: Unpack[Wanted]) -> "Request":
        """`sign(...).wait(timeout)`, in one call to the site where rules approve."""
        body, once = sign_request(wanted), wanted.get("idempotency_key", "")
        return self._client.run(self._client._requests.make_and_wait(self.id, body, once, timeout))

    def erase(self, group_id: str, *, description: str = "", idempotency_key: str = "") -> "Request":
        """Request that a group's nodes erase their shares. The Main group approves this on its nodes."""
        body = erase_request(group_id, description)
        return self._client.run(self._client._requests.make(self.id, body, idempotency_key))

    def eth_account(self, index: int = 0, *, timeout: float = HOUR_S) -> "VaultAccount":
        """An account of eth-account, for web3.py. timeout: how long each signature is waited for."""
        from .ethereum_account import VaultAccount

        return VaultAccount(self, self.address("eth", index), timeout)

    def solana_signer(self, index: int = 0, *, timeout: float = HOUR_S) -> "SolanaSigner":
        """What signs transactions of solders."""
        from .solana_signer import SolanaSigner

        return SolanaSigner(self, self.address("sol", index), timeout)


class Request(RequestData):
    """What was asked for, as it was when the site last told it."""

    def __init__(self, client: Quorate, answer: Answer) -> None:
        super().__init__(answer)
        self._client = client

    def wait(self, timeout: float = HOUR_S) -> "Request":
        """This request, once it has succeeded. Raises StillWaiting, Rejected, Expired, Failed, ..."""
        return self._client.run(self._client._requests.wait(self.id, timeout))

    def explain(self) -> Explanation:
        return self._client.run(steps.explain(self.id))

    def cancel(self) -> "Request":
        return self._client.run(self._client._requests.act(self.id, "cancel"))

    def retry(self) -> "Request":
        """After Failed."""
        return self._client.run(self._client._requests.act(self.id, "retry"))

    def replace(self, *, call_off: bool = False, rise: int | None = None) -> "Request":
        """For a payment that is stuck: another with higher fees, by `rise` %, or one that pays nothing."""
        return self._client.run(self._client._requests.replace(self.id, call_off, rise, self.external_id))
