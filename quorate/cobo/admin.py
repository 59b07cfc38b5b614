"""Read-only admin pages for Cobo's wallets and transactions. A callback's URL may contain a token."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.cobo.models import Callback, Entry, OptIn, Order, Wallet, WalletAddress


@admin.register(Wallet)
class WalletAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("name", "id", "vault", "created_at")


@admin.register(WalletAddress)
class WalletAddressAdmin(ReadOnlyAdmin):
    organisation_path = "wallet__vault__organisation"
    plural_name = "wallet addresses"
    list_display = ("watched", "wallet", "chain_id")


@admin.register(Entry)
class EntryAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    plural_name = "entries"
    list_display = ("created_at", "id", "wallet", "type", "token_id", "status")


@admin.register(Order)
class OrderAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("created_at", "request_id", "entry", "callback_status")
    exclude = ("signed_call", "callback_url")


@admin.register(Callback)
class CallbackAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("organisation",)
    exclude = ("url",)


@admin.register(OptIn)
class OptInAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    plural_name = "opt-ins"
    list_display = ("organisation",)
