"""The shapes of requests and of what is to be known about them, as the OpenAPI document shows them."""

from mpc.message_hash import MESSAGE_HASHES
from mpc.signing import MAX_ITEMS, MAX_TWEAKS
from tss.api.filters import DIRECTIONS, MAX_TEXT, MIN_TEXT, SORT_BY, STATUSES, TIMES
from tss.models import COMPATIBLE_TYPES, Decision, EvidenceKind, RequestType, SignedBy, State
from vaults.api.operations import (
    BOOLEAN,
    COUNT,
    DOCUMENT,
    HASH,
    NODE_ID,
    TEXT,
    TIME,
    UUID,
    Parameter,
    Schema,
    answer_object,
    array,
    body_object,
    choice,
    nullable,
    part_object,
    ref,
)
from vaults.api.schemas import PAGE, PARTICIPANTS, POLICY_CHANGES, membership
from vaults.api.times import MAX_TIMESTAMP
from wire.batch import KINDS, PROTOCOLS
from wire.fee_bump import LEAST_RISE, MAX_RISE
from wire.intent import CURVES
from wire.manifest import MAX_PARTICIPANTS
from wire.signed_request import MAX_EXTERNAL_ID

_STATUS, _STATE, _TYPE = choice(*STATUSES), choice(*State.values), choice(*RequestType.values)
_REQUEST_ID: Schema = {"type": "string", "maxLength": 32}
_DESCRIPTION: Schema = {"type": "string", "maxLength": 1000}
_EXTERNAL_ID: Schema = {
    "type": "string",
    "pattern": f"^[ -~]{{1,{MAX_EXTERNAL_ID}}}$",
    "description": "Your name for the payment; nodes whose rules list `requesters` sign it once",
}
_NODE_IDS = array(NODE_ID)
_HEX: Schema = {"type": "string", "pattern": "^([0-9a-f]{2})*$"}
_DATA: Schema = {"type": "string", "description": "Hex; a PSBT also in Base64, typed data as JSON"}
_PATH: Schema = {"type": "string", "pattern": "^m(/[0-9]+)*$"}
_HANDOVER = array(NODE_ID, maxItems=MAX_PARTICIPANTS)

LIST = (
    *PAGE,
    Parameter("type", _TYPE, "Of this type"),
    Parameter("state", _STATE, "In this state"),
    Parameter("status", _STATUS, "In this state as the vendor names it"),
    Parameter("group", UUID, "Whose target is this group"),
    *(
        Parameter(
            name,
            {"type": "integer", "minimum": 0, "maximum": MAX_TIMESTAMP},
            f"{'Not before' if lookup.endswith('gte') else 'Not after'} this time, Unix milliseconds",
        )
        for name, lookup in TIMES.items()
    ),
    Parameter(
        "text",
        {"type": "string", "minLength": MIN_TEXT, "maxLength": MAX_TEXT},
        "Whose description contains this, in upper or lower case; on SQLite: begins with it",
    ),
    Parameter("sort_by", {**choice(*SORT_BY), "default": "created_timestamp"}, "What the order goes by"),
    Parameter("direction", {**choice(*DIRECTIONS), "default": "DESC"}, "DESC: the latest first"),
)

_TALLY = {"needed": COUNT, "received": COUNT, "by": _NODE_IDS}
_APPROVALS = {
    **_TALLY,
    "votes": array(answer_object({"side": choice("source", "target"), **_TALLY, "of": _NODE_IDS})),
}
_ANY_DETAIL: Schema = {"type": "object"}

_NAMES: Schema = {"type": "object", "description": "By id", "additionalProperties": TEXT}
_DOSSIER = {
    "intent": DOCUMENT,
    "canonical": TEXT,
    "digest": HASH,
    "manifest": TEXT,
    "source_manifest": TEXT,
    "policy": TEXT,
    "new_policy": TEXT,
    "approvals": array(DOCUMENT),
    "certificate": TEXT,
    "certificates": array(TEXT),
}

