"""Read-only admin pages for Bitcoin."""

from django.db.models import Q

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, register_table
from quorate.bitcoin import models

register_table(
    models.NetworkCursor, SUPERUSERS_ONLY, ("network", "tip_number", "final_number", "caught_up_at", "error")
)
register_table(models.ScannedBlock, SUPERUSERS_ONLY, ("network", "number", "scanned_at"))
register_table(
    models.BitcoinAccount,
    "vault__organisation",
    ("vault", "network", "next_index", "first_block", "rescan_next"),
)
register_table(
    models.BitcoinAddress,
    "account__vault__organisation",
    ("account", "purpose", "branch", "index", "external_id"),
    hidden=Q(account__vault__root_keys__is_unused=True),  # See `tss.nodes.key_risk`.
)
register_table(
    models.MinedTransaction,
    "account__vault__organisation",
    ("transaction_hash", "account", "block_number", "spent", "fee"),
)
register_table(models.Coin, "account__vault__organisation", ("outpoint", "account", "amount", "block_number"))
register_table(models.FrozenCoin, "vault__organisation", ("outpoint", "vault", "reason"))
register_table(models.PsbtInput, "vault__organisation", ("outpoint", "vault"))
register_table(
    models.BitcoinDeposit, "organisation", ("mined_at", "network", "transaction_hash", "amount", "state")
)
register_table(
    models.BitcoinTransfer, "organisation", ("created_at", "id", "account", "state", "external_id")
)
register_table(
    models.BitcoinAttempt, "transfer__organisation", ("created_at", "transfer", "state", "transaction_hash")
)
register_table(models.BitcoinDayTotals, "account__vault__organisation", ("account", "through"))
register_table(models.OutputId, "vault__organisation", ("external_id", "vault", "transfer"))
