"""The rule for which requests wait for a stalled ceremony, so that honest people cause no conflict (R39).

A stalled ceremony becomes an entry whenever its last message arrives, and that entry knows of no later
change. A request that the entry would contradict therefore waits, unless the holders have given up on a node
that the ceremony needs. The ceremony is then closed when the request starts (`tss.ceremonies.startup`).
Only a hostile node that has sent an invalid last message can still build its certificate afterwards.

These requests contradict a stalled ceremony:

* Any request that creates or retires shares in a group in which the ceremony also does so.
* For a Reshare: a PolicyChange, RoleChange or Recovery whose source is the reshared group.
* For a Recovery: every PolicyChange, RoleChange and Recovery, and a Reshare of its Recovery group.
"""

import uuid
from dataclasses import dataclass

from mpc.dealing_messages import ROUND_ACTIVATED
from tss.documents import parse_intent, parse_manifest
from tss.models import Ceremony, CeremonyState, RequestType, TssRequest
from tss.requests.replaced_nodes import load_revoked
from tss.vault_snapshot import MAIN_CHANGING_TYPES
from vaults.models import Group, Holder, HolderStatus
from vaults.selectors import groups_in_use, usable_nodes
from wire.ceremonies.envelope import ROUND_MESSAGE
from wire.intents.intent import Intent


@dataclass(frozen=True)
class Stall:
    """A stalled ceremony, with the names of the participants that it waits for, by node id.

    `awaited` is empty while a worker is about to check the last message.
    """

    ceremony: Ceremony
    awaited: dict[str, str]

    @property
    def intent(self) -> Intent:
        return parse_intent(self.ceremony.request.intent)

    @property
    def awaited_names(self) -> str:
        return ", ".join(self.awaited.values()) or "the coordinator"

    def blocks(self, request: TssRequest) -> bool:
        """Return whether a request that contradicts the ceremony must wait, and may not close it."""
        if not self.awaited:
            return True
        # A vault without a key has nothing to lose, and its holders cannot be replaced yet.
        is_first_key = request.source_group_id is None
        left_out = self.awaited.keys() - parse_manifest(request.manifest).node_ids
        # The holders who have activated the stalled set would refuse another set for the same group.
        is_rival = (
            request.type == RequestType.RECOVERY
            and request.target_group_id == self.ceremony.request.target_group_id
        )
        leaves_out = request.type in MAIN_CHANGING_TYPES and bool(left_out) and not is_rival
        return not (is_first_key or leaves_out or self._is_repeated_by(request) or self.is_given_up())

    def is_given_up(self) -> bool:
        """Return whether the ceremony's group was deleted, or a node that it needs was declared lost."""
        is_deleted = self.ceremony.request.target_group.retired_at is not None
        return is_deleted or any(map(self._is_lost, self.awaited))

    def _is_repeated_by(self, request: TssRequest) -> bool:
        """Return whether the request replaces a retry, which newer source shares have ruled out."""
        old, new = self.intent, parse_intent(request.intent)
        return old.type == new.type == RequestType.KEY_GEN_FROM_KEY_GROUP and old.source != new.source

    def _is_lost(self, node_id: str) -> bool:
        vault = self.ceremony.vault
        holders = Holder.objects.filter(
            group__in=groups_in_use().filter(vault__organisation=vault.organisation_id)
        )
        # A joining node cannot be replaced in this vault. It is replaced in another vault, or else retired.
        own = holders.filter(node=node_id, group__vault=vault) or holders.filter(node=node_id)
        was_replacement = any(each.new == node_id for each in self.intent.replaces)
        is_replacement = holders.filter(group=self.ceremony.request.target_group_id, replacement=node_id)
        return (
            any(each.status == HolderStatus.CHANGED for each in own)
            or (was_replacement and not is_replacement.exists())
            or bool(load_revoked({vault.pk: {node_id}})[vault.pk])
            or not usable_nodes(organisation=vault.organisation).filter(pk=node_id).exists()
        )


def load_stalls(vault_id: uuid.UUID) -> list[Stall]:
    """Return the vault's stalled ceremonies, oldest first."""
    rows = Ceremony.objects.filter(vault=vault_id, state=CeremonyState.STALLED).order_by("started_at")
    return [Stall(each, _load_awaited(each)) for each in rows.select_related("request__target_group")]


def list_contradicting(request: TssRequest) -> list[Stall]:
    """Return the stalled ceremonies that must not complete once the request has started."""
    stalls = [] if request.type == RequestType.SIGN else load_stalls(request.vault_id)
    # Waiting would not hold back a request that has itself stalled.
    if any(each.ceremony.request_id == request.pk for each in stalls):
        return []
    return [each for each in stalls if contradicts(each.intent, parse_intent(request.intent))]


def contradicts(stalled: Intent, change: Intent) -> bool:
    """Return whether two requests cannot both count if neither knows of the other (`wire.history.state`)."""
    if change.type == RequestType.ERASE:
        return _deals_to_another_group(stalled, change.target.group_id)
    return stalled.history is not None and (
        (stalled.extends_chain and change.extends_chain)
        or bool(_list_changed_groups(stalled) & _list_changed_groups(change))
        or _overtakes(stalled, change)
        or _overtakes(change, stalled)
    )


def find_unfinished_dealing(group: Group) -> str:
    """Return a reason if the group has dealt another group's shares in a stalled ceremony, else "".

    Such a group cannot be erased yet, because the new shares may already be in use.
    """
    for stall in load_stalls(group.vault_id):
        if _deals_to_another_group(stall.intent, str(group.pk)) and not stall.is_given_up():
            return (
                f"the group is providing new key shares in the unfinished request {stall.ceremony.request_id}"
                f", which is waiting for {stall.awaited_names}; retry that request first"
            )
    return ""


def _deals_to_another_group(dealing: Intent, group_id: str) -> bool:
    return dealing.source is not None and dealing.source.group_id == group_id != dealing.target.group_id


def _list_changed_groups(intent: Intent) -> set[str]:
    """Return the ids of the groups whose share sets a dealing creates or retires."""
    groups = {intent.target.group_id, *(each.group_id for each in intent.retires)}
    return groups if intent.makes_shares else set()


def _overtakes(dealing: Intent, decision: Intent) -> bool:
    """Return whether `dealing` can replace the holders who approve the governance entry `decision`."""
    deciders = decision.source.group_id if decision.source and decision.extends_chain else None
    return (
        dealing.makes_shares and dealing.type != RequestType.REFRESH and dealing.target.group_id == deciders
    )


def _load_awaited(ceremony: Ceremony) -> dict[str, str]:
    """Return the names of the participants whose last message is missing or invalid, by node id."""
    last_round = ceremony.messages.filter(type=ROUND_MESSAGE, round=ROUND_ACTIVATED)
    senders, members = set(last_round.values_list("sender", flat=True)), ceremony.members.order_by("index")
    guilty = ceremony.blamed_node_ids if ceremony.proven else ()
    awaited = [each for each in members if each.index not in senders or each.node_id in guilty]
    if ceremony.round >= ceremony.rounds and ceremony.look_at is None and not awaited:
        # A worker has found no valid certificate. Blame is recorded only when a ceremony fails, not later.
        awaited = list(members)
    return {each.node_id: each.name for each in awaited}
