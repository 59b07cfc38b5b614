"""The declarations of the request bodies and query parameters for TSS requests."""

import re
from dataclasses import dataclass
from functools import partial
from typing import Annotated

from msgspec.json import schema as schema_of

from tss.api.filters import DIRECTIONS, MAX_TEXT, MIN_TEXT, SORT_BY, TIME_FILTERS
from tss.api.key_import import KeyImportBody
from tss.api.record_schemas import derive_schema
from tss.models import COMPATIBLE_TYPES, MAX_COMMENT, RequestType, State
from tss.responses import STATUSES, ExternalId
from vaults.api.body import RequestBody
from vaults.api.declared import Component, Parsed
from vaults.api.operations import (
    BOOLEAN,
    HASH,
    NODE_ID,
    UUID,
    QueryParameter,
    Schema,
    array,
    body_object,
    choice,
    strict_object,
)
from vaults.api.schemas import PAGE_PARAMETERS, PARTICIPANTS, POLICY_CHANGES
from vaults.api.timestamps import MAX_TIMESTAMP
from vaults.errors import invalid
from vaults.text_validation import check_text
from wire.codec.client_fields import read_external_id
from wire.codec.record import Record, text
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.intents.key_import_export import ExportRecipient
from wire.signing.batch_input import BatchInput, PayloadListInput, parse_batch_input
from wire.signing.fee_bump import DEFAULT_RISE, MAX_RISE, MIN_BLOB_RISE, MIN_RISE
from wire.signing.signed_request import EXPECTED_GROUP

_TYPE = choice(*RequestType.values)
_MAX_DESCRIPTION = 1000
_HASH_PATTERN = "^[0-9a-fA-F]{64}$"
EXPECTED_GROUP_PARAMETER = QueryParameter(
    EXPECTED_GROUP, UUID, "For rules with `requesters`: nodes of other groups ignore your signature"
)
_EXTERNAL_ID = Parsed(schema_of(ExternalId), read_external_id)
_DATA: Schema = {
    "type": "string",
    "description": "The payload in hex. A PSBT may also be in Base64. Typed data is JSON",
}
_PATH: Schema = {"type": "string", "pattern": "^m(/[0-9]+)*$"}
_SOURCE_NODE_IDS = array(NODE_ID, maxItems=MAX_PARTICIPANTS) | {
    "description": "Exactly t holders, who alone vote and deal. It is refused if the policy requires more. "
    "By default, all online holders are eligible, or all holders if too few are online. The service signer "
    "is preferred, then holders with `signer`, then lower indexes"
}

LIST_PARAMETERS = (
    *PAGE_PARAMETERS,
    QueryParameter("type", _TYPE, "Filter by type"),
    QueryParameter("state", choice(*State.values), "Filter by state"),
    QueryParameter("status", choice(*STATUSES), "Filter by Cobo's status"),
    QueryParameter("group", UUID, "Filter by target group"),
    *(
        QueryParameter(
            name,
            {"type": "integer", "minimum": 0, "maximum": MAX_TIMESTAMP},
            f"Only requests {'created' if 'created' in name else 'last updated'} at or "
            f"{'after' if lookup.endswith('gte') else 'before'} this time, in Unix milliseconds",
        )
        for name, lookup in TIME_FILTERS.items()
    ),
    QueryParameter(
        "text",
        {"type": "string", "minLength": MIN_TEXT, "maxLength": MAX_TEXT},
        "Search the description for this text, ignoring case. On SQLite, the description must start with "
        "the text",
    ),
    QueryParameter("sort_by", {**choice(*SORT_BY), "default": "created_timestamp"}, "The field to sort by"),
    QueryParameter(
        "direction", {**choice(*DIRECTIONS), "default": "DESC"}, "The sort order. DESC lists the latest first"
    ),
)


@dataclass(frozen=True)
class _ReshareHolder(Record):
    """A holder in the body of a Reshare request."""

    ALLOW_DEFAULTS = True

    tss_node_id: Annotated[str, text()]
    name: Annotated[str, text(empty=True)] = ""
    signer: bool = False


def _parse_description(body: RequestBody, name: str) -> str:
    return check_text(body.optional_text(name), field=name, max_length=_MAX_DESCRIPTION)


def _parse_hash(body: RequestBody, name: str) -> str:
    if not re.fullmatch(_HASH_PATTERN, value := body.text(name)):
        raise invalid(name, "must be 64 hex digits")
    return value


