"""The URL of a chat endpoint. Anybody who knows it can post, so it is stored encrypted and never shown."""

from base64 import b64decode, b64encode
from urllib.parse import urlsplit

from nacl.secret import SecretBox

from foundation.events.models import WebhookEndpoint
from foundation.runtime.encryption import secret_box
from quorate.webhooks.signing import MASK
from vaults.errors import invalid


def seal(endpoint: WebhookEndpoint, url: str) -> dict[str, str]:
    """Return the values of the endpoint's columns for a valid URL. Raises ServiceError 2006."""
    if MASK in url:
        raise invalid("url", f"must be the whole URL, without {MASK}")
    parts, sealed = urlsplit(url), b64encode(_box(endpoint).encrypt(url.encode())).decode()
    return {"url": f"{parts.scheme}://{parts.netloc}/{MASK}", "sealed_url": sealed}


def unseal(endpoint: WebhookEndpoint) -> str:
    """Return the URL to which any endpoint's events go. Raises CryptoError if `SECRET_KEY` has changed."""
    sealed = endpoint.sealed_url
    return _box(endpoint).decrypt(b64decode(sealed)).decode() if sealed else endpoint.url


def list_secrets(endpoint: WebhookEndpoint) -> list[str]:
    """Return the parts of a chat endpoint's URL that a response may repeat."""
    parts = urlsplit(unseal(endpoint) if endpoint.sealed_url else "")
    return [parts.path.rstrip("/"), parts.query]


def _box(endpoint: WebhookEndpoint) -> SecretBox:
    return secret_box("quorate/webhook-url/v1", endpoint.pk.bytes)
