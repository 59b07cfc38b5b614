"""A JSON-RPC client for the EVM providers that the operator configured. API clients cannot choose the URL.

web3.py is not used: the coordinator's package also runs the service signer, where every further dependency
could steal a key share. web3.py would also replace little code. `chains/` already encodes transactions, and
failover, the check of the chain id and the distinction between a refusal and an unknown outcome would have to
be written around it.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from foundation.app_settings import app_settings
from quorate.networks.providers.endpoints import Endpoint
from quorate.networks.providers.failover import (
    NO_METHOD_CODES,
    VERDICT_TEXT,
    BadResponse,
    Behind,
    FailoverClient,
    Misconfigured,
    NotAllowed,
    OverLimit,
    explain_error,
    parse_result,
    post,
)
from quorate.networks.providers.pacing import Pacer
from quorate.payments.errors import NoProvider, ProviderRefusal, ProviderUnavailable

# A response that cannot be requested in parts gets this multiple of both limits. Anybody can make a receipt
# grow by about one byte for each unit of gas, with empty logs.
_LARGE_SCALE = 16
_FEE_METHODS = ("eth_feeHistory", "eth_gasPrice", "eth_maxPriorityFeePerGas", "eth_blobBaseFee")
# Only some of the nodes behind a load balancer may lack a method, so a URL must say so this often in a row.
_NO_METHOD_TRIES = 3
# A URL whose newest block is older than this may have stopped following the chain.
_MAX_HEAD_AGE = timedelta(minutes=2)
# Only simulations and broadcasts can give a verdict on a transaction, and never in these words.
_OVERLOAD_TEXT = re.compile(
    r"rate.?limit|too many requests|timed? ?out|try again|header not found|unknown block|unavailable"
    r"|quota|credits|capacity|unauthori[sz]ed|api.?key",
    re.IGNORECASE,
)
# These codes mean an internal error or overload (EIP-1474, HTTP), unless the text is about the transaction:
# anvil and Hardhat give verdicts with -32603, and Besu gives them with -32005. -32046 is Cloudflare's.
_PROVIDER_CODES = frozenset({-32603, -32005, -32046, 429})
# This call runs no code and moves nothing, so only the provider can make it fail.
_HARMLESS_CALL = {"from": f"0x{bytes(20).hex()}", "to": f"0x{'11' * 20}", "data": "0x"}
_QUANTITY, _HASH = re.compile(r"0x[0-9a-fA-F]{1,64}"), re.compile(r"0x[0-9a-fA-F]{64}")


@dataclass(frozen=True)
class Block:
    """A block header. `base_fee` is None on chains without EIP-1559."""

    number: int
    hash: str
    time: datetime
    base_fee: int | None
    gas_limit: int | None
    parent_hash: str | None = None

    @property
    def is_recent(self) -> bool:
        return datetime.now(UTC) - self.time < _MAX_HEAD_AGE


def configured_chains() -> list[int]:
    """Return the ids of the chains that have an RPC provider."""
    return sorted(app_settings.ETHEREUM_NODES)


def has_provider(chain_id: int) -> bool:
    return chain_id in app_settings.ETHEREUM_NODES


class RpcProvider(FailoverClient):
    """A client that fails over between the URLs of one chain. Raises `NoProvider` if there are none.

    Every method raises `ProviderUnavailable` if no URL gives a usable response. Only `simulate` and `forward`
    raise `ProviderRefusal`: the error of any other request is the provider's trouble, whatever it says.
    Retries are safe, because every request only reads, or sends the same signed bytes.
    """

    def __init__(self, chain_id: int, purpose: str = "transfers", pacer: Pacer | None = None) -> None:
        if not has_provider(chain_id):
            raise NoProvider(chain_id)
        super().__init__(chain_id, app_settings.ETHEREUM_NODES[chain_id], purpose, pacer)
        self.chain_id = chain_id
        # These are the newest blocks of the URLs that `latest_block` has asked.
        self._heads: dict[str, Block] = {}

    def call(self, method: str, parameters: Sequence[Any] = ()) -> Any:
        """Call a JSON-RPC method that reads, and return its result unparsed."""
        return self.read(lambda result: result, method, *parameters)

    def read[T](self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
        """Call a method that reads, and parse its result. A result that `parse` rejects is no response."""
        return self._ask(self._ranked(), method, lambda url: _read(url, parse, method, parameters))

    def read_large[T](self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
        """Read like `read`, with room for a block or a receipt whose size a stranger has chosen."""
        return self._ask(
            self._ranked(), method, lambda url: _read(url, parse, method, parameters, _LARGE_SCALE)
        )

    def read_optional[T](self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T | None:
        """Call a method that a provider need not have. Return None if the URLs respond only with errors."""

        def request(url: str) -> T:
            try:
                return parse_result(parse, post(url, method, parameters))
            except NotAllowed as error:
                if method in _FEE_METHODS:
                    raise ProviderRefusal(NO_METHOD_CODES[0], str(error)) from None
                raise
            except OverLimit as error:
                # A client without a pacer cannot wait, and a plan may exclude the method in these words.
                if self.pacer is None and isinstance(error.__cause__, ProviderRefusal):
                    raise error.__cause__ from None
                raise

        try:
            return self._ask(self._ranked(), method, request, is_optional=True)
        except ProviderRefusal:
            return None

    def read_if_offered[T](self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T | None:
        """Return None if every URL says that it does not have the method. Any other error is an outage."""

        def request(url: str) -> T:
            endpoint = next(each for each in self._endpoints if each.url == url)
            for tries in range(_NO_METHOD_TRIES):
                if tries:
                    self._pace(method)
                try:
                    result = post(url, method, parameters)
                except ProviderRefusal as error:
                    if error.rpc_code not in NO_METHOD_CODES:
                        raise explain_error(error, method) from None
                else:
                    endpoint.note_served(method)
                    return parse_result(parse, result)
            endpoint.note_denied(method)
            raise BadResponse(f"it does not have {method}")

        try:
            return self._ask(self._offering(method), method, request, is_optional=True)
        except ProviderUnavailable:
            if self.may_offer(method):
                raise
        return None

    def may_offer(self, method: str) -> bool:
        """Return False if every URL has recently said that it does not have the method."""
        return bool(self._offering(method))

    def _offering(self, method: str) -> list[Endpoint]:
        return [each for each in self._ranked() if not each.lacks(method)]

    def read_each[T](self, parse: Callable[[Any], T], method: str, *parameters: Any) -> Iterator[T]:
        """Yield the result of each URL that has one, for evidence that only some providers can give."""
        for endpoint in self._ranked():
            with suppress(ProviderUnavailable):
                yield self._read_from(endpoint, parse, method, *parameters)

    def _read_from[T](
        self, endpoint: Endpoint, parse: Callable[[Any], T], method: str, *parameters: Any
    ) -> T:
        """Read from one URL, whose failure is not held against it. Raises `ProviderUnavailable`."""
        if self._has_timed_out(endpoint, method):
            raise ProviderUnavailable(self.chain_id, "it timed out just now")
        return self._ask(
            [endpoint], method, lambda url: _read(url, parse, method, parameters), is_optional=True
        )

    def simulate[T](self, parse: Callable[[Any], T], method: str, call: dict[str, Any], *block: str) -> T:
        """Run eth_call or eth_estimateGas. Raises `ProviderRefusal` if the call itself fails.

        An error other than a revert counts only if no URL has a result, and a URL repeats the error after it
        has run a harmless call at the same block.
        """

        def request(url: str) -> T:
            try:
                return _request_verdict(url, parse, method, (call, *block))
            except ProviderRefusal as refusal:
                if refusal.is_revert:
                    raise
            self._pace(method)
            _read(url, str, method, (_HARMLESS_CALL, *block))
            self._pace(method)
            return _request_verdict(url, parse, method, (call, *block))

        return self._ask(self._ranked(), method, request)

    def forward[T](
        self,
        parse: Callable[[Any], T],
        method: str,
        parameters: Sequence[Any],
        is_conclusive: Callable[[ProviderRefusal], bool] = lambda refusal: refusal.is_revert,
    ) -> T:
        """Send a broadcast or a client's own request. Raises `ProviderRefusal` if no URL has a result.

        After an error that `is_conclusive`, no other URL is asked.
        """
        return self._ask(
            self._ranked(),
            method,
            lambda url: _request_verdict(url, parse, method, parameters),
            is_conclusive,
        )

    def _verify_chain(self, url: str) -> None:
        self._pace("eth_chainId")
        actual = _read(url, parse_quantity, "eth_chainId", ())
        if actual != self.chain_id:
            raise Misconfigured(f"it serves chain {actual}")

    def _require_head(self, endpoint: Endpoint, method: str) -> None:
        # A single URL cannot be compared, and an old block may only mean that the chain is idle.
        if method not in _FEE_METHODS or len(self._endpoints) == 1:
            return
        if endpoint.url not in (heads := self._heads):
            own = _read_head(endpoint.url)
            if not (heads or own[endpoint.url].is_recent):
                self.latest_block()
            self._compare_heads(heads := self._heads | own)
        if endpoint.is_behind:
            raise Behind(f"it is at block {heads[endpoint.url].number}, behind the chain")

    def _may_pause(self, method: str) -> bool:
        # A token can make the scan's calls time out, which must not pause the URL for the other assets.
        return self.pacer is None or method != "eth_call"

    def quantity(self, method: str, *parameters: Any) -> int:
        """Call a JSON-RPC method whose result is a hex quantity."""
        return self.read(parse_quantity, method, *parameters)

    def latest_block(self) -> Block:
        """Return the newest block of the first URL that has a recent one, or else the highest of all URLs.

        A URL that is behind is asked in its usual turn, so it is back in use as soon as it has caught up.
        """
        method, ranked = "eth_getBlockByNumber", self._ranked(by_head=False)
        heads = self._ask(ranked, method, _read_head)
        for endpoint in ranked:
            if endpoint.url not in heads and not any(each.is_recent for each in heads.values()):
                with suppress(ProviderUnavailable):
                    heads |= self._ask([endpoint], method, _read_head)
        return self._compare_heads(heads)

    def _compare_heads(self, heads: dict[str, Block]) -> Block:
        """Note which URLs are behind, and return the best head.

        A URL with a recent block is never behind, so no other URL can displace it by claiming a higher head.
        """
        self._heads, best = heads, max(heads.values(), key=lambda block: (block.is_recent, block.number))
        for endpoint in (each for each in self._endpoints if each.url in heads):
            block = heads[endpoint.url]
            if not block.is_recent and (best.is_recent or block.number < best.number):
                endpoint.note_behind(best.number)
            elif block.is_recent or block.number >= endpoint.missed_head:
                # An old block alone does not clear the note, because the URL that was ahead may be down.
                endpoint.note_caught_up()
        return best

    def finalized_block(self, head: Block) -> Block | None:
        """Return the newest final block, or None if every URL answers for `latest` and has no such block.

        A URL whose final block is older than TRANSFER_FINAL_S may be stuck, so the next URL is asked too.
        """
        method, ranked = "eth_getBlockByNumber", self._ranked()
        oldest = head.time - timedelta(seconds=app_settings.TRANSFER_FINAL_S)
        found: list[tuple[Block, Endpoint]] = []
        for endpoint in ranked:
            with suppress(ProviderUnavailable):
                block = self._read_from(endpoint, parse_block, method, "finalized", False)
                found.append((block, endpoint))
                if block.time > oldest:
                    break
        if found:
            block, endpoint = max(found, key=lambda each: each[0].number)
            return (
                block
                if endpoint is ranked[0]
                else self._shared_block(endpoint, min(block.number, head.number))
            )
        # A time-out is no refusal. It has paused the method, so that URL does not answer here either.
        if len(list(self.read_each(parse_block, method, "latest", False))) < len(self._endpoints):
            raise ProviderUnavailable(self.chain_id, "a URL does not answer, and no other has a final block")
        return None

    def _shared_block(self, other: Endpoint, number: int) -> Block:
        """Return a block that both `other` and the URL in use have. Raises `ProviderUnavailable`.

        The URL in use may follow a fork, whose blocks another URL's finality must not make final.
        """
        block = self._read_from(other, parse_block, "eth_getBlockByNumber", hex(number), False)
        in_use = self.block(number)
        if in_use is None or in_use.hash != block.hash:
            raise ProviderUnavailable(self.chain_id, f"its URLs disagree about block {number}")
        return block

    def block(self, block: int | str) -> Block | None:
        """Return the canonical block with this number or tag, or None if the provider does not have it."""
        return self.read(_optional(parse_block), "eth_getBlockByNumber", _block_parameter(block), False)

    def transaction_count(self, address: str, block: int | str) -> int:
        """Return the number of transactions that an account had sent at a block, which is its next nonce."""
        return self.quantity("eth_getTransactionCount", address, _block_parameter(block))


def parse_quantity(value: Any) -> int:
    """Parse a hex quantity in a provider's response. Raises ValueError or TypeError."""
    if not _QUANTITY.fullmatch(value):
        raise ValueError
    return int(value, 16)


