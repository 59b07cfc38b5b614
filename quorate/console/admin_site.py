"""The coordinator's Django admin site, which adds the console's pages to the standard model tables."""

from functools import partial
from typing import Any

from django.contrib.admin import AdminSite
from django.contrib.auth import REDIRECT_FIELD_NAME
from django.contrib.auth.views import redirect_to_login
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import path, reverse
from django.utils.functional import SimpleLazyObject

from quorate.console import account_urls
from quorate.console.permissions import get_viewer

# Django admin views that no page needs. `view_on_site` would also bypass the tables' access rules.
_DISABLED_VIEWS = ("autocomplete", "view_on_site")
# The entries of the navigation: label, URL name, and the start of the paths of the pages that belong to it.
_NAVIGATION: tuple[tuple[str, str, tuple[str, ...]], ...] = (
    ("Overview", "admin:index", ()),
    ("Inbox", "admin:inbox", ()),
    (
        "Vaults",
        "admin:vaults",
        ("vault/", "transfer/", "deposit/", "desk/vault/", "desk/transfer/", "desk/deposit/"),
    ),
    ("Requests", "admin:requests", ("request/", "states/", "desk/request/", "tss/tssrequest/")),
    ("Nodes", "admin:nodes", ("desk/node/",)),
    ("Organisation", "desk:home", ("desk/in/", "desk/bulk/", "desk/person/", "desk/key/", "desk/webhook/")),
)


def _list_navigation(current_path: str) -> list[tuple[str, str, str]]:
    """Return the label, the URL and the value of `aria-current` (or "") for each entry of the navigation."""
    inner_path, entries = current_path.removeprefix(reverse("admin:index")), []
    for label, name, sections in _NAVIGATION:
        url = reverse(name)
        current = "page" if url == current_path else "true" if inner_path.startswith(sections) else ""
        entries.append((label, url, current))
    return entries


class QuorateAdminSite(AdminSite):
    """The admin site, open to all members of organisations.

    Access to the model tables is restricted separately, by `foundation.audit.read_only_admin`.
    """

    site_header = "Quorate"
    site_title = "Quorate"
    index_title = "Overview"
    index_template = "console/index.html"
    site_url = None
    enable_nav_sidebar = False

    def has_permission(self, request: HttpRequest) -> bool:
        return get_viewer(request) is not None

    def admin_view(self, view: Any, cacheable: bool = False) -> Any:
        # Imported late, because models cannot be imported until all apps are loaded.
        from quorate.accounts.views.submit_once import submit_once

        return super().admin_view(submit_once(view), cacheable)

    def get_urls(self) -> list[Any]:
        from quorate.console import urls, views

        console_urls = [
            path(route, self.admin_view(views.console_view(self, view)), name=name)
            for route, view, name in urls.PAGES
        ]
        django_urls = [
            pattern for pattern in super().get_urls() if getattr(pattern, "name", "") not in _DISABLED_VIEWS
        ]
        return [*console_urls, *django_urls]

    def get_app_list(self, request: HttpRequest, app_label: str | None = None) -> Any:
        """Return the app list lazily. Django requests it on every page for a sidebar that we disable."""
        return SimpleLazyObject(partial(super().get_app_list, request, app_label))

    def each_context(self, request: HttpRequest) -> dict[str, Any]:
        return {
            **super().each_context(request),
            "account_url": account_urls.HOME,
            "navigation": partial(_list_navigation, request.path),
        }

    def login(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        if request.user.is_authenticated and not self.has_permission(request):
            raise PermissionDenied  # Another login would only lead back here.
        next_url = request.GET.get(REDIRECT_FIELD_NAME, reverse("admin:index"))
        return redirect_to_login(next_url, account_urls.LOGIN)

    def logout(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        return HttpResponseRedirect(account_urls.LOGOUT, preserve_request=True)

    def password_change(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        # Django's own view has no attempt limit, requires no recent login and writes no audit row.
        return HttpResponseRedirect(account_urls.PASSWORD)

    def password_change_done(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        return HttpResponseRedirect(account_urls.PASSWORD)

    def index(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        from quorate.console.overview.treasury import load_overview

        return super().index(request, {**load_overview(request), **(extra_context or {})})
