"""HTTP requests to the identity provider, and the errors that say why one failed."""

from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import httpx2

from foundation.runtime.outgoing_http import create_client
from quorate.accounts.errors import AccountError

_TIMEOUT_S = 5
_MAX_QUOTED_CHARACTERS = 300
# These error codes of RFC 6749, section 4.1.2.1, say nothing about the user.
_TEMPORARY_ERRORS = ("server_error", "temporarily_unavailable")


class ProviderUnavailable(AccountError):
    """The provider gave no usable response, because it is unreachable, broken or configured wrongly."""

    def __init__(self, message: str) -> None:
        super().__init__(503, message)


class ProviderRefusal(AccountError):
    """The provider refused a request, or a token is not acceptable."""

    def __init__(self, message: str) -> None:
        super().__init__(403, message)


def fetch_json(
    name: str,
    url: str,
    *,
    form: dict[str, str] | None = None,
    authorization: str = "",
    secrets: tuple[str, ...] = (),
) -> dict[str, Any]:
    """Return the JSON object at `url`. With `form`, send a POST.

    `name` is what error messages call the endpoint, and `secrets` are removed from them. Raises
    ProviderRefusal for an OAuth error response to a POST, and ProviderUnavailable for all other failures.
    """
    subject = f"The identity provider's {name} at {urlsplit(url).netloc.rpartition('@')[2]}"
    headers = {"Accept": "application/json"} | ({"Authorization": authorization} if authorization else {})
    try:
        with create_client(_TIMEOUT_S) as client:
            response = client.request(
                "GET" if form is None else "POST",
                url,
                data=form,
                headers=headers,
                # Credentials go only to the URL that the discovery document names.
                follow_redirects=form is None and not authorization,
            )
    except OSError:
        raise ProviderUnavailable(
            "The coordinator cannot read its CA certificates. Its operator must check REQUESTS_CA_BUNDLE."
        ) from None
    except (httpx2.HTTPError, httpx2.InvalidURL, ValueError) as failure:
        if "[SSL" in str(failure):
            raise ProviderUnavailable(
                f"{subject} has a TLS certificate that the coordinator does not accept. If it is from a "
                "private certificate authority, the coordinator's operator must add it to SSL_CERT_FILE."
            ) from None
        raise ProviderUnavailable(f"{subject} is not responding. Try again, or log in another way.") from None
    try:
        body = response.json()
    except ValueError:
        body = None
    status, error = response.status_code, body.get("error") if isinstance(body, dict) else None
    if form is not None and error and status < 500 and status != HTTPStatus.TOO_MANY_REQUESTS:
        raise oauth_error(error, body.get("error_description"), secrets)
    if status != HTTPStatus.OK:
        raise ProviderUnavailable(
            f"{subject} responded with HTTP {status}. Try again, or tell the coordinator's operator."
        )
    if not isinstance(body, dict):
        raise ProviderUnavailable(f"{subject} did not return a JSON object. Tell the coordinator's operator.")
    return body


def oauth_error(code: object, description: object, secrets: tuple[str, ...] = ()) -> AccountError:
    """Return the exception for an OAuth error response, with the provider's own explanation."""
    text = f"{code}: {description}" if description else str(code)
    for secret in filter(None, secrets):
        text = text.replace(secret, "[hidden]")
    if code in _TEMPORARY_ERRORS:
        return ProviderUnavailable(f"The identity provider has a problem ({quoted(text)}). Try again later.")
    if code in ("invalid_client", "unauthorized_client"):
        advice = "The coordinator's operator must check OIDC_CLIENT_ID, OIDC_CLIENT_SECRET and their client."
    elif code == "invalid_scope":
        advice = "The coordinator's operator must allow the scope there, or change OIDC_OFFLINE_ACCESS."
    else:
        advice = "Try again, or ask the identity provider's administrator."
    return ProviderRefusal(f"The identity provider refused the request ({quoted(text)}). {advice}")


def quoted(value: object) -> str:
    """Return a value from outside in quotation marks, shortened and on one line, for a message or a log."""
    text = "".join(each if each.isprintable() else " " for each in str(value)[:_MAX_QUOTED_CHARACTERS])
    return f"“{text}”"
