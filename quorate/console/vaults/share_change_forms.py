"""Forms that change a group's shares or role: Refresh and its schedule, Reshare, Erase and RoleChange."""

from typing import Any

from django import forms
from django.db import transaction
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.actions import ActionLink
from quorate.console.forms.base import as_form_errors, form_view, get_or_404
from quorate.console.forms.edit_form import merge_edit
from quorate.console.forms.guided_flow import (
    BACK_UP,
    ERASE_OLD_SHARES,
    Guide,
    Obstacle,
    render_obstacle,
    run_flow,
)
from quorate.console.forms.holder_fields import (
    HoldersForm,
    NodeOffer,
    OverlapCheckedForm,
    group_label,
    offer_nodes,
)
from quorate.console.requests.follow_ups import new_group_url
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults import group_page
from quorate.console.vaults.key_change_context import (
    KeyChangeContext,
    join_node_names,
    load_key_change_context,
    replace_links,
)
from quorate.console.vaults.node_exclusions import list_exclusions
from quorate.console.vaults.vault_forms import GroupField, groups_with_shares, require_vault_member
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.reports.erasure_progress import SAVE_OTHER_SHARES, get_erasure_progress
from tss.reports.labels import group_name, label_for
from tss.requests.stalled import find_unfinished_dealing
from vaults.models import Group, GroupType, Vault
from vaults.services import schedule_refresh
from wire.intents.intent import CONVERTED, RETIRED


class GroupRequestForm(RequestForm):
    """The base form for a request about one group."""

    field_order: tuple[str, ...] = ("target_group_id", "description")

    def __init__(self, data: Any, groups: list[Group], chosen: str = "") -> None:
        super().__init__(data)
        self.fields["target_group_id"] = GroupField(groups, label="Group")
        if chosen:
            self.fields["target_group_id"].initial = chosen
        self.order_fields(self.field_order)


def _open_sign_requests_caution(vault: Vault) -> str:
    """Return a warning if the vault has open Sign requests, or else "".

    New shares end a group's open Sign requests, because these refer to the current share set (R27).
    """
    count = TssRequest.objects.filter(vault=vault, type=RequestType.SIGN, state__in=OPEN_STATES).count()
    if not count:
        return ""
    return (
        f"Open Sign requests in this vault: {count}. New shares end the open Sign requests of the same "
        "group. Finish them first, or request them again afterwards."
    )


