"""Read-only admin pages for deposits, the ledger and the progress of the scan."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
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


@admin.register(ChainCursor)
class ChainCursorAdmin(ReadOnlyAdmin):
    list_display = ("chain_id", "final_number", "head_number", "caught_up_at", "error")


@admin.register(VaultScan)
class VaultScanAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "chain_id", "checked_at", "rescan_next")


@admin.register(TraceGap)
class TraceGapAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("chain_id", "vault", "first", "last", "retry_at")


@admin.register(Deposit)
class DepositAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("mined_at", "address", "chain_id", "asset", "amount", "decimals", "state")


@admin.register(Outflow)
class OutflowAdmin(ReadOnlyAdmin):
    organisation_path = "address__vault__organisation"
    list_display = ("address", "chain_id", "block_number", "asset", "amount", "decimals")


@admin.register(BalanceReading)
class BalanceReadingAdmin(ReadOnlyAdmin):
    organisation_path = "address__vault__organisation"
    list_display = ("address", "chain_id", "block_number", "token", "balance")


@admin.register(Adjustment)
class AdjustmentAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("created_at", "address", "chain_id", "asset", "amount", "decimals", "note")


@admin.register(AddressBalance)
class AddressBalanceAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("address", "chain_id", "asset", "balance", "unexplained", "decimals")


@admin.register(DayTotals)
class DayTotalsAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "chain_id", "through")


@admin.register(Rate)
class RateAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("day", "asset", "rate", "currency")
