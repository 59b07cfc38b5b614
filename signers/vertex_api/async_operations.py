"""Background operations: a request with `Prefer: respond-async` (RFC 7240) gets an id to poll.

A result may contain a private key, so it is stored only in memory, for ten minutes after the operation ends.
"""

import secrets
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from dataclasses import dataclass

from signers.threads import start_thread
from signers.vertex_api.endpoint import ResponseBody
from signers.vertex_api.errors import VertexError, bad_params
from signers.vertex_api.users import VertexCaller

_RETENTION_S = 600
_MAX_PER_USER = 1000


@dataclass
class _AsyncOperation:
    caller: VertexCaller
    future: Future[ResponseBody]
    finished_at: float | None = None


class AsyncOperations:
    """The running and recently finished background operations of this process."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._operations: dict[str, _AsyncOperation] = {}

    def start(self, caller: VertexCaller, function: Callable[[], ResponseBody]) -> str:
        """Run a function in a new thread, and return its operation id.

        At the user's limit, the oldest finished operation is dropped. Raises VertexError executor_result if
        all of the user's operations are still running.
        """
        operation_id = secrets.token_hex(16)
        with self._lock:
            self._drop_expired()
            user_operations = [
                key
                for key, operation in self._operations.items()
                if operation.caller.user_id == caller.user_id
            ]
            if len(user_operations) >= _MAX_PER_USER:
                finished = [key for key in user_operations if self._operations[key].future.done()]
                if not finished:
                    raise VertexError(
                        "executor_result", "You have too many operations running. Try again later."
                    )
                del self._operations[finished[0]]
            self._operations[operation_id] = _AsyncOperation(caller, start_thread(function))
        return operation_id

    def poll(self, caller: VertexCaller, operation_id: str, wait_s: int) -> ResponseBody:
        """Wait up to `wait_s` seconds, and return the state: running, done with a result, or failed.

        Raises VertexError bad_request_params if the operation is unknown or the caller may not read it.
        """
        with self._lock:
            self._drop_expired()
            operation = self._operations.get(operation_id)
        if operation is None or not _may_read(caller, operation.caller):
            raise bad_params(
                "operation_id", "is unknown or has expired, or this API key may not read the operation"
            )
        if not wait([operation.future], wait_s).done:
            return {"state": "running"}
        error = operation.future.exception()
        if error is None:
            return {"state": "done", "result": operation.future.result()}
        api_error = (
            error
            if isinstance(error, VertexError)
            else VertexError(
                "internal_problem", "An internal error occurred. See the node's log for details."
            )
        )
        return {"state": "failed", "error": api_error.to_json()}

    def _drop_expired(self) -> None:
        now = time.monotonic()
        for operation_id, operation in list(self._operations.items()):
            if operation.future.done():
                operation.finished_at = operation.finished_at or now
                if now - operation.finished_at > _RETENTION_S:
                    del self._operations[operation_id]


def _may_read(caller: VertexCaller, initiator: VertexCaller) -> bool:
    """Return whether the caller is the same user as the initiator, with at least the same rights."""
    return caller.user_id == initiator.user_id and caller.rights >= initiator.rights
