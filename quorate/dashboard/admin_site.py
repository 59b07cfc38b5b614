"""The coordinator's Django admin site, which adds the dashboard's pages to the standard model tables."""

from collections.abc import Callable
from functools import partial
from typing import Any

from django.contrib.admin import AdminSite
from django.contrib.auth import REDIRECT_FIELD_NAME
from django.contrib.auth.views import redirect_to_login
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import URLPattern, URLResolver, path, reverse
from django.utils.functional import SimpleLazyObject

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.dashboard import account_urls
from quorate.dashboard.permissions import get_viewer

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
    ("Organisation", "desk:home", ("desk/in/", "desk/person/", "desk/key/", "desk/webhook/")),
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
    index_template = "dashboard/index.html"
    site_url = None
    enable_nav_sidebar = False

    def has_permission(self, request: HttpRequest) -> bool:
        return get_viewer(request) is not None

    def get_urls(self) -> list[Any]:
        # Imported late, because models cannot be imported until all apps are loaded.
        from quorate.dashboard import views
        from quorate.dashboard.deposits import deposit_page
        from quorate.dashboard.exports import verification_files
        from quorate.dashboard.onboarding import setup_page
        from quorate.dashboard.overview import treasury
        from quorate.dashboard.payments import transfer_pages
        from quorate.dashboard.vaults import vault_pages

        def page(view: Callable[..., Any]) -> Callable[..., HttpResponse]:
            return self.admin_view(views.dashboard_view(self, view))

        dashboard_urls: list[URLPattern | URLResolver] = [
            path("live/", page(treasury.overview_live), name="index_live"),
            path("inbox/", page(views.inbox), name="inbox"),
            path("setup/", page(setup_page.setup), name="setup"),
            path("setup/live/", page(setup_page.setup_live), name="setup_live"),
            path("requests/", page(views.request_list), name="requests"),
            path("request/<id:request_id>/", page(views.request_page), name="request"),
            path("request/<id:request_id>/live/", page(views.request_live), name="request_live"),
            path("request/<id:request_id>/address-book/", page(views.book_changes), name="request_book"),
            path("request/<id:request_id>/ceremony/", page(views.ceremony), name="ceremony"),
            path("request/<id:request_id>/ceremony/live/", page(views.ceremony_live), name="ceremony_live"),
            path(
                "request/<id:request_id>/intent.json", page(verification_files.intent), name="request_intent"
            ),
            path("request/<id:request_id>/audit.json", page(verification_files.audit), name="request_audit"),
            path(
                "request/<id:request_id>/signed-<int:number>.<str:form>",
                page(verification_files.signed_payment),
                name="request_signed",
            ),
            path("vault/", page(vault_pages.vault_list), name="vaults"),
            path("vault/<id:vault_id>/", page(vault_pages.overview), name="vault"),
            path("vault/<id:vault_id>/receive/", page(vault_pages.receive), name="vault_receive"),
            path("vault/<id:vault_id>/holders/", page(vault_pages.holders), name="vault_holders"),
            path("vault/<id:vault_id>/policy/", page(vault_pages.policy), name="vault_policy"),
            path("vault/<id:vault_id>/recovery/", page(vault_pages.recovery), name="vault_recovery"),
            path("vault/<id:vault_id>/group/<id:group_id>/", page(vault_pages.group), name="group"),
            path(
                "vault/<id:vault_id>/addresses.json",
                page(verification_files.address_list),
                name="vault_addresses",
            ),
            path("vault/<id:vault_id>/transfers/", page(vault_pages.transactions), name="transfers"),
            path("vault/<id:vault_id>/statement/", page(vault_pages.statement), name="vault_statement"),
            path(
                "vault/<id:vault_id>/statement.csv",
                page(vault_pages.statement_csv),
                name="vault_statement_csv",
            ),
            path("vault/<id:vault_id>/balances/", page(vault_pages.overview_live), name="balances"),
            path("deposit/<id:deposit_id>/", page(deposit_page.deposit_page), name="deposit"),
            path("transfer/<id:transfer_id>/", page(transfer_pages.transfer_page), name="transfer"),
            path("transfer/<id:transfer_id>/live/", page(transfer_pages.transfer_live), name="transfer_live"),
            path("nodes/", page(views.nodes), name="nodes"),
            path("states/", page(views.states), name="states"),
        ]
        django_urls = [
            pattern for pattern in super().get_urls() if getattr(pattern, "name", "") not in _DISABLED_VIEWS
        ]
        return [*dashboard_urls, *django_urls]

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
        from quorate.dashboard.overview.treasury import load_overview

        return super().index(request, {**load_overview(request), **(extra_context or {})})
