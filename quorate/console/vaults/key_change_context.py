"""The state of a vault that decides which key changes a member can request.

The services remain the authority. These checks let a form explain an obstacle before it is filled in, and
they include rules that only the nodes enforce, such as the ban on replaced nodes (R6).
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from functools import cached_property

from django.db.models import Prefetch
from django.urls import reverse

from mpc.session import MAX_PAIRED
from quorate.console.actions import ActionLink
from quorate.console.forms.base import MemberContext
from quorate.console.forms.guided_flow import Obstacle
from quorate.console.vaults.node_exclusions import load_replaced
from tss import freezes
from tss.abilities import Proposal, list_submitters, may_request
from tss.documents import parse_policy
from tss.models import OPEN_STATES, Ceremony, CeremonyState, RequestType, State, TssRequest
from tss.reports.labels import label_for
from tss.requests.preconditions import find_unsatisfiable_reason
from vaults.models import Group, GroupType, Holder, Member, Node, Role, Vault
from vaults.representation import is_online
from vaults.selectors import groups_in_use, signing_groups
from wire.policy.vault_policy import VaultPolicy
from wire.votes.freeze import FROZEN_TYPES


@dataclass
class KeyChangeContext:
    """A vault with its groups in use and its unfinished key changes, as the member `ctx` can act on them.

    `members` are the organisation's active members.
    """

    ctx: MemberContext
    vault: Vault
    members: Iterable[Member] = ()
    groups: list[Group] = field(default_factory=list)
    unfinished: list[TssRequest] = field(default_factory=list)

    @property
    def policy(self) -> VaultPolicy:
        return parse_policy(self.vault.policy)

    @cached_property
    def replaced(self) -> set[str]:
        return load_replaced([self.vault])[self.vault.pk]

    @property
    def main(self) -> Group | None:
        return next(iter(self.groups_of(GroupType.MAIN)), None)

    def groups_of(self, type: GroupType) -> list[Group]:
        return [group for group in self.groups if group.type == type]

    def link(self, label: str, name: str, *ids: object) -> ActionLink:
        """Return a link to the page of this vault that has the URL name `name`."""
        return ActionLink(label, reverse(name, args=[self.vault.id, *ids]))

    # Requests

    def no_key_obstacle(self) -> Obstacle:
        return Obstacle("This vault has no key yet.", (self.link("Generate key", "desk:first_key"),))

    def find_policy_obstacle(self, type: str) -> Obstacle | None:
        """Return the obstacle if the vault's policy or a freeze forbids the member to request `type`."""
        if not may_request(self.ctx.member, self.policy, type):
            text = (
                f"The vault policy does not allow your role ({Role(self.ctx.member.role).label}) to request "
                f"“{label_for(type)}”. Change the policy first."
            )
            return Obstacle(text, (self.link("Change vault policy", "desk:rules"),))
        if (
            type in FROZEN_TYPES
            and (freeze := freezes.find_active_freeze(self.vault.pk))
            and freezes.is_stopped_by_freeze(type, self.vault.pk)
        ):
            text = f"{freeze.node.name} has frozen this vault. The Main group must lift the freeze first."
            return Obstacle(text, (self.link("View the vault", "admin:vault"),))
        return None

    def find_busy_obstacle(self, group: Group, type: str) -> Obstacle | None:
        """Return the obstacle if an unfinished request of the group prevents a new request of `type`."""
        for request in self.unfinished:
            if request.target_group_id != group.pk:
                continue
            links = (ActionLink("View the request", reverse("admin:request", args=[request.id])),)
            subject = f"The {label_for(group.type)} has"
            if request.state in OPEN_STATES:
                text = f"{subject} an open request, “{label_for(request.type)}”. Finish or cancel it first."
                return Obstacle(text, links)
            # A Recovery is the way out if a stalled ceremony cannot be completed.
            if type not in (RequestType.RECOVERY, RequestType.ERASE):
                return Obstacle(f"{subject} new shares from an unfinished request. Retry it first.", links)
        return None

    def propose(self, source: Group, type: str, lost: Collection[str] = ()) -> Proposal:
        return Proposal.for_group(type, self.policy, source, lost)

    def approvals_needed(self, source: Group, type: str) -> int:
        return self.propose(source, type).needed

    def find_signing_obstacle(self, *, needs_ecdsa: bool) -> Obstacle | None:
        """Return the obstacle if no group could sign even the smallest payment of this member."""
        too_large = Obstacle(
            f"This payment needs ECDSA, which only a group of at most {MAX_PAIRED} holders can sign.",
            (self.link("Add a Signing group", "desk:new_group"),),
        )
        obstacles = [
            too_large
            if needs_ecdsa and x.participants > MAX_PAIRED
            else self.find_quorum_obstacle(x, RequestType.SIGN)
            for x in signing_groups(self.groups)
        ]
        of_quorum = obstacles[0] if obstacles and all(obstacles) else None
        return self.find_policy_obstacle(RequestType.SIGN) or of_quorum

    def remaining_nodes(self, group: Group, lost: Collection[str] = ()) -> list[Node]:
        """Return the group's nodes whose approvals count, except those in `lost`."""
        return [
            holder.node for holder in group.holders.all() if holder.can_approve and holder.node_id not in lost
        ]

    def has_quorum(self, source: Group, type: str, lost: Collection[str] = ()) -> bool:
        return len(self.remaining_nodes(source, lost)) >= self.approvals_needed(source, type)

    def find_quorum_obstacle(self, source: Group, type: str, lost: Collection[str] = ()) -> Obstacle | None:
        """Return the obstacle if too few holders of `source` could approve a request of this member (R14)."""
        proposal = self.propose(source, type, lost)
        remaining, needed = proposal.nodes, proposal.needed
        text = f"The {label_for(source.type)} must approve with {needed} holders"
        if len(remaining) < needed:
            links = (self.link("Recover Main group", "desk:recover"),) if source == self.main else ()
            return Obstacle(f"{text}, but it has only {len(remaining)} left.", links)
        if len(proposal.list_counting(self.ctx.member)) < needed:
            text += ", and your own node does not count in a request that you submit."
            if names := [each.name for each in list_submitters(self.members, proposal)][:3]:
                return Obstacle(
                    f"{text} Ask {' or '.join(names)} to submit it. That needs only their login, and no node."
                )
            invite = ActionLink("Invite a member", reverse("desk:invite", args=[self.vault.organisation_id]))
            return Obstacle(
                f"{text} No other member can submit it either. An administrator must first invite an "
                "operator, or give that role to a member whose approval is not needed.",
                (invite,) if self.ctx.organisation.pk in self.ctx.viewer.administers else (),
            )
        return None

    def describe_quorum(self, source: Group, type: str, lost: Collection[str] = ()) -> str:
        """Return a phrase such as "2 holders of the Main group (Ann, Bob, Carol)"."""
        proposal = self.propose(source, type, lost)
        remaining, needed = list(proposal.nodes), proposal.needed
        counting = proposal.list_counting(self.ctx.member)
        if len(counting) < needed:
            counting = remaining  # Another member must submit the request.
        own = "; your own node does not count" if counting != remaining else ""
        return f"{needed} holders of the {label_for(source.type)} ({join_node_names(counting)}{own})"

    # Nodes

    def find_banned_holder(self, group: Group) -> Obstacle | None:
        """Return the obstacle if a node that was replaced in another group would stay in this group."""
        for holder in group.holders.all():
            if holder.node_id in self.replaced and holder.replacement is None:
                text = (
                    f"{holder.node.name} was replaced in another group, and can never receive a share again. "
                    f"Replace this node in the {label_for(group.type)} too."
                )
                return Obstacle(text, replace_links([holder.node]))
        return None


