"""Read-only admin pages for Cobo's wallets and transactions. A callback's URL may contain a token."""

from foundation.audit.read_only_admin import register_table
from quorate.cobo.models import Callback, Entry, OptIn, Order, Wallet, WalletAddress

register_table(Wallet, "vault__organisation", ("name", "id", "vault", "created_at"))
register_table(
    WalletAddress,
    "wallet__vault__organisation",
    ("watched", "wallet", "chain_id"),
    plural_name="wallet addresses",
)
register_table(
    Entry, "organisation", ("created_at", "id", "wallet", "type", "token_id", "status"), plural_name="entries"
)
register_table(
    Order,
    "organisation",
    ("created_at", "request_id", "entry", "callback_status"),
    exclude=("signed_call", "callback_url"),
)
register_table(Callback, "organisation", ("organisation",), exclude=("url",))
register_table(OptIn, "organisation", ("organisation",), plural_name="opt-ins")
