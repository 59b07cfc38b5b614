"""What each person can do about a request: submit it, vote on it, object to it, or only watch (R14, R17).

Request creation, the forms, a vault's health, e-mails and the API all decide by `list_abilities` or by its
parts, so that none of them promises what another refuses. Nothing here reads the database by itself.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from tss.documents import parse_manifest
from tss.models import Voter
from vaults.models import Group, Holder, Member, Node, NodeKind
from vaults.scopes import role_allows
from wire.holders.manifest import Manifest
from wire.intents.intent import EXPORT, POLICY_CHANGE, SHARING_TYPES, SIGN
from wire.policy.required_approvals import is_capped, source_approvals_needed
from wire.policy.vault_policy import VaultPolicy

CREATE_REQUEST_SCOPE = "mpc_key_group.create"
# A vault policy calls a service account by this name. In this module, the member None is a service account.
SERVICE_ACCOUNT = "robot"


class Ability(StrEnum):
    SUBMIT = "submit"
    VOTE = "vote"
    OBJECT = "object"
    WATCH = "watch"


@dataclass(frozen=True)
class Proposal:
    """A request that exists or is only considered, with the group that decides on it.

    The group has `size` holders, of whom `needed` must approve. `nodes` are those whose approvals are valid,
    and `absent` has the ids of those among them that cannot be asked. A request that exists has `voters`.
    """

    type: str
    policy: VaultPolicy
    needed: int
    size: int
    nodes: Sequence[Node]
    absent: Collection[str] = ()
    voters: Sequence[Voter] = ()

    @classmethod
    def for_group(cls, type: str, policy: VaultPolicy, group: Group, lost: Collection[str] = ()) -> Proposal:
        """Return a request below all spending tiers. Prefetch the group's `vault` and its holders' nodes."""
        holders, roster = group.holders.all(), parse_manifest(group.manifest)
        needed = source_approvals_needed(type, group.threshold, group.participants, policy, ())
        needed = cap_approvals(needed, type, roster, holders, is_proved=bool(group.vault.history_tip))
        nodes = [each.node for each in holders if each.can_approve and each.node_id not in lost]
        return cls(type, policy, needed, group.participants, nodes)

    def limited_to(self, node_ids: Collection[str]) -> Proposal:
        """Return the request for the case that only these nodes can be asked."""
        return replace(self, absent={node.pk for node in self.nodes if node.pk not in node_ids})

    def counts_own_vote(self, requester: Member | None) -> bool:
        """Return whether the requester's nodes count. They never count if no other person would be needed."""
        # Naming a replacement takes no vote, so it must not make it easier to move funds.
        everybody = self.size if self.type in (SIGN, EXPORT) else len(self.nodes)
        alone = sum(not is_other_person(node, requester) for node in self.nodes)
        return (self.policy.requester_votes or self.needed >= everybody) and alone < self.needed

    def list_counting(self, requester: Member | None) -> list[Node]:
        """Return the nodes that can be asked, and whose approvals count in a request of this member."""
        counts = self.counts_own_vote(requester)
        return [x for x in self.nodes if x.pk not in self.absent and (counts or not owns(requester, x))]

    def can_be_approved(self, requester: Member | None) -> bool:
        counting = self.list_counting(requester)
        has_other = requester is None or any(is_other_person(node, requester) for node in counting)
        return has_other and len(counting) >= self.needed


def list_abilities(member: Member | None, proposal: Proposal, *, is_listed: bool = False) -> list[Ability]:
    """Return what an active member can do. `SUBMIT` means that their request could also be approved.

    `is_listed` means that the request asks the member as a listed approver (R42).
    """
    abilities = {find_holder_ability(each) for each in proposal.voters if owns(member, each.node)}
    abilities |= {Ability.VOTE} if is_listed else set()
    abilities |= {Ability.SUBMIT} if can_submit(member, proposal) else set()
    return [each for each in Ability if each in (*abilities, Ability.WATCH)]


def can_submit(member: Member | None, proposal: Proposal) -> bool:
    return may_request(member, proposal.policy, proposal.type) and proposal.can_be_approved(member)


def list_submitters(members: Iterable[Member], proposal: Proposal) -> list[Member]:
    return [member for member in members if can_submit(member, proposal)]


def find_holder_ability(voter: Voter) -> Ability:
    """Return `VOTE` if the approval of a holder who has received a request counts, and otherwise `OBJECT`."""
    is_excluded = voter.node_id in voter.request.excluded_nodes.split()
    return Ability.VOTE if voter.may_approve and not is_excluded else Ability.OBJECT


def may_request(member: Member | None, policy: VaultPolicy, type: str) -> bool:
    """Return whether both the member's role and the vault policy allow a request of this type."""
    allowed = policy.creators.get(type, ())
    if member is None:
        return SERVICE_ACCOUNT in allowed
    return member.role in allowed and role_allows(member.role, CREATE_REQUEST_SCOPE)


def owns(member: Member | None, node: Node) -> bool:
    return member is not None and node.owner_id == member.pk


def is_other_person(node: Node, requester: Member | None) -> bool:
    """Return whether the node's approval is the consent of a person other than the requester."""
    return node.kind != NodeKind.SERVICE and not owns(requester, node)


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
