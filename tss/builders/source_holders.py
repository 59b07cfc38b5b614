"""The source of a request: the holders of a share set that may vote and deal (R21)."""

from collections.abc import Iterable, Sequence

from tss.builders.context import CreationContext
from tss.builders.draft import ActiveShareSet, SourceHolders
from tss.builders.node_versions import FEATURE_VERSIONS, find_decoding_feature
from tss.builders.params import RequestParams
from tss.documents import parse_certificate
from tss.requests.replaced_nodes import REPLACING_TYPES
from tss.vault_state import GOVERNING_TYPES
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import Holder, HolderStatus, Node, NodeKind
from vaults.representation import is_online
from wire.holders.manifest import Manifest
from wire.intents.intent import POLICY_CHANGE, SHARING_TYPES, SIGN, ExpectedKey
from wire.intents.payloads import DecodedPayload
from wire.policy.required_approvals import is_capped, source_approvals_needed


def get_expected_keys(active_set: ActiveShareSet) -> tuple[ExpectedKey, ...]:
    """Return the root keys and chain codes in the set's certificate, which a request must preserve."""
    statement = parse_certificate(bytes(active_set.share_set.certificate)).statement
    return tuple(ExpectedKey(key.curve, key.root_key, key.chain_code) for key in statement.curves)


def rank_all_holders(active_set: ActiveShareSet) -> SourceHolders:
    """Return all holders in order of preference: the service signer, then routine signers, then by index."""
    order = sorted(active_set.holders, key=lambda h: (h.node.kind != NodeKind.SERVICE, not h.signer, h.index))
    return SourceHolders(active_set, order)


def select_all_voters(
    active_set: ActiveShareSet, params: RequestParams, context: CreationContext
) -> SourceHolders:
    """Return all holders of the set as the source, for a request on which every holder may vote.

    Raises ServiceError 2006 if the caller named source holders, and 2025 or 2029 if the vote could never be
    won.
    """
    if params.source_node_ids is not None:
        raise invalid(
            params.names.source_nodes,
            f"must be omitted, because every holder may vote on a request of type {params.type}",
        )
    source = rank_all_holders(active_set)
    valid = _exclude_replaced(source)
    _check_enough_holders(valid, params, context)
    if params.type == POLICY_CHANGE and context.tip:
        # A service signer that is being replaced must not block the change that makes its vote needless.
        # The roster decides, because a restored database may not know the node's kind.
        people = {card.node_id for card in active_set.manifest.holders if card.kind != "service"}
        voters = [each for each in source.eligible if each in valid.eligible or each.node_id in people]
        return SourceHolders(active_set, voters)
    return source


def choose_source_holders(
    active_set: ActiveShareSet,
    params: RequestParams,
    context: CreationContext,
    payloads: Sequence[DecodedPayload] = (),
) -> SourceHolders:
    """Return the holders that the caller named, else those that are online, or all if too few are online.

    Holders that are being replaced are never chosen. `payloads` has the decoded payloads of a Sign request.
    Raises ServiceError 2006 for an invalid entry, and 2025 or 2029 if the vote could never be won.
    """
    if params.source_node_ids is not None:
        named = SourceHolders(active_set, _validate_named_holders(active_set, params, params.source_node_ids))
        _check_enough_holders(named, params, context, payloads)
        return named
    source = _exclude_replaced(rank_all_holders(active_set))
    _check_enough_holders(source, params, context, payloads)
    online_holders = [holder for holder in source.eligible if is_online(holder.node)]
    able = [holder for holder in online_holders if not (holder.needs_refresh and params.type == SIGN)]
    return (
        SourceHolders(active_set, online_holders)
        if len(_exclude_own_nodes(able, params))
        >= _count_required_approvals(active_set, params, context, payloads)
        else source
    )


def find_required_decoding(
    active_set: ActiveShareSet, params: RequestParams, payloads: Sequence[DecodedPayload]
) -> str:
    """Return the decoder feature that this group's nodes need for a Sign request, or "" if none."""
    if not payloads or not params.vault_policy.spending:
        return ""
    nodes = (holder.node for holder in active_set.holders)
    return find_decoding_feature(params.vault_policy, payloads, active_set.manifest.threshold, nodes)


