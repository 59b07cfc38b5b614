"""The base class for read-only Django admin tables. Only services change rows; the admin never does."""

from typing import TYPE_CHECKING, Any

from django.contrib import admin
from django.core.paginator import Paginator
from django.db.models import CharField, Model, Q, QuerySet
from django.http import HttpRequest
from django.utils.functional import cached_property

if TYPE_CHECKING:
    # These classes are generic only in the type stubs.
    _ModelAdmin = admin.ModelAdmin[Any]
    _Paginator = Paginator[Any]
else:
    _ModelAdmin = admin.ModelAdmin
    _Paginator = Paginator


# This is the `organisation_path` of a table whose rows belong to no organisation.
SUPERUSERS_ONLY = ""
_RECENT_ROWS = 5000
_PAGES_AHEAD = 10


class _BoundedPaginator(_Paginator):
    """A paginator that counts at most `max_count` rows, because a full count reads the whole table."""

    max_count = 0

    @cached_property
    def count(self) -> int:
        rows: Any = self.object_list
        return int(rows.order_by().values("pk")[: self.max_count].count())


class RecentValuesFilter(admin.AllValuesFieldListFilter):
    """A list filter that offers only the values of the newest rows, to avoid a full table scan."""

    def __init__(
        self, field: Any, request: Any, params: Any, model: Any, model_admin: Any, field_path: str
    ) -> None:
        super().__init__(field, request, params, model, model_admin, field_path)
        newest = model_admin.get_queryset(request).order_by("-pk").values_list(field_path, flat=True)
        values: Any = sorted(set(newest[:_RECENT_ROWS]))
        self.lookup_choices = values


admin.FieldListFilter.register(
    lambda field: isinstance(field, CharField) and not field.choices, RecentValuesFilter, take_priority=True
)

# The value of `vaults.models.Role.ADMIN`. It cannot be imported, because that app depends on this one.
_ADMIN = "admin"
_CACHE_ATTRIBUTE = "quorate_administers"


def administered_organisation_ids(request: HttpRequest) -> list[Any]:
    """Return the ids of the organisations that the user administers without a limit to vaults."""
    if not hasattr(request, _CACHE_ATTRIBUTE):
        memberships: Any = getattr(request.user, "memberships", None) if request.user.is_active else None
        admin_memberships = [] if memberships is None else memberships.filter(role=_ADMIN)
        setattr(
            request,
            _CACHE_ATTRIBUTE,
            [membership.organisation_id for membership in admin_memberships if not membership.is_limited],
        )
    organisation_ids: list[Any] = getattr(request, _CACHE_ATTRIBUTE)
    return organisation_ids


class ReadOnlyAdmin(_ModelAdmin):
    """A model admin that allows viewing but no changes.

    A superuser sees every row. An organisation's administrator sees that organisation's rows, which are found
    through the lookup `organisation_path`, and sees nothing of a model without such a path.
    """

    organisation_path = SUPERUSERS_ONLY
    # These counts would read the whole table.
    show_full_result_count = False
    show_facets = admin.ShowFacets.NEVER
    # The table's title, if adding an "s" is wrong. In the model's Meta, a title would need a migration.
    plural_name = ""
    # Nobody sees the rows that meet this condition.
    hidden = Q()

    def __init__(self, model: type[Model], admin_site: admin.AdminSite) -> None:
        super().__init__(model, admin_site)
        self.opts.verbose_name_plural = self.plural_name or self.opts.verbose_name_plural

    def get_paginator(self, request: HttpRequest, *arguments: Any, **options: Any) -> _Paginator:
        paginator = _BoundedPaginator(*arguments, **options)
        paginator.max_count = self.count_reachable_rows(request)
        return paginator

    def count_reachable_rows(self, request: HttpRequest) -> int:
        """Return the number of rows up to the last page to which the requested page links."""
        page = request.GET.get("p", "")
        number = int(page) if page.isdecimal() and len(page) < 10 else 1
        return (number + _PAGES_AHEAD) * self.list_per_page

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_change_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False

    def has_module_permission(self, request: HttpRequest) -> bool:
        return self.has_view_permission(request)

    def has_view_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        if request.user.is_active and request.user.is_superuser:
            return True
        return bool(self.organisation_path and administered_organisation_ids(request))

    def lookup_allowed(self, lookup: str, value: str, request: HttpRequest | None = None) -> bool:
        """Allow only the lookups that the table's own list filters use.

        By default Django accepts pattern lookups on every column, including hidden ones, which would let a
        user read a secret one character at a time.
        """
        if "\0" in value:  # Postgres cannot compare a text with U+0000.
            return False
        filters = (entry[0] if isinstance(entry, tuple) else entry for entry in self.list_filter)
        names = (str(getattr(entry, "parameter_name", entry)) for entry in filters)
        return any(lookup in (name, f"{name}__exact", f"{name}__isnull") for name in names)

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        return None if "\0" in object_id else super().get_object(request, object_id, from_field)

    def get_list_select_related(self, request: HttpRequest) -> list[str]:
        """Return the foreign keys that the table displays, so that they are loaded in the same query."""
        return [
            field.name for field in self.opts.fields if field.remote_field and field.name in self.list_display
        ]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        rows = super().get_queryset(request).exclude(self.hidden)
        if request.user.is_superuser:
            return rows
        if not self.organisation_path:
            return rows.none()
        ids = self.organisation_keys(administered_organisation_ids(request))
        return rows.filter(**{f"{self.organisation_path}__in": ids})

    def organisation_keys(self, ids: list[Any]) -> list[Any]:
        """Convert organisation ids to the type of the column that `organisation_path` refers to."""
        return ids


def register_table(
    model: type[Model], organisation_path: str, columns: tuple[str, ...], **options: Any
) -> None:
    """Register a `ReadOnlyAdmin` that needs no methods. `options` are its further attributes."""
    admin.site.register(
        model, ReadOnlyAdmin, organisation_path=organisation_path, list_display=columns, **options
    )
