"""Read-only admin pages for embedded wallets. Users' tokens are never shown."""

from foundation.audit.read_only_admin import register_table
from quorate.waas.models import (
    Backup,
    Ceremony,
    Environment,
    IssuerKey,
    ShareSet,
    StoredShare,
    Wallet,
    WalletUser,
)

register_table(Environment, "organisation", ("name", "id", "signer", "custodial", "created_at"))
register_table(IssuerKey, "environment__organisation", ("issuer", "environment", "algorithm", "created_at"))
register_table(
    Wallet,
    "user__environment__organisation",
    ("id", "user", "chain", "address", "exported_at", "created_at"),
    list_filter=("chain",),
    search_fields=("address", "user__subject"),
)
register_table(
    ShareSet,
    "wallet__user__environment__organisation",
    ("id", "wallet", "type", "state", "threshold", "client_shares", "server_shares", "created_at"),
    list_filter=("state", "type"),
    exclude=("activation_token", "certificate"),
)
register_table(
    Ceremony,
    "wallet__user__environment__organisation",
    ("created_at", "operation", "wallet", "state", "code", "ended_at"),
    list_filter=("operation", "state"),
    # The id of a room grants access to the room, and the order and the hello repeat that id.
    exclude=("token", "message", "room_id", "order", "hello"),
)
register_table(WalletUser, "environment__organisation", ("subject", "environment", "created_at"))
register_table(
    StoredShare,
    "wallet__user__environment__organisation",
    ("id", "wallet", "password_encrypted", "created_at"),
    exclude=("content",),
)
register_table(
    Backup, "share_set__wallet__user__environment__organisation", ("share_set", "location", "created_at")
)
