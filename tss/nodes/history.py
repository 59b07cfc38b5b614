"""The history endpoint, through which nodes upload successful requests that a restored database has lost."""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from tss.errors import ItemRefused
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.restore import first_keys, rebuild, verification
from tss.upload import Upload
from vaults.models import Node
from wire.codec.canonical_json import CanonicalError, Json
from wire.codec.fields import WireError
from wire.node_api.node_api_limits import MAX_DIGESTS, MAX_HISTORIC_REQUESTS

logger = logging.getLogger(__name__)


def handle_history(node_request: NodeRequest) -> dict[str, Json]:
    """Restore the uploaded `requests` that verify, and return which of the `digests` are still missing.

    Raises ServiceError like `tss.nodes.handlers.handle_sync`.
    """
    node = authenticate(node_request)
    with read_body(node_request) as fields:
        digests = [each.hex() for each in fields.hex_list("digests", 32, max_length=MAX_DIGESTS)]
        requests = fields.list("requests", max_length=MAX_HISTORIC_REQUESTS)
    errors: list[Json] = []
    for position, refused in sorted(_restore_all(node, requests).items()):
        logger.info(
            "a past request that node %s uploaded was not restored: %s: %s",
            node.pk,
            refused.code,
            refused.message,
        )
        errors.append({"item": f"requests[{position}]", "code": refused.code, "message": refused.message})
    lacking = rebuild.find_lacking(digests)
    return {"lacking": [digest for digest in digests if digest in lacking], "errors": errors}


def _restore_all(node: Node, requests: Sequence[Json]) -> dict[int, ItemRefused]:
    """Verify and restore the uploaded requests, and return the refusals by position.

    A refused request is tried again after each success, because nodes may not know the right order.
    """
    refusals, uploads = dict[int, ItemRefused](), dict[int, Upload]()
    for position, value in enumerate(requests):
        with _collect_refusal(refusals, position):
            uploads[position] = verification.parse_upload(node, value)
    waiting = sorted(uploads, key=lambda position: rebuild.rank_upload(uploads[position]))
    tried = 0
    while tried < len(waiting):
        position = waiting[tried]
        with _collect_refusal(refusals, position):
            rebuild.restore_request(uploads[position])
        if position in refusals:
            tried += 1
        else:
            waiting.remove(position)
            tried = 0
    for position in waiting:
        with _collect_refusal({}, position):
            first_keys.record_offer(uploads[position], refusals[position])
    return refusals


@contextmanager
def _collect_refusal(refusals: dict[int, ItemRefused], position: int) -> Iterator[None]:
    refusals.pop(position, None)
    try:
        yield
    except ItemRefused as error:
        refusals[position] = error
    except (WireError, CanonicalError) as error:
        refusals[position] = ItemRefused("malformed", str(error))
    except Exception:  # A bug must not prevent the other requests from being restored.
        logger.exception("a past request that a node uploaded could not be restored")
        message = "the coordinator had an internal error; see its log for details"
        refusals[position] = ItemRefused("internal", message)
