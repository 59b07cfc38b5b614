"""Cobo's signature check, as a receiver of events makes it."""

from django.test import Client
from nacl.exceptions import BadSignatureError

from tests.vaults.client import ApiReply, verify


def published_key(organisation, field="public_key"):
    return Client().get("/.well-known/quorate-response-key", {"organisation": organisation.pk}).json()[field]


def is_signed_by(public_key, message):
    """Return whether the key has signed a response or a delivery."""
    headers = {name.lower(): value for name, value in message.headers.items()}
    try:
        verify(ApiReply(200, headers, message.body), public_key)
    except BadSignatureError:
        return False
    return True
