"""The off-boarding of a member: what they have, the withdrawal of their access, and what is still missing.

The progress is derived from the member's rows, so steps that somebody takes by hand count too.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from foundation.audit.models import AuditRow
from quorate.accounts.services import login_methods, recovery
from quorate.bulk import changes, key_changes, rights
from quorate.dashboard.models import BulkChange, BulkItem, BulkTask, BulkType
from quorate.rpc import rpc_keys
from quorate.rpc.models import RpcKey
from tss.documents import parse_manifest, parse_policy
from tss.models import OPEN_STATES, Participant, RequestType, ShareBackup, ShareSet, TssRequest, Voter
from tss.reports.pending_erasures import select_keeping
from tss.services.node_retirement import explain_use, retire_node
from vaults import limits, services
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import ApiKey, Group, Holder, Member, Node, ReadToken, Role, Vault
from vaults.scopes import KNOWN_SCOPES, MANAGE_SCOPE, role_allows
from vaults.selectors import groups_in_use, parse_id

NOT_STARTED, OPEN, FINISHED = STATES = ("NotStarted", "Open", "Finished")
_CREDENTIALS: dict[str, Any] = {"api_key": ApiKey, "read_token": ReadToken, "rpc_key": RpcKey}
_GRANTS = ("api_key.granted", "read_token.created", "rpc_key.granted")


@dataclass(frozen=True)
class Share:
    """A share of the member that can still help to use a key, and the time of its backup.

    `keepers` are the other nodes that have not erased their shares of a retired set.
    """

    group: Group
    epoch: int
    node: Node
    is_retired: bool
    backed_up_at: datetime | None
    keepers: Sequence[Node]


@dataclass(frozen=True)
class Credential:
    """A key or a token. Unless it `is_own`, the member has created it for another."""

    kind: str
    row: ApiKey | ReadToken | RpcKey
    is_own: bool


@dataclass(frozen=True)
class Inventory:
    """Everything that a member has. `changes` are the bulk changes of their off-boarding, newest first.

    `approver_in` has the vaults whose policy lists the member. Nodes count that passkey whatever happens to
    the account (R42).
    """

    member: Member
    nodes: Sequence[Node]
    credentials: Sequence[Credential]
    requests: Sequence[TssRequest]
    approver_in: Sequence[Vault]
    changes: Sequence[BulkChange]

    @cached_property
    def shares(self) -> Sequence[Share]:
        """Return the shares that are still usable. They are costly, and a submitted form needs none."""
        return _list_shares(self.member, self.nodes)

    @property
    def has_access(self) -> bool:
        member = self.member
        is_shut_out = member.role == Role.AUDITOR and member.vault_labels == [limits.NO_VAULT]
        return member.user.is_active and not (is_shut_out and not member.vault_ids)

    @property
    def missing(self) -> dict[str, int]:
        """Return the number of things of each kind that keep the off-boarding open."""
        retired = sum(each.is_retired for each in self.shares)
        return {
            "access": int(self.has_access),
            "credentials": sum(each.is_own for each in self.credentials),
            "requests": len(self.requests),
            "approver_entries": len(self.approver_in),
            "replacements": len(self.shares) - retired,
            "erasures": retired,
        }

    @property
    def state(self) -> str:
        return NOT_STARTED if not self.changes else OPEN if any(self.missing.values()) else FINISHED


def load_inventory(member: Member) -> Inventory:
    nodes = list(member.nodes.order_by("name"))
    receiving = Voter.objects.filter(request=OuterRef("pk"), node__in=nodes, target=True)
    requests = TssRequest.objects.filter(
        Q(requester_member=member) | Q(Exists(receiving)),
        organisation=member.organisation_id,
        state__in=OPEN_STATES,
    )
    return Inventory(
        member,
        nodes,
        [each for each in _list_credentials(member) if not each.row.revoked_at],
        list(requests.select_related("vault").order_by("pk")),
        _list_approver_vaults(member),
        list(BulkChange.objects.filter(leaver=member).order_by("-created_at")),
    )


@transaction.atomic
def offboard(
    *,
    actor: Actor,
    member: Member,
    replacements: Sequence[Mapping[str, str]] = (),
    revoke: Sequence[str] = (),
) -> None:
    """Withdraw the member's access, and request each replacement that is not under way. Raises ServiceError.

    `revoke` has the ids of keys and tokens that the member has created for others, which are revoked too. A
    repeated call does only what is left.
    """
    # Nobody removes a member who has rights that they lack themselves.
    rights.check_scopes(
        actor, MANAGE_SCOPE, *(each for each in KNOWN_SCOPES if role_allows(member.role, each))
    )
    limits.check_unlimited(actor)
    changes.lock_organisation(member.organisation_id)
    if actor.member == member:
        raise wrong_state("You cannot off-board yourself. Ask another administrator.")
    if member.user.is_active and login_methods.is_last_administrator(member):
        raise wrong_state("This member is the last administrator who can log in. Appoint another one first.")
    _check_replacements(member, replacements)
    named = Q(node__in=[each["tss_node_id"] for each in replacements]) | Q(replacement__isnull=False)
    groups = Group.objects.filter(pk__in=select_unrequested(member).filter(named).values("group"))
    items = [
        BulkItem(vault_id=each.vault_id, group=each, group_type=each.type)
        for each in groups.order_by("vault__name", "created_at")
    ]
    if items or not BulkChange.objects.filter(leaver=member).exists():
        change = BulkChange(
            organisation=member.organisation,
            type=BulkType.OFFBOARDING,
            parameters={"replacements": list(replacements)},
            description=f"Off-boarding of {member.name}",
            leaver=member,
        )
        changes.submit(actor, change, lambda: items)
    _withdraw_access(actor, member, revoke)


def select_unrequested(member: Member) -> QuerySet[Holder]:
    """Select the member's places in groups for which no replacement is planned or requested."""
    planned = BulkItem.objects.filter(BulkItem.IS_OPEN, change__leaver=member, group=OuterRef("group"))
    requested = TssRequest.objects.filter(
        target_group=OuterRef("group"),
        type__in=(RequestType.RESHARE, RequestType.RECOVERY),
        state__in=OPEN_STATES,
    )
    places = Holder.objects.filter(~Exists(planned), node__owner=member, group__in=groups_in_use())
    return places.filter(Q(replacement=None) | ~Exists(requested))


