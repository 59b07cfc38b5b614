"""API views for a group and for a vault's policy. They are in `tss` because they depend on its requests."""

from tss import responses
from tss.nodes import backup_status
from tss.services import guarded_group_changes
from tss.services.proposed_tokens import check_proposed_tokens
from vaults import limits, representation, selectors
from vaults.api import schemas
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.declared import Body
from vaults.api.operations import BOOLEAN, NODE_ID, ApiOperation, body_object, choice, strict_object
from vaults.api.views import require_group, require_vault
from vaults.errors import invalid
from vaults.models import GroupStatus
from vaults.responses import KeyShareHolderGroup, Policy
from wire.intents.intent import CONVERTED, RETIRED

_UPGRADE_ACTION = "UpgradeToMainGroup"
_HANDLINGS = {"Invalidate": RETIRED, "ConvertToSigningGroup": CONVERTED}
_DEFAULT_HANDLING = "Invalidate"
_PROMOTION = body_object(
    {"update_key_share_holder_group_action": choice(_UPGRADE_ACTION)},
    {
        "original_main_group_handling": {
            **choice(*_HANDLINGS),
            "description": f"`{_DEFAULT_HANDLING}` by default",
        },
        "accept_overlap": BOOLEAN,
    },
)
_NEW_NODE = strict_object({"new_tss_node_id": NODE_ID})
_DELETION_WARNING = (
    "Deleting a group does not erase its key shares. Its nodes keep usable shares until an Erase request "
    "for this group has succeeded. Until then, an administrator can put the group back. The active "
    "MainGroup, and a group that an open request uses, cannot be deleted."
)


class GroupDetailView(ApiView):
    @ApiOperation("mpc_key_group.read", "Get a group", "Groups")
    def handle_get(self, request: ApiRequest, **ids: str) -> KeyShareHolderGroup:
        return representation.group(require_group(request, ids))

    @ApiOperation(
        "mpc_key_group.update", "Request that a group becomes the Main group", "Groups", body=_PROMOTION
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.GroupPromotion:
        group = require_group(request, ids)
        body = Body(request.body(), _PROMOTION)
        if body["update_key_share_holder_group_action"] != _UPGRADE_ACTION:
            raise invalid("update_key_share_holder_group_action", f"must be {_UPGRADE_ACTION}")
        handling = body["original_main_group_handling"] or _DEFAULT_HANDLING
        if handling not in _HANDLINGS:
            raise invalid("original_main_group_handling", f"must be one of {', '.join(_HANDLINGS)}")
        role_change = guarded_group_changes.upgrade_group(
            actor=request.actor,
            group=group,
            original_main=_HANDLINGS[handling],
            accept_overlap=body["accept_overlap"],
        )
        return {**representation.group(group), "pending_request_id": role_change.id}


class GroupDeleteView(ApiView):
    @ApiOperation("mpc_key_group.delete", "Delete a group", "Groups", description=_DELETION_WARNING)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.GroupDeletion:
        group = guarded_group_changes.delete_group(actor=request.actor, group=require_group(request, ids))
        if group.status == GroupStatus.NEW:
            return {"submitted": True}
        return {"submitted": True, "warning": _DELETION_WARNING}


class GroupUndeleteView(ApiView):
    @ApiOperation(
        "mpc_key_group.update",
        "Put a deleted group back",
        "Groups",
        description="The API key must belong to a member with the role admin.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> KeyShareHolderGroup:
        vault = require_vault(request, ids["vault_id"])
        group_id = ids["key_share_holder_group_id"]
        group = selectors.get_by_uuid(vault.groups.all(), group_id, "key share holder group")
        guarded_group_changes.undelete_group(actor=request.actor, group=group)
        return representation.group(require_group(request, ids))


class HolderReplaceView(ApiView):
    """The replacement node of a holder. Not part of Cobo's API."""

    @ApiOperation("mpc_key_group.update", "Set the node that will replace a holder", "Groups", body=_NEW_NODE)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.HolderReplacement:
        group = require_group(request, ids)
        holder = selectors.get_group_holder(group=group, tss_node_id=ids["tss_node_id"])
        new_node_id = Body(request.body(), _NEW_NODE)["new_tss_node_id"]
        guarded_group_changes.replace_holder(actor=request.actor, holder=holder, new_tss_node_id=new_node_id)
        changed = selectors.get_group(vault=group.vault, group_id=str(group.id))
        memberships = selectors.memberships_elsewhere(
            organisation=request.organisation, tss_node_id=holder.node_id, group=group
        )
        return {
            **representation.group(changed),
            "also_holds": [
                representation.membership(other)
                for other in memberships
                if limits.includes(request.vault_ids, other.group.vault_id)
            ],
        }


class VaultBackupsView(ApiView):
    """The backup status: whether the keys would survive the loss of all nodes. Not part of Cobo's API."""

    @ApiOperation("mpc_key_group.read", "Get the backup status of a vault's shares", "Groups")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.VaultBackups:
        vault = require_vault(request, ids["vault_id"])
        return backup_status.serialize_backup_statuses([vault])[vault.pk]


class VaultPolicyView(PreparingApiView[list[str]]):
    """A vault's policy, which can be set directly only until it has a key. Not part of Cobo's API."""

    @ApiOperation("mpc_vault.read", "Get the current vault policy", "Vaults")
    def handle_get(self, request: ApiRequest, **ids: str) -> Policy:
        return representation.policy(require_vault(request, ids["vault_id"]))

    def prepare(self, request: ApiRequest, **ids: str) -> list[str]:
        return check_proposed_tokens(require_vault(request, ids["vault_id"]), request.body().fields())

    @ApiOperation(
        "mpc_vault.update",
        "Set the vault policy before the vault has a key",
        "Vaults",
        body=schemas.FIRST_POLICY,
        uses_provider=True,
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> Policy:
        vault = require_vault(request, ids["vault_id"])
        warnings, changes = self.prepared(), request.body().fields()
        policy = representation.policy(
            guarded_group_changes.set_first_policy(actor=request.actor, vault=vault, changes=changes)
        )
        return {**policy, "warnings": warnings} if warnings else policy
