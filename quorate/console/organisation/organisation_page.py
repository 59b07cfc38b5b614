"""The organisation page, with links to members, API keys, webhooks, the payments export and the audit log."""

from typing import NamedTuple

from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse

from quorate.console.forms.base import form_view
from vaults.models import Member, Role
from vaults.scopes import role_allows


class AdminPageLink(NamedTuple):
    """A link to a management page.

    `scope` is the scope of the equivalent API endpoint, or "" if only administrators may open the page.
    """

    name: str
    description: str
    page: str
    scope: str = ""


_LINKS = (
    AdminPageLink("Members", "invite members, and manage their roles and logins", "people"),
    AdminPageLink("API keys", "create and revoke keys for API clients, and read-only tokens", "api_keys"),
    AdminPageLink(
        "Bulk changes", "create or change many vaults at once", "bulk_changes", "mpc_key_group.read"
    ),
    AdminPageLink("Time zone", "choose the time zone of pages and statements", "time_zone"),
    AdminPageLink("Reminders", "choose when people are reminded of waiting requests", "reminders"),
    AdminPageLink("Webhooks", "send events to your own systems", "webhooks", "webhook.read"),
    AdminPageLink(
        "Payments (CSV export)",
        "download payments and deposits for accounting",
        "payments_form",
        "mpc_key_group.read",
    ),
    AdminPageLink(
        "Key report", "see who could use which key in a period", "key_report", "mpc_key_group.read"
    ),
    AdminPageLink("Audit log", "search, export and verify audit events", "log", "api_key.read"),
)


@form_view
def home(request: HttpRequest) -> HttpResponse:
    """Show, for each of the user's organisations, links to the pages that their role allows."""
    members = Member.objects.filter(user=request.user.pk).select_related("organisation")
    organisations = [
        (member.organisation, _allowed_links(member)) for member in members.order_by("organisation__name")
    ]
    context = {**admin.site.each_context(request), "title": "Organisation", "organisations": organisations}
    return TemplateResponse(request, "console/forms/organisation.html", context)


def _allowed_links(member: Member) -> list[AdminPageLink]:
    is_administrator = member.role == Role.ADMIN and not member.is_limited
    return [x for x in _LINKS if (role_allows(member.role, x.scope) if x.scope else is_administrator)]
