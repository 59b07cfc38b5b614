"""The role field and the access checks that the forms for members and for invitations share."""

from collections import Counter
from collections.abc import Iterable

from django import forms
from django.contrib.auth.models import User
from django.db.models import QuerySet
from django.http import HttpRequest

from quorate.accounts.services.recovery import require_exclusive
from quorate.console.forms.base import MemberContext, get_or_404, require_member
from vaults.models import Member, Role

_ROLES = {
    Role.ADMIN: "Administrator: has full access, and manages members and API keys",
    Role.OPERATOR: "Operator: requests payments and changes",
    Role.APPROVER: "Approver: approves or rejects requests with their own node",
    Role.AUDITOR: "Auditor: has read-only access",
}
ROLE_FIELD = forms.ChoiceField(
    label="Role", choices=list(_ROLES.items()), widget=forms.RadioSelect, initial=Role.APPROVER
)


def label_members(members: Iterable[Member]) -> dict[str, str]:
    """Return each member's label in a list, by id. Members with the same name also get their usernames."""
    rows = sorted(members, key=lambda member: member.name.casefold())
    names = Counter(member.name.casefold() for member in rows)
    return {
        str(x.pk): x.name
        + f" ({x.user.username})" * (names[x.name.casefold()] > 1)
        + ", disabled" * (not x.user.is_active)
        for x in rows
    }


def name_choices(field: forms.ModelChoiceField[Member], members: QuerySet[Member]) -> None:
    """Make the field offer the members, with the labels of `label_members`."""
    field.queryset, labels = members.order_by("name"), label_members(members.select_related("user"))
    field.label_from_instance = lambda obj: labels.get(str(obj.pk), obj.name)  # type: ignore[method-assign]


def require_exclusive_user(ctx: MemberContext, user: User) -> User:
    return require_exclusive(user, ctx.organisation.pk, allow_superuser=ctx.viewer.is_superuser)


def load_member(request: HttpRequest, member_id: str) -> tuple[MemberContext, Member]:
    """Return the context and the member, after checking that the user administers their organisation."""
    member = get_or_404(Member.objects.select_related("user", "invitation__code"), member_id)
    return require_member(request, member.organisation_id), member
