"""The forms that start a bulk change: new vaults from a template, or the same change in existing vaults."""

from typing import Any

from django import forms
from django.db.models import Count, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.bulk import planning
from quorate.bulk.new_vaults import GROUP_PARAMETERS
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    require_member,
)
from quorate.console.forms.holder_fields import NOT_OFFERED, NodeOffer, RequesterVotesField, offer_nodes
from quorate.console.forms.review import require_review
from quorate.console.requests.request_actions import RequestForm
from quorate.dashboard.models import BulkType
from tss.reports.labels import label_for
from vaults import limits
from vaults.models import GroupType, Node, VaultLabel
from vaults.scopes import KEY_CHANGE_SCOPE, MANAGE_SCOPE
from vaults.selectors import groups_in_use
from vaults.text_validation import split_commas

_HOUR_MS = 3600 * 1000
_LEADS: dict[str, str] = {
    BulkType.CREATE_VAULTS: "All vaults get the same groups, and each gets its own key. The groups are "
    "requested one after another, and each holder approves all requests of a group at once.",
    BulkType.REFRESH: "The holders get new shares. The keys and their addresses do not change.",
    BulkType.RESHARE: "Replace one node, or name all new holders, or change the threshold. A replaced node "
    "loses its vote at once. The keys and their addresses do not change.",
    BulkType.RECOVERY: "Each vault's oldest Recovery group creates new shares for the Main group. By "
    "default, the nodes wait one day first, so that other holders can object.",
    BulkType.POLICY_CHANGE: "Each Main group must approve. An empty field leaves that rule as it is.",
    BulkType.ERASE: "The nodes of each deleted or replaced group erase its shares for good. Each vault's "
    "policy must allow Erase requests, and the Main holders approve each request separately.",
}
_UNCHANGED = [("", "Unchanged")]


def _checkboxes(label: str, choices: list[tuple[str, str]], **options: Any) -> forms.Field:
    widget = forms.CheckboxSelectMultiple if choices else forms.MultipleHiddenInput
    options = {"required": False, "error_messages": {"invalid_choice": NOT_OFFERED}, **options}
    return forms.MultipleChoiceField(label=label, choices=choices, widget=widget, **options)


def _build_policy_fields() -> dict[str, forms.Field]:
    numbers = {
        "required_approvals": ("Approvals required for every request", 2),
        "request_lifetime": ("Request lifetime (hours to collect approvals)", 1),
        "erase_grace": ("Grace period (minimum hours to keep old shares)", 0),
    }
    return {
        x: forms.IntegerField(label=text, min_value=low, required=False) for x, (text, low) in numbers.items()
    }


def _read_policy(values: dict[str, Any]) -> dict[str, Any]:
    rules = {name: values[name] for name in ("requester_votes", *_build_policy_fields())}
    return {
        name: value * _HOUR_MS if name in ("request_lifetime", "erase_grace") else value
        for name, value in rules.items()
        if value is not None
    }


class NewVaultsForm(RequestForm):
    """The names and the template of new vaults."""

    folded = (*_build_policy_fields(), "requester_votes")
    folded_title = "Vault policy"

    def __init__(self, ctx: MemberContext) -> None:
        super().__init__(ctx.post_data)
        nodes, note = offer_nodes(ctx).choices, self.fields.pop("description")
        self.fields["names"] = forms.CharField(
            label="Vault names", help_text="Write one name on each line.", widget=forms.Textarea({"rows": 5})
        )
        if ctx.has_scope(MANAGE_SCOPE):
            advice = "Separate them with commas. Everybody who is limited to one of them can use the vaults."
            self.fields["labels"] = forms.CharField(label="Labels", help_text=advice, required=False)
        for type, name in GROUP_PARAMETERS.items():
            is_main, title = type == GroupType.MAIN, label_for(type)
            advice = (
                "These holders approve every change." if is_main else "Select none to have no such group."
            )
            self.fields[name] = _checkboxes(
                f"Holders of the {title}", nodes, required=is_main, help_text=advice
            )
            self.fields[f"{name}_threshold"] = forms.IntegerField(
                label=f"Threshold of the {title}", min_value=2, initial=2
            )
        self.fields |= _build_policy_fields()
        self.fields |= {"requester_votes": RequesterVotesField(initial=True), "description": note}
        self.terms: object = ()

    def read_parameters(self) -> dict[str, Any]:
        values = self.cleaned_data
        groups = {
            name: {"tss_node_ids": values[name], "threshold": values[f"{name}_threshold"]}
            for name in GROUP_PARAMETERS.values()
            if values[name]
        }
        return {
            "names": [name for line in values["names"].splitlines() if (name := line.strip())],
            "labels": split_commas(values.get("labels", "")),
            "policy": _read_policy(values),
            **groups,
        }


