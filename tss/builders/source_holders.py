"""The source of a request: the holders of a share set that may vote and deal (R14, R21)."""

from collections.abc import Sequence
from dataclasses import replace

from tss.abilities import Proposal, cap_approvals
from tss.builders.context import CreationContext
from tss.builders.draft import ActiveShareSet, SourceHolders
from tss.documents import parse_certificate
from tss.requests.replaced_nodes import REPLACING_TYPES
from tss.vault_snapshot import GOVERNING_TYPES
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import Holder, HolderStatus, NodeKind
from vaults.representation import is_online
from wire.intents.intent import POLICY_CHANGE, SIGN, ExpectedKey
from wire.intents.payloads import DecodedPayload
from wire.policy.required_approvals import source_approvals_needed


def get_expected_keys(active_set: ActiveShareSet) -> tuple[ExpectedKey, ...]:
    """Return the root keys and chain codes in the set's certificate, which a request must preserve."""
    statement = parse_certificate(bytes(active_set.share_set.certificate)).statement
    return tuple(ExpectedKey(key.curve, key.root_key, key.chain_code) for key in statement.curves)


def rank_all_holders(active_set: ActiveShareSet) -> SourceHolders:
    """Return all holders in order of preference: the service signer, then routine signers, then by index."""
    order = sorted(active_set.holders, key=lambda h: (h.node.kind != NodeKind.SERVICE, not h.signer, h.index))
    return SourceHolders(active_set, order)


def select_all_voters(
    active_set: ActiveShareSet, context: CreationContext, approvals: int = 0
) -> SourceHolders:
    """Return all holders of the set as the source, for a request on which every holder may vote.

    The request needs at least `approvals`. Raises ServiceError 2006 if the caller named source holders, and
    2025 or 2029 if the vote could never be won.
    """
    if context.params.source_node_ids is not None:
        raise invalid(
            context.names.source_nodes,
            f"must be omitted, because every holder may vote on a request of type {context.type}",
        )
    source = rank_all_holders(active_set)
    valid = _exclude_replaced(source)
    proposal = _build_proposal(active_set, context)
    proposal = replace(proposal, needed=max(proposal.needed, approvals))
    source = replace(source, counts_own_vote=_check_enough_holders(valid, proposal, context).counts_own_vote)
    if context.type == POLICY_CHANGE:
        # A service signer that is being replaced must not block the change that makes its vote needless.
        # The roster decides, because a restored database may not know the node's kind.
        people = {card.node_id for card in active_set.manifest.holders if card.kind != "service"}
        voters = [each for each in source.eligible if each in valid.eligible or each.node_id in people]
        return replace(source, eligible=voters)
    return source


def choose_source_holders(
    active_set: ActiveShareSet,
    context: CreationContext,
    payloads: Sequence[DecodedPayload] = (),
) -> SourceHolders:
    """Return the holders that the caller named, else those that are online, or all if too few are online.

    Holders that are being replaced are never chosen. `payloads` has the decoded payloads of a Sign request.
    Raises ServiceError 2006 for an invalid entry, and 2025 or 2029 if the vote could never be won.
    """
    proposal = _build_proposal(active_set, context, payloads)
    if context.params.source_node_ids is not None:
        named = SourceHolders(
            active_set, _validate_named_holders(active_set, context, context.params.source_node_ids)
        )
        return _check_enough_holders(named, proposal, context)
    source = _check_enough_holders(_exclude_replaced(rank_all_holders(active_set)), proposal, context)
    online = [holder for holder in source.eligible if is_online(holder.node)]
    able = {holder.node_id for holder in online if not (holder.needs_refresh and context.type == SIGN)}
    is_enough = proposal.limited_to(able).can_be_approved(context.params.actor.member)
    return replace(source, eligible=online) if is_enough else source


def _exclude_replaced(source: SourceHolders) -> SourceHolders:
    valid = [holder for holder in source.eligible if holder.can_approve]
    return SourceHolders(source.active_set, valid)


def _validate_named_holders(
    active_set: ActiveShareSet, context: CreationContext, node_ids: Sequence[str]
) -> list[Holder]:
    """Return the holders with these node ids. Raises ServiceError 2006 unless they are t valid holders."""
    field, threshold = context.names.source_nodes, active_set.manifest.threshold
    by_id = {holder.node_id: holder for holder in active_set.holders}
    for position, node_id in enumerate(node_ids):
        holder = by_id.get(node_id)
        if holder is None:
            raise invalid(f"{field}[{position}]", "is not a holder of the source group")
        if node_id in node_ids[:position]:
            raise invalid(f"{field}[{position}]", "is listed twice")
        if holder.status != HolderStatus.VALID or not (holder.can_approve or context.type in REPLACING_TYPES):
            raise invalid(f"{field}[{position}]", "is a node that is being replaced; choose another holder")
    if len(node_ids) != threshold:
        raise invalid(
            field, f"must list exactly {threshold} holders, which is the threshold of the source group"
        )
    return [by_id[node_id] for node_id in node_ids]


def _build_proposal(
    active_set: ActiveShareSet,
    context: CreationContext,
    payloads: Sequence[DecodedPayload] = (),
) -> Proposal:
    roster = active_set.manifest
    needed = source_approvals_needed(
        context.params.counted_type, roster.threshold, roster.participants, context.policy, payloads
    )
    needed = cap_approvals(needed, context.type, roster, active_set.holders, is_proved=True)
    needed = max(needed, count_approvals_to_settle(active_set, context))
    named = context.params.source_node_ids or ()
    nodes = [each.node for each in active_set.holders if each.can_approve or each.node_id in named]
    return Proposal(context.type, context.policy, needed, roster.participants, nodes)


def count_approvals_to_settle(source: ActiveShareSet, context: CreationContext) -> int:
    """Return how many of the source group's holders must approve a settlement, or 0 for other requests."""
    if context.type not in GOVERNING_TYPES or context.conflict is None:
        return 0
    # If too few holders are left for a side's number, their nodes ask them to accept the lower one.
    changes_rules = context.params.counted_type == POLICY_CHANGE
    left = sum(changes_rules or each.can_approve for each in source.holders)
    return context.conflict.approvals_to_settle(context.tip, source.manifest.role, left)


def _check_enough_holders(
    source: SourceHolders, proposal: Proposal, context: CreationContext
) -> SourceHolders:
    """Return the source with `counts_own_vote` set, or raise ServiceError if too few could approve."""
    needed, available, requester = proposal.needed, len(source.eligible), context.params.actor.member
    message = f"needs the approval of {needed} holders of the source group"
    if available < needed and context.params.source_node_ids is not None:
        raise invalid(
            context.names.source_nodes,
            f"lists only {available} holders, but under the vault policy the request {message}",
        )
    if available < needed:
        raise wrong_state(f"The request {message}, but only {available} can approve.", context.names.source)
    others = len(proposal.limited_to({each.node_id for each in source.eligible}).list_counting(requester))
    if others < needed:
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"The request {message}. The requester's own nodes do not count, so only {others} can approve."
            " Ask a member who has no node in that group to submit it.",
            context.names.source_nodes,
        )
    return replace(source, counts_own_vote=proposal.counts_own_vote(requester))
