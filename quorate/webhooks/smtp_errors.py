"""Descriptions of e-mail delivery errors that are safe to log."""

import smtplib

# The errors of smtplib are OSErrors. Django raises ValueError for an address that SMTP cannot carry.
SEND_ERRORS = OSError, ValueError


def describe_error(error: Exception) -> str:
    """Describe why an e-mail could not be sent, without personal data.

    A mail server's reply may name people, so only its status code is included. An operating system error is
    included in full.
    """
    if isinstance(error, smtplib.SMTPResponseException):
        return f"{type(error).__name__} {error.smtp_code}"
    is_from_system = isinstance(error, OSError) and not isinstance(error, smtplib.SMTPException)
    return str(error) if is_from_system else type(error).__name__
