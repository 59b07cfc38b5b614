"""Webhook signatures in two formats: Cobo's, and Standard Webhooks (v1 HMAC and v1a Ed25519).

An endpoint's secrets are derived from the coordinator's response signing key, the endpoint's id and a
generation number, so neither the database nor its backups contain them. Rotation raises the generation
(docs/api/webhooks.md).
"""

import base64
import hmac
import re
from dataclasses import dataclass
from datetime import datetime

from nacl.signing import SigningKey

from foundation.app_settings import app_settings
from foundation.events.models import WebhookEndpoint
from mpc.encoding import tagged_hash
from vaults.api.signatures import sign_response
from vaults.models import Organisation
from vaults.signing_keys import find_event_key

_TAG = "quorate/webhook-secret/v1"
_PREFIX = "whsec_"
MASK = "[secret]"
_SECRET_PATTERN = re.compile(r"wh(sec|sk)_[A-Za-z0-9+/=_-]+")


@dataclass(frozen=True)
class EndpointSecrets:
    """The signing keys of one generation of an endpoint."""

    hmac_key: bytes  # 32 bytes.
    signing_key: SigningKey

    @property
    def secret(self) -> str:
        """Return the shared secret that verifies v1 signatures. Whoever has it can also forge them."""
        return _PREFIX + base64.b64encode(self.hmac_key).decode()

    @property
    def public_key(self) -> str:
        """Return the public key with which the receiver verifies v1a. It cannot forge signatures."""
        return f"whpk_{base64.b64encode(bytes(self.signing_key.verify_key)).decode()}"

    def sign(self, message: bytes) -> str:
        """Return the v1 and v1a signatures of `message` in the format of the webhook-signature header."""
        v1 = base64.b64encode(hmac.digest(self.hmac_key, message, "sha256")).decode()
        v1a = base64.b64encode(self.signing_key.sign(message).signature).decode()
        return f"v1,{v1} v1a,{v1a}"


def derive_secrets(endpoint: WebhookEndpoint, generation: int, seed: bytes | None = None) -> EndpointSecrets:
    """Derive the secrets of one generation of an endpoint, by default from the current response key."""
    seed = seed or app_settings.RESPONSE_SIGNING_KEY
    root = tagged_hash(_TAG, seed, endpoint.pk.bytes, generation.to_bytes(8, "big"))
    return EndpointSecrets(
        hmac.digest(root, b"v1", "sha256"),
        SigningKey(hmac.digest(root, b"v1a", "sha256")),
    )


@dataclass(frozen=True)
class WebhookSigner:
    """A signer for the deliveries to one endpoint, with the secrets that were valid when it was created."""

    organisation_key: SigningKey
    secrets: tuple[EndpointSecrets, ...]

    def headers(self, *, event_id: str, body: bytes, now: datetime) -> dict[str, str]:
        """Return the signature headers for one attempt. The id is the event's, but the timestamp is `now`."""
        seconds = str(int(now.timestamp()))
        message = b".".join((event_id.encode(), seconds.encode(), body))
        return {
            **cobo_headers(self.organisation_key, body, now),
            "webhook-id": event_id,
            "webhook-timestamp": seconds,
            "webhook-signature": " ".join(generation.sign(message) for generation in self.secrets),
        }

    def mask_secrets(self, text: str) -> str:
        """Mask the endpoint's secrets in `text`, because a receiver's error page may echo them."""
        text = _SECRET_PATTERN.sub(MASK, text)
        for generation in self.secrets:
            text = text.replace(generation.secret.removeprefix(_PREFIX), MASK)
        return text


def cobo_headers(key: SigningKey, body: bytes, now: datetime) -> dict[str, str]:
    """Return the signature headers in Cobo's format, which webhooks and callbacks share."""
    timestamp = str(int(now.timestamp() * 1000))
    return {"BIZ-TIMESTAMP": timestamp, "BIZ-RESP-SIGNATURE": sign_response(key, body, timestamp)}


def valid_secrets(endpoint: WebhookEndpoint, now: datetime) -> tuple[EndpointSecrets, ...]:
    """Return the endpoint's current secrets, then the previous ones during their overlap period."""
    generations = [endpoint.secret_generation]
    if endpoint.previous_secret_until is not None and now < endpoint.previous_secret_until:
        generations.append(endpoint.previous_generation or endpoint.secret_generation - 1)
    return tuple(derive_secrets(endpoint, generation) for generation in generations)


def upcoming_secrets(endpoint: WebhookEndpoint) -> EndpointSecrets | None:
    """Return the secrets that become current when the coordinator switches to its next response signing key.

    Return None if no next key is configured.
    """
    if app_settings.NEXT_RESPONSE_SIGNING_KEY is None:
        return None
    return derive_secrets(endpoint, endpoint.secret_generation, app_settings.NEXT_RESPONSE_SIGNING_KEY)


def build_signer(endpoint: WebhookEndpoint, now: datetime) -> WebhookSigner:
    """Return a signer with every secret that the receiver may be using: current, previous and upcoming."""
    key = find_event_key(Organisation.objects.get(pk=endpoint.organisation_id))
    upcoming = upcoming_secrets(endpoint)
    return WebhookSigner(key, (*valid_secrets(endpoint, now), *((upcoming,) if upcoming else ())))
