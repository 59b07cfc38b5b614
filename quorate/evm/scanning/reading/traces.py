"""The coins that a block's internal calls have moved, from a trace in geth's format or in Parity's."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any

from quorate.evm.provider import RpcProvider, parse_hash, parse_quantity
from quorate.evm.scanning.reading.blocks import BlockContents, Movement, parse_address
from quorate.evm.scanning.reading.networks import get_rules
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable, RateLimited

_TREE_METHOD, _FLAT_METHOD = "debug_traceBlockByHash", "trace_block"
# DELEGATECALL and CALLCODE show a value too, but it stays with the caller.
_PAYING_FRAMES = ("CALL", "CREATE", "CREATE2", "SELFDESTRUCT")
# The state sync of Polygon is a last transaction from this address, which traces may leave out.
_SYSTEM_SENDER = f"0x{bytes(20).hex()}"
# This is the sender, the recipient and the value, as the trace has them.
_Call = tuple[Any, Any, Any]
# This has the internal calls of each transaction that has a trace, by its hash.
_Traces = dict[str, list[Movement]]


def may_trace(provider: RpcProvider) -> bool:
    """Return False if the chain's traces are turned off, or if its provider is known to have none."""
    is_offered = provider.may_offer(_TREE_METHOD) or provider.may_offer(_FLAT_METHOD)
    return is_offered and get_rules(provider.chain_id).needs_traces


def add_internal_calls(provider: RpcProvider, block: BlockContents) -> None:
    """Add the internal calls, and note which are unknown. A provider that has no traces causes no error."""
    for parse, method, parameters in (
        (_parse_call_trees, _TREE_METHOD, (block.header.hash, {"tracer": "callTracer"})),
        (_parse_flat_traces, _FLAT_METHOD, (hex(block.header.number),)),
    ):
        if not block.untraced or not block.rules.needs_traces:
            return
        if provider.pacer and provider.pacer.is_postponed(method):
            block.has_trace_error = True
            return
        try:
            traces = provider.read_if_offered(partial(parse, block), method, *parameters)
        except ProviderUnavailable as error:
            block.has_trace_error = True
            if provider.pacer and isinstance(error, RateLimited):
                provider.pacer.postpone(method)
                return
            continue
        if traces is not None:
            block.inner += (each for key, calls in traces.items() if key in block.untraced for each in calls)
            block.untraced -= traces.keys()
            block.has_trace_error = bool(block.untraced)


def _parse_call_trees(block: BlockContents, results: Any) -> _Traces:
    omitted = block.transactions[len(results) :]
    if any(each.sender != _SYSTEM_SENDER for each in omitted):
        raise ValueError
    traces: _Traces = {each.transaction_hash: [] for each in omitted}
    for transaction, result in zip(block.transactions[: len(results)], results, strict=True):
        if parse_hash(result.get("txHash") or transaction.transaction_hash) != transaction.transaction_hash:
            raise ValueError
        # An entry has an error instead if the tracer failed for this transaction alone.
        if top := result.get("result"):
            # Some chains wrap a transaction in system calls, whose values are fees and refunds.
            has_paid = not top.get("error") and top["from"].lower() == transaction.sender
            traces[transaction.transaction_hash] = list(
                _movements(transaction, _walk(top) if has_paid else ())
            )
    if results and len(traces) == len(omitted):
        raise ValueError
    return traces


def _walk(top: Any) -> Iterator[_Call]:
    """Yield the calls below a frame in the order of their execution. A failed frame undoes all below it."""
    stack = list(reversed(top.get("calls") or ()))
    while stack:
        frame = stack.pop()
        if not frame.get("error"):
            if frame["type"].upper() in _PAYING_FRAMES:
                yield frame["from"], frame.get("to"), frame.get("value")
            stack += reversed(frame.get("calls") or ())


def _parse_flat_traces(block: BlockContents, traces: Any) -> _Traces:
    by_transaction = defaultdict(list)
    for trace in traces:
        # This method takes only a block's number, which another fork has too.
        if parse_hash(trace["blockHash"]) != block.header.hash:
            raise ValueError
        by_transaction[(trace.get("transactionHash") or "").lower()].append(trace)
    found: _Traces = {}
    for transaction in block.transactions:
        own = {tuple(each["traceAddress"]): each for each in by_transaction[transaction.transaction_hash]}
        if own or transaction.sender == _SYSTEM_SENDER:
            has_paid = own and own[()]["action"]["from"].lower() == transaction.sender
            calls = _list_flat_calls(own) if has_paid else ()
            found[transaction.transaction_hash] = list(_movements(transaction, calls))
    if not found:
        raise ValueError
    return found


def _list_flat_calls(traces: dict[tuple[int, ...], Any]) -> Iterator[_Call]:
    failed = set()
    for path, trace in sorted(traces.items()):
        action = trace["action"]
        if trace.get("error") or path[:-1] in failed:
            failed.add(path)
        elif path and trace["type"] == "suicide":
            yield action["address"], action["refundAddress"], action["balance"]
        elif path and (trace["type"] == "create" or action.get("callType") == "call"):
            yield action["from"], action.get("to"), action["value"]


def _movements(transaction: Movement, calls: Iterable[_Call]) -> Iterator[Movement]:
    for sender, recipient, value in calls:
        if amount := parse_quantity(value or "0x0"):
            parties = parse_address(sender), parse_address(recipient) if recipient else ""
            # Where accounts are contracts, a call repeats the transaction's own value.
            if parties != (transaction.sender, transaction.recipient):
                yield Movement(transaction.transaction_hash, COIN, *parties, amount)