SCHEMAS: dict[str, Schema] = {
    "GroupBackups": answer_object(
        {
            "key_share_holder_group_id": UUID,
            "epoch": COUNT,
            "threshold": COUNT,
            "recoverable": BOOLEAN,
            "key_share_holders": array(
                answer_object(
                    {
                        "tss_node_id": NODE_ID,
                        "name": TEXT,
                        "backup_timestamp": nullable(TIME),
                        "drill_timestamp": nullable(TIME),
                        "drill_overdue": BOOLEAN,
                    }
                )
            ),
        }
    ),
    "TSSRequest": answer_object(
        {
            "tss_request_id": _REQUEST_ID,
            "source_key_share_holder_group": nullable(
                answer_object({"key_share_holder_group_id": UUID, "tss_node_ids": nullable(_NODE_IDS)})
            ),
            "target_key_share_holder_group_id": UUID,
            "type": _TYPE,
            "status": _STATUS,
            "description": TEXT,
            "created_timestamp": TIME,
            "vault_id": UUID,
            "state": _STATE,
            "state_reason": TEXT,
            "failed_node_ids": _NODE_IDS,
            "retryable": BOOLEAN,
            "updated_timestamp": TIME,
            "expires_timestamp": TIME,
            "digest": HASH,
            "attempt": COUNT,
            "approvals": answer_object(_APPROVALS),
            "replaces": nullable(_REQUEST_ID),
            "external_id": nullable(_EXTERNAL_ID),
            "url": {"type": "string", "format": "uri", "description": "Its page, for people"},
        },
        # Of a Sign request that is made, or asked for by its id, which alone has the last two.
        {"notes": array(TEXT), "signatures": array(ref("Signature")), "signed": array(ref("Signed"))},
    ),
    "Signature": answer_object(
        {"path": TEXT, "signature": _HEX, "public_key": _HEX}, {"recovery_id": COUNT, "der": _HEX}
    ),
    # Nothing where no reader knows what the message is.
    "Signed": answer_object(
        {}, {"transaction": _HEX, "signature": _HEX, "psbt": TEXT, "next_scheme": choice(*PROTOCOLS)}
    ),
    "Payloads": part_object(
        {
            "payloads": array(
                part_object({"as": choice(*KINDS), "data": _DATA}, {"path": _PATH}),
                minItems=1,
                maxItems=MAX_ITEMS,
            ),
        },
        # PSBTs need none.
        {"scheme": choice(*PROTOCOLS), "hash": choice(*MESSAGE_HASHES)},
    ),
    "Batch": part_object(
        {
            "scheme": choice(*PROTOCOLS),
            "hash": choice(*MESSAGE_HASHES),
            "items": array(
                part_object(
                    {"message": _HEX},
                    {
                        "path": _PATH,
                        "tweaks": array(
                            part_object({"scalar": HASH}, {"x_only": BOOLEAN}), maxItems=MAX_TWEAKS
                        ),
                    },
                ),
                minItems=1,
                maxItems=MAX_ITEMS,
            ),
        }
    ),
    "Recipient": part_object(
        {"node_id": NODE_ID, "signing_key": HASH, "encryption_key": HASH, "key": HASH, "signature": _HEX}
    ),
    "BroughtKeys": part_object(
        {
            "node_id": NODE_ID,
            "keys": array(
                part_object({"curve": choice(*CURVES), "root_key": _HEX, "chain_code": HASH}),
                minItems=1,
                maxItems=len(CURVES),
            ),
        }
    ),
    "ExportPackage": answer_object({"intent": TEXT, "certificate": TEXT, "messages": array(TEXT)}),
    "NewTSSRequest": body_object(
        {"type": choice(*COMPATIBLE_TYPES), "target_key_share_holder_group_id": UUID},
        {
            "source_key_share_holder_group": body_object(
                {"key_share_holder_group_id": UUID}, {"tss_node_ids": _HANDOVER}
            ),
            "description": _DESCRIPTION,
            "accept_overlap": BOOLEAN,
        },
    ),
    "NewRequest": body_object(
        {"type": _TYPE},
        {
            "target_group_id": UUID,
            "source_group_id": UUID,
            "source_node_ids": _HANDOVER,
            "description": _DESCRIPTION,
            "accept_overlap": BOOLEAN,
            "holders": array(
                part_object({"tss_node_id": NODE_ID}, {"name": TEXT, "signer": BOOLEAN}),
                maxItems=MAX_PARTICIPANTS,
            ),
            "threshold": PARTICIPANTS,
            "policy": POLICY_CHANGES,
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
            "rise": {"type": "integer", "minimum": LEAST_RISE, "maximum": MAX_RISE},
            "external_id": _EXTERNAL_ID,
            "description": _DESCRIPTION,
        },
    ),
    "Explanation": answer_object(
        {
            "tss_request_id": _REQUEST_ID,
            "type": _TYPE,
            "state": _STATE,
            "state_reason": TEXT,
            "summary": TEXT,
            "waiting_for": array(
                answer_object(
                    {"code": TEXT, "message": TEXT, "node_ids": _NODE_IDS},
                    {"side": TEXT, "request_id": _REQUEST_ID, "refusal_code": TEXT},
                )
            ),
            "next": TEXT,
            "flags": array(answer_object({"code": TEXT, "message": TEXT, "node_ids": _NODE_IDS})),
            "attempt": COUNT,
            "expires_timestamp": TIME,
            "retry": nullable(
                answer_object(
                    {
                        "possible": BOOLEAN,
                        "same_ceremony": BOOLEAN,
                        "attempts_left": COUNT,
                        "dealers": _NODE_IDS,
                        "leaves_out": _NODE_IDS,
                    }
                )
            ),
            "erasure": array(
                answer_object(
                    {
                        "key_share_holder_group_id": UUID,
                        "epoch": COUNT,
                        "participants": COUNT,
                        "erased": COUNT,
                        "worthless_after": COUNT,
                        "worthless": BOOLEAN,
                        "not_erased": _NODE_IDS,
                    }
                )
            ),
            "also_holds": array(membership(tss_node_id=NODE_ID)),
            "evidence": COUNT,
        }
    ),
    "Timeline": answer_object(
        {
            "tss_request_id": _REQUEST_ID,
            "state": _STATE,
            "entries": array(
                answer_object(
                    {"time": TIME, "kind": TEXT, "detail": _ANY_DETAIL},
                    {"state": _STATE, "actor": TEXT, "name": TEXT, "version": COUNT},
                )
            ),
        }
    ),
    "IntentDossier": answer_object(_DOSSIER, {"proof": TEXT}),
    "Receipt": answer_object({**_DOSSIER, "signatures": array(ref("Signature")), "names": _NAMES}),
    "Approvals": answer_object(
        {
            "digest": HASH,
            **_APPROVALS,
            "decisions": array(
                answer_object(
                    {
                        "name": TEXT,
                        "tss_node_id": NODE_ID,
                        "kind": choice(*SignedBy.values),
                        "decision": choice(*Decision.values),
                        "reason": TEXT,
                        "flag": TEXT,
                        "received_timestamp": TIME,
                        "signed": DOCUMENT,
                    }
                )
            ),
            "refusals": array(
                answer_object(
                    {
                        "name": TEXT,
                        "tss_node_id": NODE_ID,
                        "code": TEXT,
                        "message": TEXT,
                        "received_timestamp": TIME,
                    }
                )
            ),
        }
    ),
    "Evidence": answer_object(
        {
            "evidence": array(
                answer_object(
                    {
                        "session_id": HASH,
                        "kind": choice(*EvidenceKind.values),
                        "meaning": TEXT,
                        "sender": COUNT,
                        "round": COUNT,
                        "first": TEXT,
                        "second": TEXT,
                        "reporter": nullable(NODE_ID),
                        "received_timestamp": TIME,
                    }
                )
            )
        }
    ),
    "RequestPage": answer_object(
        {
            "data": array(ref("TSSRequest")),
            "pagination": answer_object({"before": TEXT, "after": TEXT}),
        }
    ),
}
