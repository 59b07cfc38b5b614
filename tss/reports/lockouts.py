"""Whether a vault's actual members can pay, lift a freeze and replace a holder, now or after a request."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from django.db.models import Prefetch

from mpc.session import MAX_PAIRED
from tss.abilities import Proposal, can_submit, may_request
from tss.documents import parse_intent, parse_manifest, parse_policy
from tss.models import TssRequest
from tss.outside_voters import person_behind
from vaults.approvers import VotingPasskeys
from vaults.models import ApiKey, Group, GroupType, Holder, Member, Node, NodeKind, Vault
from vaults.scopes import READ_SCOPES
from vaults.selectors import groups_in_use, signing_type
from wire.intents.intent import CONVERTED, ERASE, EXPORT, POLICY_CHANGE, RECOVERY, REFRESH, RESHARE, SIGN
from wire.policy.required_approvals import is_capped, source_approvals_needed
from wire.policy.vault_policy import VaultPolicy

_TYPES = (SIGN, POLICY_CHANGE, RESHARE, RECOVERY)


@dataclass(frozen=True)
class Roster:
    """A group as it is or would be, with the fields of `Proposal`. Only payments depend on `absent`."""

    type: str
    threshold: int
    size: int
    nodes: Sequence[Node]
    absent: Collection[str] = ()
    # These nodes are being replaced.
    leaving: Sequence[Node] = ()

    @classmethod
    def of(cls, group: Group, holders: Collection[Holder], absent: Collection[str] = ()) -> Roster:
        valid, leaving = ([x.node for x in holders if x.can_approve == wanted] for wanted in (True, False))
        return cls(group.type, group.threshold, group.participants, valid, absent, leaving)

    def without(self, node_ids: Collection[str]) -> Roster:
        return replace(self, nodes=[node for node in self.nodes if node.pk not in node_ids])


@dataclass(frozen=True)
class Team:
    """A vault's groups, policy and active members. Requests of the `service_types` are left to programs."""

    policy: VaultPolicy
    rosters: Sequence[Roster]
    members: Sequence[Member]
    service_types: Collection[str]
    is_proved: bool
    # These are the ids of the listed approvers who can vote.
    approvers: Collection[str]

    def without(self, node_ids: Collection[str]) -> Team:
        return replace(self, rosters=[roster.without(node_ids) for roster in self.rosters])

    def can_pay(self, *, any_amount: bool = False) -> bool:
        """Return whether a payment can be requested and approved by the holders who are not absent."""
        tier = max((each.approvals for each in self.policy.spending if any_amount), default=0)
        return self._can_request(SIGN, signing_type({each.type for each in self.rosters}), tier)

    def has_enough_outside_voters(self) -> bool:
        """Return whether a group that signs has enough people outside it for the highest tier (R42)."""
        if not self.policy.outside_approvals:
            return True
        main = (node for each in self.rosters if each.type == GroupType.MAIN for node in each.nodes)
        people = {*self.approvers, *(person_behind(node) for node in main if node.kind != NodeKind.SERVICE)}
        signing = signing_type({each.type for each in self.rosters})
        outside = (people - {*map(person_behind, x.nodes)} for x in self.rosters if x.type == signing)
        return max(map(len, outside), default=0) >= self.policy.outside_approvals

    def can_sign_ecdsa(self) -> bool:
        signing = signing_type({each.type for each in self.rosters})
        return any(each.type == signing and each.size <= MAX_PAIRED for each in self.rosters)

    def can_unfreeze(self) -> bool:
        return self._can_request(POLICY_CHANGE, GroupType.MAIN)

    def can_replace_holders(self) -> bool:
        return self._can_request(RESHARE, GroupType.MAIN) or self._can_request(RECOVERY, GroupType.RECOVERY)

    def list_irreplaceable(self) -> list[Node]:
        """Return the Main holders whom the others could not replace. Main can replace any other group."""
        main = (node for each in self.rosters if each.type == GroupType.MAIN for node in each.nodes)
        return [node for node in main if not self.without({node.pk}).can_replace_holders()]

    def _can_request(self, type: str, group_type: str, at_least: int = 0) -> bool:
        requesters = [*self.members, None] if type in self.service_types else self.members
        for roster in (each for each in self.rosters if each.type == group_type):
            needed = source_approvals_needed(type, roster.threshold, roster.size, self.policy, ())
            role = "recovery" if group_type == GroupType.RECOVERY else "main"
            if is_capped(type, role, is_proved=self.is_proved):
                services = sum(self.is_proved and node.kind == NodeKind.SERVICE for node in roster.leaving)
                needed = min(needed, max(roster.size - services, roster.threshold))
            absent = roster.absent if type == SIGN else ()
            proposal = Proposal(type, self.policy, max(needed, at_least), roster.size, roster.nodes, absent)
            if any(can_submit(member, proposal) for member in requesters):
                return True
        return False


