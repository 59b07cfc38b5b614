"""Forms for creating and renaming a vault, generating its first key, and adding and deleting groups."""

from collections.abc import Callable
from typing import Any

from django import forms
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from foundation.app_settings import app_settings
from quorate.console.actions import see_setup
from quorate.console.forms.base import MemberContext, as_form_errors, form_view, get_or_404, require_member
from quorate.console.forms.edit_form import merge_edit
from quorate.console.forms.guided_flow import BACK_UP, Guide, Obstacle, render_obstacle, run_flow
from quorate.console.forms.holder_fields import (
    NOT_OFFERED,
    HoldersForm,
    NodeOffer,
    OverlapCheckedForm,
    RequesterVotesField,
    create_chosen_group,
    group_label,
    offer_nodes,
)
from quorate.console.forms.review import require_review
from quorate.console.permissions import get_viewer
from quorate.console.requests.request_actions import RequestForm
from quorate.console.vaults.key_change_context import (
    KeyChangeContext,
    join_node_names,
    load_key_change_context,
)
from quorate.console.vaults.node_exclusions import list_exclusions
from quorate.console.vaults.signing_groups import SIGNS_INSTEAD
from quorate.console.views import get_vault_or_404
from quorate.vault_setup.archiving import is_archived
from quorate.vault_setup.key_plans import is_planned
from tss.abilities import CREATE_REQUEST_SCOPE, is_other_person
from tss.documents import parse_intent
from tss.models import RequestType, State, TssRequest
from tss.reports.labels import label_for
from tss.services import guarded_group_changes, request_first_key
from vaults import selectors, services
from vaults.models import Group, GroupStatus, GroupType, Organisation, Vault
from wire.typed_input import normalize_text

_KEYGEN_GUIDE = Guide(
    RequestType.KEY_GEN,
    "The holders' nodes generate the vault's key together. Each node keeps one share, and the whole key "
    "never exists in one place. These holders form the vault's Main group.",
    "Every holder that you choose. Before they can approve, the holders pair their nodes in one call.",
    (
        BACK_UP,
        "You create a Recovery group, in case too many holders are lost.",
        "The vault shows its addresses as soon as one lost disk cannot cost its key.",
    ),
)


def require_vault_member(
    request: HttpRequest, vault_id: str, scope: str = CREATE_REQUEST_SCOPE
) -> tuple[MemberContext, Vault]:
    """Return the context and the vault, after checking that the member's role allows `scope`.

    Raises Http404 or PermissionDenied.
    """
    viewer = get_viewer(request)
    vault = get_vault_or_404(viewer, vault_id)  # type: ignore[arg-type]
    return require_member(request, vault.organisation_id, scope, vault_id=vault.pk), vault


def refuse_signing_form(
    ctx: MemberContext, vault: Vault, *, needs_ecdsa: bool = False
) -> HttpResponse | None:
    """Return the page that replaces an empty form if the member cannot get anything signed, or else None."""
    if ctx.post_data is not None:
        return None
    obstacle = load_key_change_context(ctx, vault).find_signing_obstacle(needs_ecdsa=needs_ecdsa)
    title, back = f"You cannot request a signature from {vault.name}", reverse("admin:vault", args=[vault.id])
    return render_obstacle(ctx, obstacle, title=title, back=back) if obstacle else None


def groups_with_shares(vault: Vault, *types: GroupType) -> list[Group]:
    """Return the vault's groups that hold shares now, oldest first, optionally only those of `types`."""
    return list(
        selectors.groups(vault=vault, types=types).filter(status=GroupStatus.VALID).order_by("created_at")
    )


class GroupField(forms.ChoiceField):
    """A field for choosing one of `groups`. The first group is preselected."""

    def __init__(self, groups: list[Group], **options: Any) -> None:
        choices = [(str(group.id), f"{label_for(group.type)}: {group_label(group)}") for group in groups]
        super().__init__(
            choices=choices,
            initial=choices[0][0] if choices else "",
            error_messages={"invalid_choice": NOT_OFFERED},
            **options,
        )


