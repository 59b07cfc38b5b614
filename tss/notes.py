"""The note that nodes keep with a transaction's Sign request, and hand back after a database restore.

It has the columns that the intent lacks, and is authenticated together with the intent's digest under
SECRET_KEY. A valid note therefore proves that this coordinator has committed exactly that request.
"""

import json

from django.core.signing import BadSignature, Signer

from tss.documents import parse_intent
from tss.errors import ItemRefused
from tss.models import TssRequest
from wire.intents.sign_batch import PSBT
from wire.node_api.node_api_limits import MAX_NOTE
from wire.signing.bitcoin_request import CONSOLIDATION

NO_DETAILS = "[]"


def seal_note(request: TssRequest) -> str:
    """Return the note of a request that has `note_details`."""
    columns = {"note_details": request.note_details, "external_id": request.external_id}
    signer = _build_signer(request.digest)
    note = signer.sign_object(columns | {"signed_request": request.signed_request}, compress=True)
    # Without the client's signed request, a later speed-up only lacks a verified requester.
    return note if len(note) <= MAX_NOTE else signer.sign_object(columns, compress=True)


def open_note(digest: str, note: str) -> dict[str, str]:
    """Return the columns in the note of the intent with this hex digest. Raises ItemRefused."""
    try:
        return dict(_build_signer(digest).unsign_object(note))
    except BadSignature:
        raise ItemRefused("bad_note", "the request has no note that this coordinator wrote for it") from None


def _build_signer(digest: str) -> Signer:
    return Signer(salt=f"quorate/request-note/1/{digest}")


def has_psbt(request: TssRequest) -> bool:
    batch = parse_intent(request.intent).sign
    return batch is not None and any(each.kind == PSBT for each in batch.payloads)


def is_consolidation(request: TssRequest) -> bool:
    """Return whether the note of a Bitcoin transfer's request has this kind of order."""
    return CONSOLIDATION in json.loads(request.note_details)


def is_bitcoin_transfer(request: TssRequest) -> bool:
    return has_psbt(request) and request.note_details not in ("", NO_DETAILS)
