"""The rule for whose approvals no longer count: a replaced node loses its vote in the whole vault (R6).

As on the nodes, it keeps its vote in a Main or Recovery group that has no quorum without it, until it is
replaced there too. The result is stored in `Holder.replaced_elsewhere` and `TssRequest.excluded_nodes`, so
that signing needs no further query, and the console reads what the votes are counted by.
"""

import uuid
from collections import Counter
from collections.abc import Sequence

from django.db.models import Q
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


def update_exclusions(vault_id: uuid.UUID) -> set[str]:
    """Store whose approvals count in the locked vault, and return the ids of the changed requests."""
    in_use = Holder.objects.filter(group__in=groups_in_use().filter(vault=vault_id))
    holders = list(in_use.select_related("group").defer("group__manifest"))
    _update_holders(vault_id, holders)
    has_replaced = not all(holder.can_approve for holder in holders)
    may_run = Q(state__in=OPEN_STATES) | Q(state=State.FAILED, retryable=True, expires_at__gt=timezone.now())
    requests, changed = TssRequest.objects.filter(may_run, vault=vault_id), set()
    for request in (requests if has_replaced else requests.exclude(excluded_nodes="")).order_by("pk"):
        before = set(request.excluded_nodes.split())
        unable = Refusal.objects.filter(request=request, node__in=before, code=REFRESH_NEEDED)
        after = {*list_excluded(request, holders), *unable.values_list("node", flat=True)}
        if after != before:
            TssRequest.objects.filter(pk=request.pk).update(excluded_nodes=" ".join(sorted(after)))
            changed.add(request.pk)
            notify_nodes.wake_nodes(after ^ before)
    return changed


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


def _update_holders(vault_id: uuid.UUID, holders: Sequence[Holder]) -> None:
    replaced = {holder.node_id for holder in holders if holder.status == HolderStatus.CHANGED}
    replaced |= find_revoked(vault_id, {holder.node_id for holder in holders})
    required = parse_policy(Vault.objects.get(pk=vault_id).policy).required_approvals if replaced else 0
    others = Counter(holder.group_id for holder in holders if holder.node_id not in replaced)
    for holder in holders:
        group = holder.group
        is_needed = group.type != GroupType.SIGNING and others[group.pk] < max(group.threshold, required)
        if holder.replaced_elsewhere != (holder.node_id in replaced and not is_needed):
            holder.replaced_elsewhere = not holder.replaced_elsewhere
            holder.save(update_fields=["replaced_elsewhere"])


def find_revoked(vault_id: uuid.UUID, node_ids: set[str]) -> set[str]:
    """Return those of the nodes that a request has replaced, unless a conflict disputes or has dropped it."""
    sets = ShareSet.objects.filter(group__vault=vault_id, ceremony__request__type__in=REPLACING_TYPES)
    intents = map(parse_intent, sets.values_list("ceremony__request__intent", flat=True))
    revoked = node_ids & {each.old for intent in intents for each in intent.replaces}
    state = history.load_state(vault_id) if revoked else None
    return revoked.difference(*(side.unrevoked for side in state.sides)) if state else revoked
