"""Descriptions of e-mail delivery errors that are safe to log."""

import smtplib


def describe_error(error: OSError) -> str:
    """Describe why an e-mail could not be sent, without personal data.

    A mail server's reply may name people, so only its status code is included. An operating system error is
    included in full.
    """
    if isinstance(error, smtplib.SMTPResponseException):
        return f"{type(error).__name__} {error.smtp_code}"
    return type(error).__name__ if isinstance(error, smtplib.SMTPException) else str(error)