_DESCRIPTION = Parsed({"type": "string", "maxLength": _MAX_DESCRIPTION}, _parse_description)
_NOT_EMPTY = {"minItems": 1}
_BATCH = derive_schema(BatchInput, items=_NOT_EMPTY, payloads=None, path=_PATH, scalar=HASH)
_PAYLOADS = derive_schema(PayloadListInput, payloads=_NOT_EMPTY, path=_PATH, data=_DATA)
_RECIPIENT = strict_object({"node_id": NODE_ID, **derive_schema(ExportRecipient)["properties"]})
_IMPORTED_KEYS = derive_schema(KeyImportBody, node_id=NODE_ID, keys=_NOT_EMPTY)
_OPTIONS = {
    "description": _DESCRIPTION,
    "accept_overlap": {
        **BOOLEAN,
        "description": "Needed for a RecoveryGroup with at most one holder outside the MainGroup",
    },
    "history": choice("proved"),
}
_NATIVE_OPTIONS = {
    "target_group_id": {
        **UUID,
        "description": "Optional for a PolicyChange or Export, and for a Sign if only one group can sign",
    },
    "source_group_id": {
        **UUID,
        "description": "The group that deals in a KeyGenFromKeyGroup or Recovery. To recover the MainGroup "
        "itself, one of its holders must be `Changed`. If the MainGroup is lost, a RoleChange and "
        "`prove_history` take a RecoveryGroup",
    },
    "source_node_ids": _SOURCE_NODE_IDS,
    **_OPTIONS,
    "holders": Parsed(
        array(derive_schema(_ReshareHolder, tss_node_id=NODE_ID), maxItems=MAX_PARTICIPANTS)
        | {"description": "The complete new list of holders in a Reshare, which also needs `threshold`"},
        partial(RequestBody.records, record_type=_ReshareHolder, max_length=MAX_PARTICIPANTS),
    ),
    "threshold": PARTICIPANTS,
    "policy": POLICY_CHANGES,
    "prove_history": {**BOOLEAN, "description": "Makes a PolicyChange switch an older vault's history"},
    "original_main": {
        **choice("retired", "signing"),
        "description": "What the old MainGroup becomes in a RoleChange",
    },
    "sign": Parsed(
        {"anyOf": [Component("Batch", _BATCH), Component("Payloads", _PAYLOADS)]},
        lambda body, name: parse_batch_input(body.take(name)),
    ),
    "export": Parsed(
        Component("Recipient", _RECIPIENT), lambda body, name: body.record(name, ExportRecipient)
    ),
    "import": Parsed(
        Component("BroughtKeys", _IMPORTED_KEYS),
        lambda body, name: body.record(name, KeyImportBody).imported_keys(),
    ),
    "external_id": _EXTERNAL_ID,
}
NEW_REQUEST = Component("NewRequest", strict_object({"type": _TYPE}, _NATIVE_OPTIONS))

_COMPATIBLE_TYPE = Parsed(choice(*COMPATIBLE_TYPES), partial(RequestBody.text, choices=COMPATIBLE_TYPES))
_SOURCE = body_object({"key_share_holder_group_id": UUID}, {"tss_node_ids": _SOURCE_NODE_IDS})
NEW_COMPATIBLE_REQUEST = Component(
    "NewTSSRequest",
    body_object(
        {"type": _COMPATIBLE_TYPE, "target_key_share_holder_group_id": UUID},
        {"source_key_share_holder_group": _SOURCE, **_OPTIONS},
    ),
)

_REPLACED_HASH: Schema = {
    "type": "string",
    "pattern": _HASH_PATTERN,
    "description": "The SHA-256 of PATH|BODY of the POST that created the replaced request",
}
_REPLACEMENT_OPTIONS = {
    "call_off": BOOLEAN,
    "rise": {
        "type": "integer",
        "minimum": MIN_RISE,
        "maximum": MAX_RISE,
        "description": f"The fee increase in percent, which is {DEFAULT_RISE} by default. A blob transaction "
        f"needs at least {MIN_BLOB_RISE}",
    },
    "external_id": _EXTERNAL_ID,
    "description": _DESCRIPTION,
    "replaces_hash": Parsed(_REPLACED_HASH, _parse_hash),
}
REPLACEMENT = Component("Replacement", strict_object({}, _REPLACEMENT_OPTIONS))

_COMMENT: Schema = {"type": "string", "maxLength": MAX_COMMENT}
NEW_COMMENT = Component("NewComment", strict_object({"text": _COMMENT}))
CANCELLATION = Component("Cancellation", strict_object({}, {"reason": _COMMENT}))
COMPATIBLE_CANCELLATION = Component("TSSRequestCancellation", body_object({}, {"reason": _COMMENT}))
