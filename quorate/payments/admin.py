"""Read-only admin pages for addresses, accounts, transfers and sweeps."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.payments.models import (
    Account,
    AddressCounter,
    Attempt,
    BalanceSnapshot,
    ChainFinality,
    CommitCounter,
    NodeAnswer,
    ReportedRequest,
    Sweep,
    SweepSender,
    Transfer,
    VaultRestore,
    WatchedAddress,
)


@admin.register(Account)
class AccountAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("address", "chain_id", "vault", "blocked_nonce", "provider_error", "look_at")


@admin.register(Transfer)
class TransferAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("created_at", "id", "account", "nonce", "state", "transaction_hash", "external_id")


@admin.register(Attempt)
class AttemptAdmin(ReadOnlyAdmin):
    organisation_path = "transfer__organisation"
    list_display = (
        "created_at",
        "transfer",
        "request",
        "state",
        "transaction_hash",
        "broadcast_at",
        "refusal",
    )


@admin.register(AddressCounter)
class AddressCounterAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "next_index")


@admin.register(WatchedAddress)
class WatchedAddressAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    plural_name = "watched addresses"
    list_display = ("address", "vault", "index", "external_id", "label")


@admin.register(BalanceSnapshot)
class BalanceSnapshotAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "chain_id", "block_number", "read_at", "error")


@admin.register(ChainFinality)
class ChainFinalityAdmin(ReadOnlyAdmin):
    plural_name = "finality of chains"
    list_display = ("chain_id", "has_finalized_block", "refusals")


@admin.register(Sweep)
class SweepAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("created_at", "vault", "chain_id", "asset", "external_id", "state_reason")
    exclude = ("signed_call",)


@admin.register(SweepSender)
class SweepSenderAdmin(ReadOnlyAdmin):
    organisation_path = "sweep__vault__organisation"
    list_display = ("address", "sweep", "transfer", "skip_reason")


@admin.register(CommitCounter)
class CommitCounterAdmin(ReadOnlyAdmin):
    list_display = ("count", "counted_at", "restored_at")


@admin.register(VaultRestore)
class VaultRestoreAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "cause", "entered_at", "ended_at", "waits_for")


@admin.register(NodeAnswer)
class NodeAnswerAdmin(ReadOnlyAdmin):
    organisation_path = "node__organisation"
    list_display = ("node", "question", "complete_since")


@admin.register(ReportedRequest)
class ReportedRequestAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request",)
