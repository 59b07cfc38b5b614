"""The history endpoint, through which nodes upload successful requests that a restored database has lost."""

import logging

from tss.errors import ItemRefused
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.restore import rebuild, verification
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
        digests = fields.hex_list("digests", 32, max_length=MAX_DIGESTS)
        requests = fields.list("requests", max_length=MAX_HISTORIC_REQUESTS)
    errors: list[Json] = []
    for position, value in enumerate(requests):
        if refused := _restore_one(node, value):
            errors.append({"item": f"requests[{position}]", "code": refused.code, "message": refused.message})
    lacking: list[Json] = [digest.hex() for digest in digests if not rebuild.is_result_stored(digest.hex())]
    return {"lacking": lacking, "errors": errors}


def _restore_one(node: Node, value: Json) -> ItemRefused | None:
    """Verify and restore one uploaded request. Return the reason if it is refused, else None."""
    try:
        rebuild.restore_request(node=node, historic=verification.parse_historic_request(value))
    except ItemRefused as error:
        refused = error
    except (WireError, CanonicalError) as error:
        refused = ItemRefused("malformed", str(error))
    except Exception:  # A bug must not prevent the other requests from being restored.
        logger.exception("a past request that a node uploaded could not be restored")
        return ItemRefused("internal", "the coordinator had an internal error; see its log for details")
    else:
        return None
    logger.info(
        "a past request that node %s uploaded was not restored: %s: %s",
        node.pk,
        refused.code,
        refused.message,
    )
    return refused
