"""The bulk changes that request the same Refresh, Reshare, Recovery, PolicyChange or Erase in many vaults."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db.models import Exists, OuterRef, Q

from quorate.bulk.new_vaults import MAX_VAULTS
from quorate.dashboard.models import BulkChange, BulkItem, BulkType
from tss.builders import RequestParams
from tss.builders.params import NATIVE
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.reports.labels import label_for
from tss.reports.pending_erasures import select_keeping
from tss.selectors import list_replaced_nodes
from tss.services import create_request, guarded_group_changes
from vaults import limits, policies
from vaults.actors import Actor
from vaults.errors import invalid, missing, wrong_state
from vaults.models import Group, GroupType, Holder, Organisation, Vault, VaultLabel
from vaults.selectors import groups_in_use, parse_id, usable_nodes
from vaults.services import HolderChoice
from vaults.services.vaults import check_threshold
from wire.holders.manifest import MAX_PARTICIPANTS

# These rules may refer to a vault's own address book, so only each request can check them.
_RULES_OF_A_VAULT = ("book", "spending", "calls")


def plan(actor: Actor, change: BulkChange) -> Iterator[BulkItem]:
    """Check the parameters, and yield an item for each group concerned. Raises ServiceError 2003 or 2006."""
    parameters, groups = change.parameters, defaultdict[UUID, list[Group | None]](list)
    vaults, type = _select_vaults(actor, change), parameters.get("group_type", GroupType.MAIN)
    if change.type == BulkType.ERASE:
        yield from _plan_erasures(vaults)
        return
    if type not in GroupType.values:
        raise invalid("group_type", f"must be one of {', '.join(GroupType.values)}")
    check_replacements(change.organisation, parameters.get("replacements", ()))
    if change.type == BulkType.RESHARE:
        _check_roster(change)
    if change.type == BulkType.POLICY_CHANGE:
        if not (policy := parameters.get("policy")):
            raise missing("policy")
        common = {name: value for name, value in policy.items() if name not in _RULES_OF_A_VAULT}
        policies.apply_changes(policies.initial_policy(str(vaults[0].pk)), common, predecessor=b"")
    for group in groups_in_use().filter(vault__in=vaults, type=type).order_by("created_at").only("vault"):
        groups[group.vault_id].append(group)
    for vault in vaults:
        # A vault without such a group gets an item too, which reports that.
        yield from (BulkItem(vault=vault, group_type=type, group=each) for each in groups[vault.pk] or [None])


def _plan_erasures(vaults: Sequence[Vault]) -> list[BulkItem]:
    """Return an item for each ended group whose nodes keep shares, and which no Erase has covered."""
    erases = TssRequest.objects.filter(
        target_group=OuterRef("pk"), type=RequestType.ERASE, state__in=(*OPEN_STATES, State.SUCCEEDED)
    )
    keeping = select_keeping().filter(ceremony__share_set__group=OuterRef("pk"))
    ended = Group.objects.filter(Exists(keeping), ~Exists(erases), vault__in=vaults, retired_at__isnull=False)
    if not (groups := list(ended.order_by("vault__name", "created_at").only("vault", "type"))):
        raise invalid("vault_ids", "must name a vault with an ended group that has not been erased")
    return [BulkItem(vault_id=each.vault_id, group_type=each.type, group=each) for each in groups]


def check_replacements(organisation: Organisation, replacements: Sequence[Mapping[str, str]]) -> None:
    """Raise ServiceError 2006 unless each pair names another node, and a new node that may get a share."""
    if not replacements:
        return
    old = {each["tss_node_id"] for each in replacements}
    usable = set(usable_nodes(organisation=organisation).values_list("pk", flat=True))
    if len(old) < len(replacements) or not old <= usable:
        raise invalid("replacements", "must name nodes of the organisation, and each of them only once")
    allowed = usable - old - list_replaced_nodes(organisation.pk)
    if not allowed.issuperset(each["new_tss_node_id"] for each in replacements):
        raise invalid("replacements", "must name as new nodes only enrolled nodes that are not replaced")


def name_replacements(actor: Actor, change: BulkChange, item: BulkItem) -> None:
    """Set the change's replacements in the item's group. Raises ServiceError."""
    new = {each["tss_node_id"]: each["new_tss_node_id"] for each in change.parameters.get("replacements", ())}
    holders = Holder.objects.filter(group=_require_group(item), node__in=new).select_related("group__vault")
    if new and not holders and change.type != BulkType.OFFBOARDING:
        raise wrong_state("The group has none of the nodes that are to be replaced.")
    for holder in holders:
        if holder.replacement_id != (node_id := new[holder.node_id]):
            guarded_group_changes.replace_holder(actor=actor, holder=holder, new_tss_node_id=node_id)


def request_change(actor: Actor, change: BulkChange, item: BulkItem) -> TssRequest:
    """Create the item's request. Raises ServiceError."""
    name_replacements(actor, change, item)
    group, parameters = _require_group(item), change.parameters
    type = RequestType.RESHARE if change.type == BulkType.OFFBOARDING else change.type
    fields: dict[str, Any] = {
        name: parameters[name] for name in ("policy", "accept_overlap") if name in parameters
    }
    if type == RequestType.RESHARE:
        holders = {(x.replacement_id or x.node_id): x for x in group.holders.order_by("index")}
        signers = {node_id for node_id, holder in holders.items() if holder.signer}
        ids = parameters.get("tss_node_ids", holders)
        fields["holders"] = [HolderChoice(node_id, signer=node_id in signers) for node_id in ids]
        fields["threshold"] = parameters.get("threshold", group.threshold)
    if type == RequestType.ERASE and group.retired_at is None:
        raise wrong_state("The group has been put back, so it is not erased.")
    if type == RequestType.RECOVERY:
        sources = groups_in_use().filter(vault=group.vault_id, type=GroupType.RECOVERY)
        if (source := sources.order_by("created_at").first()) is None:
            raise wrong_state("The vault has no Recovery group.")
        fields["source_group_id"] = str(source.pk)
    params = RequestParams(
        actor=actor,
        vault=group.vault,
        type=type,
        target_group_id=str(group.pk),
        description=change.description,
        names=NATIVE,
        **fields,
    )
    return create_request(params)


