"""The money and the problems of all vaults that a viewer may see, for the console's overview."""

from collections import Counter
from collections.abc import Sequence
from fractions import Fraction
from typing import Any

from django.db.models import Count, QuerySet
from django.http import HttpRequest, JsonResponse
from django.urls import reverse

from quorate.console import selectors
from quorate.console.overview.chart import load_chart
from quorate.console.overview.prices import Prices
from quorate.console.payments.vault_balances import has_balances, load_totals
from quorate.console.permissions import Viewer, get_viewer
from quorate.console.views import live_update_response
from quorate.networks.amounts import shorten
from quorate.networks.reader import list_readers, list_vault_readers
from quorate.status import vault_health
from quorate.status.readiness import Survey
from tss.restore import first_keys
from vaults import limits
from vaults.models import Member, Organisation, Role, Vault

# The page lists and charts this many vaults, because each vault's chart costs queries of its own.
_SHOWN = 5


def _select_offering(request: HttpRequest) -> QuerySet[Organisation]:
    """Select the organisations that the user administers, and whose nodes offer a lost vault."""
    own = Member.objects.filter(limits.UNLIMITED, user=request.user.pk, role=Role.ADMIN).values(
        "organisation"
    )
    offering = first_keys.select_offers().values("node__organisation")
    return Organisation.objects.filter(pk__in=own).filter(pk__in=offering).order_by("name")


def load_overview(request: HttpRequest) -> dict[str, Any]:
    """Return the context that the overview page shows in addition to the model tables."""
    viewer = get_viewer(request)
    if viewer is None:
        return {}
    waiting, more = selectors.inbox(viewer, size=5)
    survey = Survey(list(selectors.select_vaults(viewer)))
    return {
        **_load_treasury(survey, request.GET.get("chart", "")),
        "health": selectors.health(viewer, survey),
        "lost_vaults": _select_offering(request),
        "waiting": waiting,
        "more": more,
        "under_way": selectors.running_ceremonies(viewer),
        "failed": selectors.recently_failed_requests(viewer),
        "newest": selectors.newest_requests(viewer),
        "live_url": f"{reverse('admin:index_live')}?{request.GET.urlencode()}",
    }


def overview_live(request: HttpRequest, viewer: Viewer) -> JsonResponse:
    """Return the current HTML of the overview's figures, for live.js, until all balances have been read."""
    context = load_overview(request)
    state, announcement = ("reading", "") if context["is_live"] else ("read", "The balances have been read.")
    return live_update_response(request, state, announcement, context, ("treasury",))


def _load_treasury(survey: Survey, chart: str) -> dict[str, Any]:
    """Return the context of the overview's figures, and wake a worker for balances that were never read."""
    vaults = survey.vaults
    totals, health, prices = load_totals(vaults), vault_health.assess(survey), Prices(vaults)
    unread = [
        each
        for each in vaults
        if has_balances(each) and (each.pk not in totals or totals[each.pk].is_partial)
    ]
    for vault in unread[:_SHOWN]:
        for reader in list_vault_readers(vault):
            reader.request_balances(vault)
    funds = {each: totals[each.pk].sums if each.pk in totals else Counter() for each in vaults}
    sums = sum(funds.values(), Counter[str]())

    def money_at_risk(vault: Vault) -> tuple[object, ...]:
        # Assets without a rate cannot be added up, so each counts by the vault's part of that asset's total.
        part = sum(Fraction(amount, sums[symbol]) for symbol, amount in funds[vault].items())
        # A vault with a key may have funds on a network that is not connected.
        return prices.add_up(funds[vault]), part, bool(vault.root_keys.all()), health[vault.pk].level == "bad"

    ranked = sorted(vaults, key=money_at_risk, reverse=True)
    shown = ranked[:_SHOWN]
    assets = sorted(sums.items(), key=lambda each: -(prices.convert(*each) or 0))
    return {
        "problems": [(x, health[x.pk]) for x in ranked if health[x.pk].level != "good"],
        "held": count_held_deposits(vaults),
        "vaults": [(x, health[x.pk], totals.get(x.pk), prices.appraise(funds[x])) for x in shown],
        "assets": [(symbol, shorten(amount), prices.appraise({symbol: amount})) for symbol, amount in assets],
        "worth": prices.appraise(sums),
        "read_at": min((each.read_at for each in totals.values() if each.read_at), default=None),
        "unread": len(unread),
        "is_live": bool(unread),
        "is_stale": any(each.failed for each in totals.values()),
        "chart": load_chart([each for each in shown if has_balances(each)], prices, chart),
    }


def count_held_deposits(vaults: Sequence[Vault]) -> list[tuple[Vault, int]]:
    """Return each vault that has held deposits, and their number."""
    counts = Counter[Any]()
    for reader in list_readers():
        rows = reader.deposits.filter(reader.is_held, vault__in=vaults)
        counts.update(dict(rows.order_by().values_list("vault").annotate(Count("pk"))))
    return [(each, counts[each.pk]) for each in vaults if each.pk in counts]
