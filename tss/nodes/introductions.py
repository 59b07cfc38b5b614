"""The endpoint that relays introductions: signed statements that an operator has pinned a node.

Users can view them and nodes verify them (`wire.holders.introduction`). The coordinator bases no decision on
them.
"""

import logging

from tss.errors import ItemRefused
from tss.models import OPEN_STATES, Introduction, TssRequest, Voter
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.requests.lifecycle import record_event
from tss.requests.locking import retry_on_conflict
from tss.share_proofs import fit_to_node
from tss.voting.node_decisions import require_voter, require_voter_card
from vaults.actors import Actor
from vaults.models import Node
from wire.codec.canonical_json import Json
from wire.holders import introduction
from wire.node_api.node_api_limits import MAX_INTRODUCTIONS, MAX_KNOWN_REQUESTS

logger = logging.getLogger(__name__)


def handle_introductions(request: NodeRequest) -> dict[str, Json]:
    """Store the node's introductions, and return those of other nodes for the requests in `digests`.

    Raises ServiceError like `tss.nodes.handlers.handle_sync`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        statements = [
            introduction.SignedIntroduction.from_fields(each)
            for each in fields.objects("introductions", max_length=MAX_INTRODUCTIONS)
        ]
        digests = fields.hex_list("digests", 32, max_length=MAX_KNOWN_REQUESTS)
    for statement in statements:
        try:
            _accept_introduction(node, statement)
        except ItemRefused as error:
            logger.info(
                "an introduction from node %s was refused: %s: %s", node.pk, error.code, error.message
            )
    hex_digests = {each.hex() for each in digests}
    rows = Introduction.objects.filter(request__digest__in=hex_digests, request__voters__node=node)
    others = rows.exclude(node=node).order_by("pk").values_list("word", flat=True)
    return {"introductions": fit_to_node(node, others)}


def _accept_introduction(node: Node, statement: introduction.SignedIntroduction) -> None:
    """Verify and store an introduction by a holder that votes on the request. Raises ItemRefused."""
    if statement.introducer != node.pk:
        raise ItemRefused("foreign_node", "the introduction belongs to another node")
    voter = require_voter(node, statement.digest)
    if not statement.verify(require_voter_card(voter).signing_key):
        raise ItemRefused("bad_signature", "the introduction does not have a valid signature from the holder")
    if not Voter.objects.filter(request=voter.request_id, node=statement.node_id, target=True).exists():
        raise ItemRefused("foreign_node", "the introduced node does not receive a share in this request")

    def step(fresh: TssRequest) -> None:
        if fresh.state not in OPEN_STATES:
            return
        _, created = Introduction.objects.get_or_create(
            request=fresh, node=node, introduced_id=statement.node_id, defaults={"word": statement.to_json()}
        )
        if created:
            record_event(
                request=fresh,
                kind="introduced",
                actor=Actor.of_node(node),
                detail={"node": statement.node_id},
            )

    retry_on_conflict(voter.request_id, step)
