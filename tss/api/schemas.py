"""JSON schemas of the request bodies and query parameters for TSS requests."""

from msgspec.json import schema as schema_of

from mpc.message_hash import MESSAGE_HASHES
from mpc.signing import MAX_ITEMS, MAX_TWEAKS
from tss.api.filters import DIRECTIONS, MAX_TEXT, MIN_TEXT, SORT_BY, TIME_FILTERS
from tss.builders.first_history import (
    HISTORY_KINDS,
)
from tss.models import COMPATIBLE_TYPES, RequestType, State
from tss.responses import STATUSES, ExternalId, HexString
from vaults.api.operations import (
    BOOLEAN,
    HASH,
    NODE_ID,
    TEXT,
    UUID,
    QueryParameter,
    Schema,
    array,
    body_object,
    choice,
    ref,
    strict_object,
)
from vaults.api.schemas import PAGE_PARAMETERS, PARTICIPANTS, POLICY_CHANGES
from vaults.api.timestamps import MAX_TIMESTAMP
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.intents.intent import CURVES
from wire.intents.sign_batch import PAYLOAD_KINDS, PROTOCOLS
from wire.signing.fee_bump import MAX_RISE, MIN_RISE
from wire.signing.signed_request import EXPECTED_GROUP

_TYPE = choice(*RequestType.values)
_DESCRIPTION: Schema = {"type": "string", "maxLength": 1000}
HASH_PATTERN = "^[0-9a-fA-F]{64}$"
EXPECTED_GROUP_PARAMETER = QueryParameter(
    EXPECTED_GROUP, UUID, "For rules with `requesters`: nodes of other groups ignore your signature"
)
_EXTERNAL_ID = schema_of(ExternalId)
_HEX = schema_of(HexString)
_DATA: Schema = {
    "type": "string",
    "description": "The payload in hex. A PSBT may also be in Base64. Typed data is JSON",
}
_PATH: Schema = {"type": "string", "pattern": "^m(/[0-9]+)*$"}
_SOURCE_NODE_IDS = array(NODE_ID, maxItems=MAX_PARTICIPANTS)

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

REQUEST_BODIES: dict[str, Schema] = {
    "Payloads": strict_object(
        {
            "payloads": array(
                strict_object({"as": choice(*PAYLOAD_KINDS), "data": _DATA}, {"path": _PATH}),
                minItems=1,
                maxItems=MAX_ITEMS,
            ),
        },
        # PSBTs need neither a scheme nor a hash.
        {"scheme": choice(*PROTOCOLS), "hash": choice(*MESSAGE_HASHES)},
    ),
    "Batch": strict_object(
        {
            "scheme": choice(*PROTOCOLS),
            "hash": choice(*MESSAGE_HASHES),
            "items": array(
                strict_object(
                    {"message": _HEX},
                    {
                        "path": _PATH,
                        "tweaks": array(
                            strict_object({"scalar": HASH}, {"x_only": BOOLEAN}), maxItems=MAX_TWEAKS
                        ),
                    },
                ),
                minItems=1,
                maxItems=MAX_ITEMS,
            ),
        }
    ),
    "Recipient": strict_object(
        {"node_id": NODE_ID, "signing_key": HASH, "encryption_key": HASH, "key": HASH, "signature": _HEX}
    ),
    "BroughtKeys": strict_object(
        {
            "node_id": NODE_ID,
            "keys": array(
                strict_object({"curve": choice(*CURVES), "root_key": _HEX, "chain_code": HASH}),
                minItems=1,
                maxItems=len(CURVES),
            ),
        }
    ),
    "NewTSSRequest": body_object(
        {"type": choice(*COMPATIBLE_TYPES), "target_key_share_holder_group_id": UUID},
        {
            "source_key_share_holder_group": body_object(
                {"key_share_holder_group_id": UUID}, {"tss_node_ids": _SOURCE_NODE_IDS}
            ),
            "description": _DESCRIPTION,
            "accept_overlap": BOOLEAN,
            "history": choice(*HISTORY_KINDS),
        },
    ),
    "NewRequest": body_object(
        {"type": _TYPE},
        {
            "target_group_id": UUID,
            "source_group_id": UUID,
            "source_node_ids": _SOURCE_NODE_IDS,
            "description": _DESCRIPTION,
            "accept_overlap": BOOLEAN,
            "history": choice(*HISTORY_KINDS),
            "holders": array(
                strict_object({"tss_node_id": NODE_ID}, {"name": TEXT, "signer": BOOLEAN}),
                maxItems=MAX_PARTICIPANTS,
            ),
            "threshold": PARTICIPANTS,
            "policy": POLICY_CHANGES,
            "prove_history": BOOLEAN,
            "original_main": choice("retired", "signing"),
            "sign": {"anyOf": [ref("Batch"), ref("Payloads")]},
            "export": ref("Recipient"),
            "import": ref("BroughtKeys"),
            "external_id": _EXTERNAL_ID,
        },
    ),
    "Replacement": body_object(
        {},
        {
            "call_off": BOOLEAN,
            "rise": {"type": "integer", "minimum": MIN_RISE, "maximum": MAX_RISE},
            "external_id": _EXTERNAL_ID,
            "replaces_hash": {
                "type": "string",
                "pattern": HASH_PATTERN,
                "description": "The SHA-256 of PATH|BODY of the POST that created the replaced request",
            },
            "description": _DESCRIPTION,
        },
    ),
}
