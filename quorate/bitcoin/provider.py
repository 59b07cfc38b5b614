"""A client for the seven methods of Bitcoin Core's RPC that the coordinator needs. None uses a wallet."""

import json
import math
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any, TypeVar

from chains.bitcoin.transfers import DECIMALS
from foundation.app_settings import app_settings
from quorate.bitcoin.blocks import CONSENSUS, Block, Header, InvalidBlock, parse_block
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable
from quorate.payments.failover import BadResponse, FailoverClient, exchange, parse_result
from vaults.errors import wrong_state

T = TypeVar("T")
REGTEST = "btc-regtest"
# Rates are in satoshis per 1000 virtual bytes. An estimate above the maximum is not believed.
MIN_RATE, MAX_ESTIMATE = 1000, 1_000_000
_TARGET_BLOCKS, _MAX_MESSAGE = 3, 200
# A block has up to 8 MB in hex, so it gets this multiple of the usual time.
_BLOCK_SCALE = 3
# These are the codes of Bitcoin Core's rpc/protocol.h that are about a transaction.
_VERDICT_CODES, _ALREADY_MINED = (-22, -25, -26, -27), -27
_ALREADY_KNOWN = re.compile("already have transaction|txn-already-(known|in-mempool)")
# With these codes, a provider says that it does not have a method (JSON-RPC 2.0, EIP-1474).
_NO_METHOD_CODES = (-32600, -32601, -32004)
_OUTPOINTS_PER_REQUEST = 1000


class _NotAllowed(BadResponse):
    """One URL does not allow the method, as with Bitcoin Core's `rpcwhitelist`."""


def configured_networks() -> list[str]:
    return sorted(app_settings.BITCOIN_NODES)


def require_configured(network: str) -> None:
    if network not in app_settings.BITCOIN_NODES:
        raise wrong_state(
            f"The network {network} has no RPC provider. Ask the operator to add one to BITCOIN_NODES.",
            "network",
        )


class BitcoinProvider(FailoverClient):
    """The URLs of one network. Every method raises `ProviderUnavailable` if none gives a usable response."""

    def __init__(self, network: str, purpose: str = "transfers") -> None:
        require_configured(network)
        super().__init__(network, app_settings.BITCOIN_NODES[network], purpose)
        self.network = network

    def head_number(self) -> int:
        return self._ask(
            self._ranked(), "getblockcount", lambda url: _read(url, int.__index__, "getblockcount")
        )

    def block_hash(self, number: int) -> str:
        return self._ask(self._ranked(), "getblockhash", lambda url: _read_hash(url, number))

    def block(self, number: int, parent: Header | None, known_hash: str = "") -> Block:
        """Return the verified block with this number, which must follow `parent`."""

        def request(url: str) -> Block:
            block_hash = known_hash or _read_hash(url, number)
            try:
                block = parse_block(number, _read(url, bytes.fromhex, "getblock", block_hash, 0))
                block.header.check(CONSENSUS[self.network], number, parent)
            except InvalidBlock as error:
                raise BadResponse(f"block {number} {error}") from None
            if block.header.hash != block_hash:
                raise BadResponse(f"block {number} has another hash than was asked for")
            return block

        return self._ask(self._ranked(), "getblock", request)

    def header(self, block_hash: str) -> Header:
        def request(url: str) -> Header:
            if (
                header := Header(_read(url, bytes.fromhex, "getblockheader", block_hash, False))
            ).hash != block_hash:
                raise BadResponse("a header has another hash than was asked for")
            return header

        return self._ask(self._ranked(), "getblockheader", request)

    def estimate_rate(self) -> int | None:
        """Return the fee rate for the next few blocks, or None if no URL has an estimate."""

        def request(url: str) -> int:
            result = _post(url, "estimatesmartfee", _TARGET_BLOCKS)
            rate: int = parse_result(
                lambda each: math.ceil(Decimal(each.get("feerate", 0)).scaleb(DECIMALS)), result
            )
            if not 0 < rate <= MAX_ESTIMATE:
                raise ProviderRefusal(0, "The provider has no estimate.")
            return max(rate, MIN_RATE)

        try:
            return self._ask(self._ranked(), "estimatesmartfee", request)
        except ProviderRefusal:
            # Regtest has no market from which a node could estimate.
            return MIN_RATE if self.network == REGTEST else None

    def broadcast(self, signed: str) -> str:
        """Send a transaction, and return the providers' refusal or "". Neither says what will be mined."""

        def request(url: str) -> str:
            try:
                _post(url, "sendrawtransaction", signed)
            except ProviderRefusal as error:
                if error.rpc_code not in _VERDICT_CODES:
                    raise BadResponse(f"JSON-RPC error {error.rpc_code}") from None
                if error.rpc_code != _ALREADY_MINED and not _ALREADY_KNOWN.search(error.message):
                    raise
            return ""

        try:
            return self._ask(self._ranked(), "sendrawtransaction", request)
        except ProviderRefusal as error:
            return error.message or f"JSON-RPC error {error.rpc_code}"

    def find_mempool_spenders(self, outpoints: Sequence[str]) -> set[str]:
        """Return the ids of the unmined transactions that spend these coins, from every URL that can tell."""
        found, outages = set[str](), list[ProviderUnavailable]()
        for endpoint in self._endpoints:
            try:
                found |= self._ask(
                    [endpoint], "gettxspendingprevout", partial(_read_spenders, outpoints), is_optional=True
                )
            except ProviderUnavailable as outage:
                outages.append(outage)
        if len(outages) == len(self._endpoints):
            raise outages[0]
        return found

    def _verify_chain(self, url: str) -> None:
        if _read_hash(url, 0) != CONSENSUS[self.network].genesis:
            raise BadResponse("it serves another network")


