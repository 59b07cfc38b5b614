"""The form fields and the words for a right that is limited to vaults (`vaults.limits`)."""

from collections.abc import Iterable

from django import forms

from foundation.runtime.models import VaultLimited
from quorate.console.forms.base import MemberContext
from vaults import limits
from vaults.models import Member, Organisation, VaultLabel


class _AllVaultsField(forms.BooleanField):
    """A checkbox whose value is None unless it is ticked, like a field that an API call leaves out."""

    def clean(self, value: object) -> bool | None:
        return super().clean(value) or None


def add_limit_fields(form: forms.Form, ctx: MemberContext, right: VaultLimited | None = None) -> None:
    """Add the vaults and labels that the user may grant, and `all_vaults` if the user may lift a limit."""
    own, current = ctx.member, right.vault_labels if right else []
    vaults = ctx.organisation.vaults.filter(limits.in_vaults(limits.find_managed(own), "pk")).order_by("name")
    in_use = VaultLabel.objects.filter(vault__organisation=ctx.organisation).values_list("name", flat=True)
    names = {*current, *(own.vault_labels if own.is_limited else in_use)}
    labels = [(name, name) for name in sorted(names - {limits.NO_VAULT})]
    if isinstance(right, Member) or limits.NO_VAULT in current:
        labels.append((limits.NO_VAULT, "No label: limit this even if nothing else is selected"))
    default = "all vaults that you may use" if own.is_limited else "all vaults, including future ones"
    advice = f"If you select no vault and no label, this applies to {default}."
    if right and right.is_limited:
        advice = "Select at least one vault or label, unless you remove the limit."
    note = " A holder also sees the vaults in which they hold a share." if isinstance(right, Member) else ""
    form.fields["vault_ids"] = forms.MultipleChoiceField(
        label="Only these vaults",
        choices=[(str(key), name) for key, name in vaults.values_list("pk", "name")],
        initial=right.vault_ids if right else [],
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text=advice + note,
    )
    form.fields["vault_labels"] = forms.MultipleChoiceField(
        label="And the vaults with these labels",
        choices=labels,
        initial=current,
        required=False,
        widget=forms.CheckboxSelectMultiple if labels else forms.MultipleHiddenInput,
    )
    if right and not own.is_limited:
        # The field is always there, because `merge_edit` refuses a page whose fields have changed.
        form.fields["all_vaults"] = _AllVaultsField(
            label="All vaults",
            help_text="This removes the limit, also for future vaults. Clear the vaults and labels too.",
            required=False,
            widget=forms.CheckboxInput if right.is_limited else forms.HiddenInput,
        )


def name_limits[R: VaultLimited](organisation: Organisation, rights: Iterable[R]) -> list[tuple[R, str]]:
    """Return each right with the names of its vaults and labels, or with "all"."""
    names = {str(key): name for key, name in organisation.vaults.values_list("pk", "name")}

    def describe(right: VaultLimited) -> str:
        labels = (f"label {each}" for each in right.vault_labels if each != limits.NO_VAULT)
        return ", ".join((*sorted(names.get(each, each) for each in right.vault_ids), *labels)) or "none"

    def describe_with_owner(right: VaultLimited) -> str:
        owner = getattr(right, "member", None)
        if owner and owner.is_limited:
            return f"{describe(right)}, within the owner's" if right.is_limited else "those of the owner"
        return describe(right) if right.is_limited else "all"

    return [(each, describe_with_owner(each)) for each in rights]
