"""The members behind the approvers of a vault policy (R42). An approver's id is the member's id."""

from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from django.db.models import QuerySet

from vaults.errors import invalid
from vaults.models import Member
from vaults.scopes import VOTING_ROLES
from vaults.selectors import parse_id
from wire.holders.passkey_credential import MAX_CREDENTIALS
from wire.policy.approvers import MAX_APPROVERS, Approver
from wire.policy.vault_policy import VaultPolicy
from wire.typed_input import normalize_name
from wire.user_input import UserInputError


def select_voting_members() -> QuerySet[Member]:
    """Select the members of all organisations whose account and role let them vote."""
    return Member.objects.filter(role__in=VOTING_ROLES, user__is_active=True)


class VotingPasskeys:
    """The passkeys of the members of some organisations who may vote, in at most one query."""

    def __init__(self, *organisation_ids: UUID) -> None:
        members = select_voting_members().filter(organisation__in=organisation_ids)
        self._rows = members.values_list("pk", "user__passkeys__credential_id")

    def list_able(self, approvers: Iterable[Approver]) -> set[UUID]:
        """Return the ids of the approvers who may vote, and who still have one of their listed passkeys."""
        listed = {(UUID(each.id), key.id.hex()) for each in approvers for key in each.credentials}
        return {member_id for member_id, _ in listed and listed.intersection(self._rows)}


def complete_approvers(entries: Any, policy: VaultPolicy, path: str) -> Any:
    """Return a client's list of approvers with each member's name and passkeys. Raises ServiceError 2006.

    An entry that the policy already has stays as it is. Anything of another shape is left for the policy's
    strict parser to refuse.
    """
    if not isinstance(entries, list) or len(entries) > MAX_APPROVERS:
        return entries
    current = [each.to_json() for each in policy.approvers]
    return [
        _complete(entry, policy.vault_id, f"{path}[{position}]")
        if isinstance(entry, Mapping) and entry not in current
        else entry
        for position, entry in enumerate(entries)
    ]


def _complete(entry: Mapping[str, Any], vault_id: str, path: str) -> dict[str, Any]:
    named = filter(None, [parse_id(str(entry.get("id")))])
    members = select_voting_members().filter(organisation__vaults=UUID(vault_id), pk__in=[*named])
    if (member := members.first()) is None:
        raise invalid(f"{path}.id", "must be the id of an active member whose role may approve")
    passkeys = members.exclude(user__passkeys=None).order_by("-user__passkeys__created_at")
    owned = list(passkeys.values_list("user__passkeys__credential", flat=True))
    if not owned:
        raise invalid(f"{path}.id", f"is the member {member.name}, who must first create a passkey")
    credentials = entry.get("credentials") or owned[:MAX_CREDENTIALS]
    if not isinstance(credentials, list) or any(each not in owned for each in credentials):
        raise invalid(f"{path}.credentials", f"must be passkeys of the member {member.name}")
    name = entry.get("name") or member.name
    try:
        name = normalize_name(name) if isinstance(name, str) else name
    except UserInputError as error:
        raise invalid(f"{path}.name", str(error)) from None
    return {**entry, "id": str(member.pk), "name": name, "credentials": credentials}
