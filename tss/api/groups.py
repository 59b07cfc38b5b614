"""A group's own paths, and the vault's policy: what may happen to them depends on the vault's requests."""

from typing import Any

from tss.nodes import backups
from tss.requests import groups
from vaults import representation, selectors
from vaults.api import schemas
from vaults.api.base import ApiView, Call
from vaults.api.operations import (
    BOOLEAN,
    NODE_ID,
    TEXT,
    Operation,
    answer_object,
    array,
    body_object,
    choice,
    ref,
)
from vaults.api.views import group_of, vault_of
from vaults.errors import invalid
from vaults.models import GroupStatus
from wire.intent import CONVERTED, RETIRED

_UPGRADE = "UpgradeToMainGroup"
_HANDLINGS = {"Invalidate": RETIRED, "ConvertToSigningGroup": CONVERTED}
_DEFAULT_HANDLING = "Invalidate"
_SHARES_STAY = (
    "Deleting a group erases nothing: its nodes keep usable shares of the key until a request of type Erase "
    "for this group has succeeded."
)


class GroupById(ApiView):
    @Operation("mpc_key_group.read", "One group", "Groups", answer=ref("KeyShareHolderGroup"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return representation.group(group_of(call, ids))

    @Operation(
        "mpc_key_group.update",
        "Ask for a group's promotion",
        "Groups",
        body=body_object(
            {"update_key_share_holder_group_action": choice(_UPGRADE)},
            {"original_main_group_handling": choice(*_HANDLINGS), "accept_overlap": BOOLEAN},
        ),
        answer=schemas.group(pending_request_id=TEXT),
    )
    def answer_put(self, call: Call, **ids: str) -> Any:
        group = group_of(call, ids)
        body = call.body()
        if body.text("update_key_share_holder_group_action") != _UPGRADE:
            raise invalid("update_key_share_holder_group_action", f"must be {_UPGRADE}")
        handling = body.optional_text("original_main_group_handling") or _DEFAULT_HANDLING
        if handling not in _HANDLINGS:
            raise invalid("original_main_group_handling", f"must be one of {', '.join(_HANDLINGS)}")
        request = groups.upgrade_group(
            actor=call.actor,
            group=group,
            original_main=_HANDLINGS[handling],
            accept_overlap=body.boolean("accept_overlap"),
        )
        # Unchanged until the holders have approved: the request is where to look.
        return {**representation.group(group), "pending_request_id": request.id}


class GroupDelete(ApiView):
    @Operation(
        "mpc_key_group.delete",
        "Delete a group",
        "Groups",
        answer=answer_object({"submitted": BOOLEAN}, {"warning": TEXT}),
        description=_SHARES_STAY,
    )
    def answer_post(self, call: Call, **ids: str) -> Any:
        group = groups.delete_group(actor=call.actor, group=group_of(call, ids))
        return {"submitted": True} | ({} if group.status == GroupStatus.NEW else {"warning": _SHARES_STAY})


class HolderReplace(ApiView):
    """The node that takes a holder's place; native."""

    @Operation(
        "mpc_key_group.update",
        "Name the node that shall take a holder's place",
        "Groups",
        body=body_object({"new_tss_node_id": NODE_ID}),
        answer=schemas.group(also_holds=array(schemas.membership())),
    )
    def answer_post(self, call: Call, **ids: str) -> Any:
        group = group_of(call, ids)
        holder = selectors.get_member(group=group, tss_node_id=ids["tss_node_id"])
        new_node_id = call.body().text("new_tss_node_id")
        groups.replace_holder(actor=call.actor, holder=holder, new_tss_node_id=new_node_id)
        changed = selectors.get_group(vault=group.vault, group_id=str(group.id))
        elsewhere = selectors.memberships_elsewhere(
            organisation=call.organisation, tss_node_id=holder.node_id, group=group
        )
        return {
            **representation.group(changed),
            "also_holds": [representation.membership(each) for each in elsewhere],
        }


class VaultBackups(ApiView):
    """Whether a vault's keys could be recovered if all nodes were lost; native."""

    @Operation(
        "mpc_key_group.read",
        "Whose shares are in a backup",
        "Groups",
        answer=answer_object({"recoverable": BOOLEAN, "groups": array(ref("GroupBackups"))}),
    )
    def answer_get(self, call: Call, **ids: str) -> Any:
        return backups.overview(vault_of(call, ids["vault_id"]))


class VaultPolicy(ApiView):
    """The policy that governs a vault, and its rules while there is no key yet; native."""

    @Operation("mpc_vault.read", "The policy in force", "Vaults", answer=ref("Policy"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return representation.policy(vault_of(call, ids["vault_id"]))

    @Operation(
        "mpc_vault.update",
        "Set the first policy's rules",
        "Vaults",
        body=schemas.POLICY_CHANGES,
        answer=ref("Policy"),
    )
    def answer_put(self, call: Call, **ids: str) -> Any:
        vault = vault_of(call, ids["vault_id"])
        changes = call.body().fields()
        return representation.policy(groups.set_first_policy(actor=call.actor, vault=vault, changes=changes))
