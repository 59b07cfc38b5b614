"""Changes to groups and to a vault's first policy that depend on the vault's requests.

`vaults.services` makes each change. This module checks which open requests forbid it, and ends the requests
that it invalidates.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from django.db import transaction
from django.db.models import Q

from tss import webhook_events
from tss.builders.params import COMPATIBLE, RequestParams
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.requests.expiry import recheck_requests
from tss.services.creation import create_request
from tss.sync import policy_updates
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from vaults.models import Group, GroupType, Holder, Role, Vault
from vaults.revocations.changes import note
from vaults.revocations.kinds import GRANTED
from vaults.services import group_changes

# This endpoint takes the group from the URL path, so errors name the path parameter.
_IN_PATH = replace(COMPATIBLE, target="key_share_holder_group_id")


def delete_group(*, actor: Actor, group: Group) -> Group:
    """Retire a group that no open request uses (R16). Raises ServiceError 2029."""
    with transaction.atomic():
        vaults.lock_vault(group.vault)
        requests = TssRequest.objects.filter(vault=group.vault, state__in=OPEN_STATES)
        open_request = requests.filter(Q(target_group=group) | Q(source_group=group)).first()
        if open_request is not None:
            raise wrong_state(
                f"The group is used by the open request {open_request.id} (state: {open_request.state}). "
                "Cancel that request first, or wait until it ends."
            )
        note("group", group.pk)
        vaults.retire_group(actor=actor, group=group, rows=lambda: recheck_requests(group.vault))
    return group


def undelete_group(*, actor: Actor, group: Group) -> None:
    """Put a deleted group back, unless it is in use. Raises ServiceError 2025 or 2029.

    No vote is needed, because a deletion changes nothing on the nodes.
    """
    if actor.member is None or actor.member.role != Role.ADMIN:
        raise ServiceError(ErrorCode.FORBIDDEN, "Only an administrator can put a group back.")

    def announce() -> None:
        webhook_events.emit_group_updated(group)
        policy_updates.announce_governance_change(group.vault_id)
        recheck_requests(group.vault)

    with transaction.atomic():
        vaults.lock_vault(group.vault)
        group.refresh_from_db()
        if group.retired_at is not None:
            note("group", group.pk, GRANTED)
            group_changes.undelete_group(actor=actor, group=group, rows=announce)


def upgrade_group(
    *, actor: Actor, group: Group, original_main: str, accept_overlap: bool = False
) -> TssRequest:
    """Create the RoleChange that promotes the group to Main. Holders of both groups must approve (R16).

    `original_main` is `wire.intents.intent.RETIRED` or `CONVERTED`. Raises ServiceError 2029 unless the group
    is a Signing group with shares, and otherwise like `create_request`.
    """
    if group.type != GroupType.SIGNING:
        raise wrong_state(f"Only a Signing group can become the Main group. This group is a {group.type}.")
    return create_request(
        RequestParams(
            actor=actor,
            vault=group.vault,
            type=RequestType.ROLE_CHANGE,
            target_group_id=str(group.id),
            original_main=original_main,
            accept_overlap=accept_overlap,
            names=_IN_PATH,
        )
    )


def replace_holder(*, actor: Actor, holder: Holder, new_tss_node_id: str) -> Holder:
    """Call `replace_holders` for one holder, and return that holder."""
    replace_holders(actor=actor, holders=[holder], new_tss_node_id=new_tss_node_id)
    return holder


def replace_holders(*, actor: Actor, holders: Sequence[Holder], new_tss_node_id: str) -> None:
    """Set the node that will replace one node's holders, and end the waiting requests that this invalidates.

    Raises ServiceError like `vaults.services.replace_holder`.
    """
    group_changes.replace_holders(
        actor=actor,
        holders=holders,
        new_tss_node_id=new_tss_node_id,
        rows=lambda: recheck_requests(*(each.group.vault for each in holders)),
    )


def set_first_policy(*, actor: Actor, vault: Vault, changes: Mapping[str, object]) -> Vault:
    """Change the policy of a vault that has no key and no KeyGen in progress (R12).

    Raises ServiceError 2006 for an invalid field, or 2029.
    """
    with transaction.atomic():
        vaults.lock_vault(vault)
        # A failed KeyGen may be retried. Its intent names the policy, and its participants may hold shares.
        may_still_run = Q(state__in=OPEN_STATES) | Q(state=State.FAILED, retryable=True)
        pending = TssRequest.objects.filter(may_still_run, vault=vault).first()
        if pending is not None:
            raise wrong_state(
                f"Request {pending.id} (state: {pending.state}) depends on the current vault policy. Cancel "
                "that request first, or request a policy change once the vault has a key."
            )
        return vaults.set_first_policy(actor=actor, vault=vault, changes=changes)