def parse_hash(value: Any) -> str:
    """Return a hash from a provider's response in lower case. Raises ValueError or TypeError."""
    if not _HASH.fullmatch(value):
        raise ValueError
    return str(value).lower()


def _block_parameter(block: int | str) -> str:
    return block if isinstance(block, str) else hex(block)


def _optional[T](parse: Callable[[Any], T]) -> Callable[[Any], T | None]:
    return lambda value: None if value is None else parse(value)


def parse_block(block: Any) -> Block:
    return Block(
        parse_quantity(block["number"]),
        parse_hash(block["hash"]),
        datetime.fromtimestamp(parse_quantity(block["timestamp"]), UTC),
        _optional(parse_quantity)(block.get("baseFeePerGas")),
        _optional(parse_quantity)(block.get("gasLimit")),
        _optional(parse_hash)(block.get("parentHash")),
    )


def _read[T](
    url: str, parse: Callable[[Any], T], method: str, parameters: Sequence[Any], scale: int = 1
) -> T:
    """Send a request that cannot give a verdict, and parse its result. Raises `BadResponse`."""
    try:
        return parse_result(parse, post(url, method, parameters, scale))
    except ProviderRefusal as error:
        raise explain_error(error, method) from None


def _read_head(url: str) -> dict[str, Block]:
    return {url: _read(url, parse_block, "eth_getBlockByNumber", ("latest", False))}


def _request_verdict[T](url: str, parse: Callable[[Any], T], method: str, parameters: Sequence[Any]) -> T:
    """Send a request that can give a verdict. Raises `BadResponse` or `ProviderRefusal`."""
    try:
        return parse_result(parse, post(url, method, parameters))
    except ProviderRefusal as error:
        is_internal = error.rpc_code in _PROVIDER_CODES and not VERDICT_TEXT.search(error.message)
        # A contract chooses its revert reason, which may contain any of the words for overload.
        if not error.is_revert and (is_internal or _OVERLOAD_TEXT.search(error.message)):
            raise explain_error(error, method) from None
        raise
