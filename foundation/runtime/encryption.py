"""Encryption of secrets at rest, with keys derived from `SECRET_KEY`."""

from django.conf import settings
from django.utils.encoding import force_bytes
from nacl.secret import SecretBox

from mpc.encoding import tagged_hash


def secret_box(tag: str, *context: bytes) -> SecretBox:
    """Return the cipher for one kind of secret. Each `tag` and `context` derives a separate key."""
    return SecretBox(tagged_hash(tag, force_bytes(settings.SECRET_KEY), *context))
