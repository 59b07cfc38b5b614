"""The bulk change that creates vaults from a template, with one stage for each group."""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

from django.db import transaction

from quorate.dashboard.models import BulkChange, BulkItem, BulkTask
from tss.builders import RequestParams
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.services import create_request, guarded_group_changes
from vaults import limits, policies, services
from vaults.actors import Actor
from vaults.errors import ServiceError, duplicate, invalid, missing, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Vault, VaultType
from vaults.recovery_overlap import describe_overlap
from vaults.selectors import groups_in_use
from vaults.text_validation import validate_name

# A node keeps at most 500 open requests, and must have room for other requests.
MAX_VAULTS = 400
# These parameters describe the groups, in the order of the stages.
GROUP_PARAMETERS = {GroupType.MAIN: "main", GroupType.SIGNING: "signing", GroupType.RECOVERY: "recovery"}


def plan(actor: Actor, change: BulkChange) -> Iterator[BulkItem]:
    """Check the names and the template, and yield the items. Raises ServiceError 2003, 2006 or 2040."""
    names = _parse_names(change)
    with transaction.atomic():
        _check_template(actor, change, _create_vault(actor, change, names[0]))
        transaction.set_rollback(True)
    types = [type for type, name in GROUP_PARAMETERS.items() if name in change.parameters]
    for stage, type in enumerate(types, start=1):
        yield from (BulkItem(stage=stage, new_name=name, group_type=type) for name in names)


def request_group(actor: Actor, change: BulkChange, item: BulkItem) -> TssRequest:
    """Create the item's group, and its vault if that is new, and request the shares. Raises ServiceError."""
    is_main = item.group_type == GroupType.MAIN
    if item.vault is None and is_main:
        item.vault = _create_vault(actor, change, item.new_name)
        change.items.filter(new_name=item.new_name).update(vault=item.vault)
    main = groups_in_use().filter(vault=item.vault, type=GroupType.MAIN).first()
    if item.vault is None or not (is_main or main):
        raise wrong_state("The vault has no key, because its first request has not succeeded.")
    if item.group:
        # Somebody may have repeated the failed request by hand.
        requests = item.group.tss_requests.filter(state__in=(*OPEN_STATES, State.SUCCEEDED))
        if repeated := requests.order_by("created_at").first():
            return repeated
        # Nodes that have activated the shares of a failed request refuse another request for its group.
        if item.group.status == GroupStatus.NEW and item.group.retired_at is None:
            guarded_group_changes.delete_group(actor=actor, group=item.group)
    item.group = _create_group(actor, item.vault, GroupType(item.group_type), change.parameters)
    params = RequestParams(
        actor=actor,
        vault=item.vault,
        type=RequestType.KEY_GEN if is_main else RequestType.KEY_GEN_FROM_KEY_GROUP,
        target_group_id=str(item.group.pk),
        source_group_id=str(main.pk) if main and not is_main else "",
        description=change.description,
        accept_overlap=change.parameters.get("accept_overlap", False),
    )
    return create_request(params)


def _parse_names(change: BulkChange) -> list[str]:
    typed = change.parameters.get("names", ())
    if not 1 <= len(typed) <= MAX_VAULTS:
        raise invalid("names", f"must have 1 to {MAX_VAULTS} entries")
    names = [validate_name(name, field=f"names[{at}]", max_length=30) for at, name in enumerate(typed)]
    planned = BulkItem.objects.filter(change__organisation=change.organisation_id, task=BulkTask.REQUEST)
    taken = {
        *(name for name, count in Counter(names).items() if count > 1),
        *change.organisation.vaults.filter(name__in=names).values_list("name", flat=True),
        *planned.filter(new_name__in=names).values_list("new_name", flat=True),
    }
    if taken:
        raise duplicate("names", f"must be new and distinct, but {min(taken)} is already used")
    return names


def _check_template(actor: Actor, change: BulkChange, vault: Vault) -> None:
    """Create the template's groups in a trial vault, and check what only their later requests would check."""
    template, policy, earlier = change.parameters, policies.current_policy(vault), set[str]()
    if "main" not in template:
        raise missing("main")
    for type, name in GROUP_PARAMETERS.items():
        if name not in template:
            continue
        try:
            _create_group(actor, vault, type, template)
        except ServiceError as error:
            raise invalid(name, error.message.replace("key_share_holders", "tss_node_ids")) from None
        ids = template[name]["tss_node_ids"]
        if earlier.intersection(ids) and not policy.shared_nodes:
            raise invalid(name, "must not have a node of another group, unless the policy allows that")
        if type != GroupType.SIGNING and len(ids) < policy.required_approvals:
            raise invalid(
                name, f"must have at least {policy.required_approvals} holders, as the policy requires"
            )
        overlap = type == GroupType.RECOVERY and describe_overlap(ids, template["main"]["tss_node_ids"])
        if overlap and not template.get("accept_overlap"):
            raise invalid(name, overlap)
        earlier.update(ids)


def _create_vault(actor: Actor, change: BulkChange, name: str) -> Vault:
    vault = services.create_vault(
        actor=actor, organisation=change.organisation, name=name, type=VaultType.ORG_CONTROLLED
    )
    if labels := limits.parse_labels(change.parameters.get("labels", ()), "labels"):
        services.set_labels(actor=actor, vault=vault, labels=labels)
    if policy := change.parameters.get("policy"):
        services.set_first_policy(actor=actor, vault=vault, changes=policy)
    return vault


def _create_group(actor: Actor, vault: Vault, type: GroupType, template: Mapping[str, Any]) -> Group:
    group = template[GROUP_PARAMETERS[type]]
    holders = [services.HolderChoice(node_id) for node_id in group["tss_node_ids"]]
    return services.create_group(
        actor=actor,
        vault=vault,
        type=type,
        participants=len(holders),
        threshold=group["threshold"],
        holders=holders,
    )
