"""The scopes of API keys, with Cobo's names where it has any, and the scopes that each role allows."""

from vaults.models import ApiKey, Role

# A sweep moves money only within its vault.
SWEEP_SCOPE = "sweep.create"
PAY_SCOPE, CANCEL_SCOPE, KEY_CHANGE_SCOPE = "payment.create", "request.cancel", "key_request.create"
COMMENT_SCOPE = "request.comment"
# No key gets these two by default. Only an administrator's key or a service account can use the first.
MANAGE_SCOPE, AUDIT_SCOPE = "organisation.manage", "audit.read"
# Each of these scopes is a part of the scopes that it maps to.
_INCLUDED_IN = {
    PAY_SCOPE: ("mpc_key_group.create",),
    KEY_CHANGE_SCOPE: ("mpc_key_group.create",),
    SWEEP_SCOPE: ("mpc_key_group.create", PAY_SCOPE),
    COMMENT_SCOPE: ("mpc_key_group.create", PAY_SCOPE, KEY_CHANGE_SCOPE),
    CANCEL_SCOPE: ("mpc_key_group.delete",),
}
# A key gets these scopes by default.
ALL_SCOPES = (
    "mpc_project.create",
    "mpc_project.read",
    "mpc_project.update",
    "mpc_vault.create",
    "mpc_vault.read",
    "mpc_vault.update",
    "mpc_key_group.create",
    "mpc_key_group.read",
    "mpc_key_group.update",
    "mpc_key_group.delete",
    "wallet.create",
    "wallet.read",
    "wallet.create_address",
    "transaction.read",
    "transaction.estimate_fee",
    "transaction.withdraw",
    "transaction.contract_call",
    "transaction.message_sign",
    "transaction.manage",
    "webhook.edit",
    "webhook.read",
    "webhook.resend",
    "api_key.read",
    "callback.read",
    "callback.resend",
    SWEEP_SCOPE,
)
_OPERATOR_SCOPES = (*ALL_SCOPES, PAY_SCOPE, CANCEL_SCOPE, KEY_CHANGE_SCOPE, COMMENT_SCOPE, AUDIT_SCOPE)
KNOWN_SCOPES = (*_OPERATOR_SCOPES, MANAGE_SCOPE)
READ_SCOPES = tuple(scope for scope in ALL_SCOPES if scope.endswith(".read"))
# A key with these scopes can request signatures only through the endpoints that ask the callback.
WALLET_SCOPES = tuple(
    scope for scope in ALL_SCOPES if scope.startswith(("wallet.", "transaction.")) or scope in READ_SCOPES
)

# Members with these roles may vote with a passkey for the holders that they own.
VOTING_ROLES = (Role.ADMIN, Role.OPERATOR, Role.APPROVER)

_SCOPES_BY_ROLE: dict[str, tuple[str, ...]] = {
    Role.ADMIN: KNOWN_SCOPES,
    Role.OPERATOR: _OPERATOR_SCOPES,
    # Approvers vote with their nodes and passkeys, not through the API.
    Role.APPROVER: (*READ_SCOPES, AUDIT_SCOPE, COMMENT_SCOPE),
    Role.AUDITOR: (*READ_SCOPES, AUDIT_SCOPE),
}


def list_including(scope: str) -> tuple[str, ...]:
    """Return the wider scopes that include this one."""
    return _INCLUDED_IN.get(scope, ())


def describe_scope(scope: str) -> str:
    """Return the scope's name for a message, with the scopes that include it."""
    return " or ".join((scope, *list_including(scope)))


def has_scope(api_key: ApiKey, scope: str) -> bool:
    """Return whether the API key has `scope` and its member's current role allows it.

    The key of a service account has no member, so only its own scopes count.
    """
    if not any(each in api_key.scopes for each in (scope, *list_including(scope))):
        return False
    return api_key.member is None or role_allows(api_key.member.role, scope)


def role_allows(role: str, scope: str) -> bool:
    """Return whether a member with `role` may use `scope`, through an API key or in the console."""
    return scope in _SCOPES_BY_ROLE[role]
