"""Audit log entries for account events and refused logins."""

from typing import Any

from django.contrib.auth.models import User

from foundation.audit import services as audit
from vaults.actors import Actor
from wire.user_input import normalize


def record_account_event(user: User, act: str, **detail: Any) -> None:
    """Record something that the user has done with their own account."""
    Actor(f"user:{user.pk}").record_user_event(act, user, detail)


def record_denied_login(subject: str, reason: str) -> None:
    """Append a refused login to the audit log.

    `subject` identifies what was tried, such as a username, and must never contain a secret.
    """
    # Both texts may come from outside, and the audit log accepts only normalised text.
    subject, reason = normalize("NFC", subject), normalize("NFC", reason)
    audit.record(actor="anonymous", act="login.denied", subject=subject, detail={"reason": reason})
