"""The `resource_id` of an event: what it reports on, so that a consumer can tell which event is the newest.

Events share a resource only if the newer one makes the older one unnecessary. A node's owner and its online
status are therefore two resources. The id is derived from the data, so events of older releases have it too.
"""

from foundation.events.models import OutboxEvent

_GROUP = "key_share_holder_group_id"
# Each event type, or the part of several types before their last dot, has the name of its resource and the
# fields of `data` that identify it. A whole type takes precedence.
RESOURCES: dict[str, tuple[str, ...]] = {
    "wallets.mpc.tss_request": ("tss_request", "tss_request_id"),
    "wallets.transaction": ("transaction", "transaction_id"),
    "mpc_vaults": ("vault", "vault_id"),
    "quorate.tss_request": ("tss_request", "tss_request_id"),
    "quorate.approval": ("approval", "tss_request_id", "tss_node_id", "signed_by"),
    "quorate.approval.objected": ("objection", "tss_request_id", "tss_node_id"),
    "quorate.reminder.sent": ("reminder", "tss_request_id"),
    "quorate.reminder.escalated": ("escalation", "tss_request_id"),
    "quorate.comment": ("comment", "comment_id"),
    "quorate.vault": ("freeze", "vault_id"),
    "quorate.vault.policy_changed": ("vault_policy", "vault_id"),
    "quorate.group": ("group", _GROUP),
    "quorate.group.holder_changed": ("replacement", _GROUP, "tss_node_id"),
    "quorate.group.refresh_scheduled": ("refresh_schedule", _GROUP),
    "quorate.share_set": ("share_set", "session_id"),
    "quorate.share_set.erased": ("share", "session_id", "tss_node_id"),
    "quorate.share_set.abandoned": ("share", "session_id", "tss_node_id"),
    "quorate.node": ("node_presence", "tss_node_id"),
    "quorate.node.enrolled": ("node", "tss_node_id"),
    "quorate.node.owner_assigned": ("node_owner", "tss_node_id"),
    "quorate.transfer": ("transfer", "transfer_id"),
    "quorate.deposit": ("deposit", "deposit_id"),
    "quorate.bitcoin_transfer": ("bitcoin_transfer", "transfer_id"),
    "quorate.bitcoin_deposit": ("bitcoin_deposit", "deposit_id"),
    "quorate.balance.adjusted": ("adjustment", "adjustment_id"),
    "quorate.balance.unexplained": ("balance", "chain_id", "address", "token_contract"),
    "quorate.payment": ("payment", "tss_request_id"),
    "quorate.wallet.share_set_activated": ("wallet_share_set", "wallet_id"),
    "quorate.wallet.exported": ("wallet_export", "wallet_id", "recipient"),
    "quorate.webhook_endpoint": ("webhook_endpoint", "endpoint_id"),
}


def find_resource(type: str) -> tuple[str, ...]:
    """Return the name and the identifying fields of an event type's resource, or () for an unknown type."""
    return RESOURCES.get(type) or RESOURCES.get(type.rpartition(".")[0], ())


def resource_id(event: OutboxEvent) -> str:
    """Return the event's resource. An event that names none is its own resource, so no consumer drops it."""
    resource, data = find_resource(event.type), event.data
    # A test event can name a real object, whose later events have lower versions than its sequence number.
    if not resource or data.get("test") or not data.keys() >= {*resource[1:]}:
        return f"event:{event.event_id}"
    return ":".join((resource[0], *(str(data[name] or "") for name in resource[1:])))
