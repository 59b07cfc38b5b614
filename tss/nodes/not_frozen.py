"""The endpoint that relays "not frozen" questions and answers between holders (`wire.votes.not_frozen`).

Only nodes verify them. A message is delivered at most once, because a node repeats an unanswered question.
"""

from collections.abc import Sequence

from foundation.runtime import pubsub
from tss.models import NotFrozenMessage
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.share_proofs import fit_to_node
from vaults.errors import invalid
from vaults.models import Holder, Node
from vaults.selectors import parse_id
from wire.codec.canonical_json import Json, parse_json
from wire.votes.not_frozen import MAX_MESSAGES, NotFrozen


def handle_not_frozen(request: NodeRequest) -> dict[str, Json]:
    """Store the node's messages, and return those that wait for it.

    Raises ServiceError like `tss.nodes.handlers.handle_sync`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        messages = list(map(NotFrozen.from_fields, fields.objects("items", max_length=MAX_MESSAGES)))
    _store_messages(node, messages)
    inbox = NotFrozenMessage.objects.filter(node=node)
    texts = list(inbox.order_by("pk").values_list("content", flat=True)[:MAX_MESSAGES])
    # A message that has just been replaced has another content, and stays.
    inbox.filter(content__in=texts).delete()
    return {"items": fit_to_node(node, (parse_json(text.encode()) for text in texts))}


def _store_messages(node: Node, messages: Sequence[NotFrozen]) -> None:
    """Store each message between two holders of its vault, and wake the recipients.

    Other messages are dropped without an error, because a rule for all vaults asks in each of them.
    """
    vault_ids = {key for each in messages if (key := parse_id(each.vault_id)) is not None}
    holders = Holder.objects.filter(group__vault__in=vault_ids, group__retired_at=None)
    reachable = {
        (str(vault_id), node_id) for vault_id, node_id in holders.values_list("group__vault", "node")
    }
    rows = {}
    for position, each in enumerate(messages):
        is_answer = bool(each.signature)
        sender, recipient = (each.holder, each.asker) if is_answer else (each.asker, each.holder)
        if sender != node.pk:
            raise invalid(f"items[{position}]", "belongs to another node")
        if {(each.vault_id, sender), (each.vault_id, recipient)} <= reachable:
            rows[recipient, each.vault_id, is_answer] = NotFrozenMessage(
                node_id=recipient,
                vault_id=each.vault_id,
                sender=node,
                is_answer=is_answer,
                content=each.encode().decode(),
            )
    if rows:
        NotFrozenMessage.objects.bulk_create(
            [rows[key] for key in sorted(rows)],
            update_conflicts=True,
            unique_fields=["node", "vault", "sender", "is_answer"],
            update_fields=["content"],
        )
        pubsub.notify({row.node_id for row in rows.values()})
