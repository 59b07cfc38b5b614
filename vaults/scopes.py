"""The scopes of API keys, which use Cobo's names, and the scopes that each member role allows."""

from vaults.models import ApiKey, Role

# Cobo has no such scope. A sweep moves money only within its vault.
SWEEP_SCOPE = "sweep.create"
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
READ_SCOPES = tuple(scope for scope in ALL_SCOPES if scope.endswith(".read"))
# A key with these scopes can request signatures only through the endpoints that ask the callback.
WALLET_SCOPES = tuple(
    scope for scope in ALL_SCOPES if scope.startswith(("wallet.", "transaction.")) or scope in READ_SCOPES
)

# Members with these roles may vote with a passkey for the holders that they own.
VOTING_ROLES = (Role.ADMIN, Role.OPERATOR, Role.APPROVER)

_SCOPES_BY_ROLE: dict[str, tuple[str, ...]] = {
    Role.ADMIN: ALL_SCOPES,
    Role.OPERATOR: ALL_SCOPES,
    # Approvers vote with their nodes and passkeys, not through the API.
    Role.APPROVER: READ_SCOPES,
    Role.AUDITOR: READ_SCOPES,
}


def has_scope(api_key: ApiKey, scope: str) -> bool:
    """Return whether the API key has `scope` and its member's current role allows it.

    The key of a service account has no member, so only its own scopes count.
    """
    is_implied = scope == SWEEP_SCOPE and "mpc_key_group.create" in api_key.scopes
    if scope not in api_key.scopes and not is_implied:
        return False
    return api_key.member is None or role_allows(api_key.member.role, scope)


def role_allows(role: str, scope: str) -> bool:
    """Return whether a member with `role` may use `scope`, through an API key or in the console."""
    return scope in _SCOPES_BY_ROLE[role]
