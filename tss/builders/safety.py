"""How much stands between a vault's key and its misuse (R29)."""

import uuid
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from django.db.models import Count, F, Q, QuerySet

from quorate.db import BoundQuery, CompiledQuery
from tss.builders.wish import Wish
from tss.documents import manifest_of
from tss.models import ShareSet
from vaults.errors import invalid
from vaults.models import Node, NodeKind, Vault
from vaults.overlap import overlap
from wire.manifest import Manifest
from wire.set_statement import ERASED

_SERVICE = "service"


def _not_erased(vault: Any) -> "QuerySet[ShareSet, tuple[str, int]]":
    """The rosters of the vault's sets, and how many members have erased their shares."""
    erased = Count("ceremony__statements", filter=Q(ceremony__statements__state=ERASED))
    sets = ShareSet.objects.filter(group__vault=vault).annotate(erased=erased)
    # Mostly all have, and then nobody reads the rosters of years.
    return sets.filter(erased__lt=F("ceremony__participants")).values_list("manifest", "erased")


_OF_USE = CompiledQuery(_not_erased)


def query(vault_id: uuid.UUID) -> BoundQuery:
    """Return the query that `operators_needed` runs, for `preload`."""
    return _OF_USE.bind(vault=vault_id)


def operators_needed(vault: Vault, manifest: Manifest, known: Mapping[str, Node]) -> int:
    """How few operators could use the key once the new set is there: the least over all sets still of use.

    A set that was superseded or whose group was deleted is of use until n - t + 1 members have erased their
    shares (R28). known: nodes by id, as far as the caller has them.
    """
    rosters = [
        roster
        for text, gone in query(vault.pk)()
        if (roster := manifest_of(text)).participants - gone >= roster.threshold
    ]
    rosters.append(manifest)
    node_ids = {node_id for roster in rosters for node_id in roster.node_ids}
    operators = {each.pk: _operator(each) for each in nodes_of(node_ids, known).values()}
    return min(_fewest([operators[node_id] for node_id in r.node_ids], r.threshold) for r in rosters)


def check_overlap(manifest: Manifest, wish: Wish) -> None:
    """As when the group was made: holders and Main may be others by now.

    Raises ServiceError 2006 unless the caller accepts that.
    """
    main = wish.active_main()
    if main is None or wish.accept_overlap:
        return
    if wrong := overlap(manifest, manifest_of(main.manifest)):
        raise invalid(
            wish.names.target, f"{wrong}. Choose other holders for it, or send accept_overlap: true"
        )


def check_can_decide(manifest: Manifest, wish: Wish) -> None:
    """A Main or Recovery group of fewer holders than the policy wants to approve could never decide (R12).

    Raises ServiceError 2006.
    """
    if wish.vault_policy.required_approvals > manifest.participants:
        raise invalid(
            wish.names.target,
            f"the vault's policy asks for {wish.vault_policy.required_approvals} approvals, and the group "
            f"would have {manifest.participants} holders: nothing could be approved by it",
        )


def nodes_of(node_ids: Collection[str], known: Mapping[str, Node]) -> dict[str, Node]:
    """The nodes with these ids; asks for those that are not known."""
    found = {node_id: known[node_id] for node_id in node_ids if node_id in known}
    lacking = [node_id for node_id in node_ids if node_id not in known]
    return found | (Node.objects.in_bulk(lacking) if lacking else {})


def _operator(node: Node) -> str:
    """Who operates it: its owner; all service signers count as one (R1); else the node by itself."""
    if node.kind == NodeKind.SERVICE:
        return _SERVICE
    return node.pk if node.owner_id is None else str(node.owner_id)


def _fewest(operators: Sequence[str], threshold: int) -> int:
    """How few of the operators, one entry a share, hold `threshold` shares together."""
    shares = 0
    for number, (_, held) in enumerate(Counter(operators).most_common(), start=1):
        shares += held
        if shares >= threshold:
            return number
    raise ValueError("fewer shares than the threshold")
