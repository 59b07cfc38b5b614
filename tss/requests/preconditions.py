"""Preconditions of a request: checks that its intent can still be carried out."""

import uuid

from tss import history
from tss.documents import parse_intent, parse_manifest
from tss.freezes import is_stopped_by_freeze
from tss.models import CeremonyState, RequestType, ShareSet, State, TssRequest
from tss.outside_voters import parse_asked
from tss.requests.erase_safety import find_erase_risk
from tss.requests.stalled import find_unfinished_dealing
from tss.vault_snapshot import VaultSnapshot, load_live_sets, load_vault_snapshot
from tss.vote_tally import tally_votes
from vaults.models import Group, GroupStatus, GroupType, Holder, HolderStatus, Node, RootKey
from vaults.selectors import retired_nodes
from wire.ceremonies.ceremony_context import protocol_for
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.policy.required_approvals import OUTSIDE, SOURCE

# These are the group types that the source group may have, by request type.
_SOURCE_GROUP_TYPES = {
    RequestType.KEY_GEN_FROM_KEY_GROUP: (GroupType.MAIN,),
    RequestType.RECOVERY: (GroupType.RECOVERY,),
    RequestType.ROLE_CHANGE: (GroupType.MAIN, GroupType.RECOVERY),
    RequestType.POLICY_CHANGE: (GroupType.MAIN,),
    RequestType.ERASE: (GroupType.MAIN,),
}


def find_unsatisfiable_reason(request: TssRequest, vault: VaultSnapshot | None = None) -> str:
    """Return why the request can no longer be carried out, or "" if it still can.

    Share sets and keys are checked until the result is published. Freezes, policy, history, roster and
    votes are checked only until the ceremony runs, because the nodes have then verified them themselves.
    """
    vault = vault or load_vault_snapshot(request)
    try:
        intent = parse_intent(request.intent)
        state_problem = _find_share_set_problem(request, intent, vault) or _find_group_problem(
            request, intent
        )
        if state_problem or request.state == State.RUNNING:
            return state_problem
        problem = (
            _find_protocol_problem(intent)
            or _find_freeze_problem(request, vault)
            or _find_policy_problem(request, vault)
            or _find_history_problem(request, intent, vault)
            or _find_roster_problem(request, intent)
            or _find_outside_problem(request, vault)
            or _find_vote_problem(request, vault)
        )
        return "" if problem and is_past_commit_point(request) else problem
    except (CanonicalError, WireError) as error:
        return f"the request's stored documents are corrupt: {error}"


def load_root_keys(vault_id: uuid.UUID) -> dict[str, str]:
    """Return the vault's root extended public keys, by curve."""
    return dict(RootKey.objects.filter(vault=vault_id).values_list("curve", "root_extended_public_key"))


def load_main_group_ids(vault_id: uuid.UUID) -> set[uuid.UUID]:
    """Return the id of the vault's active Main group, or an empty set."""
    mains = Group.objects.filter(
        vault=vault_id, type=GroupType.MAIN, status=GroupStatus.VALID, retired_at=None
    )
    return set(mains.values_list("pk", flat=True))


def is_past_commit_point(request: TssRequest) -> bool:
    """Return whether the request has a stalled ceremony, which must be completed and cannot be cancelled.

    All participants have then prepared their shares, and some may already use them (R26).
    """
    return request.ceremonies.filter(state=CeremonyState.STALLED).exists()


def _list_named_sets(request: TssRequest, intent: Intent) -> dict[str, tuple[str, str]]:
    """Return a description and the certificate hash of each share set that the intent names, by group id."""
    named = {str(request.target_group_id): ("target group", intent.target.certificate_hash.hex())}
    for retired in intent.retires:
        named.setdefault(retired.group_id, ("group to be retired", retired.certificate_hash.hex()))
    if intent.source is not None:
        named.setdefault(intent.source.group_id, ("source group", intent.source.certificate_hash.hex()))
    return named


def _find_share_set_problem(request: TssRequest, intent: Intent, vault: VaultSnapshot) -> str:
    """Return a reason if a share set that the intent names has been superseded, else ""."""
    named = _list_named_sets(request, intent)
    active = dict(vault.active_sets)
    if intent.type == RequestType.ERASE:
        # A retired group has no active set, and its nodes may still hold the last one.
        sets = ShareSet.objects.filter(group=request.target_group_id).order_by("-epoch")
        active[intent.target.group_id] = sets.values_list("certificate_hash", flat=True).first() or ""
    for group_id, (description, expected) in named.items():
        if active.get(group_id, "") != expected:
            return f"the key shares of the {description} have changed since the request was created"
    return ""


def _find_group_problem(request: TssRequest, intent: Intent) -> str:
    """Return a reason if a change of the target or source group invalidates the intent, else ""."""
    target = request.target_group
    if intent.type == RequestType.ERASE:
        return _find_source_problem(request, intent) or find_unfinished_dealing(target)
    if target.retired_at is not None:
        return "the target group has been deleted or replaced"
    if target.status == GroupStatus.NEW and not _has_same_holders(target.manifest, request.manifest):
        return "the holders or the threshold of the target group have changed since the request was created"
    if intent.source is None and load_root_keys(request.vault_id):
        return "the vault has received a key from another request"
    if target.status == GroupStatus.NEW and target.type == GroupType.MAIN:
        retired = {each.group_id for each in intent.retires}
        if set(map(str, load_main_group_ids(request.vault_id))) - retired:
            return "another group has become the vault's Main group"
    if intent.type == RequestType.ROLE_CHANGE and target.type != GroupType.SIGNING:
        return f"the target group has become a {target.type}"
    return _find_source_problem(request, intent)