@form_view
def refresh(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Refresh request, which gives the same holders new shares.

    The query parameter `group` preselects a group.
    """
    ctx, vault = require_vault_member(request, vault_id)
    state, chosen = load_key_change_context(ctx, vault), request.GET.get("group", "")
    page: dict[str, Any] = {
        "title": f"Rotate key shares of {vault.name}",
        "back": reverse("admin:vault", args=[vault.id]),
    }
    if not state.groups:
        return render_obstacle(ctx, state.no_key_obstacle(), **page)
    problems = {str(group.id): _find_refresh_obstacle(state, group) for group in state.groups}
    if chosen and chosen not in problems:
        raise Http404("group")
    groups = [group for group in state.groups if problems[str(group.id)] is None]
    left_out = [problem for problem in problems.values() if problem is not None]
    voters = " ".join(
        f"{label_for(group.type)}: {join_node_names(state.remaining_nodes(group))}." for group in groups
    )
    guide = Guide(
        RequestType.REFRESH,
        "The same holders get new key shares, which cannot be combined with the old shares. Passkeys that "
        "holders have added since the last shares were created count from then on. The key and its addresses "
        "do not change. A rotation does not lock out a lost or stolen node, which you must replace instead.",
        f"Every holder of the group. {voters}",
        (BACK_UP, ERASE_OLD_SHARES),
    )
    return run_flow(
        ctx,
        GroupRequestForm(ctx.post_data, groups, chosen),
        ctx.request_creator(vault, RequestType.REFRESH),
        guide=guide,
        obstacle=state.find_policy_obstacle(RequestType.REFRESH)
        or problems.get(chosen)
        or (None if groups else left_out[0]),
        left_out=left_out,
        caution=_open_sign_requests_caution(vault),
        **page,
    )


def _find_refresh_obstacle(state: KeyChangeContext, group: Group) -> Obstacle | None:
    if obstacle := state.find_busy_obstacle(group, RequestType.REFRESH):
        return obstacle
    if leaving := [holder.node for holder in group.holders.all() if holder.replacement is not None]:
        text = (
            f"A holder of the {label_for(group.type)} is being replaced. Finish the replacement instead, "
            "which creates new shares too."
        )
        return Obstacle(text, replace_links(leaving))
    return state.find_banned_holder(group)


@form_view
def schedule(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Set how often the coordinator automatically requests a Refresh of a group."""
    ctx, vault = require_vault_member(request, vault_id, "mpc_key_group.update")
    groups = groups_with_shares(vault)
    form, back = forms.Form(ctx.post_data), reverse("admin:vault", args=[vault.id])
    title = f"Schedule key share rotation for {vault.name}"
    if not groups:
        return render_obstacle(ctx, KeyChangeContext(ctx, vault).no_key_obstacle(), title=title, back=back)
    fields = {f"days_{group.id}": group for group in groups}
    for name, group in fields.items():
        form.fields[name] = forms.IntegerField(
            label=f"Interval in days for the {label_for(group.type)} ({group_label(group)})",
            help_text="Leave empty to turn scheduled rotation off.",
            initial=group.refresh_every and group.refresh_every.days,
            min_value=1,
            max_value=365,
            required=False,
        )
    merge_edit(request, form)
    if form.is_valid():
        with as_form_errors(form), transaction.atomic():
            for name in form.changed_data:
                schedule_refresh(actor=ctx.actor, group=fields[name], every_days=form.cleaned_data[name])
            return HttpResponseRedirect(back)
    lead = (
        "The coordinator requests a key share rotation at this interval. Each rotation still needs approval "
        "by the holders or by their node rules."
    )
    return ctx.render_form(form, title=title, lead=lead, button="Save", back=back)


class ReshareForm(RequestForm, OverlapCheckedForm):
    """The form for a group's new holders and threshold. A chosen replacement is preselected."""

    field_order: tuple[str, ...] = ("key_share_holders", "threshold", "accept_overlap", "description")

    def __init__(self, data: Any, offer: NodeOffer, group: Group, main: Group | None) -> None:
        checked = sorted(holder.replacement_id or holder.node_id for holder in group.holders.all())
        super().__init__(data, offer, checked, initial={"threshold": group.threshold})
        self._main = main if group.type == GroupType.RECOVERY else None
        if self._main is None:
            del self.fields["accept_overlap"]

    def clean(self) -> dict[str, Any]:
        values = super().clean()
        if self._main is not None:
            self.check_overlap(values, self._main)
        return values


@form_view
def reshare(request: HttpRequest, vault_id: str, group_id: str) -> HttpResponse:
    """Create a Reshare request, which changes a group's holders or its threshold."""
    ctx, vault = require_vault_member(request, vault_id)
    state = load_key_change_context(ctx, vault)
    group = next((candidate for candidate in state.groups if str(candidate.id) == group_id), None)
    if group is None:
        raise Http404("group")

    def create(values: dict[str, Any]) -> TssRequest:
        return ctx.create_request(
            vault,
            RequestType.RESHARE,
            target_group_id=group_id,
            holders=HoldersForm.holder_choices(values),
            threshold=values["threshold"],
            description=values["description"],
            accept_overlap=values.get("accept_overlap", False),
        )

    holders = [holder.node_id for holder in group.holders.all()]
    offer = offer_nodes(ctx, list_exclusions([state.vault], [group]), holders)
    changes = "".join(
        f" {holder.replacement.name} replaces {holder.node.name}."
        for holder in group.holders.all()
        if holder.replacement is not None
    )
    guide = Guide(
        RequestType.RESHARE,
        f"The current holders create new shares for the holders that you choose here.{changes} The key and "
        "its addresses do not change.",
        f"{state.describe_quorum(group, RequestType.RESHARE)}, and every holder who receives a share. If "
        "a holder is new, all of them first pair their nodes in one call.",
        (BACK_UP, ERASE_OLD_SHARES),
    )
    form = ReshareForm(ctx.post_data, offer, group, state.main)
    merge_edit(request, form)
    return run_flow(
        ctx,
        form,
        create,
        guide=guide,
        obstacle=state.find_policy_obstacle(RequestType.RESHARE)
        or state.find_busy_obstacle(group, RequestType.RESHARE)
        or state.find_quorum_obstacle(group, RequestType.RESHARE),
        left_out=offer.left_out,
        title=f"Change holders of the {label_for(group.type)} of {vault.name}",
        caution=_open_sign_requests_caution(vault),
        back=reverse("admin:vault", args=[vault.id]),
    )


@form_view
def erase(request: HttpRequest, vault_id: str, group_id: str) -> HttpResponse:
    """Create an Erase request, which asks a group's nodes to erase their shares."""
    ctx, vault = require_vault_member(request, vault_id)
    group = get_or_404(vault.groups.all(), group_id, "group")
    state = load_key_change_context(ctx, vault)
    page: dict[str, Any] = {
        "title": f"Erase the shares of a {group_name(group)} of {vault.name}",
        "back": reverse("admin:group", args=[vault.id, group.id]),
    }
    if (main := state.main) is None:
        return render_obstacle(ctx, state.no_key_obstacle(), **page)
    guide = Guide(
        RequestType.ERASE,
        "The Main group proves that it can still use the key. The nodes of the group to be erased then stop "
        "using their shares. This cannot be undone.",
        f"{state.describe_quorum(main, RequestType.ERASE)}. They approve on their nodes' pages, because a "
        "confirmation code is not enough. The group to be erased has no vote. After a recent change of the "
        "Main group, all its holders may have to approve.",
        (
            "The group's nodes erase their shares after the vault's grace period at the earliest, so they "
            "must keep running.",
            f"The group's holders destroy the backups that contain these shares. {SAVE_OTHER_SHARES}",
        ),
    )
    return run_flow(
        ctx,
        RequestForm(ctx.post_data),
        ctx.request_creator(vault, RequestType.ERASE, target_group_id=group_id),
        guide=guide,
        obstacle=_find_erase_obstacle(state, group)
        or state.find_policy_obstacle(RequestType.ERASE)
        or state.find_busy_obstacle(group, RequestType.ERASE)
        or state.find_quorum_obstacle(main, RequestType.ERASE),
        about=f"Group to be erased: {group_name(group)}, {group_label(group)}",
        # The preview derives the same warning from the intent.
        caution=group_page.last_recovery_warning(group) if ctx.post_data is None else "",
        **page,
    )


def _find_erase_obstacle(state: KeyChangeContext, group: Group) -> Obstacle | None:
    """Return the obstacle if this group cannot be erased, whoever requests it."""
    if group == state.main:
        text = "The Main group cannot be erased. Make another group the Main group first."
        return Obstacle(text, (state.link("Change Main group", "desk:promote"),))
    last_set = group.share_sets.order_by("-epoch").first()
    if last_set is None or not get_erasure_progress(last_set)["not_erased"]:
        return Obstacle("The nodes of this group have no shares to erase.")
    if problem := find_unfinished_dealing(group):
        return Obstacle(f"The group cannot be erased yet: {problem}.")
    return None


class PromoteGroupForm(GroupRequestForm):
    """The form for promoting a Signing group. `original_main` is what happens to the old Main group."""

    original_main = forms.ChoiceField(
        label="Current Main group",
        choices=((RETIRED, "Retire it"), (CONVERTED, "Keep it as a Signing group")),
        widget=forms.RadioSelect,
        initial=RETIRED,
    )
    field_order: tuple[str, ...] = ("target_group_id", "original_main", "description")


@form_view
def promote(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a RoleChange request, which makes a Signing group the Main group."""
    ctx, vault = require_vault_member(request, vault_id)
    page: dict[str, Any] = {
        "title": f"Change the Main group of {vault.name}",
        "back": reverse("admin:vault", args=[vault.id]),
    }
    groups = groups_with_shares(vault, GroupType.SIGNING)
    if not groups:
        link = ActionLink("Create a Signing group", new_group_url(vault.id, GroupType.SIGNING))
        text = "Only a Signing group can become the Main group, and this vault has none."
        return render_obstacle(ctx, Obstacle(text, (link,)), **page)
    form = PromoteGroupForm(ctx.post_data, groups)
    return preview_or_submit(
        ctx,
        form,
        ctx.request_creator(vault, RequestType.ROLE_CHANGE),
        lead="Only the Main group can create shares for other groups and change the vault policy. Choose a "
        "Signing group to become the new Main group. Both groups must approve.",
        **page,
    )
