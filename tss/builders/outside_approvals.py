"""Who can give outside approvals: for a new payment, and after a change of the policy or of a group (R42)."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.documents import parse_manifest, parse_policy
from tss.models import ShareSet
from tss.outside_voters import AskedPeople, person_behind
from tss.share_proofs import gives_proofs, needs_proved_approvals
from vaults.approvers import VotingPasskeys
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import GroupStatus, GroupType, Holder
from wire.history.proofs import STATEMENT_PROOFS_SINCE
from wire.holders.manifest import Manifest
from wire.intents.intent import CONVERTED, KEY_CREATION_TYPES, KEY_GEN_FROM_KEY_GROUP, RESHARE, ROLE_CHANGE
from wire.policy.vault_policy import VaultPolicy
from wire.votes.outside_votes import OutsideVoters

_WHO_COUNTS = (
    "Main holders and the policy's `approvers` count, but not a service signer, anybody who has a node in the"
    " group that signs, or an approver without an active account and a listed passkey"
)


@dataclass(frozen=True)
class OutsideVote:
    """A new payment's vote of people outside its group. `holders` are the Main holders who are asked."""

    asked: AskedPeople
    holders: list[Holder]


def choose_outside_voters(context: CreationContext, paying: Manifest, needed: int) -> OutsideVote:
    """Return the vote for a payment. Raises ServiceError 2025 or 2029 if it could never be won."""
    if context.state.history_conflict:
        raise wrong_state(
            "The payment needs outside approvals, which are not possible until the conflict in the vault's"
            " history is settled."
        )
    main = ShareSet.objects.get(group=context.main, active=True)
    rows = Holder.objects.filter(group=context.main).select_related("node").order_by("index")
    people = _find_people(context, context.policy, paying, parse_manifest(main.manifest))
    for each in (each for each in rows if not each.can_approve):
        people.pop(each.node_id, None)
    message = f"The payment needs the approval of {needed} people outside the group that signs"
    advice = f"{_WHO_COUNTS}."
    if needs_proved_approvals(context.get_nodes(paying.node_ids).values(), paying.threshold):
        old = {x.node_id: x.name for x in rows if x.node_id in people and not gives_proofs(x.node.software)}
        people = {voter: person for voter, person in people.items() if voter not in old}
        if old:
            advice = (
                f"The nodes of these Main holders must be upgraded to {STATEMENT_PROOFS_SINCE} or newer,"
                f" because the nodes that sign demand a proof of their key shares: {', '.join(old.values())}."
            )
    if (count := len({*people.values()})) < needed:
        raise wrong_state(f"{message}, but only {count} can approve. {advice}")
    # R14: the requester counts only beside another person, and only by the policy or if everybody is needed.
    requester = context.params.actor.member
    if requester and not (needed > 1 and (context.policy.requester_votes or needed == count)):
        people = {voter: person for voter, person in people.items() if person != str(requester.pk)}
    if len({*people.values()}) < needed:
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"{message}, and the requester's own approval does not count. Ask another member to submit it.",
        )
    return OutsideVote(
        AskedPeople(main.certificate_hash, people),
        [each for each in rows if each.node_id in people],
    )


def check_tiers_stay_possible(context: CreationContext, draft: Draft) -> None:
    """Raise ServiceError 2006 if the request would leave a tier with too few people for a group's payments.

    A Recovery is never refused, and neither is a request that makes nothing worse.
    """
    old = context.policy
    policy = parse_policy(draft.new_policy) if draft.new_policy else old
    changes_groups = context.type in (*KEY_CREATION_TYPES, KEY_GEN_FROM_KEY_GROUP, RESHARE, ROLE_CHANGE)
    changes_rules = (old.outside_approvals, old.approvers) != (policy.outside_approvals, policy.approvers)
    if not (needed := policy.outside_approvals) or not (changes_groups or changes_rules):
        return
    main, signing = _list_rosters(context)
    lacked = old.outside_approvals - _count_fewest(context, old, main, signing.values()) if main else 0
    if changes_groups:
        signing.pop(draft.manifest.group_id, None)
        if context.type == ROLE_CHANGE or draft.target.type == GroupType.MAIN:
            if main and draft.original_main == CONVERTED:
                signing[main.group_id] = main
            main = draft.manifest
        elif draft.target.type == GroupType.SIGNING:
            signing[draft.manifest.group_id] = draft.manifest
    if main and needed - (count := _count_fewest(context, policy, main, signing.values())) > max(lacked, 0):
        advice = "" if signing else ". Add approvers, or first create the Signing group that will pay"
        raise invalid(
            "policy.spending" if changes_rules else context.names.target,
            f"would leave a spending tier that nobody can satisfy: it needs {needed} outside approvals, but"
            f" only {count} people could give one. {_WHO_COUNTS}{advice}",
        )


def _list_rosters(context: CreationContext) -> tuple[Manifest | None, dict[str, Manifest]]:
    """Return the Main group's roster, and those of the Signing groups by id.

    Before the first Signing group has shares, the planned ones stand in for it.
    """
    signing = [each for each in context.groups if each.type == GroupType.SIGNING and each.manifest]
    in_use = [each for each in signing if each.status == GroupStatus.VALID]
    main = parse_manifest(context.main.manifest) if context.main else None
    return main, {str(each.pk): parse_manifest(each.manifest) for each in in_use or signing}


def _count_fewest(
    context: CreationContext, policy: VaultPolicy, main: Manifest, signing: Iterable[Manifest]
) -> int:
    """Return how many people can approve the payments of the group that has the fewest of them."""
    return min(len({*_find_people(context, policy, each, main).values()}) for each in [*signing] or [main])


def _find_people(
    context: CreationContext, policy: VaultPolicy, paying: Manifest, main: Manifest
) -> dict[str, str]:
    """Return the person behind each outside voter who can vote, and who owns no node of the paying group."""
    able = {str(each) for each in VotingPasskeys(context.vault.organisation_id).list_able(policy.approvers)}
    listed = tuple(each for each in policy.approvers if each.id in able)
    voters = OutsideVoters.of(replace(policy, approvers=listed), paying, main)
    nodes = context.get_nodes((*voters.holders, *paying.node_ids))
    owners = {node_id: person_behind(node) for node_id, node in nodes.items()}
    signers = {owners[node_id] for node_id in paying.node_ids}
    people = {voter: owners.get(voter, voter) for voter in voters.everybody}
    return {voter: person for voter, person in people.items() if person not in signers}