class ChangeForm(RequestForm):
    """The vaults and the parameters of a Refresh, Reshare, Recovery, PolicyChange or Erase."""

    def __init__(self, ctx: MemberContext, type: str) -> None:
        super().__init__(ctx.post_data)
        self._type, note, parameters = type, self.fields.pop("description"), planning.PARAMETERS[type]
        vaults = ctx.organisation.vaults.filter(limits.in_vaults(limits.find_managed(ctx.member), "pk"))
        with_key = vaults.filter(pk__in=groups_in_use().values("vault")).order_by("name")
        labelled = VaultLabel.objects.filter(vault__in=vaults).order_by("name", "vault")
        self.terms: object = list(labelled.values_list("name", "vault"))
        counts = labelled.order_by("name").values_list("name").annotate(Count("pk"))
        self.fields["vault_labels"] = _checkboxes(
            "Vaults with these labels", [(x, f"{x} ({n})") for x, n in counts]
        )
        self.fields["vault_ids"] = _checkboxes(
            "Vaults", [(str(x), y) for x, y in with_key.values_list("pk", "name")]
        )
        if "group_type" in parameters:
            types = [(each, label_for(each)) for each in GroupType.values]
            self.fields["group_type"] = forms.ChoiceField(label="Group", choices=types)
        if "replacements" in parameters:
            self._add_holder_fields(ctx, Node.objects.filter(holders__group__vault__in=with_key).distinct())
        if "policy" in parameters:
            self.fields |= _build_policy_fields()
            self.fields["requester_votes"] = forms.NullBooleanField(
                label=RequesterVotesField().label,
                widget=forms.Select(choices=[*_UNCHANGED, ("true", "Yes"), ("false", "No")]),
            )
        self.fields["description"] = note

    def _add_holder_fields(self, ctx: MemberContext, holding: QuerySet[Node]) -> None:
        offered, none = offer_nodes(ctx).choices, [("", "None")]
        old = NodeOffer(ctx, list(holding.select_related("owner").order_by("name")), []).choices
        self.fields["old_node"] = forms.ChoiceField(
            label="Node to replace", choices=none + old, required=False
        )
        self.fields["new_node"] = forms.ChoiceField(
            label="Replacement node", choices=none + offered, required=False
        )
        if self._type == BulkType.RESHARE:
            advice = "Select none to keep each group's holders, apart from the replacement."
            self.fields["tss_node_ids"] = _checkboxes("New holders", offered, help_text=advice)
            self.fields["threshold"] = forms.IntegerField(label="New threshold", min_value=2, required=False)

    def clean(self) -> None:
        if bool(self.cleaned_data.get("old_node")) != bool(self.cleaned_data.get("new_node")):
            self.add_error(None, "Choose both the node to replace and its replacement, or neither.")

    def read_parameters(self) -> dict[str, Any]:
        values = self.cleaned_data
        if values.get("old_node"):
            values["replacements"] = [
                {"tss_node_id": values["old_node"], "new_tss_node_id": values["new_node"]}
            ]
        if self._type == BulkType.POLICY_CHANGE:
            values["policy"] = _read_policy(values)
        return {name: values[name] for name in planning.PARAMETERS[self._type] if values.get(name)}


@form_view
def new_vaults(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Create many vaults from a template of groups."""
    ctx = require_member(request, organisation_id, KEY_CHANGE_SCOPE)
    return _submit(ctx, NewVaultsForm(ctx), BulkType.CREATE_VAULTS)


@form_view
def change_vaults(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Request the change that the query's `type` names in many vaults."""
    ctx = require_member(request, organisation_id, KEY_CHANGE_SCOPE, filters_vaults=True)
    type = request.GET.get("type", BulkType.REFRESH)
    if type not in _LEADS or type == BulkType.CREATE_VAULTS:
        raise Http404("type")
    return _submit(ctx, ChangeForm(ctx, type), type)


def _submit(ctx: MemberContext, form: NewVaultsForm | ChangeForm, type: str) -> HttpResponse:
    require_review(ctx.request, form, form.terms)
    # Labels give access to the vaults.
    if form.is_valid() and (not form.cleaned_data.get("labels") or check_recent_login(ctx.request, form)):
        with as_form_errors(form):
            change = planning.start_change(
                actor=ctx.actor,
                organisation=ctx.organisation,
                type=type,
                parameters=form.read_parameters(),
                description=form.cleaned_data["description"],
            )
            return HttpResponseRedirect(reverse("desk:bulk_change", args=[change.pk]))
    back = reverse("desk:bulk_changes", args=[ctx.organisation.pk])
    return ctx.render_form(
        form, title=BulkType(type).label, lead=_LEADS[type], button="Create the requests", back=back
    )
