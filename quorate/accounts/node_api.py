"""The endpoint that tells a node which passkeys its owner's account has."""

from quorate.accounts.models import Passkey
from tss.nodes.handlers import NodeRequest, authenticate_empty
from tss.nodes.http_views import make_threaded_view
from wire.codec.canonical_json import Json
from wire.holders.passkey_credential import PasskeyCredential


def handle_passkeys(request: NodeRequest) -> dict[str, Json]:
    """Return the fingerprints of the owner's passkeys. Raises ServiceError like `authenticate_empty`."""
    rows = Passkey.objects.filter(user__memberships__nodes=authenticate_empty(request))
    return {"fingerprints": [PasskeyCredential.from_json(row.credential).fingerprint().hex() for row in rows]}


passkeys = make_threaded_view(handle_passkeys)
