"""The list of vaults, and a vault's tabs. They read only the database, so no RPC provider can delay them."""

from datetime import timedelta
from typing import Any
from urllib.parse import urlencode

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.urls import reverse

from quorate.console import actions, selectors
from quorate.console.deposits import deposit_addresses, watched_addresses
from quorate.console.display import diagrams
from quorate.console.forms.base import get_or_404
from quorate.console.forms.date_range import zone_of_period
from quorate.console.overview.chart import load_chart
from quorate.console.overview.prices import Prices
from quorate.console.overview.treasury import count_held_deposits
from quorate.console.payments import nonce_queues, payment_history, transfer_pages, vault_balances
from quorate.console.permissions import Viewer
from quorate.console.statements import statement_page
from quorate.console.vaults import group_page, loss_tolerance, policy_overview
from quorate.console.vaults.freeze_panel import load_freeze_panel
from quorate.console.vaults.history_panel import load_history_panel
from quorate.console.vaults.old_shares_panel import load_old_shares_panel
from quorate.console.views import TemplateAndContext, get_vault_or_404, live_update_response
from quorate.networks.reader import list_readers
from quorate.status import vault_health
from quorate.status.readiness import Survey
from quorate.vault_setup.archiving import is_archived
from quorate.vault_setup.key_plans import is_planned
from tss.abilities import owns
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.nodes import backup_status
from tss.reports.lockouts import Requesters, Roster
from vaults import policies
from vaults.models import Group, GroupStatus, GroupType, Role, Vault
from vaults.representation import exported_at
from vaults.selectors import signing_groups

_TABS = {
    "overview": "Overview",
    "transactions": "Transactions",
    "statement": "Statement",
    "receive": "Receive",
    "holders": "Key holders",
    "policy": "Policy",
    "recovery": "Recovery",
}
_OVERVIEW_ROWS = 5
# A page that stays open asks for new balances less often than a reload, to spare the provider's quota.
_OPEN_PAGE_MAX_AGE = timedelta(minutes=5)


class VaultSearchForm(forms.Form):
    """The search of the vault list."""

    name = forms.CharField(label="Vault name", required=False, max_length=100)
    archived = forms.BooleanField(required=False, widget=forms.HiddenInput)


def vault_list(request: HttpRequest, viewer: Viewer) -> TemplateAndContext:
    """Show the vaults with their cached balances, the number of waiting requests, and their health."""
    search = VaultSearchForm(request.GET)
    vaults, more = selectors.list_vaults(viewer, **search.cleaned_data) if search.is_valid() else ([], False)
    totals, waiting = vault_balances.load_totals(vaults), vault_health.count_awaiting_approval(vaults)
    health, in_archive = vault_health.assess(Survey(vaults)), search.cleaned_data.get("archived")
    return "console/vaults.html", {
        "title": "Archived vaults" if in_archive else "Vaults",
        "in_archive": in_archive,
        "archived": 0 if in_archive else selectors.count_archived(viewer),
        "search": search,
        "lines": [
            {
                "vault": vault,
                "has_balances": vault_balances.has_balances(vault, cached=True),
                "total": totals.get(vault.pk),
                "waiting": waiting.get(vault.pk, 0),
                "health": health[vault.pk],
            }
            for vault in vaults
        ],
        "more": more,
        "several_organisations": len({vault.organisation_id for vault in vaults}) > 1,
        "acts": (*actions.new_vault_actions(viewer), *actions.bulk_change_actions(viewer)),
    }


