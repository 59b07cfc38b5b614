"""The service that starts a bulk change, for the API and the console."""

from collections.abc import Mapping
from typing import Any

from quorate.bulk import changes, key_changes, new_vaults
from quorate.dashboard.models import BulkChange, BulkType
from vaults.actors import Actor
from vaults.errors import invalid
from vaults.models import Organisation

_VAULTS = ("vault_ids", "vault_labels")
# These are the parameters of each type.
PARAMETERS: dict[str, tuple[str, ...]] = {
    BulkType.CREATE_VAULTS: ("names", "main", "signing", "recovery", "labels", "policy", "accept_overlap"),
    BulkType.REFRESH: (*_VAULTS, "group_type"),
    BulkType.RESHARE: (*_VAULTS, "group_type", "replacements", "tss_node_ids", "threshold", "accept_overlap"),
    BulkType.RECOVERY: (*_VAULTS, "replacements"),
    BulkType.POLICY_CHANGE: (*_VAULTS, "policy"),
    BulkType.ERASE: _VAULTS,
}


def start_change(
    *,
    actor: Actor,
    organisation: Organisation,
    type: str,
    parameters: Mapping[str, Any],
    description: str = "",
    external_id: str = "",
) -> BulkChange:
    """Check and store a bulk change, whose requests a worker then creates. Raises ServiceError."""
    if type not in PARAMETERS:
        raise invalid("type", f"must be one of {', '.join(PARAMETERS)}")
    if unknown := sorted(set(parameters).difference(PARAMETERS[type])):
        raise invalid(unknown[0], f"is not allowed in a bulk change of type {type}")
    change = BulkChange(
        organisation=organisation,
        type=type,
        parameters=dict(parameters),
        description=description,
        external_id=external_id,
    )
    plan = new_vaults.plan if type == BulkType.CREATE_VAULTS else key_changes.plan
    return changes.submit(actor, change, lambda: plan(actor, change))
