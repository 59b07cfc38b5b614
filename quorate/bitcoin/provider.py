"""A client for the nine methods of Bitcoin Core's RPC that the coordinator needs. None uses a wallet."""

import math
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple

from chains.bitcoin.transfers import DECIMALS
from foundation.app_settings import app_settings
from quorate.bitcoin.blocks import CONSENSUS, Block, Header, InvalidBlock, parse_block
from quorate.bitcoin.models import NetworkCursor
from quorate.networks.providers.endpoints import Endpoint
from quorate.networks.providers.failover import (
    BadResponse,
    Behind,
    FailoverClient,
    Misconfigured,
    NotAllowed,
    Outage,
    OverLimit,
    explain_error,
    parse_result,
    post,
)
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable
from vaults.errors import wrong_state

REGTEST = "btc-regtest"
# Rates are in satoshis per 1000 virtual bytes. An estimate above the maximum is not believed.
MIN_RATE, MAX_ESTIMATE = 1000, 1_000_000
_TARGET_BLOCKS, _MAX_MESSAGE = 3, 200
# A block has up to 8 MB in hex, so it gets this multiple of the usual time.
_BLOCK_SCALE = 3
# These are the codes of Bitcoin Core's rpc/protocol.h that are about a transaction.
_VERDICT_CODES, _ALREADY_MINED = (-22, -25, -26, -27), -27
_ALREADY_KNOWN = re.compile("already have transaction|txn-already-(known|in-mempool)")
# Bitcoin Core answers -28 while it loads its data. Hosted providers answer -32600 for a method that they do
# not allow, and the other two codes for an overload (EIP-1474).
_STARTING, _INVALID_REQUEST, _OVERLOAD_CODES = -28, -32600, (-32005, -32603)
_OUTPOINTS_PER_REQUEST = 1000
_NOT_IN_MEMPOOL = -5
_ABOVE_MAX_RATE = re.compile("Fee exceeds maximum|max-fee-exceeded|absurdly-high-fee")


class RelayPolicy(NamedTuple):
    """The lowest rate that a mempool accepts now, and the rate that a replacement must add."""

    # Since version 30, this is Bitcoin Core's default `minrelaytxfee`.
    floor: int = 100
    increment: int = MIN_RATE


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
        self.network, self._scanned = network, 0

    def head_number(self, scanned: int = 0) -> int:
        """Return the number of the newest block. A URL below the block `scanned` counts as behind."""
        endpoints = {each.url: each for each in self._ranked()}
        return self._ask(self._ranked(), "getblockcount", lambda url: _read_head(endpoints[url], scanned))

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

    def next_header(self, number: int, parent: Header) -> Header:
        """Return the header with this number, which must follow `parent` and have its proof of work."""
        header = self.header(self.block_hash(number))
        try:
            header.check(CONSENSUS[self.network], number, parent)
        except InvalidBlock as error:
            raise ProviderUnavailable(self.network, f"block {number} {error}") from None
        return header

    def estimate_rate(self) -> int | None:
        """Return the fee rate for the next few blocks, or None if no URL at the head has an estimate."""
        # Unlike a height that a URL claims, the scan's blocks are verified.
        cursor = NetworkCursor.objects.filter(pk=self.network).first()
        self._scanned = cursor.tip_number if cursor else 0

        def request(url: str) -> int:
            try:
                result = _post(url, "estimatesmartfee", _TARGET_BLOCKS)
            except BadResponse as error:
                # A plan may also exclude the method in the words of a rate limit.
                if not (isinstance(error, Misconfigured) or isinstance(error.__cause__, ProviderRefusal)):
                    raise
                # A URL that refuses every method, as for a wrong password, is an outage.
                self._verify_chain(url)
                result = {}
            rate = parse_result(lambda each: _to_satoshis(each.get("feerate", 0)), result)
            if not 0 < rate <= MAX_ESTIMATE:
                raise ProviderRefusal(0, "The provider has no estimate.")
            return max(rate, MIN_RATE)

        try:
            return self._ask(self._ranked(), "estimatesmartfee", request)
        except ProviderRefusal:
            # Regtest has no market from which a node could estimate.
            return MIN_RATE if self.network == REGTEST else None

    def read_relay_policy(self) -> RelayPolicy:
        """Return what the mempool demands now, or the default if no URL tells."""
        return self._ask_optional("getmempoolinfo", _read_relay_policy) or RelayPolicy()

    def find_replaced_fee(self, hashes: Sequence[str]) -> int | None:
        """Return the fee of the one of these rivals that the mempool has, with the fees of its descendants.

        The result is 0 if the mempool has none of them, and None if no URL tells.
        """
        return self._ask_optional("getmempoolentry", partial(_read_descendant_fee, hashes))

    def _ask_optional[T](self, method: str, request: Callable[[str], T]) -> T | None:
        # Every new transfer asks, so none may wait for a dead URL only because the others cannot tell.
        current = [
            each for each in self._ranked() if not (each.is_behind or self._has_timed_out(each, method))
        ]
        working = [each for each in current if not self._is_demoted(each)]
        try:
            return self._ask(working or current, method, request, is_optional=True)
        except ProviderUnavailable, ProviderRefusal:
            return None

    def broadcast(self, signed: str) -> str:
        """Send a transaction to every URL, and return their refusal or "". Neither says what will be mined.

        A node without peers accepts transactions too, so a URL that is behind counts only if all URLs are.
        """
        ranked, answers = self._ranked(), dict[Endpoint, str]()
        judges, outages = [each for each in ranked if not each.is_behind] or ranked, []
        for endpoint in ranked:
            try:
                answers[endpoint] = self._ask([endpoint], "sendrawtransaction", partial(_send, signed))
            except ProviderUnavailable as outage:
                outages.append(outage)
        if verdicts := [answers[each] for each in self._endpoints if each in judges and each in answers]:
            return verdicts[0] if all(verdicts) else ""
        raise outages[0]

    def find_mempool_spenders(self, outpoints: Sequence[str]) -> set[str]:
        """Return the ids of the unmined transactions that spend these coins, from every URL that can tell."""
        found, outages = set[str](), list[ProviderUnavailable]()
        for endpoint in self._ranked():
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
            raise Misconfigured("it serves another network")

    def _require_head(self, endpoint: Endpoint, method: str) -> None:
        if method == "estimatesmartfee" and (head := _read_head(endpoint, self._scanned)) < self._scanned:
            raise Behind(f"it is at block {head}, behind the scan")


