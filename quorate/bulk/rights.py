"""The rights that a bulk change needs. They are those of the single calls that it stands for."""

from django.utils import timezone

from quorate.dashboard.models import BulkChange, BulkType
from vaults import limits
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import ApiKey, Member
from vaults.scopes import KEY_CHANGE_SCOPE, MANAGE_SCOPE, describe_scope, has_scope, role_allows

# Each of these parameters needs a further scope.
_SCOPES = {"names": "mpc_vault.create", "labels": MANAGE_SCOPE, "replacements": "mpc_key_group.update"}


def check_may_request(actor: Actor, change: BulkChange) -> None:
    """Raise ServiceError 2025 unless the actor may create the change's requests, in the actor's vaults."""
    scopes = [KEY_CHANGE_SCOPE, *(scope for name, scope in _SCOPES.items() if change.parameters.get(name))]
    if change.type == BulkType.CREATE_VAULTS and change.parameters.get("policy"):
        scopes.append("mpc_vault.update")
    if change.type == BulkType.OFFBOARDING:
        scopes.append(MANAGE_SCOPE)
    check_scopes(actor, *scopes)
    if change.type in (BulkType.CREATE_VAULTS, BulkType.OFFBOARDING):
        limits.check_unlimited(actor)


def check_scopes(actor: Actor, *scopes: str) -> None:
    """Raise ServiceError 2025 unless the actor's API key and account are in force, and have the scopes."""
    key, member = actor.api_key, actor.member
    if key and (key.revoked_at or (key.expires_at and key.expires_at <= timezone.now())):
        raise ServiceError(ErrorCode.FORBIDDEN, "The requester's API key is revoked or has expired.")
    if member and not member.user.is_active:
        raise ServiceError(ErrorCode.FORBIDDEN, "The requester's account is disabled.")
    for scope in scopes:
        if member and not role_allows(member.role, scope):
            raise ServiceError(ErrorCode.FORBIDDEN, "The requester's role does not allow this change.")
        if key and not has_scope(key, scope):
            raise ServiceError(ErrorCode.FORBIDDEN, f"The API key lacks the scope {describe_scope(scope)}.")


def load_actor(change: BulkChange) -> Actor:
    """Return the actor for whom the worker acts, with their current rights."""
    if change.api_key_id:
        keys = ApiKey.objects.select_related("organisation", "member__user")
        return Actor.of_api_key(keys.get(pk=change.api_key_id))
    members = Member.objects.select_related("organisation", "user")
    return Actor.of_member(members.get(pk=str(change.member_id)))
