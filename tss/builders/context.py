"""The rows that the creation of a request needs, which are loaded in one round trip with the vault's lock."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from django.db.models import Count, F, Func, IntegerField, Q, QuerySet

from foundation.db import Batched, CompiledQuery, gather, run_batched
from tss import history
from tss.builders.draft import ActiveShareSet
from tss.builders.params import FieldNames, RequestParams
from tss.documents import parse_manifest
from tss.models import ProvedSet, RequestType, ShareSet
from tss.proofs import VerifiedHistory
from tss.vault_snapshot import VaultSnapshot, read_vault_snapshot
from vaults.errors import wrong_state
from vaults.models import Group, GroupStatus, GroupType, Holder, Node, Vault
from vaults.selectors import parse_id
from vaults.services import lock_vault, lock_vault_shared_sql
from wire.ceremonies.share_set_statement import ERASED
from wire.history.state import VaultState
from wire.policy.vault_policy import VaultPolicy


@dataclass(frozen=True)
class CreationContext:
    """The parameters of a new request and its vault, as every step of the creation sees them.

    * `groups`, `active_sets`, `holders`: the groups that are not retired, with their rows. A Sign has only
      the Main and Signing groups, and the rows of the group that signs.
    * `unerased_sets`: the manifest of each share set, and how many holders have erased it. A Sign has only
      the sets in use.
    * `histories`: what each node has verified, by node id.
    """

    params: RequestParams
    state: VaultSnapshot
    groups: Sequence[Group]
    active_sets: Sequence[ShareSet]
    holders: Sequence[Holder]
    unerased_sets: Sequence[tuple[str, int]]
    histories: Mapping[str, VerifiedHistory]

    @property
    def type(self) -> str:
        return self.params.type

    @property
    def names(self) -> FieldNames:
        return self.params.names

    @property
    def vault(self) -> Vault:
        return self.params.vault

    @property
    def policy(self) -> VaultPolicy:
        return self.params.vault_policy

    @property
    def main(self) -> Group | None:
        """Return the active Main group, or None if the vault has no key yet."""
        mains = (each for each in self.groups if each.type == GroupType.MAIN)
        return next((each for each in mains if each.status == GroupStatus.VALID), None)

    @property
    def tip(self) -> bytes:
        return bytes.fromhex(self.state.history_tip)

    @cached_property
    def history(self) -> VaultState | None:
        """Return the state that the entries prove. Few requests need it, so it is loaded on first use."""
        return history.load_state(self.vault.pk)

    @property
    def conflict(self) -> VaultState | None:
        """Return `history` if it has a conflict."""
        return self.history if self.state.history_conflict else None

    def target(self, *, retired_too: bool = False) -> Group:
        """Return the target group. Raises like `RequestParams.target`."""
        return self._find_group(self.params.target_group_id) or self.params.target(retired_too=retired_too)

    def source(self) -> Group:
        """Return the source group. Raises like `RequestParams.source`."""
        return self._find_group(self.params.source_group_id) or self.params.source()

    def get_nodes(self, node_ids: Collection[str]) -> dict[str, Node]:
        """Return those of the nodes that exist, by id. A node that is not a holder is read on first use."""
        if unknown := set(node_ids) - self._nodes.keys():
            self._nodes.update(Node.objects.in_bulk(unknown))
        return {node_id: self._nodes[node_id] for node_id in node_ids if node_id in self._nodes}

    @cached_property
    def _nodes(self) -> dict[str, Node]:
        return {holder.node_id: holder.node for holder in self.holders}

    def list_holders(self, group: Group) -> list[Holder]:
        """Return the group's holders in index order, with their nodes loaded."""
        return [each for each in self.holders if each.group_id == group.pk]

    def require_active_set(self, group: Group, field: str) -> ActiveShareSet:
        """Return the group's active share set. Raises ServiceError 2029 for `field` if there is none."""
        share_set = next((each for each in self.active_sets if each.group_id == group.pk), None)
        if group.status != GroupStatus.VALID or share_set is None:
            raise wrong_state(f"The group has no active key shares (its status is {group.status}).", field)
        return ActiveShareSet(group, share_set, parse_manifest(group.manifest), self.list_holders(group))

    def _find_group(self, group_id: str) -> Group | None:
        key = parse_id(group_id)
        return next((each for each in self.groups if each.pk == key), None)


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
    (unerased_sets, proved_sets), vault, (groups, active_sets, holders) = run_batched(
        gather(lock_and_read_sets(), read_vault_snapshot(vault_id), _read_groups(params))
    )
    params.vault.policy = vault.policy
    params.vault.history_tip, params.vault.history_conflict = vault.history_tip, vault.history_conflict
    by_node: dict[str, list[tuple[str, datetime]]] = {}
    for node_id, certificate_hash, until in proved_sets:
        by_node.setdefault(node_id, []).append((certificate_hash, until))
    histories = {node_id: VerifiedHistory.of(rows) for node_id, rows in by_node.items()}
    return CreationContext(params, vault, groups, active_sets, holders, unerased_sets, histories)


def _read_groups(params: RequestParams) -> Batched[list[list[Any]]]:
    """Read the context's `groups`, `active_sets` and `holders`."""
    vault, named = params.vault.pk, [key] if (key := parse_id(params.target_group_id)) else []
    if params.type != RequestType.SIGN:
        return (yield [query.bind(vault=vault) for query in (_ALL_GROUPS, _ALL_ACTIVE_SETS, _ALL_HOLDERS)])
    return (
        yield [
            _GROUPS.bind(vault=vault),
            _ACTIVE_SET.bind(vault=vault, named=named),
            _HOLDERS.bind(vault=vault, named=named),
        ]
    )


def _select_groups(vault: Any) -> QuerySet[Group]:
    types = (GroupType.SIGNING, GroupType.MAIN)
    return Group.objects.filter(vault=vault, status=GroupStatus.VALID, retired_at=None, type__in=types)


def _select_signing_group(vault: Any, named: list[Any]) -> Any:
    """Select the id of the named group, or else of a Signing group, or else of the Main group."""
    groups = _select_groups(vault)
    return (groups.filter(pk__in=named) if named else groups).order_by("-type").values("pk")[:1]


def _select_unerased_sets(vault: Any) -> QuerySet[ShareSet, tuple[str, int]]:
    """Select the manifest of each share set of the vault, and how many holders have erased it."""
    erased = Count("ceremony__statements", filter=Q(ceremony__statements__state=ERASED))
    sets = ShareSet.objects.filter(group__vault=vault).annotate(erased=erased)
    # Most old sets are fully erased. Skipping them avoids loading years of manifests.
    return sets.filter(erased__lt=F("ceremony__participants")).values_list("manifest", "erased")


def _select_sets_in_use(vault: Any) -> QuerySet[ShareSet, tuple[str, int]]:
    """Select the manifest of each active share set of the vault, which no holder has erased."""
    sets = ShareSet.objects.filter(group__vault=vault, active=True)
    return sets.values_list("manifest", Func(template="0", output_field=IntegerField()))


_ALL_GROUPS = CompiledQuery(lambda vault: Group.objects.filter(vault=vault, retired_at=None))
_ALL_ACTIVE_SETS = CompiledQuery(lambda vault: ShareSet.objects.filter(group__vault=vault, active=True))
_ALL_HOLDERS = CompiledQuery(
    lambda vault: (
        Holder.objects.filter(group__vault=vault, group__retired_at=None)
        .select_related("node", "replacement")
        .order_by("index")
    )
)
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
