"""Read-only admin pages for organisations, members, API keys, nodes, vaults and groups.

The only change that they offer, the revocation of an API key, goes through its service.
"""

from django.contrib import admin, messages
from django.contrib.auth.models import Group as PermissionGroup
from django.contrib.auth.models import User
from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import reverse
from django.utils.html import format_html

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, ReadOnlyAdmin, register_table
from vaults import services
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import (
    AccessChange,
    ApiKey,
    EnrolmentCode,
    Group,
    GroupStatus,
    Holder,
    KeyShareGroup,
    Member,
    Node,
    Organisation,
    PolicyAttachment,
    Project,
    ReadToken,
    ReleaseUpgrade,
    RootKey,
    RowCount,
    SignedRequest,
    Upgrade,
    Vault,
    VaultLabel,
)

# Django's own user pages would create users and staff without the services. Quorate does not use Django's
# permission groups.
admin.site.unregister(User)
admin.site.unregister(PermissionGroup)


register_table(
    User,
    SUPERUSERS_ONLY,
    ("username", "is_active", "is_staff", "is_superuser", "last_login"),
    exclude=("password", "groups", "user_permissions"),
)
register_table(
    Organisation,
    "id",
    ("name", "id", "service_signer_enabled", "created_at"),
    readonly_fields=("id", "created_at"),
)
register_table(
    Member, "organisation", ("name", "role", "organisation", "user"), readonly_fields=("id", "created_at")
)


@admin.register(ApiKey)
class ApiKeyAdmin(ReadOnlyAdmin):
    plural_name = "API keys"
    organisation_path = "organisation"
    list_display = ("name", "public_key", "organisation", "member", "expires_at", "revoked_at")
    readonly_fields = ("id", "created_at")
    actions = ("revoke",)

    @admin.action(description="Revoke selected API keys", permissions=["revoke"])
    def revoke(self, request: HttpRequest, queryset: QuerySet[ApiKey]) -> None:
        actor = Actor(f"user:{request.user.pk}")
        for api_key in queryset:
            try:
                services.revoke_api_key(actor=actor, api_key=api_key)
            except ServiceError as error:
                self.message_user(request, f"{api_key.name}: {error.message}", messages.ERROR)

    def has_revoke_permission(self, request: HttpRequest) -> bool:
        # A user may revoke the API keys that the user can see.
        return self.has_view_permission(request)


register_table(VaultLabel, "vault__organisation", ("vault", "name"))
register_table(
    ReadToken,
    "member__organisation",
    ("name", "id", "member", "expires_at", "revoked_at"),
    exclude=("secret_hash",),
)
register_table(AccessChange, SUPERUSERS_ONLY, ("entry", "time"))
register_table(
    SignedRequest,
    SUPERUSERS_ONLY,
    ("created_at", "api_key", "status", "once_key", "keep_until"),
    readonly_fields=("created_at",),
)
register_table(
    Node,
    "organisation",
    ("name", "tss_node_id", "kind", "organisation", "owner", "last_seen_at"),
    readonly_fields=("enrolled_at",),
)
register_table(
    EnrolmentCode,
    "organisation",
    ("name", "kind", "organisation", "expires_at", "used_at", "node"),
    # Even the hash of an enrolment code is not shown.
    exclude=("code_hash",),
)
register_table(
    Project,
    "organisation",
    ("name", "id", "threshold", "participants", "organisation"),
    readonly_fields=("id", "created_at"),
)


@admin.register(Vault)
class VaultAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("name", "id", "type", "organisation", "created_at", "page")
    readonly_fields = ("id", "created_at")

    @admin.display(description="Web console")
    def page(self, row: Vault) -> str:
        return format_html('<a href="{}">Open</a>', reverse("admin:vault", args=[row.pk]))


register_table(RootKey, "vault__organisation", ("vault", "curve", "root_extended_public_key"))
register_table(PolicyAttachment, "vault__organisation", ("vault", "hash"))


@admin.register(Group)
class GroupAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = (
        "id",
        "vault",
        "type",
        "status",
        "threshold",
        "participants",
        "epoch",
        "retired_at",
        "shares",
    )
    readonly_fields = ("id", "created_at", "shares")

    @admin.display(description="Shares")
    def shares(self, row: Group) -> str:
        if row.status == GroupStatus.NEW:
            return "None"
        label = "In use"
        if row.retired_at is not None and row.erasures.exists():
            label = "Erasure approved: check how many nodes have erased their shares"
        elif row.retired_at is not None and row.status == GroupStatus.VALID:
            label = "Deleted, but its nodes keep usable shares until they are erased"
        elif row.retired_at is not None:
            label = "Retired: check whether its nodes still have shares"
        return format_html('<a href="{}">{}</a>', reverse("admin:group", args=[row.vault_id, row.pk]), label)


register_table(Holder, "group__vault__organisation", ("name", "group", "index", "node", "signer", "status"))
register_table(
    KeyShareGroup, "group__vault__organisation", ("id", "group", "curve", "root_extended_public_key")
)
register_table(RowCount, SUPERUSERS_ONLY, ("scope", "count"))
register_table(Upgrade, SUPERUSERS_ONLY, ("version", "finished_at"))
register_table(ReleaseUpgrade, SUPERUSERS_ONLY, ("version", "finished_at"))
