"""The rule for whose approvals no longer count: a replaced node loses its vote in the whole vault (R6).

As on the nodes, it keeps its vote in a Main or Recovery group that has no quorum without it, until it is
replaced there too. The result is stored in `Holder.replaced_elsewhere` and `TssRequest.excluded_nodes`, so
that signing needs no further query, and the console reads what the votes are counted by.
"""

import uuid
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Any

from django.db.models import F, Q, QuerySet
from django.utils import timezone

from tss import history
from tss.documents import parse_intent, parse_policy
from tss.models import OPEN_STATES, Refusal, RequestType, ShareSet, State, TssRequest
from tss.requests.lifecycle import transition
from tss.sync import notify_nodes
from tss.vote_tally import tally_votes
from vaults.actors import Actor
from vaults.models import GroupType, Holder, HolderStatus, Vault
from vaults.selectors import groups_in_use

# These requests replace nodes. They may name a dealer that was replaced in another group, as a last resort.
REPLACING_TYPES = (RequestType.RESHARE, RequestType.RECOVERY)
# A node before 0.5.0 approves first, and only then refuses to sign with this code.
REFRESH_NEEDED = "refresh_needed"


def update_exclusions(vault_ids: Sequence[uuid.UUID]) -> set[str]:
    """Store whose approvals count in the locked vaults, and return the ids of the changed requests."""
    rows = Holder.objects.filter(group__in=groups_in_use()).annotate(vault=F("group__vault"))
    _update_holders(rows.filter(vault__in=vault_ids))
    may_run = Q(state__in=OPEN_STATES) | Q(state=State.FAILED, retryable=True, expires_at__gt=timezone.now())
    requests = TssRequest.objects.filter(may_run, vault__in=vault_ids).order_by("pk")
    requests = requests.only(
        "vault", "type", "source_group", "target_group", "source_node_ids", "excluded_nodes"
    )
    rows = rows.filter(vault__in={each.vault_id for each in requests})
    # A node that can approve in all its groups is never excluded.
    holders = defaultdict[uuid.UUID, list[Holder]](list)
    for holder in rows.filter(node__in=rows.exclude(Holder.CAN_APPROVE).values("node")):
        holders[holder.vault].append(holder)
    refusals = Refusal.objects.filter(request__in=[x for x in requests if x.excluded_nodes])
    unable = set(refusals.filter(code=REFRESH_NEEDED).values_list("request", "node"))
    changed = defaultdict[str, list[str]](list)
    for request in requests:
        before = set(request.excluded_nodes.split())
        after = {x for x in before if (request.pk, x) in unable}
        after |= list_excluded(request, holders[request.vault_id])
        if after != before:
            changed[" ".join(sorted(after))].append(request.pk)
            notify_nodes.wake_nodes(after ^ before)
    for excluded, ids in changed.items():
        TssRequest.objects.filter(pk__in=ids).update(excluded_nodes=excluded)
    return {each for ids in changed.values() for each in ids}


def list_excluded(request: TssRequest, holders: Sequence[Holder]) -> set[str]:
    """Return the node ids of those `holders` of the request's groups whose approvals do not count."""
    is_named = request.type in REPLACING_TYPES and bool(request.source_node_ids)
    source = {each.node_id: each for each in holders if each.group_id == request.source_group_id}
    target = {each.node_id: each for each in holders if each.group_id == request.target_group_id}
    return {
        node_id
        for node_id, holder in (target | source).items()
        if not (
            holder.can_approve or (is_named and node_id in source and holder.status == HolderStatus.VALID)
        )
    }


def recount_votes(request: TssRequest, actor: Actor) -> bool:
    """Give a waiting request the state that its counted approvals justify. Return whether that changed it."""
    is_won = all(tally.won for tally in tally_votes(request))
    if is_won == (request.state == State.APPROVED):
        return False
    notify_nodes.wake_holders(request)
    reason = "" if is_won else "a holder who approved has been replaced or cannot sign"
    transition(
        request=request, to=State.APPROVED if is_won else State.AWAITING_APPROVAL, actor=actor, reason=reason
    )
    return True


def _update_holders(rows: QuerySet[Any]) -> None:
    # Tuples cost much less than models, which matters if a node is replaced in many vaults.
    columns = ("pk", "vault", "group_id", "group__type", "group__threshold", "node_id", "status")
    holders = defaultdict[uuid.UUID, list[Any]](list)
    for holder in rows.values_list(*columns, "replaced_elsewhere", named=True):
        holders[holder.vault].append(holder)
    replaced = load_revoked({key: {each.node_id for each in own} for key, own in holders.items()})
    for key, own in holders.items():
        replaced[key] |= {each.node_id for each in own if each.status == HolderStatus.CHANGED}
    vaults = Vault.objects.filter(pk__in=[key for key in replaced if replaced[key]])
    required = {
        key: parse_policy(text).required_approvals for key, text in vaults.values_list("pk", "policy")
    }
    changed = []
    for key, own in holders.items():
        others = Counter(holder.group_id for holder in own if holder.node_id not in replaced[key])
        for holder in own:
            needed = max(holder.group__threshold, required.get(key, 0))
            is_needed = holder.group__type != GroupType.SIGNING and others[holder.group_id] < needed
            if holder.replaced_elsewhere != (holder.node_id in replaced[key] and not is_needed):
                changed.append(holder.pk)
    Holder.objects.filter(pk__in=changed).update(replaced_elsewhere=~F("replaced_elsewhere"))


def load_revoked(node_ids: Mapping[uuid.UUID, set[str]]) -> dict[uuid.UUID, set[str]]:
    """Return each vault's nodes that a request has replaced, unless a conflict disputes or dropped it."""
    sets = ShareSet.objects.filter(group__vault__in=node_ids, ceremony__request__type__in=REPLACING_TYPES)
    revoked = {key: set[str]() for key in node_ids}
    for key, intent in sets.values_list("group__vault", "ceremony__request__intent"):
        revoked[key] |= node_ids[key] & {each.old for each in parse_intent(intent).replaces}
    for key, own in revoked.items():
        if own and (state := history.load_state(key)):
            own.difference_update(*(side.unrevoked for side in state.sides))
    return revoked
