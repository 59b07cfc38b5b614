"""How the changes of groups that a restore has lost are applied again (`vaults.revocations`)."""

import logging
from uuid import UUID

from tss.requests.expiry import recheck_requests
from tss.restore import reinstatement
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, GroupStatus, GroupType, Holder, Vault
from vaults.revocations import changes, kinds
from vaults.services.group_changes import name_holder

logger = logging.getLogger(__name__)

_ACTOR = Actor.system("restore")


def register_kinds() -> None:
    kinds.APPLY |= {"group": _delete, "group.reinstatement": _end_reinstatement, "holder": _name_replacement}
    in_use = Group.objects.filter(retired_at=None).exclude(type=GroupType.MAIN)
    kinds.LIST["groups"] = lambda: in_use.values("id", "type", "vault__name")


def apply_to_uploaded(vault: Vault) -> None:
    """Repeat the changes of the groups that the nodes brought back, because nodes learn nothing of them."""
    for group in vault.groups.filter(retired_at=None):
        if value := changes.find_value("group", group.pk):
            _delete(str(group.pk), value)
        for holder in group.holders.filter(replacement=None):
            if node_id := changes.find_value("holder", subject := name_holder(holder)):
                _name_replacement(subject, node_id)


def _delete(pk: str, value: str) -> Group | None:
    rows = Group.objects.filter(pk=pk, retired_at=None).exclude(type=GroupType.MAIN, status=GroupStatus.VALID)
    if value == kinds.GRANTED or (group := rows.first()) is None:
        return None
    vaults.lock_vault(group.vault)
    return vaults.retire_group(actor=_ACTOR, group=group, rows=lambda: recheck_requests(group.vault))


def _end_reinstatement(pk: str, _: str) -> Group | None:
    if group := Group.objects.filter(pk=pk, reinstated=True).first():
        reinstatement.end_reinstatement(actor=_ACTOR, group=group)
    return group


def _name_replacement(subject: str, node_id: str) -> Holder | None:
    """Take a holder's vote away again. The replacement gets a share only if the holders approve that."""
    group_id, _, prefix = subject.partition("@")
    holder = Holder.objects.filter(group=UUID(group_id), node__pk__startswith=prefix).first()
    if holder is None or node_id in (holder.replacement_id, holder.node_id):
        return None
    vault = holder.group.vault
    try:
        return vaults.replace_holder(
            actor=_ACTOR, holder=holder, new_tss_node_id=node_id, rows=lambda: recheck_requests(vault)
        )
    except ServiceError as error:
        logger.warning(
            "Name the replacement for node %s in vault %s again. %s", holder.node_id, vault.pk, error.message
        )
        return None