def _check_replacements(member: Member, replacements: Sequence[Mapping[str, str]]) -> None:
    own = dict(member.nodes.values_list("pk", "retired_at"))
    if any(x["tss_node_id"] not in own or x["new_tss_node_id"] in own for x in replacements):
        raise invalid("replacements", "must replace the member's nodes with nodes of others")
    # An earlier call may have retired a node, which then has nothing left to replace.
    key_changes.check_replacements(
        member.organisation, [x for x in replacements if not own[x["tss_node_id"]]]
    )
    unrequested = select_unrequested(member).values("pk")
    under_way = Holder.objects.filter(node__in=own, group__in=groups_in_use()).exclude(pk__in=unrequested)
    planned = BulkChange.objects.filter(leaver=member, items__task=BulkTask.REQUEST).distinct()
    chosen = set(under_way.exclude(replacement=None).values_list("node", "replacement"))
    chosen |= {
        (x["tss_node_id"], x["new_tss_node_id"]) for each in planned for x in each.parameters["replacements"]
    }
    named = {each["tss_node_id"]: each["new_tss_node_id"] for each in replacements}
    if any(named.get(old, new) != new for old, new in chosen):
        raise wrong_state("Another replacement of the node is under way. Cancel its requests first.")


def _choose_credentials(actor: Actor, member: Member, ids: Sequence[str]) -> list[Credential]:
    """Return the member's own keys and tokens and those with these ids, unless they are revoked already."""
    found, chosen = _list_credentials(member), set(map(parse_id, ids))
    if not chosen <= {each.row.pk for each in found}:
        raise invalid("revoke", "must name only keys and tokens that the member has or has created")
    if actor.api_key and actor.api_key.pk in chosen:
        raise invalid(
            "revoke", "must not name the key of this call, with which the replacements are requested"
        )
    return [x for x in found if not x.row.revoked_at and (x.is_own or x.row.pk in chosen)]


