"""The signature with which a node authenticates its HTTP requests to the coordinator.

This signature only keeps strangers out of a node's inbox. The security of keys does not depend on it, because
approvals and protocol messages carry their own signatures.
"""

from collections.abc import Callable
from hashlib import sha256

from mpc.encoding import tagged_hash
from wire.codec.signed_record import verify_signature

NODE_HEADER = "X-Quorate-Node"
TIME_HEADER = "X-Quorate-Time"
SIGNATURE_HEADER = "X-Quorate-Signature"
MAX_SKEW_MS = 120_000
# The maximum number of cards in a response of the `peers` endpoint, which returns the newest cards.
MAX_PEERS = 500
_TAG = "quorate/node-request/v1"


def sign_request(
    sign: Callable[[bytes], bytes], *, node_id: str, method: str, path: str, time: int, body: bytes
) -> dict[str, str]:
    """Return the headers that authenticate a request. `time` is in Unix milliseconds; `path` has no query."""
    signature = sign(_signed_bytes(node_id, method, path, time, body))
    return {NODE_HEADER: node_id, TIME_HEADER: str(time), SIGNATURE_HEADER: signature.hex()}


def verify_request(
    verify_key: bytes,
    *,
    node_id: str,
    method: str,
    path: str,
    time: int,
    body: bytes,
    signature: bytes,
    now: int,
) -> bool:
    """Return whether the node signed the request, and its time is within `MAX_SKEW_MS` of `now`."""
    if abs(now - time) > MAX_SKEW_MS:
        return False
    return verify_signature(verify_key, _signed_bytes(node_id, method, path, time, body), signature)


def _signed_bytes(node_id: str, method: str, path: str, time: int, body: bytes) -> bytes:
    fields = (
        node_id.encode(),
        method.encode(),
        path.encode(),
        time.to_bytes(8, "big"),
        sha256(body).digest(),
    )
    return tagged_hash(_TAG, *fields)