def _read_hash(url: str, number: int) -> str:
    return _read(url, _parse_hash, "getblockhash", number)


def _parse_hash(value: Any) -> str:
    if not re.fullmatch("[0-9a-fA-F]{64}", value):
        raise ValueError
    return str(value).lower()


def _read_spenders(outpoints: Sequence[str], url: str) -> set[str]:
    """Return the spenders in one URL's mempool. Bitcoin Core has the method since version 24."""

    def parse(rows: Any) -> set[str]:
        return {_parse_hash(each["spendingtxid"]) for each in rows if each.get("spendingtxid")}

    coins = [{"txid": each[:64], "vout": int(each[65:])} for each in outpoints]
    found = set[str]()
    try:
        for start in range(0, len(coins), _OUTPOINTS_PER_REQUEST):
            page = coins[start : start + _OUTPOINTS_PER_REQUEST]
            found |= parse_result(parse, _post(url, "gettxspendingprevout", page))
    except _NotAllowed:
        pass
    except ProviderRefusal as error:
        if error.rpc_code not in _NO_METHOD_CODES:
            raise BadResponse(f"JSON-RPC error {error.rpc_code} for gettxspendingprevout") from None
    return found


def _read(url: str, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
    try:
        return parse_result(parse, _post(url, method, *parameters))
    except ProviderRefusal as error:
        # The provider's own text is left out, because it may repeat the API key.
        problem = (
            "it has pruned the block"
            if "pruned" in error.message
            else f"JSON-RPC error {error.rpc_code} for {method}"
        )
        raise BadResponse(problem) from None


def _post(url: str, method: str, *parameters: Any) -> Any:
    """Send one request, and return its result. Raises `BadResponse` or `ProviderRefusal`."""
    request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
    status, content = exchange(url, request, _BLOCK_SCALE if method == "getblock" else 1)
    try:
        body = json.loads(content, parse_float=Decimal)
    except (ArithmeticError, ValueError, RecursionError):
        body = None
    match status, body:
        # Before version 28, Bitcoin Core gives an error the status 404 or 500.
        case 200 | 400 | 404 | 500, {"error": {"code": int(code), "message": str(text)}}:
            raise ProviderRefusal(code, "".join(filter(str.isprintable, text[:_MAX_MESSAGE])))
        case 200, {"result": result} if body.get("error") is None:
            return result
    raise (_NotAllowed if status in (403, 405) else BadResponse)(f"HTTP status {status} without a result")