def _withdraw_access(actor: Actor, member: Member, revoke: Sequence[str]) -> None:
    user = recovery.lock_user(member.user_id)
    if user.is_superuser or user.memberships.exclude(pk=member.pk).exists():
        # The account has rights outside the organisation, which are not the organisation's to take.
        if member.role != Role.AUDITOR:
            services.change_role(actor=actor, member=member, role=Role.AUDITOR)
        services.limit_member(actor=actor, member=member, vault_labels=[limits.NO_VAULT])
    elif user.is_active:
        services.set_enabled(actor=actor, user=member.user, enabled=False)
    for row in (each.row for each in _choose_credentials(actor, member, revoke)):
        if isinstance(row, ApiKey):
            services.revoke_api_key(actor=actor, api_key=row)
        elif isinstance(row, ReadToken):
            services.revoke_read_token(actor=actor, token=row)
        else:
            rpc_keys.revoke_key(actor=actor, key=row)
    for node in member.nodes.filter(retired_at=None):
        if not explain_use(node):
            retire_node(actor=actor, node=node)


def _list_approver_vaults(member: Member) -> list[Vault]:
    id = str(member.pk)
    vaults = Vault.objects.filter(organisation=member.organisation_id, policy__contains=id).order_by("name")
    return [x for x in vaults if any(each.id == id for each in parse_policy(x.policy).approvers)]


def _list_shares(member: Member, nodes: Sequence[Node]) -> list[Share]:
    """Return the shares in use, and the retired shares for which enough other shares may be left.

    The member's own erasures do not count, because the member may have kept a backup.
    """
    sets = ShareSet.objects.filter(
        group__vault__organisation=member.organisation_id,
        ceremony__in=Participant.objects.filter(node__in=nodes).values("ceremony"),
    )
    keepers = defaultdict[str, list[Node]](list)
    retired = sets.exclude(active=True, group__retired_at=None)
    others = select_keeping().filter(ceremony__in=retired.values("ceremony")).exclude(node__in=nodes)
    for each in others.select_related("node").order_by("index"):
        keepers[each.ceremony_id].append(each.node)
    backups = {(x.share_set_id, x.node_id): x.made_at for x in ShareBackup.objects.filter(node__in=nodes)}
    shares = []
    for row in (
        sets.select_related("group__vault")
        .defer("certificate", "group__vault__policy")
        .order_by("group__vault__name", "pk")
    ):
        roster, is_retired = parse_manifest(row.manifest), not row.active or row.group.retired_at is not None
        own, left = [node for node in nodes if node.pk in roster.node_ids], keepers[row.ceremony_id]
        # Shares that reach the threshold alone stay usable whatever the others erase, and are always listed.
        if not is_retired or len(own) + len(left) >= roster.threshold:
            shares += [
                Share(
                    row.group, row.epoch, node, is_retired, backups.get((row.pk, node.pk)), left * is_retired
                )
                for node in own
            ]
    return shares


def _list_credentials(member: Member) -> list[Credential]:
    """Return what the member owns or has created, also through keys that they created. Some are revoked."""
    own_keys = member.api_keys.values_list("pk", flat=True)
    actors, subjects = {f"member:{member.pk}", *(f"api_key:{key}" for key in own_keys)}, set[str]()
    grants = AuditRow.objects.filter(act__in=_GRANTS).values_list("subject", flat=True)
    while actors := set(grants.filter(actor__in=actors)) - subjects:
        subjects |= actors
    created = [subject.partition(":")[2] for subject in subjects]
    found = []
    for kind, model in _CREDENTIALS.items():
        owner = "owner_id" if model is RpcKey else "member_id"
        rows = model.objects.filter(Q(**{owner: member.pk}) | Q(pk__in=created))
        found += [Credential(kind, row, getattr(row, owner) == member.pk) for row in rows.order_by("name")]
    return found