def overview(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext:
    """Show a vault's health, balances, open requests and latest transactions."""
    vault = get_vault_or_404(viewer, vault_id)
    address = request.GET.get("address", "")
    query = f"?{urlencode({'address': address})}" if address else ""
    return "console/vault.html", {
        **_tab_context(viewer, vault, "overview"),
        **_live_context(viewer, vault, address, timedelta(0)),
        "live_url": reverse("admin:balances", args=[vault.pk]) + query,
        "chart": None if address else load_chart([vault], Prices([vault]), request.GET.get("chart", "")),
        "freezing": load_freeze_panel(viewer, vault),
        "vault_history": load_history_panel(viewer, vault),
        "old_shares": load_old_shares_panel(vault),
    }


def overview_live(request: HttpRequest, viewer: Viewer, vault_id: str) -> JsonResponse:
    """Return the current HTML of the changing parts of a vault's overview, for live.js."""
    vault = get_vault_or_404(viewer, vault_id)
    context = _live_context(viewer, vault, request.GET.get("address", ""), _OPEN_PAGE_MAX_AGE)
    parts = ("vault_health", "vault_attention", "balances", "vault_activity")
    return live_update_response(request, context["health"].level, "", context, parts)


def transactions(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext | HttpResponse:
    """Show a vault's queues, its payments on all chains, and its deposits."""
    vault = get_vault_or_404(viewer, vault_id)
    if "address" in request.GET:  # This parameter selects balances, which the overview shows.
        return HttpResponseRedirect(f"{reverse('admin:vault', args=[vault.pk])}?{request.GET.urlencode()}")
    book = policies.current_policy(vault).book
    filters = payment_history.PaymentFilterForm(request.GET, vault)
    page = payment_history.search_payments(vault, book, filters, request.GET.get("after", ""))
    query = request.GET.copy()
    query["after"] = page.next
    period = {name: day for name in ("since", "until") if (day := request.GET.get(name))}
    return "console/vault_transactions.html", {
        **_tab_context(viewer, vault, "transactions"),
        **nonce_queues.load_context(viewer, vault, book, request.GET.get("queues")),
        "waiting_lists": transfer_pages.list_waiting(vault, book),
        "export_query": urlencode({"vault": vault.pk, **period, **zone_of_period(request.GET)}),
        "filters": filters,
        "history": page.rows,
        "may_be_incomplete": page.may_be_incomplete,
        "older": query.urlencode() if page.next else "",
    }


def statement(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext:
    """Show a vault's balances and movements in a period."""
    vault = get_vault_or_404(viewer, vault_id)
    context = statement_page.load_context(vault, request.GET)
    return "console/vault_statement.html", _tab_context(viewer, vault, "statement") | context


def statement_csv(request: HttpRequest, viewer: Viewer, vault_id: str) -> HttpResponse:
    """Return the statement as a file, or lead to the page that says why there is none."""
    vault = get_vault_or_404(viewer, vault_id)
    page = f"{reverse('admin:vault_statement', args=[vault.pk])}?{request.GET.urlencode()}"
    return statement_page.export_csv(vault, request.GET) or HttpResponseRedirect(page)


def receive(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext:
    """Show a vault's deposit addresses."""
    vault = get_vault_or_404(viewer, vault_id)
    return "console/vault_receive.html", {
        **_tab_context(viewer, vault, "receive"),
        "addresses": deposit_addresses.context(vault, request.GET),
        "address_lists": list(watched_addresses.list_sections(viewer, vault, request.GET)),
    }


def holders(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext:
    """Show a vault's groups and the nodes that hold their shares."""
    vault = get_vault_or_404(viewer, vault_id)
    groups = selectors.vault_groups(vault)
    times = selectors.share_set_times(groups)
    return "console/vault_holders.html", {
        **_tab_context(viewer, vault, "holders"),
        "holder_acts": actions.key_holder_actions(viewer, vault),
        "groups": [
            (x, group_page.approvals_needed(x), times.get(x.pk), group_page.find_origin(x)) for x in groups
        ],
        "signing_groups": signing_groups(_in_use(groups)),
        "former_groups": group_page.former_groups(vault),
    }


def policy(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext:
    """Show the rules that are in force, the spending tiers and the start of the address book."""
    vault = get_vault_or_404(viewer, vault_id)
    in_use = _in_use(selectors.vault_groups(vault))
    changes = TssRequest.objects.filter(vault=vault, state__in=OPEN_STATES, type=RequestType.POLICY_CHANGE)
    return "console/vault_policy.html", {
        **_tab_context(viewer, vault, "policy"),
        **policy_overview.context(vault, policies.current_policy(vault), in_use),
        "waits_for_backups": bool(vault.history_tip) or not vault.root_keys.all(),
        "pending_change": changes.values_list("pk", flat=True).first(),
        "limits": loss_tolerance.spending_limit_factors(in_use),
        "overlap_warnings": loss_tolerance.overlap_warnings(in_use),
    }


def recovery(request: HttpRequest, viewer: Viewer, vault_id: str) -> TemplateAndContext:
    """Show a vault's backups and loss tolerance. `gone` lists the nodes that the simulation removes."""
    vault = get_vault_or_404(viewer, vault_id)
    groups = selectors.vault_groups(vault)
    in_use = _in_use(groups)
    by_node = {holder.node_id: holder for group in in_use for holder in group.holders.all()}
    gone = frozenset(request.GET.getlist("gone")).intersection(by_node)
    now = loss_tolerance.simulate_loss(in_use, ()).groups
    recovery_groups = [each for each in now if each.group.type == GroupType.RECOVERY]
    rosters = (Roster.of(each, list(each.holders.all())) for each in in_use)
    team = Requesters([vault]).build_team(vault, rosters).without(gone)
    admins = [each for each in team.members if each.role == Role.ADMIN]
    is_holder = len(admins) == 1 and any(owns(admins[0], each.node) for each in by_node.values())
    return "console/vault_recovery.html", {
        **_tab_context(viewer, vault, "recovery"),
        "addresses": deposit_addresses.context(vault, request.GET) if _asks_for_addresses(request) else None,
        "proved_at": backup_status.find_recovery_tested_at(vault),
        "backups": vault_health.list_holder_backups(vault),
        "main": next((each for each in now if each.group.type == GroupType.MAIN), None),
        "recovery_groups": [each for each in recovery_groups if each.able],
        "has_recovery_group": bool(recovery_groups),
        "holders": [(holder, node_id in gone) for node_id, holder in by_node.items()],
        "gone": gone,
        "team": team,
        "sole_administrator": admins[0] if is_holder else None,
        "outlook": loss_tolerance.simulate_loss(in_use, gone),
        "topology": diagrams.topology(loss_tolerance.simulate_loss(groups, gone), gone),
        "survival": loss_tolerance.loss_table(in_use),
    }


def group(request: HttpRequest, viewer: Viewer, vault_id: str, group_id: str) -> TemplateAndContext:
    """Show one group, which may have been deleted, under the "Key holders" tab."""
    vault = get_vault_or_404(viewer, vault_id)
    row = get_or_404(vault.groups.all(), group_id, "group")
    return "console/group.html", _tab_context(viewer, vault, "holders") | group_page.context(vault, row)


def _tab_context(viewer: Viewer, vault: Vault, tab: str) -> dict[str, Any]:
    """Return the context of vault_base.html."""
    return {
        "title": f"{_TABS[tab]} of vault {vault.name}",
        "vault": vault,
        "tab": tab,
        "acts": actions.primary_vault_actions(viewer, vault),
        "more_acts": actions.secondary_vault_actions(viewer, vault),
        "is_member": vault.organisation_id in viewer.organisations,
        "may_act": viewer.may_work_on(vault),
        "may_administer": viewer.may_administer(vault),
        "exported_at": exported_at(vault),
        "is_archived": is_archived(vault),
    }


def _live_context(viewer: Viewer, vault: Vault, address: str, max_age: timedelta) -> dict[str, Any]:
    """Return the context of the overview's changing parts. Balances older than `max_age` get refreshed."""
    waiting, more = selectors.open_requests(viewer, vault, _OVERVIEW_ROWS)
    book = policies.current_policy(vault).book
    return {
        "vault": vault,
        "is_live": True,
        "is_planned": not vault.root_keys.all() and is_planned(vault),
        "health": vault_health.assess(Survey([vault]))[vault.pk],
        "balances": vault_balances.load_balances(vault, address, max_age),
        "waiting": waiting,
        "held": count_held_deposits([vault]),
        "more_waiting": more,
        "unmined": sum(each.count_signed(vault) for each in list_readers()),
        "latest": payment_history.latest_payments(vault, book, _OVERVIEW_ROWS),
    }


def _asks_for_addresses(request: HttpRequest) -> bool:
    return "addresses" in request.GET or "from" in request.GET


def _in_use(groups: list[Group]) -> list[Group]:
    return [group for group in groups if group.status == GroupStatus.VALID]
