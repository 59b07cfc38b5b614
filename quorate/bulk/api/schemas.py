"""The declarations of the request bodies for bulk changes and off-boarding."""

from quorate.bulk.new_vaults import MAX_VAULTS
from quorate.bulk.planning import PARAMETERS
from vaults.api.declared import Component
from vaults.api.operations import BOOLEAN, NODE_ID, UUID, array, choice, strict_object
from vaults.api.schemas import LIMIT_FIELDS, PARTICIPANTS, POLICY_CHANGES
from vaults.models import GroupType
from wire.holders.manifest import MAX_PARTICIPANTS

_NODE_IDS = array(NODE_ID, maxItems=MAX_PARTICIPANTS)
_GROUP = strict_object({"tss_node_ids": _NODE_IDS, "threshold": PARTICIPANTS})
_REPLACEMENTS = array(
    strict_object({"tss_node_id": NODE_ID, "new_tss_node_id": NODE_ID}), maxItems=MAX_PARTICIPANTS
)
_REQUIRED = {
    "type": choice(*map(str, PARAMETERS)),
    "external_id": {"type": "string", "minLength": 1, "maxLength": 255},
}
_OPTIONAL = {
    "description": {"type": "string", "maxLength": 1000},
    "names": array({"type": "string", "maxLength": 30}, maxItems=MAX_VAULTS),
    **dict.fromkeys(("main", "signing", "recovery"), _GROUP),
    **dict.fromkeys(("labels", "vault_labels"), LIMIT_FIELDS["vault_labels"]),
    "vault_ids": array(UUID, maxItems=MAX_VAULTS),
    "group_type": choice(*GroupType.values),
    "replacements": _REPLACEMENTS,
    "tss_node_ids": _NODE_IDS,
    "threshold": PARTICIPANTS,
    "accept_overlap": BOOLEAN,
    "policy": POLICY_CHANGES,
}
NEW_BULK_CHANGE = Component("NewBulkChange", strict_object(_REQUIRED, _OPTIONAL))
_REVOKE = {
    **array(UUID, maxItems=1000),
    "description": "The ids of `credentials` that were created for others",
}
NEW_OFFBOARDING = Component(
    "NewOffboarding", strict_object({}, {"replacements": _REPLACEMENTS, "revoke": _REVOKE})
)
