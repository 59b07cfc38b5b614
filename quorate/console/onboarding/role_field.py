"""The form field with a role for each holder in a typed list."""

from typing import Any

from django import forms

from vaults.models import Role
from wire.holders.manifest import MAX_PARTICIPANTS

_USUAL_HOLDERS = 3


class _RoleRows(forms.SelectMultiple):
    """One drop-down list for each holder. holder_roles.js adds, removes and labels them as the user types."""

    template_name = "console/forms/parts/role_rows.html"
    use_fieldset = True

    class Media:
        js = (forms.Script("console/holder_roles.js", type="module"),)

    def get_context(self, name: str, value: Any, attrs: dict[str, Any] | None) -> dict[str, Any]:
        roles = list(value or [""] * _USUAL_HOLDERS)[:MAX_PARTICIPANTS]
        return {"name": name, "roles": roles, "choices": self.choices, "limit": MAX_PARTICIPANTS}


class HolderRolesField(forms.MultipleChoiceField):
    """The roles in the order of the holders. An empty role leaves the choice to the default."""

    def __init__(self) -> None:
        super().__init__(
            label="Roles",
            help_text="An approver only approves. An operator also requests payments, and an administrator "
            "also manages members and API keys. Choose a second administrator in case you are away. "
            "Existing members keep their current roles.",
            choices=(
                ("", "Approver, or current role"),
                (Role.OPERATOR, "Operator"),
                (Role.ADMIN, "Administrator"),
            ),
            widget=_RoleRows,
            required=False,
        )
