"""The declarations of the request bodies and query parameters for projects, vaults, groups and policies."""

from chains.amounts import MAX_DECIMALS
from vaults import limits
from vaults.api.declared import Component, Parsed
from vaults.api.operations import (
    BOOLEAN,
    NODE_ID,
    TEXT,
    UUID,
    QueryParameter,
    Schema,
    array,
    body_object,
    choice,
    nullable,
    strict_object,
)
from vaults.api.pagination import DEFAULT_LIMIT, MAX_LIMIT
from vaults.models import MAX_REMINDER_HOURS, REMINDER_FIELDS, GroupType, VaultType
from vaults.policies import RULES
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.intents.intent import REQUEST_TYPES
from wire.policy.approvers import MAX_APPROVERS
from wire.policy.vault_policy import CREATORS, MAX_GRACE_MS, MIN_APPROVALS

_NAME = {"type": "string", "minLength": 1, "maxLength": 100}
PARTICIPANTS: Schema = {"type": "integer", "minimum": 2, "maximum": MAX_PARTICIPANTS}
_VAULT_NAME: Schema = {"type": "string", "minLength": 1, "maxLength": 30}

PAGE_PARAMETERS = (
    QueryParameter(
        "limit",
        {"type": "integer", "minimum": 1, "maximum": MAX_LIMIT, "default": DEFAULT_LIMIT},
        "The maximum number of items",
    ),
    QueryParameter("after", {"type": "string", "maxLength": 300}, "The `after` cursor of the previous page"),
    QueryParameter("before", {"type": "string", "maxLength": 300}, "The `before` cursor of the next page"),
)

_APPROVALS: Schema = {"type": "integer", "minimum": MIN_APPROVALS, "maximum": MAX_PARTICIPANTS}
# Responses name chains as the decoders do.
_CHAIN: Schema = {
    "type": "string",
    "description": "`Bitcoin`, `Solana`, or an EVM chain by its name or id, such as `Ethereum` or `chain 1`",
}
_MEMO: Schema = {
    "type": "string",
    "description": "The memo or tag that each payment to the recipient needs, on Solana, Tron or Cosmos",
}
_RECIPIENT = strict_object({"name": TEXT, "chain": _CHAIN, "address": TEXT}, {"memo": _MEMO})
_TOKEN = strict_object(
    {
        "chain": _CHAIN,
        "contract": TEXT,
        "symbol": TEXT,
        "decimals": {"type": "integer", "minimum": 0, "maximum": MAX_DECIMALS},
    }
)
_CONTRACT = strict_object(
    {"name": TEXT, "chain": _CHAIN, "address": TEXT},
    {
        "descriptor": {
            "description": "An ERC-7730 descriptor, a JSON ABI, or the hash of a descriptor of this vault"
        },
        "asset": {"type": "string", "description": "The symbol of an ERC-4626 contract's underlying token"},
        "files": {
            "type": "object",
            "description": "Instead of `descriptor`: several descriptors and the files that they include, as"
            " JSON or as text, by file name",
        },
    },
)
_AMOUNT: Schema = {"type": "string", "description": "An exact decimal number, such as `0.5`"}
_RULES: dict[str, Schema] = {
    "creators": {
        "type": "object",
        "properties": {type: array(choice(*CREATORS)) for type in REQUEST_TYPES},
        "additionalProperties": False,
    },
    "request_lifetime": {"type": "integer", "minimum": 60_000},
    "required_approvals": _APPROVALS,
    "export_approvals": _APPROVALS,
    "erase_grace": {"type": "integer", "minimum": 0, "maximum": MAX_GRACE_MS},
    "erase_after_backup": BOOLEAN,
    "requester_votes": BOOLEAN,
    "shared_nodes": BOOLEAN,
    "book": strict_object(
        {}, {"payees": array(_RECIPIENT), "tokens": array(_TOKEN), "contracts": array(_CONTRACT)}
    ),
    "spending": array(
        strict_object(
            {"above": {"type": "object", "additionalProperties": _AMOUNT}},
            {
                "approvals": _APPROVALS
                | {"description": "Holders of the group that signs; optional beside `outside_approvals`"},
                "outside_approvals": {
                    "type": "integer",
                    "minimum": 0,
                    "maximum": MAX_PARTICIPANTS,
                    "description": "Main holders and `approvers` outside the group that signs",
                },
            },
        )
    ),
    "approvers": array(
        strict_object(
            {"id": UUID | {"description": "The id of a member who has a passkey"}},
            {
                "name": TEXT | {"description": "The name that nodes show. The default is the member's name"},
                "credentials": array({"type": "object"})
                | {"description": "The default is the member's four newest passkeys"},
            },
        ),
        maxItems=MAX_APPROVERS,
    ),
    "calls": array(
        strict_object(
            {"contract": TEXT, "function": TEXT},
            {"arguments": {"type": "object"}, "payable": BOOLEAN, "suffix": BOOLEAN},
        )
    ),
}
# Unknown fields are rejected, so that a misspelled rule is not ignored.
POLICY_CHANGES: Schema = {
    "type": "object",
    "properties": {name: nullable(_RULES[name]) for name in RULES},
    "additionalProperties": False,
}

NEW_PROJECT = Component(
    "NewProject", body_object({"name": _NAME, "participants": PARTICIPANTS, "threshold": PARTICIPANTS})
)
PROJECT_NAME = Component("ProjectName", body_object({"name": _NAME}))
NEW_VAULT = Component(
    "NewVault",
    body_object({"name": _VAULT_NAME, "vault_type": choice(*VaultType.values)}, {"project_id": UUID}),
)
VAULT_NAME = Component("VaultName", body_object({"name": _VAULT_NAME}))
_HOLDER = body_object({}, {"tss_node_id": NODE_ID, "name": TEXT, "type": TEXT, "signer": BOOLEAN})
_GROUP = {
    "key_share_holder_group_type": choice(*GroupType.values),
    "participants": PARTICIPANTS,
    "threshold": PARTICIPANTS,
    "key_share_holders": array(_HOLDER, maxItems=MAX_PARTICIPANTS),
}
NEW_GROUP = Component("NewKeyShareHolderGroup", body_object(_GROUP))
# Here null means "never", so it is not treated as a missing field.
_DAYS = Parsed(
    nullable({"type": "integer", "minimum": 1, "maximum": 365}),
    lambda body, name: None if body.is_null(name) else body.integer(name),
)
REFRESH_SCHEDULE = strict_object({"every_days": _DAYS})

_LABELS = array({"type": "string", "maxLength": 30}, maxItems=limits.MAX_LABELS)
VAULT_LABELS = Component("VaultLabelsChange", strict_object({"labels": _LABELS}))
_HOURS: Schema = {"type": "integer", "minimum": 0, "maximum": MAX_REMINDER_HOURS}
REMINDERS = Component("ReminderScheduleChange", strict_object(dict.fromkeys(REMINDER_FIELDS, _HOURS)))
# These optional fields limit a right to vaults.
LIMIT_FIELDS = {
    "vault_ids": array(UUID, maxItems=limits.MAX_VAULTS),
    "vault_labels": _LABELS,
    "all_vaults": {
        "type": "boolean",
        "description": "Lifts a limit. Empty lists alone never grant all vaults",
    },
}
FIRST_POLICY = Component("FirstPolicy", POLICY_CHANGES)
