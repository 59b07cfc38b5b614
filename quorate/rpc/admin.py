"""Read-only admin pages for RPC keys and the requests that were made with them."""

from foundation.audit.read_only_admin import register_table
from quorate.rpc.models import Asked, RpcKey

register_table(
    RpcKey,
    "vault__organisation",
    ("name", "vault", "id", "owner", "created_at", "expires_at", "revoked_at"),
    exclude=("secret_hash",),
)
register_table(
    Asked,
    "vault__organisation",
    ("created_at", "request", "chain_id", "transaction_hash", "transfer", "error"),
)
