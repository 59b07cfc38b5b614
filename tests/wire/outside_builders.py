"""Builders for listed approvers, their votes, and policies whose tiers need outside approvals (R42)."""

from hashlib import sha256
from typing import Any
from uuid import UUID

from tests.wire.builders import NOW
from tests.wire.passkey_builders import authenticator
from wire.policy.approvers import Approver
from wire.policy.vault_policy import SpendingTier
from wire.votes.passkey_approval import PasskeyApproval


def approver(name: str, *passkeys: str) -> Approver:
    """Return an approver with the passkeys of these people, by default their own."""
    credentials = tuple(authenticator(each).credential() for each in passkeys or (name,))
    return Approver(str(UUID(bytes=sha256(name.encode()).digest()[:16])), name, credentials)


def approver_vote(name: str, digest: bytes, **changes: Any) -> PasskeyApproval:
    fields: dict[str, Any] = {"digest": digest, "node_id": approver(name).id, "time": NOW + 1} | changes
    return authenticator(name).vote(**fields)


def tier(ether: int | str, outside: int = 0, approvals: int = 2) -> SpendingTier:
    fields = {"above": {"ETH": str(ether)}, "approvals": approvals}
    return SpendingTier.from_json(fields | ({"outside_approvals": outside} if outside else {}), "tier")
