"""Descriptions of failed connections that are safe to show. An exception's text could reveal a URL."""

import socket
import ssl


def describe_connection_error(error: BaseException | None) -> str:
    """Return the cause of an error that is or wraps one of the operating system, or else ""."""
    match error:
        case None:
            return ""
        case ssl.SSLCertVerificationError():
            # After a comma, the message names the host, which may contain a customer's key.
            cause = error.verify_message.partition(",")[0]
            return f"the TLS certificate could not be verified: {cause}"[:200]
        case ssl.SSLError():
            return "the TLS connection failed"
        case TimeoutError():
            return "the request timed out before a complete response arrived"
        case socket.gaierror():
            return "the host name could not be resolved"
        case ConnectionRefusedError():
            return "the connection was refused"
        case OSError():
            return "the connection failed or was interrupted"
    return describe_connection_error(error.__cause__ or error.__context__)
