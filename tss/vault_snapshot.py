"""The state of a vault against which requests are checked when they are created and when they start."""

import uuid
from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import starmap
from typing import Any

from django.db.models import CharField, Exists, F, Func, Max, OuterRef, QuerySet, Subquery
from django.db.models.functions import Coalesce

from foundation.db import Batched, CompiledQuery, gather, run_batched
from foundation.runtime import db_clock
from tss.documents import parse_intent
from tss.models import Freeze, ReportedSet, RequestType, ShareSet, State, TssRequest
from vaults.models import Holder, HolderStatus, Vault
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import NamedSet

MAIN_CHANGING_TYPES = (RequestType.ROLE_CHANGE, RequestType.RECOVERY)
GOVERNING_TYPES = (RequestType.POLICY_CHANGE, *MAIN_CHANGING_TYPES)


@dataclass(frozen=True)
class VaultSnapshot:
    """A vault as it was at the database's time `now`.

    * `frozen_by`: the name of the node with the oldest active freeze, or None.
    * `is_behind`: whether a holder reports a later share set than the database has.
    * `last_change`: the time of the newest governance change, or None.
    * `history_tip`, `history_conflict`: the vault's columns of these names.
    * `active_sets`: the certificate hash of each group's active share set, by group id.
    * `valid_holders`: the group id and node id of the holders that are not being replaced.

    The last two cover only the groups of the requests for which the state was read.
    """

    now: datetime
    policy: str
    frozen_by: str | None
    is_behind: bool
    last_change: datetime | None
    history_tip: str
    history_conflict: bool
    active_sets: Mapping[str, str]
    valid_holders: frozenset[tuple[uuid.UUID, str]]


def load_vault_snapshot(request: TssRequest) -> VaultSnapshot:
    """Return the current state of the request's vault."""
    return run_batched(read_vault_snapshot(request.vault_id, [request]))


def load_vault_snapshots(requests: Iterable[TssRequest]) -> dict[uuid.UUID, VaultSnapshot]:
    """Return the current state of the requests' vaults by id, in one round trip."""
    by_vault = defaultdict(list)
    for request in requests:
        by_vault[request.vault_id].append(request)
    return dict(
        zip(by_vault, run_batched(gather(*starmap(read_vault_snapshot, by_vault.items()))), strict=True)
    )


def read_vault_snapshot(vault_id: uuid.UUID, requests: Iterable[TssRequest] = ()) -> Batched[VaultSnapshot]:
    """Read the state of the vault, and of the groups that these requests name."""
    groups = set[str]()
    for request in requests:
        groups.update(str(each) for each in (request.target_group_id, request.source_group_id) if each)
        with suppress(CanonicalError, WireError):  # The checks of the request report a corrupt intent.
            intent = parse_intent(request.intent)
            groups.update(each.group_id for each in (intent.source, *intent.retires) if each)
    [(now, policy, frozen_by, is_behind, last_change, tip, conflict)], sets, holders = yield [
        _VAULT.bind(vault=vault_id),
        _ACTIVE_SETS.bind(groups=sorted(groups)),
        _VALID_HOLDERS.bind(groups=sorted(groups)),
    ]
    active_sets = {str(group_id): certificate_hash for group_id, certificate_hash in sets}
    return VaultSnapshot(
        now, policy, frozen_by, is_behind, last_change, tip, conflict, active_sets, frozenset(holders)
    )


def select_active_freezes(vault: Any) -> QuerySet[Freeze]:
    """Select the vault's active freezes, oldest first."""
    return Freeze.objects.filter(vault=vault, lifted_at=None).order_by("time")


def select_governance_changes(vault: Any) -> QuerySet[TssRequest]:
    """Select the successful requests that may have changed the vault's policy or Main group."""
    # SQLite uses the partial index `decree_by_vault` only if these values are literals and not parameters.
    *types, succeeded = (
        Func(template=f"'{each}'", output_field=CharField()) for each in (*GOVERNING_TYPES, State.SUCCEEDED)
    )
    return TssRequest.objects.filter(vault=vault, type__in=types, state=succeeded)


def select_last_change(vault: Any) -> Subquery:
    """Select `VaultSnapshot.last_change` as a column."""
    return Subquery(select_governance_changes(vault).order_by("-updated_at").values("updated_at")[:1])


def load_main_since(vault_id: uuid.UUID) -> int:
    """Return the latest `not_before` of the requests that gave the vault a Main group, or 0.

    Policy statements show by this date whether a node has missed a change of the Main group.
    """
    first = ShareSet.objects.filter(group__vault=vault_id, previous_hash="").values("ceremony__request")
    moves = select_governance_changes(vault_id).exclude(type=RequestType.POLICY_CHANGE)
    rows = [*TssRequest.objects.filter(pk__in=first).only("intent"), *moves.only("intent")]
    return max((parse_intent(each.intent).not_before for each in rows), default=0)


def load_live_sets(vault_id: uuid.UUID) -> tuple[NamedSet, ...]:
    """Return the active share set of each group in use, as the switch to a proved history names them."""
    sets = ShareSet.objects.filter(group__vault=vault_id, group__retired_at=None, active=True)
    rows = sets.order_by("pk").values_list("group", "epoch", "certificate_hash")
    return tuple(NamedSet(str(group), epoch, bytes.fromhex(digest)) for group, epoch, digest in rows)


def select_epochs_ahead(vault: Any) -> QuerySet[ReportedSet, tuple[int, int, str]]:
    """Select the reported epoch, stored epoch and node id of the reports that are ahead, highest first."""
    stored_epoch = Coalesce(Max("group__share_sets__epoch"), 0)
    holds = Holder.objects.filter(Holder.CAN_APPROVE, group=OuterRef("group"), node=OuterRef("node"))
    rows = ReportedSet.objects.filter(Exists(holds), group__vault=vault, group__retired_at=None)
    rows = rows.annotate(known=stored_epoch).filter(epoch__gt=F("known"))
    return rows.order_by("-epoch").values_list("epoch", "known", "node")


_VAULT = CompiledQuery(
    lambda vault: Vault.objects.filter(pk=vault).values_list(
        db_clock.now_column(),
        "policy",
        Subquery(select_active_freezes(vault).values("node__name")[:1]),
        Exists(select_epochs_ahead(vault)),
        select_last_change(vault),
        "history_tip",
        "history_conflict",
    )
)
_VALID_HOLDERS = CompiledQuery(
    lambda groups: Holder.objects.filter(group__id__in=groups, status=HolderStatus.VALID).values_list(
        "group", "node"
    )
)
_ACTIVE_SETS = CompiledQuery(
    lambda groups: ShareSet.objects.filter(group__id__in=groups, active=True).values_list(
        "group", "certificate_hash"
    )
)