class Requesters:
    """The active members and service accounts of some vaults' organisations, in at most three queries."""

    def __init__(self, vaults: Iterable[Vault]) -> None:
        ids = {vault.organisation_id for vault in vaults}
        self._members = Member.objects.filter(organisation__in=ids, user__is_active=True)
        self._keys = ApiKey.objects.filter(organisation__in=ids, member=None, revoked_at=None)
        self._passkeys = VotingPasskeys(*ids)
        self._by_organisation: dict[object, list[Member]] = {}

    def build_team(self, vault: Vault, rosters: Iterable[Roster]) -> Team:
        """Return the vault's team. A service account counts only for types that no member may request."""
        policy, organisation = parse_policy(vault.policy), vault.organisation_id
        if (members := self._by_organisation.get(organisation)) is None:
            members = [each for each in self._members if each.organisation_id == organisation]
            self._by_organisation[organisation] = members
        types = [each for each in _TYPES if not any(may_request(member, policy, each) for member in members)]
        if types and members:
            scopes = {
                scope for key in self._keys if key.organisation_id == organisation for scope in key.scopes
            }
            types = types if scopes.difference(READ_SCOPES) else []
        approvers = [str(each) for each in self._passkeys.list_able(policy.approvers)]
        return Team(policy, list(rosters), members, types, bool(vault.history_tip), approvers)


def find_new_lockouts(request: TssRequest) -> dict[str, str]:
    """Return a text, by code, for each thing that could no longer be done once the request has succeeded."""
    if request.type in (SIGN, EXPORT, REFRESH):
        return {}
    holders = Prefetch("holders", Holder.objects.select_related("node"))
    groups = groups_in_use().filter(vault=request.vault_id).prefetch_related(holders)
    current = {str(group.pk): Roster.of(group, list(group.holders.all())) for group in groups}
    # What a replacement prevents only for a while must not become impossible unnoticed.
    whole = {key: replace(x, nodes=[*x.nodes, *x.leaving], leaving=()) for key, x in current.items()}
    team = Requesters([request.vault]).build_team(request.vault, ())
    policy = parse_policy(request.new_policy or request.policy)
    found: dict[str, str] = {}
    for rosters in (current, whole) if any(each.leaving for each in current.values()) else (current,):
        before = replace(team, rosters=list(rosters.values()))
        found.update(_compare(before, replace(team, policy=policy, rosters=_apply(request, rosters))))
    return found


def _compare(before: Team, after: Team) -> Iterator[tuple[str, str]]:
    start, is_first = "after this request, no member could get", not before.rosters
    if not after.can_unfreeze() and (is_first or before.can_unfreeze()):
        yield "cannot_unfreeze", f"{start} a freeze lifted, or the vault policy changed again"
    if stuck := sorted(node.name for node in {*after.list_irreplaceable()} - {*before.list_irreplaceable()}):
        names = ", ".join(stuck)
        yield "cannot_replace_holder", f"{start} any of these holders replaced if their node is lost: {names}"
    if before.can_sign_ecdsa() and not after.can_sign_ecdsa():
        yield (
            "no_ecdsa",
            f"after this request, only groups above {MAX_PAIRED} holders sign, which rules out ECDSA",
        )
    if not after.can_pay() and (is_first or before.can_pay()):
        yield "cannot_pay", f"{start} a payment approved"
    elif not after.can_pay(any_amount=True) and (is_first or before.can_pay(any_amount=True)):
        yield "cannot_pay", f"{start} a payment in the highest spending tier approved"


def _apply(request: TssRequest, current: dict[str, Roster]) -> list[Roster]:
    """Return the groups after the request. `current` has the groups in use by id."""
    intent, manifest = parse_intent(request.intent), parse_manifest(request.manifest)
    rosters = dict(current)
    target = rosters.pop(manifest.group_id, None)
    if intent.makes_shares:
        nodes = list(Node.objects.filter(pk__in=manifest.node_ids))
        target = Roster(request.target_group.type, manifest.threshold, manifest.participants, nodes)
    if target is None or intent.type == ERASE:
        return list(rosters.values())
    if intent.original_main or target.type == GroupType.MAIN:
        target = replace(target, type=GroupType.MAIN)
        for key in [key for key, each in rosters.items() if each.type == GroupType.MAIN]:
            former = rosters.pop(key)
            if intent.original_main == CONVERTED:
                rosters[key] = replace(former, type=GroupType.SIGNING)
    return [target, *rosters.values()]
