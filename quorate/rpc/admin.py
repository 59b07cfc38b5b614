"""Read-only admin pages for RPC keys and the requests that were made with them."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.rpc.models import Asked, RpcKey


@admin.register(RpcKey)
class RpcKeyAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("name", "vault", "id", "owner", "created_at", "expires_at", "revoked_at")
    exclude = ("secret_hash",)


@admin.register(Asked)
class AskedAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = (
        "created_at",
        "request",
        "chain_id",
        "transaction_hash",
        "transfer",
        "error",
    )
    show_full_result_count = False
