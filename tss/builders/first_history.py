"""The choice between a proved and an unproved history for a vault's first key (R38)."""

from collections.abc import Iterable

from django.db.models import Q

from tss.builders.node_versions import PROVED_HISTORY, supports
from tss.documents import parse_intent
from tss.models import TssRequest
from tss.selectors import list_replaced_nodes
from vaults import selectors, upgrades
from vaults.errors import wrong_state
from vaults.models import Group, GroupStatus, Node, Organisation, Vault
from vaults.representation import reads_history
from wire.holders.manifest import is_bound_group_id
from wire.intents.intent import KEY_CREATION_TYPES, PROVED_HISTORY_SINCE

PROVED, UNPROVED = HISTORY_KINDS = ("proved", "unproved")
UNPROVED_RISK = (
    "Without a proved history, former holders and a compromised coordinator can together take over the "
    "vault. A node whose rules file has version 6 refuses an unproved key unless its holder has set "
    "`allow_unproved_keys`."
)


def starts_proved(group: Group, wanted: str) -> bool:
    """Return whether the group's first key gets a proved history. `wanted` is one of `HISTORY_KINDS`, or "".

    By default, the key is proved unless that would shut out a node or a group that may join later. Raises
    ServiceError 2029 if the caller wants a proved key, and the coordinator or a holder is too old for that.
    """
    if wanted != PROVED:
        return not wanted and not _list_group_obstacles(group)
    upgrades.require_finished(PROVED_HISTORY_SINCE, "A proved history")
    holders = Node.objects.filter(holders__group=group).order_by("name")
    if old := [each for each in holders if not reads_history(each)]:
        raise wrong_state(f"software_too_old: {_describe_old(old)} Upgrade them first.", "history")
    return True


def list_old_nodes(
    organisation: Organisation, vault: Vault | None, feature: str = PROVED_HISTORY
) -> list[Node]:
    """Return the nodes that may join a new vault, and that cannot read a feature."""
    has_other_fate = Q(pk__in=list_replaced_nodes(organisation.pk)) | Q(pk__in=selectors.wallet_signers())
    chosen = Q(pk__in=selectors.holders(vault=vault).values("node") if vault else [])
    nodes = selectors.usable_nodes(organisation=organisation).filter(chosen | ~has_other_fate)
    return [
        each for each in nodes.only("name", "software").order_by("name", "pk") if not supports(each, feature)
    ]


def list_obstacles(organisation: Organisation, vault: Vault | None) -> list[str]:
    """Return the reasons why a first key is unproved by default. `vault` is None if it does not exist yet."""
    reasons = []
    if not upgrades.is_finished(PROVED_HISTORY_SINCE):
        reasons.append("The coordinator's operator has not yet run `quorate manage upgrade finish`.")
    if old := list_old_nodes(organisation, vault):
        reasons.append(
            f"{_describe_old(old)} Upgrade or retire them, or ask for a proved history with other holders."
        )
    return reasons


def explain_unproved(request: TssRequest) -> str:
    """Return the warning for a request that creates an unproved first key, or "" for any other request."""
    if request.type not in KEY_CREATION_TYPES or parse_intent(request.intent).history is not None:
        return ""
    return " ".join(("This key is unproved.", *_list_group_obstacles(request.target_group), UNPROVED_RISK))


def is_unbound(group: Group) -> bool:
    """Return whether the group waits for its first shares under an id that an older release chose (R36)."""
    return group.status == GroupStatus.NEW and not is_bound_group_id(str(group.vault_id), str(group.pk))


def _list_group_obstacles(group: Group) -> list[str]:
    others = Group.objects.filter(vault=group.vault_id, retired_at=None).exclude(pk=group.pk)
    return list_obstacles(group.vault.organisation, group.vault) + [
        f"Group {each.pk} was created before version {PROVED_HISTORY_SINCE}. Delete it and create it again."
        for each in filter(is_unbound, others)
    ]


def _describe_old(nodes: Iterable[Node]) -> str:
    names = ", ".join(f"{each.name} ({each.software or 'unknown version'})" for each in nodes)
    return f"A proved history needs version {PROVED_HISTORY_SINCE}, and these nodes are older: {names}."