def _require_group(item: BulkItem) -> Group:
    if item.group is None:
        raise wrong_state(f"The vault had no {label_for(item.group_type)} with key shares.")
    return item.group


def _select_vaults(actor: Actor, change: BulkChange) -> list[Vault]:
    """Return the vaults that the ids and labels name, among those in which the actor may act."""
    ids = {parse_id(each) for each in change.parameters.get("vault_ids", ())}
    labels = limits.parse_labels(change.parameters.get("vault_labels", ()), "vault_labels")
    right = actor.api_key or actor.member
    own = change.organisation.vaults.filter(
        limits.in_vaults(limits.find_managed(right) if right else None, "pk")
    )
    labelled = VaultLabel.objects.filter(vault__in=own, name__in=labels)
    if unused := set(labels).difference(labelled.values_list("name", flat=True)):
        raise invalid("vault_labels", f"must be in use, but none of your vaults has the label {min(unused)}")
    chosen = own.filter(Q(pk__in=ids - {None}) | Q(pk__in=labelled.values("vault")))
    vaults = list(chosen.only("name", "organisation").order_by("name"))
    if ids.difference(each.pk for each in vaults):
        raise invalid("vault_ids", "must name only vaults of the organisation that you may use")
    if not 1 <= len(vaults) <= MAX_VAULTS:
        raise invalid("vault_ids", f"must name, together with the labels, 1 to {MAX_VAULTS} vaults")
    return vaults


def _check_roster(change: BulkChange) -> None:
    parameters = change.parameters
    if not parameters.keys() & {"replacements", "tss_node_ids", "threshold"}:
        raise invalid("replacements", "must be given, unless the change has new holders or a new threshold")
    if (ids := parameters.get("tss_node_ids")) is not None:
        usable = usable_nodes(organisation=change.organisation).filter(pk__in=ids)
        if len(ids) < 2 or usable.count() != len(ids):
            raise invalid("tss_node_ids", "must name at least two distinct nodes of the organisation")
    check_threshold(len(ids) if ids else MAX_PARTICIPANTS, parameters.get("threshold", 2))
