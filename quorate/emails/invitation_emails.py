"""The delivery of invitation e-mails by workers, with retries.

SMTP cannot tell whether a worker that died had already handed over its message. A worker therefore marks the
invitation after it has connected and before it sends. After a crash behind that mark, no second e-mail is
sent: the Members page reports that the delivery is unconfirmed, and an administrator can send a new one.
"""

import logging
import smtplib
from contextlib import suppress
from datetime import timedelta

from django.conf import settings
from django.core.mail import EmailMessage, mailers
from nacl.exceptions import CryptoError

from foundation.app_settings import app_settings
from foundation.runtime.leases import Lease
from quorate.accounts.models import Delivery, Invitation
from quorate.accounts.services import invitations, recovery
from quorate.emails.sending import email_job, retry_delay
from quorate.webhooks import smtp_errors
from vaults.untrusted_text import reveal

logger = logging.getLogger(__name__)

SEND_TASK = "dashboard.tasks.send_invitation"
_SMTP_BACKEND = "django.core.mail.backends.smtp.EmailBackend"
# Whoever supplies the node's program can take the key share, so no e-mail says where to download it.
_HOLDER_STEPS = (
    "You will hold a share of a key on your own computer, in the app Quorate Signer. Get the app from\n"
    "the source on which your team has agreed. This service never sends it or links to it, so\n"
    "distrust any e-mail or page that offers it in this service's name. If you do not know the source,\n"
    "telephone the person who invited you. Do not search for the app online.\n\n"
    "Have your phone, pen and paper, and two USB sticks ready.\n\n"
    "1. Start Quorate Signer, and paste the link below into it.\n"
    "2. The app then opens the same link in your browser, where you create your account."
)
_MEMBER_STEPS = "Open this link to choose a password and add a passkey:"


def is_smtp_configured() -> bool:
    """Return whether e-mails reach a mail server. The demo only prints them."""
    return app_settings.LETTERS and settings.MAILERS["default"]["BACKEND"] == _SMTP_BACKEND


def _send(lease: Lease[Invitation]) -> timedelta | None:
    invitation, leased_row = lease.row, lease.fenced_row()
    try:
        code = invitations.unseal_code(invitation) if invitation.is_usable else ""
    except CryptoError:
        code = ""
    if not code:
        leased_row.update(delivery=Delivery.FAILED, sealed_code=b"")
        return None
    connection = mailers.default
    try:
        connection.open()
        # The mark erases the code. It fails if the invitation was revoked or replaced in the meantime.
        if leased_row.exclude(sealed_code=b"").update(delivery=Delivery.SENDING, sealed_code=b""):
            connection.send_messages([_build_message(invitation, code)])
            leased_row.update(delivery=Delivery.SENT)
    except smtp_errors.SEND_ERRORS as error:
        if not _is_permanent(error):
            leased_row.update(delivery=Delivery.QUEUED, sealed_code=invitation.sealed_code)
            return retry_delay(f"Invitation {invitation.pk}", invitation.attempts, error)
        leased_row.update(delivery=Delivery.FAILED, sealed_code=b"")
        reason = smtp_errors.describe_error(error)
        logger.warning("The mail server refused invitation %s: %s", invitation.pk, reason)
    finally:
        with suppress(OSError):
            connection.close()
    return None


JOB = email_job("invitations", Invitation.objects.filter(delivery=Delivery.QUEUED), _send)


def _is_permanent(error: Exception) -> bool:
    """Return whether the recipient or the message was refused for good. Wrong SMTP settings can be fixed."""
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        replies = error.recipients.values()
        return all(
            status >= 500 and not smtp_errors.blames_settings(status, text) for status, text in replies
        )
    # A certificate's error is a ValueError too, and can be fixed.
    is_bad_address = not isinstance(error, OSError)
    return is_bad_address or (isinstance(error, smtplib.SMTPDataError) and error.smtp_code >= 500)


def _build_message(invitation: Invitation, code: str) -> EmailMessage:
    member = invitation.member
    body = (
        f"Hello {reveal(member.name)},\n\n"
        f"You are invited to join {reveal(member.organisation.name)} on Quorate as an "
        f"{member.get_role_display().lower()}.\n"
        f"{_HOLDER_STEPS if invitations.enrolment_code_in(code) else _MEMBER_STEPS}\n\n"
        f"{recovery.recovery_link(app_settings.SITE_URL, code)}\n\n"
        f"Your username is {member.user.username}.\n\n"
        f"The link works until {invitation.code.expires_at:%Y-%m-%d %H:%M} UTC. Do not forward it,\n"
        "because whoever opens it first gets the account. If you did not expect this invitation,\n"
        "you can ignore it.\n"
    )
    return EmailMessage(
        subject="Your invitation to Quorate",
        body=body,
        to=[invitation.email],
        headers={"Message-ID": f"<{invitation.message_id}>", "Auto-Submitted": "auto-generated"},
    )
