"""Which nodes have not fetched the latest governance changes or policy statements of a vault (R12)."""

import uuid

from quorate.db import BoundQuery, CompiledQuery
from tss import waking
from tss.models import PolicyStatement
from vaults.models import Holder, Node

# Asked with every sync call. A node that has more news hears of the rest when it has fetched these.
_MAX_ANNOUNCED = 64
_ANNOUNCED = CompiledQuery(
    lambda node: PolicyStatement.objects.filter(node=node, has_news=True).values_list("vault", flat=True)[
        :_MAX_ANNOUNCED
    ]
)


def announce(vault_id: uuid.UUID) -> None:
    """Tell every holder's node of a governance change, in a transaction that holds the vault."""
    node_ids = set(Holder.objects.filter(group__vault=vault_id).values_list("node", flat=True))
    rows = [PolicyStatement(vault_id=vault_id, node_id=node_id) for node_id in sorted(node_ids)]
    PolicyStatement.objects.bulk_create(rows, ignore_conflicts=True)
    mark(vault_id)
    waking.wake(node_ids)


def mark(vault_id: uuid.UUID) -> None:
    """Note news that can wait for each node's next sync call, in a transaction that holds the vault."""
    PolicyStatement.objects.filter(vault=vault_id).update(has_news=True)


def query(node: Node) -> BoundQuery:
    """Return the query for the ids of the vaults that have news for the node."""
    return _ANNOUNCED.bind(node=node.pk)
