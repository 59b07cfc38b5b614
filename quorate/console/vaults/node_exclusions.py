"""Why nodes cannot receive a share of some vaults, with no query for each vault.

The services remain the authority, and only the nodes enforce the ban on replaced nodes (R6).
"""

import uuid
from collections import defaultdict
from collections.abc import Collection

from django.db.models import Q

from tss.documents import parse_intent, parse_policy
from tss.models import State, TssRequest
from tss.reports.labels import label_for
from tss.requests.replaced_nodes import REPLACING_TYPES, load_revoked
from vaults.models import Group, Holder, Vault
from vaults.selectors import groups_in_use


def load_replaced(vaults: Collection[Vault]) -> dict[uuid.UUID, set[str]]:
    """Return the ids of the nodes that a successful request has replaced, by vault id."""
    requests = TssRequest.objects.filter(
        organisation__in={x.organisation_id for x in vaults}, vault__in=vaults
    )
    requests = requests.filter(type__in=REPLACING_TYPES, state=State.SUCCEEDED)
    replaced = defaultdict[uuid.UUID, set[str]](set)
    for vault_id, intent in requests.values_list("vault", "intent"):
        replaced[vault_id].update(each.old for each in parse_intent(intent).replaces)
    return replaced | load_revoked({x.pk: replaced[x.pk] for x in vaults if replaced[x.pk] and x.history_tip})


def list_exclusions(vaults: Collection[Vault], groups: Collection[Group] = ()) -> dict[str, str]:
    """Return why the vaults' past and present nodes cannot join these groups or a new one, by node id."""
    by_id, reasons = {each.pk: each for each in vaults}, dict[str, str]()
    joined = defaultdict(set)
    for group in groups:
        joined[group.vault_id].add(group.pk)
    for key, replaced in load_replaced(vaults).items():
        reason = f"was replaced in the vault {by_id[key].name}, and can never receive a share of it again"
        reasons |= dict.fromkeys(replaced, reason)
    exclusive = {each.pk for each in vaults if not parse_policy(each.policy).shared_nodes}
    rows = Holder.objects.filter(group__in=groups_in_use().filter(vault__in=by_id))
    rows = rows.filter(Q(group__vault__in=exclusive) | ~Q(replacement=None))
    for key, group_id, type, *nodes in rows.order_by("group__vault__name", "pk").values_list(
        "group__vault", "group", "group__type", "node", "replacement"
    ):
        vault = by_id[key]
        if nodes[1]:
            reasons.setdefault(nodes[0], f"is being replaced in the vault {vault.name}")
        if joined[key] != {group_id} and key in exclusive:
            for node_id in (each for each in nodes if each and each not in reasons):
                reasons[node_id] = (
                    f"is in the {label_for(type)}, and the policy of the vault {vault.name} allows a node in "
                    "one group only"
                )
    return reasons