class NewVaultForm(HoldersForm):
    """The form for a new vault, together with the holders of its key."""

    name = forms.CharField(label="Name", max_length=30)
    requester_votes = RequesterVotesField(initial=True)

    field_order: tuple[str, ...] = ("name", "key_share_holders", "threshold")

    def __init__(self, data: Any, offer: NodeOffer, organisation: Organisation) -> None:
        super().__init__(data, offer)
        self._organisation = organisation

    def clean_name(self) -> str:
        # `request_first_key` would continue with the existing vault, which the user does not expect here.
        return check_name_unused(self._organisation, self.cleaned_data["name"])


def check_name_unused(organisation: Organisation, name: str) -> str:
    """Return the name for a new vault. Raises ValidationError, which says where the vault of that name is."""
    vault = organisation.vaults.filter(name__in=(name, normalize_text(name))).first()
    if vault is None:
        return name
    advice = "open that vault under “Vaults”"
    if is_archived(vault):
        advice = "rename or unarchive that vault, which is under “Vaults”, in the archive"
    elif is_planned(vault):
        advice = "continue its set-up in the setup checklist, where an administrator can replace lost links"
    raise forms.ValidationError(f"A vault with this name exists. Choose another name, or {advice}.")


@form_view
def new_vault(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Create a vault together with the KeyGen request for its key."""
    ctx = require_member(request, organisation_id, "mpc_vault.create")
    offer = offer_nodes(ctx)
    form = NewVaultForm(ctx.post_data, offer, ctx.organisation)
    return run_flow(
        ctx,
        form,
        _keygen_request_factory(ctx, form),
        guide=_KEYGEN_GUIDE,
        obstacle=_find_too_few_holders(offer, app_settings.REQUIRED_APPROVALS),
        left_out=offer.left_out,
        title="New vault",
        back=reverse("admin:vaults"),
    )


def _find_too_few_holders(offer: NodeOffer, required_approvals: int) -> Obstacle | None:
    """Return the obstacle if the offered nodes cannot form a Main group."""
    if obstacle := offer.find_obstacle(minimum=max(2, required_approvals)):
        return obstacle
    if not any(is_other_person(node, offer.ctx.member) for node in offer.nodes):
        return offer.enrol_advice("Another person must approve the new key, but no other person has a node.")
    return None


class RenameVaultForm(forms.Form):
    name = forms.CharField(label="Name", max_length=30)


@form_view
def rename(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, "mpc_vault.update")
    form = RenameVaultForm(ctx.post_data, initial={"name": vault.name})
    merge_edit(request, form)
    return ctx.save_or_render(
        form,
        lambda: services.update_vault(actor=ctx.actor, vault=vault, name=form.cleaned_data["name"]),
        title=f"Rename {vault.name}",
        button="Rename",
        back=reverse("admin:vault", args=[vault.id]),
    )


@form_view
def first_key(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a KeyGen request for a vault that was created without one, or whose first request failed."""
    ctx, vault = require_vault_member(request, vault_id)
    state = load_key_change_context(ctx, vault)
    offer = offer_nodes(ctx, list_exclusions([state.vault]))
    form = HoldersForm(ctx.post_data, offer)
    return run_flow(
        ctx,
        form,
        _keygen_request_factory(ctx, form, vault.name),
        guide=_KEYGEN_GUIDE,
        obstacle=find_first_key_obstacle(state)
        or state.find_policy_obstacle(RequestType.KEY_GEN)
        or _find_too_few_holders(offer, state.policy.required_approvals),
        left_out=offer.left_out,
        title=f"Generate the key of {vault.name}",
        back=reverse("admin:vault", args=[vault.id]),
    )


def find_first_key_obstacle(state: KeyChangeContext) -> Obstacle | None:
    """Return the obstacle if the vault has a key, an unfinished request for one, or a running set-up."""
    if state.main is not None:
        return Obstacle(
            "This vault already has its key.", (state.link("See its holders", "admin:vault_holders"),)
        )
    if state.unfinished:
        return state.find_busy_obstacle(state.unfinished[0].target_group, RequestType.KEY_GEN)
    text = (
        "An administrator is setting up this vault, and its key will be requested when the invited holders "
        "have paired. To use other holders, an administrator first changes or cancels the set-up."
    )
    return Obstacle(text, (see_setup(),)) if is_planned(state.vault) else None


def _keygen_request_factory(
    ctx: MemberContext, form: HoldersForm, vault_name: str = ""
) -> Callable[[dict[str, Any]], TssRequest]:
    """Return a function that creates the KeyGen request, and the vault if new, from the cleaned data."""

    def create(values: dict[str, Any]) -> TssRequest:
        return request_first_key(
            actor=ctx.actor,
            organisation=ctx.organisation,
            vault_name=vault_name or values["name"],
            nodes=[form.nodes[node_id] for node_id in values["key_share_holders"]],
            threshold=values["threshold"],
            requester_votes=values.get("requester_votes", False),
        )

    return create


class NewGroupForm(RequestForm, OverlapCheckedForm):
    """The form for a new Signing or Recovery group."""

    key_share_holder_group_type = forms.ChoiceField(
        label="Group type",
        choices=(
            (GroupType.SIGNING, "Signing group: signs all payments instead of the Main group"),
            (
                GroupType.RECOVERY,
                "Recovery group: recovers the Main group if too many of its holders are lost",
            ),
        ),
        widget=forms.RadioSelect,
    )
    field_order: tuple[str, ...] = (
        "key_share_holder_group_type",
        "key_share_holders",
        "threshold",
        "source_node_ids",
        "accept_overlap",
        "description",
    )

    def __init__(self, data: Any, offer: NodeOffer, state: KeyChangeContext, main: Group, type: str) -> None:
        super().__init__(data, offer, initial={"key_share_holder_group_type": type})
        self._main = main
        nodes = state.propose(main, RequestType.KEY_GEN_FROM_KEY_GROUP).list_counting(state.ctx.member)
        # A request can name only a threshold of holders, which is too few for some policies.
        can_name = state.approvals_needed(main, RequestType.KEY_GEN_FROM_KEY_GROUP) == main.threshold
        self.fields["source_node_ids"] = forms.MultipleChoiceField(
            label="Main holders who take part (optional)",
            help_text=f"Choose {main.threshold} if the others cannot join the call. By default, all who "
            "are online take part."
            if can_name
            else "",
            choices=[(node.pk, join_node_names([node])) for node in nodes if can_name],
            widget=forms.CheckboxSelectMultiple if can_name else forms.MultipleHiddenInput,
            error_messages={"invalid_choice": NOT_OFFERED},
            required=False,
        )
        self.order_fields(self.field_order)

    def clean_source_node_ids(self) -> list[str] | None:
        chosen: list[str] = self.cleaned_data["source_node_ids"]
        if len(chosen) not in (0, self._main.threshold):
            raise forms.ValidationError(f"Choose exactly {self._main.threshold} holders, or none.")
        return chosen or None

    def clean(self) -> dict[str, Any]:
        values = super().clean()
        if values.get("key_share_holder_group_type") == GroupType.RECOVERY:
            self.check_overlap(values, self._main)
        return values


@form_view
def new_group(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a group, and the request with which the Main group gives it shares of the same key.

    The query parameter `type` preselects the group's type.
    """
    ctx, vault = require_vault_member(request, vault_id)
    state, request_type = load_key_change_context(ctx, vault), RequestType.KEY_GEN_FROM_KEY_GROUP
    page: dict[str, Any] = {
        "title": f"New group in {vault.name}",
        "back": reverse("admin:vault", args=[vault.id]),
    }
    group_type = request.GET.get("type", GroupType.SIGNING)
    if group_type not in (GroupType.SIGNING, GroupType.RECOVERY):
        raise Http404("group type")
    if (main := state.main) is None:
        return render_obstacle(ctx, state.no_key_obstacle(), **page)

    def create(values: dict[str, Any]) -> TssRequest:
        group = _find_unused_group(vault, values) or create_chosen_group(
            ctx, vault, values["key_share_holder_group_type"], values
        )
        return ctx.create_request(
            vault,
            request_type,
            target_group_id=str(group.id),
            source_group_id=str(main.id),
            source_node_ids=values["source_node_ids"],
            description=values["description"],
            accept_overlap=values["accept_overlap"],
        )

    offer = offer_nodes(ctx, list_exclusions([state.vault]))
    guide = Guide(
        request_type,
        "The Main group creates shares of the same key for the new group, and keeps its own shares. The "
        "vault's addresses do not change.",
        f"{state.describe_quorum(main, request_type)}, and every holder of the new group. If a holder is "
        "new, all of them first pair their nodes in one call.",
        (
            BACK_UP,
            f"{SIGNS_INSTEAD} Deleting it lets the Main group sign again.",
            "A Recovery group is needed only if Main holders are lost.",
        ),
    )
    return run_flow(
        ctx,
        NewGroupForm(ctx.post_data, offer, state, main, group_type),
        create,
        guide=guide,
        obstacle=state.find_policy_obstacle(request_type)
        or state.find_quorum_obstacle(main, request_type)
        or offer.find_obstacle(minimum=2),
        left_out=offer.left_out,
        **page,
    )


def _find_unused_group(vault: Vault, values: dict[str, Any]) -> Group | None:
    """Return the same group as the form describes, if its requests were cancelled before any ceremony."""
    groups = vault.groups.filter(
        status=GroupStatus.NEW,
        retired_at=None,
        type=values["key_share_holder_group_type"],
        threshold=values["threshold"],
    )
    for group in groups.prefetch_related("holders"):
        if {holder.node_id for holder in group.holders.all()} == set(values["key_share_holders"]):
            rows = group.tss_requests.values_list("state", "ceremonies", "intent")
            # A group from before the switch to a proved history may have an id that nodes now refuse.
            found = {
                (state, bool(ceremony), bool(parse_intent(text).history)) for state, ceremony, text in rows
            }
            if found == {(State.CANCELLED, False, bool(vault.history_tip))}:
                return group
    return None


@form_view
def delete_group(request: HttpRequest, vault_id: str, group_id: str) -> HttpResponse:
    """Delete a group, after saying who signs afterwards. No share is erased (R16)."""
    ctx, vault = require_vault_member(request, vault_id, "mpc_key_group.delete")
    group = get_or_404(vault.groups.all(), group_id, "group")
    form, back = forms.Form(ctx.post_data), reverse("admin:vault_holders", args=[vault.id])
    if group.retired_at is not None:
        return HttpResponseRedirect(back)
    signing = selectors.signing_groups([each for each in groups_with_shares(vault) if each != group])
    require_review(request, form, (group.type, group.status, [each.pk for each in signing]))
    if form.is_valid():
        with as_form_errors(form):
            guarded_group_changes.delete_group(actor=ctx.actor, group=group)
            return HttpResponseRedirect(back)
    return ctx.render_form(
        form,
        title=f"Delete a {label_for(group.type)} of {vault.name}",
        about=group_label(group),
        lead=f"Afterwards, the vault's {label_for(signing[0].type)} signs the payments." if signing else "",
        caution="The group's nodes keep any shares until an Erase request succeeds. Until then, an "
        "administrator can put a group with shares back.",
        button="Delete group",
        back=back,
    )
