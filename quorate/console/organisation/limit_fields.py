"""The form fields and the words for a right that is limited to vaults (`vaults.limits`)."""

from collections.abc import Iterable

from django import forms

from foundation.runtime.models import VaultLimited
from quorate.console.forms.base import MemberContext
from vaults import limits
from vaults.models import Member, Organisation, VaultLabel


def add_limit_fields(form: forms.Form, ctx: MemberContext, right: VaultLimited | None = None) -> None:
    """Add `vault_ids` and `vault_labels`, with the vaults and labels that the user may grant."""
    own, current = ctx.member, right.vault_labels if right else []
    vaults = ctx.organisation.vaults.filter(limits.in_vaults(limits.find_managed(own), "pk")).order_by("name")
    in_use = VaultLabel.objects.filter(vault__organisation=ctx.organisation).values_list("name", flat=True)
    names = {*current, *(own.vault_labels if own.is_limited else in_use)}
    labels = [(name, name) for name in sorted(names - {limits.NO_VAULT})]
    if isinstance(right, Member) or limits.NO_VAULT in current:
        labels.append((limits.NO_VAULT, "No label: limit this even if nothing else is selected"))
    default = "all vaults that you may use" if own.is_limited else "all vaults, including future ones"
    note = " A holder also sees the vaults in which they hold a share." if isinstance(right, Member) else ""
    form.fields["vault_ids"] = forms.MultipleChoiceField(
        label="Only these vaults",
        choices=[(str(key), name) for key, name in vaults.values_list("pk", "name")],
        initial=right.vault_ids if right else [],
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text=f"If you select no vault and no label, this applies to {default}.{note}",
    )
    form.fields["vault_labels"] = forms.MultipleChoiceField(
        label="And the vaults with these labels",
        choices=labels,
        initial=current,
        required=False,
        widget=forms.CheckboxSelectMultiple if labels else forms.MultipleHiddenInput,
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