def is_own_node(node: Node, actor: Actor) -> bool:
    """Return whether the node belongs to the member who makes the request (R14)."""
    return actor.member is not None and node.owner_id == actor.member.pk


def _exclude_replaced(source: SourceHolders) -> SourceHolders:
    valid = [holder for holder in source.eligible if holder.can_approve]
    return SourceHolders(source.active_set, valid)


def _validate_named_holders(
    active_set: ActiveShareSet, params: RequestParams, node_ids: Sequence[str]
) -> list[Holder]:
    """Return the holders with these node ids. Raises ServiceError 2006 unless they are t valid holders."""
    field, threshold = params.names.source_nodes, active_set.manifest.threshold
    by_id = {holder.node_id: holder for holder in active_set.holders}
    for position, node_id in enumerate(node_ids):
        holder = by_id.get(node_id)
        if holder is None:
            raise invalid(f"{field}[{position}]", "is not a holder of the source group")
        if node_id in node_ids[:position]:
            raise invalid(f"{field}[{position}]", "is listed twice")
        if holder.status != HolderStatus.VALID or not (holder.can_approve or params.type in REPLACING_TYPES):
            raise invalid(f"{field}[{position}]", "is a node that is being replaced; choose another holder")
    if len(node_ids) != threshold:
        raise invalid(
            field, f"must list exactly {threshold} holders, which is the threshold of the source group"
        )
    return [by_id[node_id] for node_id in node_ids]


def _count_required_approvals(
    active_set: ActiveShareSet,
    params: RequestParams,
    context: CreationContext,
    payloads: Sequence[DecodedPayload],
) -> int:
    roster = active_set.manifest
    software = FEATURE_VERSIONS[find_required_decoding(active_set, params, payloads)]
    needed = source_approvals_needed(
        params.counted_type, roster.threshold, roster.participants, params.vault_policy, payloads, software
    )
    needed = cap_approvals(needed, params.type, roster, active_set.holders, is_proved=bool(context.tip))
    return max(needed, count_approvals_to_settle(active_set, params, context))


def count_approvals_to_settle(source: ActiveShareSet, params: RequestParams, context: CreationContext) -> int:
    """Return how many of the source group's holders must approve a settlement, or 0 for other requests."""
    if params.type not in GOVERNING_TYPES or context.conflict is None:
        return 0
    # If too few holders are left for a side's number, their nodes ask them to accept the lower one.
    changes_rules = params.counted_type == POLICY_CHANGE
    left = sum(changes_rules or each.can_approve for each in source.holders)
    return context.conflict.approvals_to_settle(context.tip, source.manifest.role, left)


def cap_approvals(
    needed: int, type: str, roster: Manifest, holders: Iterable[Holder], *, is_proved: bool
) -> int:
    """Return the policy's number `needed`, or the group's size if all its holders are enough."""
    if not is_capped(type, roster.role, is_proved=is_proved):
        return needed
    # A service signer that is being replaced must not block a Recovery.
    services = [x for x in holders if not x.can_approve and roster.card_of(x.node_id).kind == "service"]
    left_out = len(services) if is_proved and type in (*SHARING_TYPES, POLICY_CHANGE) else 0
    return min(needed, max(roster.participants - left_out, roster.threshold))


def _exclude_own_nodes(holders: Sequence[Holder], params: RequestParams) -> list[Holder]:
    return [holder for holder in holders if not is_own_node(holder.node, params.actor)]


def _check_enough_holders(
    source: SourceHolders,
    params: RequestParams,
    context: CreationContext,
    payloads: Sequence[DecodedPayload] = (),
) -> None:
    """Raise ServiceError if too few holders could approve, not counting the requester's own nodes."""
    needed, available = (
        _count_required_approvals(source.active_set, params, context, payloads),
        len(source.eligible),
    )
    message = f"needs the approval of {needed} holders of the source group"
    if available < needed and params.source_node_ids is not None:
        raise invalid(
            params.names.source_nodes,
            f"lists only {available} holders, but under the vault policy the request {message}",
        )
    if available < needed:
        raise wrong_state(f"The request {message}, but only {available} can approve.", params.names.source)
    others = len(_exclude_own_nodes(source.eligible, params))
    if others < needed:
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"The request {message}. The requester's own nodes do not count, so only {others} can approve."
            " Ask a member who has no node in that group to submit it.",
            params.names.source_nodes,
        )