def _read_head(endpoint: Endpoint, scanned: int) -> int:
    head = _read(endpoint.url, int.__index__, "getblockcount")
    if head < scanned:
        endpoint.note_behind(scanned)
    else:
        endpoint.note_caught_up()
    return head


def _to_satoshis(amount: Any) -> int:
    if not 0 <= (coins := Decimal(amount)) <= 21_000_000:
        raise ValueError
    return math.ceil(coins.scaleb(DECIMALS))


def _read_relay_policy(url: str) -> RelayPolicy:
    def parse(info: Any) -> RelayPolicy:
        floor, increment = (
            _to_satoshis(info["mempoolminfee"]),
            _to_satoshis(info.get("incrementalrelayfee", 0)),
        )
        if max(floor, increment) > MAX_ESTIMATE:
            raise ValueError
        return RelayPolicy(floor, max(increment, MIN_RATE))

    return parse_result(parse, _post(url, "getmempoolinfo"))


def _read_descendant_fee(hashes: Sequence[str], url: str) -> int:
    for each in hashes:
        try:
            entry = _post(url, "getmempoolentry", each)
            return parse_result(lambda found: _to_satoshis(found["fees"]["descendant"]), entry)
        except ProviderRefusal as error:
            if error.rpc_code != _NOT_IN_MEMPOOL:
                raise
    return 0


def _send(signed: str, url: str, *options: int) -> str:
    """Return one URL's refusal of a transaction, or ""."""
    try:
        _post(url, "sendrawtransaction", signed, *options)
    except ProviderRefusal as error:
        if not options and _ABOVE_MAX_RATE.search(error.message):
            # The holders have approved the fee. Some gateways refuse `maxfeerate`, so it is not always sent.
            return _send(signed, url, 0)
        code = f"JSON-RPC error {error.rpc_code}"
        if error.rpc_code in _OVERLOAD_CODES:
            raise BadResponse(code) from None
        if error.rpc_code != _ALREADY_MINED and not _ALREADY_KNOWN.search(error.message):
            # Only a node's own verdict is quoted, because a gateway's text may repeat the API key.
            return (
                error.message[:_MAX_MESSAGE] if error.message and error.rpc_code in _VERDICT_CODES else code
            )
    return ""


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
    except ProviderRefusal as error:
        raise explain_error(error, "gettxspendingprevout") from None
    return found


def _read[T](url: str, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
    try:
        return parse_result(parse, _post(url, method, *parameters))
    except ProviderRefusal as error:
        if "pruned" in error.message:
            raise Misconfigured("it has pruned the block") from None
        if error.rpc_code in _OVERLOAD_CODES:
            raise Outage(str(explain_error(error, method))) from None
        raise explain_error(error, method) from None


def _post(url: str, method: str, *parameters: Any) -> Any:
    """Send one request. Raises `BadResponse`, or `ProviderRefusal` if the error may be about the request."""
    try:
        return post(url, method, parameters, _BLOCK_SCALE if method == "getblock" else 1, is_bitcoin=True)
    except OverLimit as error:
        # btcd refuses a low fee in the words of a rate limit.
        if isinstance(error.__cause__, ProviderRefusal) and error.__cause__.rpc_code in _VERDICT_CODES:
            raise error.__cause__ from None
        raise
    except ProviderRefusal as error:
        if error.rpc_code == _STARTING:
            raise Outage(f"it is still starting: JSON-RPC error {_STARTING}") from None
        if error.rpc_code == _INVALID_REQUEST:
            raise NotAllowed(f"it does not allow {method}: JSON-RPC error {_INVALID_REQUEST}") from None
        if isinstance(problem := explain_error(error, method), Misconfigured):
            raise problem from None
        raise
