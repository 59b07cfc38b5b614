"""The rows that the creation of a request needs, which are loaded in one round trip with the vault's lock."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from django.db.models import Count, F, Func, IntegerField, Q, QuerySet

from foundation.db import Batched, CompiledQuery, gather, run_batched
from tss.builders.params import RequestParams
from tss.models import ProvedSet, RequestType, ShareSet
from tss.proofs import VerifiedHistory
from tss.vault_state import VaultState, read_vault_state
from vaults.models import Group, GroupStatus, GroupType, Holder
from vaults.selectors import parse_id
from vaults.services import lock_vault, lock_vault_shared_sql
from wire.ceremonies.share_set_statement import ERASED


class SigningRows(NamedTuple):
    """The vault's Main and Signing groups, with the active set and the holders of the group that signs."""

    groups: Sequence[Group] = ()
    active_sets: Sequence[ShareSet] = ()
    holders: Sequence[Holder] = ()


@dataclass(frozen=True)
class CreationContext:
    """The locked vault of a new request.

    `unerased_sets` has the manifest of each share set, and how many holders have erased it. For a Sign, it
    has only the sets in use. `histories` has what each node has verified, by node id. `signing` is empty
    unless the request is a Sign.
    """

    vault: VaultState
    unerased_sets: Sequence[tuple[str, int]]
    histories: Mapping[str, VerifiedHistory]
    signing: SigningRows


def lock_and_load_context(params: RequestParams) -> CreationContext:
    """Lock the request's vault, reload its policy and tip, and load the context. Signs share the lock.

    The lock keeps the vault's groups, share sets and policy unchanged until the transaction ends.
    """
    vault_id, is_sign = params.vault.pk, params.type == RequestType.SIGN

    def lock_and_read_sets() -> Batched[list[list[Any]]]:
        locks = lock_vault_shared_sql(vault_id) if is_sign else ()
        # A Sign changes no share set, and its cost must not grow with the vault's age.
        sets = _SETS_IN_USE if is_sign else _UNERASED_SETS
        rows = yield [*locks, sets.bind(vault=vault_id), _PROVED_SETS.bind(vault=vault_id)]
        return rows[len(locks) :]

    if not is_sign:
        lock_vault(params.vault)
    (unerased_sets, proved_sets), vault, signing = run_batched(
        gather(lock_and_read_sets(), read_vault_state(vault_id), _read_signing_rows(params))
    )
    params.vault.policy = vault.policy
    params.vault.history_tip, params.vault.history_conflict = vault.history_tip, vault.history_conflict
    by_node: dict[str, list[tuple[str, datetime]]] = {}
    for node_id, certificate_hash, until in proved_sets:
        by_node.setdefault(node_id, []).append((certificate_hash, until))
    histories = {node_id: VerifiedHistory.of(rows) for node_id, rows in by_node.items()}
    return CreationContext(vault, unerased_sets, histories, signing)


def load_signing_rows(params: RequestParams) -> SigningRows:
    """Load the rows for a draft of a Sign request, without locking the vault."""
    return run_batched(_read_signing_rows(params))


def _read_signing_rows(params: RequestParams) -> Batched[SigningRows]:
    if params.type != RequestType.SIGN:
        return SigningRows()
    vault, named = params.vault.pk, [key] if (key := parse_id(params.target_group_id)) else []
    rows = yield [
        _GROUPS.bind(vault=vault),
        _ACTIVE_SET.bind(vault=vault, named=named),
        _HOLDERS.bind(vault=vault, named=named),
    ]
    return SigningRows(*rows)


def _select_groups(vault: Any) -> "QuerySet[Group]":
    types = (GroupType.SIGNING, GroupType.MAIN)
    return Group.objects.filter(vault=vault, status=GroupStatus.VALID, retired_at=None, type__in=types)


def _select_signing_group(vault: Any, named: list[Any]) -> Any:
    """Select the id of the named group, or else of a Signing group, or else of the Main group."""
    groups = _select_groups(vault)
    return (groups.filter(pk__in=named) if named else groups).order_by("-type").values("pk")[:1]


def _select_unerased_sets(vault: Any) -> "QuerySet[ShareSet, tuple[str, int]]":
    """Select the manifest of each share set of the vault, and how many holders have erased it."""
    erased = Count("ceremony__statements", filter=Q(ceremony__statements__state=ERASED))
    sets = ShareSet.objects.filter(group__vault=vault).annotate(erased=erased)
    # Most old sets are fully erased. Skipping them avoids loading years of manifests.
    return sets.filter(erased__lt=F("ceremony__participants")).values_list("manifest", "erased")


def _select_sets_in_use(vault: Any) -> "QuerySet[ShareSet, tuple[str, int]]":
    """Select the manifest of each active share set of the vault, which no holder has erased."""
    sets = ShareSet.objects.filter(group__vault=vault, active=True)
    return sets.values_list("manifest", Func(template="0", output_field=IntegerField()))


_GROUPS = CompiledQuery(_select_groups)
_ACTIVE_SET = CompiledQuery(
    lambda vault, named: ShareSet.objects.filter(group=_select_signing_group(vault, named), active=True)
)
_HOLDERS = CompiledQuery(
    lambda vault, named: (
        Holder.objects.filter(group=_select_signing_group(vault, named))
        .select_related("node")
        .order_by("index")
    )
)
_UNERASED_SETS = CompiledQuery(_select_unerased_sets)
_SETS_IN_USE = CompiledQuery(_select_sets_in_use)
_PROVED_SETS = CompiledQuery(
    lambda vault: ProvedSet.objects.filter(group__vault=vault).values_list(
        "node", "share_set__certificate_hash", "decrees_until"
    )
)
