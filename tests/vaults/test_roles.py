"""The table of roles and their scopes. test_scopes.py tests how the API enforces it."""

import pytest

from vaults.models import ApiKey, Member, Role
from vaults.scopes import ALL_SCOPES, READ_SCOPES, has_scope


@pytest.mark.parametrize(
    ("role", "scopes"),
    [
        (None, ALL_SCOPES),
        (Role.ADMIN, ALL_SCOPES),
        (Role.OPERATOR, ALL_SCOPES),
        (Role.APPROVER, READ_SCOPES),
        (Role.AUDITOR, READ_SCOPES),
    ],
)
def test_a_key_has_only_the_scopes_that_it_lists_and_its_members_role_allows(
    role: str, scopes: tuple[str, ...]
) -> None:
    member = Member(role=role) if role else None
    everything = ApiKey(scopes=list(ALL_SCOPES), member=member)
    assert tuple(scope for scope in ALL_SCOPES if has_scope(everything, scope)) == scopes
    reads = ApiKey(scopes=["mpc_vault.read"], member=member)
    assert [scope for scope in ALL_SCOPES if has_scope(reads, scope)] == ["mpc_vault.read"]
