"""The state of a member's invitation, in the words that the console shows."""

from dataclasses import dataclass

from django.utils import timezone

from quorate.accounts.models import Delivery, Invitation
from vaults.models import Member


@dataclass(frozen=True)
class InvitationStatus:
    """The state of an invitation: a short `label`, a sentence about it, and its `tone`, "warn" or "bad"."""

    label: str
    meaning: str
    tone: str = "warn"


def describe_invitation(member: Member) -> InvitationStatus | None:
    """Return the state of the member's invitation, or None if the member has logged in.

    Load `user__memberships` and `invitation__code` with the member.
    """
    if member.user.last_login is not None:
        return None
    invitation: Invitation | None = getattr(member, "invitation", None)
    if invitation is None:
        return InvitationStatus("Never logged in", "This member has no invitation.")
    now, email = timezone.now(), invitation.email
    if invitation.code.expires_at <= now and invitation.code.used_at is None:
        return InvitationStatus("Invitation expired", "The link was not used in time.", "bad")
    if not invitation.is_usable:
        return InvitationStatus("Invitation revoked", "The link no longer works.", "bad")
    is_leased = invitation.leased_until is not None and invitation.leased_until > now
    match invitation.delivery:
        case Delivery.LINK:
            return InvitationStatus("Invited by link", "The link has not been used yet.")
        case Delivery.SENT:
            return InvitationStatus("Invitation sent", f"The e-mail was sent to {email}.")
        case Delivery.FAILED:
            meaning = f"The e-mail to {email} could not be sent. Check the address, and send it again."
            return InvitationStatus("E-mail failed", meaning, "bad")
        case Delivery.SENDING if not is_leased:
            meaning = f"The delivery to {email} was interrupted. If no e-mail arrived, send it again."
            return InvitationStatus("E-mail unconfirmed", meaning, "bad")
        case Delivery.QUEUED if invitation.attempts and not is_leased:
            meaning = f"The mail server has not accepted the e-mail to {email} yet. Quorate keeps trying."
            return InvitationStatus("E-mail delayed", meaning, "bad")
    return InvitationStatus("Sending invitation", f"The e-mail to {email} is about to be sent.")
