"""The keys that sign responses, events and callbacks in Cobo's format (docs/reference/rest-api.md).

That format names neither the organisation nor the kind of message, and the API returns events and
transactions just as webhooks and callbacks send them. Only the key can show whose message it is:

* Each organisation has its own key, which is derived from the coordinator's response key and its id.
* One organisation at most has the coordinator's key itself. The row says so, and no other inherits it.
* An API client of another organisation may still verify with the coordinator's key. A body that could pass
  for an event or a callback is signed with its organisation's key even then.

Until the upgrade to 0.9.0 is finished, every organisation's events have the coordinator's key.
"""

import json
from functools import lru_cache
from uuid import UUID

from nacl.signing import SigningKey

from foundation.app_settings import app_settings
from mpc.encoding import tagged_hash
from vaults import upgrades
from vaults.models import ApiKey, Organisation, ReadToken

_TAG = "quorate/organisation-key/v1"
# A receiver acts on an event's id, type and data, or on the ids of a callback's transaction.
_EVENT_FIELDS = ({"event_id"}, {"type", "data"}, {"transaction_id"}, {"request_id"})


def list_seeds() -> list[bytes]:
    """Return the seed of the coordinator's current key, and that of its next key during a rotation."""
    seeds = (app_settings.RESPONSE_SIGNING_KEY, app_settings.NEXT_RESPONSE_SIGNING_KEY)
    return [seed for seed in seeds if seed]


def derive_key(organisation: Organisation | None, seed: bytes | None = None) -> SigningKey:
    """Return an organisation's key, or the coordinator's key for None. `seed` defaults to the current one."""
    own_id = None if organisation is None or organisation.has_coordinator_key else organisation.pk
    return _derive(seed or app_settings.RESPONSE_SIGNING_KEY, own_id)


def format_public_key(key: SigningKey) -> str:
    return bytes(key.verify_key).hex()


def find_event_key(organisation: Organisation) -> SigningKey:
    """Return the key that signs the organisation's webhook events and callbacks now."""
    is_in_force = organisation.has_coordinator_key or upgrades.is_finished("0.9.0")
    return derive_key(organisation if is_in_force else None)


def find_client_key(caller: ApiKey | ReadToken | None) -> SigningKey:
    """Return the key with which an API client verifies responses. This makes no query."""
    if not isinstance(caller, ApiKey):
        return derive_key(None)
    organisation = caller.organisation if caller.uses_organisation_key else None
    return derive_key(organisation, app_settings.NEXT_RESPONSE_SIGNING_KEY if uses_next_key(caller) else None)


def uses_next_key(api_key: ApiKey) -> bool:
    """Return whether the client has moved to the next key of a rotation that is in progress."""
    seed = app_settings.NEXT_RESPONSE_SIGNING_KEY
    organisation = api_key.organisation if api_key.uses_organisation_key else None
    return bool(seed) and api_key.response_key == format_public_key(derive_key(organisation, seed))


def could_impersonate(caller: ApiKey | ReadToken, body: bytes) -> bool:
    """Return whether `body`, signed with the client's key, could pass for another organisation's message."""
    has_own_key = isinstance(caller, ApiKey) and caller.uses_organisation_key
    return not (has_own_key or _get_organisation(caller).has_coordinator_key) and _resembles_event(body)


def find_response_key(caller: ApiKey | ReadToken, body: bytes) -> SigningKey:
    """Return the key that signs `body` for a client. This makes a query only if `could_impersonate`."""
    if could_impersonate(caller, body) and upgrades.is_finished("0.9.0"):
        return derive_key(_get_organisation(caller))
    return find_client_key(caller)


def _get_organisation(caller: ApiKey | ReadToken) -> Organisation:
    return caller.organisation if isinstance(caller, ApiKey) else caller.member.organisation


def _resembles_event(body: bytes) -> bool:
    # Whoever replays a body can cut it at any "|", and send the rest as the timestamp. A body that merely
    # begins like a JSON object therefore counts too.
    if not body.removeprefix(b"\xef\xbb\xbf").lstrip().startswith(b"{"):
        return False
    try:
        names = json.loads(body).keys()
    except ValueError:
        return True
    return any(names >= fields for fields in _EVENT_FIELDS)


@lru_cache(maxsize=1024)
def _derive(seed: bytes, organisation_id: UUID | None) -> SigningKey:
    return SigningKey(seed if organisation_id is None else tagged_hash(_TAG, seed, organisation_id.bytes))
