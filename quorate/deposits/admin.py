"""Read-only admin pages for deposits, the ledger and the progress of the scan."""

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, register_table
from quorate.deposits.models import (
    AddressBalance,
    Adjustment,
    BalanceReading,
    ChainCursor,
    DayTotals,
    Deposit,
    Outflow,
    Rate,
    TraceGap,
    VaultScan,
)

register_table(
    ChainCursor, SUPERUSERS_ONLY, ("chain_id", "final_number", "head_number", "caught_up_at", "error")
)
register_table(VaultScan, "vault__organisation", ("vault", "chain_id", "checked_at", "rescan_next"))
register_table(TraceGap, "vault__organisation", ("chain_id", "vault", "first", "last", "retry_at"))
register_table(
    Deposit, "organisation", ("mined_at", "address", "chain_id", "asset", "amount", "decimals", "state")
)
register_table(
    Outflow,
    "address__vault__organisation",
    ("address", "chain_id", "block_number", "asset", "amount", "decimals"),
)
register_table(
    BalanceReading,
    "address__vault__organisation",
    ("address", "chain_id", "block_number", "token", "balance"),
)
register_table(
    Adjustment,
    "vault__organisation",
    ("created_at", "address", "chain_id", "asset", "amount", "decimals", "note"),
)
register_table(
    AddressBalance,
    "vault__organisation",
    ("address", "chain_id", "asset", "balance", "unexplained", "decimals"),
)
register_table(DayTotals, "vault__organisation", ("vault", "chain_id", "through"))
register_table(Rate, "organisation", ("day", "asset", "rate", "currency"))