def _has_same_holders(first: str, second: str) -> bool:
    """Return whether two manifests have the same holders, threshold and role, ignoring card versions."""
    rosters = [
        (manifest.node_ids, manifest.threshold, manifest.role)
        for manifest in map(parse_manifest, (first, second))
    ]
    return rosters[0] == rosters[1]


def _find_source_problem(request: TssRequest, intent: Intent) -> str:
    """Return a reason if the source group is retired, has the wrong type or is being erased, else ""."""
    if request.source_group_id in (None, request.target_group_id):
        return ""
    source = Group.objects.get(pk=request.source_group_id)
    if source.retired_at is not None:
        return "the source group has been deleted or replaced"
    if source.type not in _SOURCE_GROUP_TYPES[RequestType(intent.rule_type)]:
        return f"the source group has become a {source.type}"
    if source.type == GroupType.RECOVERY and request.state != State.RUNNING:
        erases = TssRequest.objects.filter(target_group=source, type=RequestType.ERASE, state=State.RUNNING)
        if erases.exists():
            return "the key shares of the source group are being erased"
    return ""


def _find_protocol_problem(intent: Intent) -> str:
    if intent.protocol == protocol_for(intent.type, intent.sign):
        return ""
    return f"nodes no longer run its protocol, {intent.protocol}"


def _find_freeze_problem(request: TssRequest, vault: VaultSnapshot) -> str:
    is_frozen = vault.frozen_by is not None and is_stopped_by_freeze(request.type, request.vault_id)
    return f"{vault.frozen_by} has frozen the vault" if is_frozen else ""


def _find_policy_problem(request: TssRequest, vault: VaultSnapshot) -> str:
    # An approval is valid only under the policy that the intent names.
    unchanged = vault.policy == request.policy
    return "" if unchanged else "the vault policy has changed since the request was created"


def _find_history_problem(request: TssRequest, intent: Intent, vault: VaultSnapshot) -> str:
    """Return a reason if nodes would refuse the request because of its place in the history, else ""."""
    link = intent.history
    if intent.type == RequestType.SIGN:
        return ""
    if link is None:
        return "the request is not part of a proved history, which every change of a vault now needs"
    if link.after.hex() != vault.history_tip:
        return "the vault's policy or Main group has changed since the request was created"
    if link.sets and {*link.sets} != {*load_live_sets(request.vault_id)}:
        return "the key shares of one of the vault's groups have changed since the request was created"
    if vault.history_conflict and not link.settles:
        return "the vault's history has a conflict, which must be settled first"
    if intent.type == RequestType.ERASE and intent.source:
        state = history.load_state(request.vault_id)
        return find_erase_risk(state, link, intent.source.certificate_hash, request.target_group)
    return ""


def _find_roster_problem(request: TssRequest, intent: Intent) -> str:
    """Return a reason if the target roster is outdated, else "".

    The holders that are being replaced must be exactly those that the intent replaces, and the roster
    must list every holder's latest card (R7).
    """
    if not intent.makes_shares:
        return ""
    roster = parse_manifest(request.manifest)
    if retired := retired_nodes().filter(pk__in=roster.node_ids).first():
        return f"node {retired.pk} has been retired"
    newest = dict(Node.objects.filter(pk__in=roster.node_ids).values_list("pk", "card_version"))
    for card in roster.holders:
        if newest[card.node_id] > card.version:
            return (
                f"node {card.node_id} has updated its card (passkeys or approval method) since the request "
                "was created"
            )
    if request.target_group.status == GroupStatus.NEW:
        return ""
    changed = dict(
        Holder.objects.filter(group=request.target_group_id, status=HolderStatus.CHANGED).values_list(
            "node", "replacement"
        )
    )
    for replacement in intent.replaces:
        if changed.get(replacement.old) != replacement.new:
            return f"node {replacement.old} is no longer being replaced by node {replacement.new}"
    still_listed = set(changed) & set(roster.node_ids)
    return f"node {min(still_listed)} is now being replaced" if still_listed else ""


def _find_outside_problem(request: TssRequest, vault: VaultSnapshot) -> str:
    """Return a reason if the Main group is no longer the one that a payment has asked (R42), else ""."""
    if not request.outside_voters:
        return ""
    if vault.history_conflict:
        return "the vault's history has a conflict, during which no Main holder's approval counts"
    asked = parse_asked(request.outside_voters)
    main = ShareSet.objects.filter(certificate_hash=asked.main_set, active=True, group__type=GroupType.MAIN)
    holders = list(Holder.objects.filter(group__in=main.values("group"), group__retired_at=None))
    if not holders or any(each.node_id in asked.people and not each.can_approve for each in holders):
        return (
            "the Main group, whose holders were asked to approve, has changed since the request was created"
        )
    return ""


def _find_vote_problem(request: TssRequest, vault: VaultSnapshot) -> str:
    """Return a reason if too few holders remain to win one of the request's votes, else ""."""
    for tally in tally_votes(request):
        usable = tally.counting
        if tally.vote.side == SOURCE:
            usable = tuple(each for each in usable if (request.source_group_id, each) in vault.valid_holders)
        elif tally.vote.side == OUTSIDE:
            usable = parse_asked(request.outside_voters).keep_one_each(usable)
        if len(usable) < tally.vote.needed:
            return (
                f"the request needs the approval of {tally.vote.needed} of {len(tally.vote.node_ids)} "
                f"{tally.voters_title}, but only {len(usable)} can still be counted"
            )
    return ""
