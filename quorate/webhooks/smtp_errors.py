"""Descriptions of e-mail delivery errors that are safe to log."""

import re
import smtplib

# The errors of smtplib are OSErrors. Django raises ValueError for an address that SMTP cannot carry.
SEND_ERRORS = OSError, ValueError
_LOGIN_STATUSES = (530, 534, 535, 538)  # RFC 4954
# Postfix and Exim refuse a client without a login in these words, with the statuses of a wrong address.
_NO_RELAY = re.compile(r"relay(?:ing)? (?:access denied|denied|not permitted)", re.IGNORECASE)


def blames_settings(status: int, reply: bytes | str) -> bool:
    """Return whether a refusal is about the login or the right to relay, and not about the recipient."""
    text = reply.decode("ascii", "replace") if isinstance(reply, bytes) else reply
    return status in _LOGIN_STATUSES or bool(_NO_RELAY.search(text))


def _describe_reply(error: Exception, status: int, reply: bytes | str) -> str:
    cause = " (the server wants another login or TLS; check EMAIL_HOST_USER, its password and EMAIL_SECURITY)"
    return f"{type(error).__name__} {status}{cause * blames_settings(status, reply)}"


def describe_error(error: Exception) -> str:
    """Describe why an e-mail could not be sent, without personal data.

    A mail server's reply may name people, so only its status code is included. An operating system error is
    included in full.
    """
    if isinstance(error, smtplib.SMTPResponseException):
        return _describe_reply(error, error.smtp_code, error.smtp_error)
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        return ", ".join(sorted({_describe_reply(error, *reply) for reply in error.recipients.values()}))
    is_from_system = isinstance(error, OSError) and not isinstance(error, smtplib.SMTPException)
    return str(error) if is_from_system else type(error).__name__
