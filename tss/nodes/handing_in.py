"""POST /node/v1/items: what nodes hand in while others wait for it, taken by the owner of their vault.

Several speak at the same time, for they hear at the same time. A call goes to the owner of the vault that its
node has last spoken of: vaults with the same nodes come to have one owner, and others spread.
"""

import json
import logging
from collections.abc import Sequence
from typing import Any, NamedTuple

from runtime import wakeups
from runtime.combined import Combined
from runtime.forwarding import Forwarding, Gone
from runtime.threads import in_thread
from tss import memory, owners
from tss.nodes import calls
from tss.nodes.calls import Call
from vaults.errors import ErrorCode, ServiceError

logger = logging.getLogger(__name__)

# Node id -> the process that takes its next call.
_next: dict[str, str] = {}


class Taken(NamedTuple):
    """answer: for the node; owner: of the vault that it has spoken of, "" where it has of none."""

    answer: dict[str, Any]
    owner: str


async def hand_in(call: Call) -> dict[str, Any]:
    """The answer to a node's call. Raises ServiceError as `sync`."""
    answer, owner = await _elsewhere(call) or await _TOGETHER(call)
    if owner:
        _next[call.node_id] = owner
    return answer


def take(said: Sequence[Call]) -> list[Taken | Exception]:
    """Take calls in this process, in a worker thread; a ServiceError for one that is refused."""
    with memory.of_owner() as kept:
        answers = calls.hand_in(said)
        found = {node_id: owners.of(vault_id) for node_id, vault_id in kept.vaults.items()}
    return [
        answer if isinstance(answer, Exception) else Taken(answer, found.get(call.node_id, ""))
        for call, answer in zip(said, answers, strict=True)
    ]


async def _elsewhere(call: Call) -> Taken | None:
    """What another process has made of it; None where this one has to take it."""
    owner = _next.get(call.node_id)
    if owner is None or owner == wakeups.process():
        return None
    try:
        answer = await forwarding.ask(owner, _packed(call))
    except Gone:
        _next.pop(call.node_id, None)
        await in_thread(lambda: owners.give_up(owner))
        return None
    return _unpacked(answer) if answer else None


def _packed(call: Call) -> bytes:
    head = {"node_id": call.node_id, "path": call.path, "time": call.time, "signature": call.signature.hex()}
    return json.dumps(head).encode() + b"\n" + call.body


def _unpacked(answer: bytes) -> Taken:
    said = json.loads(answer)
    if "refused" in said:
        code, message, field = said["refused"]
        raise ServiceError(ErrorCode(code), message, field)
    return Taken(**said)


async def _asked(question: bytes) -> bytes:
    """A call that another process has got, as its node signed it."""
    try:
        head, _, body = question.partition(b"\n")
        asked = json.loads(head)
        call = Call(asked["node_id"], asked["path"], asked["time"], bytes.fromhex(asked["signature"]), body)
        return json.dumps((await _TOGETHER(call))._asdict()).encode()
    except ServiceError as error:
        return json.dumps({"refused": [int(error.code), error.message, error.field]}).encode()
    except Exception:
        logger.exception("a call for another web process failed; that one tries it itself")
        return b""


_TOGETHER = Combined(take)
forwarding = Forwarding(_asked)
