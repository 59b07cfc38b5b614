"""The check that a node may read a vault's history."""

from tss.models import OPEN_STATES, Ceremony, CeremonyState, RequestType, ShareSet, Voter
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Node, Vault
from vaults.selectors import parse_id


def require_held_vault(node: Node, vault_id: str) -> Vault:
    """Return the vault if the node took part in creating its shares, or is asked to join a proved group.

    Raises ServiceError 2028 otherwise.
    """
    key = parse_id(vault_id)
    # A node adopts its share a moment before the coordinator publishes the set, so the open ceremony is read
    # first: by the time of the second query it is either still open or published.
    running = Ceremony.objects.filter(
        vault=key, state=CeremonyState.OPEN, changes_shares=True, members__node=node
    )
    held = ShareSet.objects.filter(group__vault=key, ceremony__members__node=node)
    joining = Voter.objects.filter(
        node=node,
        request__vault=key,
        request__type__in=(RequestType.RESHARE, RequestType.RECOVERY),
        request__state__in=OPEN_STATES,
    ).exclude(request__vault__history_tip="")
    if key is None or not (running.exists() or held.exists() or joining.exists()):
        raise ServiceError(
            ErrorCode.NOT_FOUND, "The vault does not exist, or this node has never held a key share in it."
        )
    return Vault.objects.get(pk=key)
