"""Read-only admin pages for Bitcoin."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.bitcoin import models


@admin.register(models.NetworkCursor)
class NetworkCursorAdmin(ReadOnlyAdmin):
    list_display = ("network", "tip_number", "final_number", "caught_up_at", "error")


@admin.register(models.ScannedBlock)
class ScannedBlockAdmin(ReadOnlyAdmin):
    list_display = ("network", "number", "scanned_at")


@admin.register(models.BitcoinAccount)
class BitcoinAccountAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "network", "next_index", "first_block", "rescan_next")


@admin.register(models.BitcoinAddress)
class BitcoinAddressAdmin(ReadOnlyAdmin):
    organisation_path = "account__vault__organisation"
    list_display = ("account", "purpose", "branch", "index", "external_id")


@admin.register(models.MinedTransaction)
class MinedTransactionAdmin(ReadOnlyAdmin):
    organisation_path = "account__vault__organisation"
    list_display = ("transaction_hash", "account", "block_number", "spent", "fee")


@admin.register(models.Coin)
class CoinAdmin(ReadOnlyAdmin):
    organisation_path = "account__vault__organisation"
    list_display = ("outpoint", "account", "amount", "block_number")


@admin.register(models.PsbtInput)
class PsbtInputAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("outpoint", "vault")


@admin.register(models.BitcoinDeposit)
class BitcoinDepositAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("mined_at", "network", "transaction_hash", "amount", "state")


@admin.register(models.BitcoinTransfer)
class BitcoinTransferAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("created_at", "id", "account", "state", "external_id")


@admin.register(models.BitcoinAttempt)
class BitcoinAttemptAdmin(ReadOnlyAdmin):
    organisation_path = "transfer__organisation"
    list_display = ("created_at", "transfer", "state", "transaction_hash")


@admin.register(models.BitcoinDayTotals)
class BitcoinDayTotalsAdmin(ReadOnlyAdmin):
    organisation_path = "account__vault__organisation"
    list_display = ("account", "through")