def replace_links(nodes: Iterable[Node]) -> tuple[ActionLink, ...]:
    """Return a link to the replacement of each node. Service signers have no such page."""
    return tuple(
        ActionLink(f"Replace {node.name}", reverse("desk:replace", args=[node.pk]))
        for node in nodes
        if node.organisation_id is not None
    )


def join_node_names(nodes: Iterable[Node]) -> str:
    """Return the names of the nodes, and mark those that are offline."""
    return ", ".join(node.name if is_online(node) else f"{node.name} [offline]" for node in nodes)


def load_key_change_context(ctx: MemberContext, vault: Vault) -> KeyChangeContext:
    return load_key_change_contexts(ctx, [vault])[0]


def load_key_change_contexts(ctx: MemberContext, vaults: Iterable[Vault]) -> list[KeyChangeContext]:
    """Return the state of each of these vaults of the member's organisation, with no query for each vault."""
    # The states share this query, which runs once and only if an obstacle names members.
    members = Member.objects.filter(organisation=ctx.organisation, user__is_active=True).order_by("name")
    states = {vault.pk: KeyChangeContext(ctx, vault, members) for vault in vaults}
    holders = Prefetch("holders", Holder.objects.select_related("node", "replacement").order_by("index"))
    groups = groups_in_use().filter(vault__in=states).prefetch_related(holders)
    for group in groups.order_by("created_at"):
        group.vault = states[group.vault_id].vault
        states[group.vault_id].groups.append(group)
    requests = TssRequest.objects.filter(organisation=ctx.organisation, vault__in=states)
    for request in requests.filter(state__in=OPEN_STATES).exclude(type=RequestType.SIGN):
        states[request.vault_id].unfinished.append(request)
    stalled = Ceremony.objects.filter(vault__in=states, state=CeremonyState.STALLED)
    for ceremony in stalled.select_related("request__target_group"):
        if ceremony.request.state == State.FAILED and not find_unsatisfiable_reason(ceremony.request):
            states[ceremony.vault_id].unfinished.append(ceremony.request)
    return list(states.values())
