"""The vaults to which a member, an API key, a token or a webhook endpoint is limited.

A limit names vaults and labels, and covers each vault that it names or that has one of its labels. A key or
a token of a member gets only what both limits cover. A member also sees, but cannot act in, every vault in
which they hold a share or are asked to vote. The functions return None for "all vaults of the organisation".
"""

import re
from collections.abc import Callable, Collection, Iterable
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from foundation.runtime.models import VaultLimited
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import Holder, Member, ReadToken, Vault, VaultLabel
from vaults.selectors import parse_id

type VaultIds = frozenset[UUID] | None

NO_VAULT = VaultLimited.NO_VAULT
MAX_VAULTS, MAX_LABELS = 1000, 20
LABEL_PATTERN = "[a-z0-9][a-z0-9_-]{0,29}"
UNLIMITED = Q(vault_ids=[], vault_labels=[])
# Each function selects the ids of further vaults that a member sees. `tss` adds those with an open vote.
ALWAYS_VISIBLE: list[Callable[[Member], Iterable[UUID]]] = [
    lambda member: Holder.objects.filter(node__owner=member, group__retired_at=None).values_list(
        "group__vault", flat=True
    )
]


def find_covered(right: VaultLimited) -> VaultIds:
    """Return the vaults that the right's own limit covers."""
    if not right.is_limited:
        return None
    owner: Any = right.member if isinstance(right, ReadToken) else right
    labelled = _select_labelled(owner.organisation_id, right.vault_labels) if right.vault_labels else ()
    return frozenset((*map(UUID, right.vault_ids), *labelled))


def find_managed(right: VaultLimited) -> VaultIds:
    """Return the vaults in which a member or an API key may act."""
    member = _get_member(right)
    return _intersect(find_covered(right), find_covered(member) if member else None)


def find_visible(right: VaultLimited) -> VaultIds:
    """Return the vaults that a member, an API key or a token may read."""
    covered = find_covered(right)
    if not isinstance(right, Member):
        member = _get_member(right)
        return _intersect(covered, find_visible(member) if member else None)
    return None if covered is None else covered.union(*(select(right) for select in ALWAYS_VISIBLE))


def includes(vault_ids: VaultIds, vault_id: UUID | None) -> bool:
    return vault_ids is None or vault_id in vault_ids


def in_vaults(vault_ids: VaultIds, path: str = "vault") -> Q:
    """Return the filter for these vaults. `path` is the ORM lookup from a model to its vault."""
    return Q() if vault_ids is None else Q(**{f"{path}__in": vault_ids})


def sees(member: Member, vault_id: UUID) -> bool:
    return includes(find_visible(member), vault_id)


def check_may_act(actor: Actor, vault_id: UUID) -> None:
    """Raise ServiceError 2025 if the actor's limit excludes the vault. Work that was queued needs this."""
    if not all(includes(find_covered(each), vault_id) for each in list_limited(actor)):
        raise ServiceError(ErrorCode.FORBIDDEN, "The API key or its member may not act in this vault.")


def list_limited(actor: Actor) -> list[VaultLimited]:
    """Return those of the actor's API key and member that have a limit."""
    return [each for each in (actor.api_key, actor.member) if each and each.is_limited]


def check_unlimited(actor: Actor) -> None:
    """Raise ServiceError 2025 if the actor has a limit."""
    if list_limited(actor):
        message = "This concerns the whole organisation, and the API key or its member is limited to vaults."
        raise ServiceError(ErrorCode.FORBIDDEN, message)


def is_within(right: VaultLimited, actor: Actor) -> bool:
    """Return whether the right covers no more than the actor does, whichever vaults get a label later."""
    return all(
        right.is_limited
        and {*right.vault_labels} <= {*own.vault_labels, NO_VAULT}
        and {*map(UUID, right.vault_ids)} <= (find_covered(own) or set())
        for own in list_limited(actor)
    )


def set_limit(
    right: VaultLimited, actor: Actor, organisation_id: UUID, vault_ids: Iterable[str], labels: Iterable[str]
) -> None:
    """Give an instance a limit, without saving it. Raises ServiceError 2006.

    Without vaults and labels, the right gets the actor's own limit, so that it is never wider.
    """
    keys, names = {parse_id(each) for each in vault_ids}, parse_labels(labels, "vault_labels")
    if not (keys or names) and (own := list_limited(actor)):
        keys, names = {*map(UUID, own[0].vault_ids)}, own[0].vault_labels
    known = Vault.objects.filter(organisation=organisation_id, pk__in=[*filter(None, keys)])
    right.vault_ids, right.vault_labels = sorted(map(str, keys)), names
    if len(keys) > MAX_VAULTS:
        raise invalid("vault_ids", f"must have at most {MAX_VAULTS} entries; use a label instead")
    if (keys and known.count() != len(keys)) or not is_within(right, actor):
        raise invalid("vault_ids", "must name only vaults and labels of the organisation that you may use")


def change_limit(
    right: VaultLimited,
    actor: Actor,
    organisation_id: UUID,
    vault_ids: Collection[str] | None,
    labels: Collection[str] | None,
    all_vaults: bool | None,
) -> None:
    """Change an instance's limit as `set_limit` does. None keeps a list, and only `all_vaults` lifts it."""
    if not all_vaults:
        vault_ids = right.vault_ids if vault_ids is None else vault_ids
        labels = right.vault_labels if labels is None else labels
    if right.is_limited or all_vaults is not None:
        check_all_vaults(actor, vault_ids, labels, all_vaults)
    set_limit(right, actor, organisation_id, vault_ids or (), labels or ())


def check_all_vaults(
    actor: Actor, vault_ids: Collection[str] | None, labels: Collection[str] | None, all_vaults: bool | None
) -> None:
    """Raise ServiceError 2006 or 2025 unless the input, if there is any, has either a limit or `all_vaults`.

    Otherwise a list that happens to be empty would grant all vaults.
    """
    if (vault_ids, labels, all_vaults) != (None, None, None) and bool(all_vaults) == bool(
        vault_ids or labels
    ):
        problem = "must be chosen exactly if no vault and no label is; to allow no vault, use the label none"
        raise invalid("all_vaults", problem)
    if all_vaults:
        check_unlimited(actor)


def parse_labels(labels: Iterable[str], field: str) -> list[str]:
    """Return the distinct labels in lower case and in order. Raises ServiceError 2006."""
    names = sorted({each.strip().lower() for each in labels})
    if len(names) > MAX_LABELS:
        raise invalid(field, f"must have at most {MAX_LABELS} entries")
    if not all(re.fullmatch(LABEL_PATTERN, each) for each in names):
        raise invalid(field, "may contain only labels of up to 30 letters a to z, digits, - and _")
    return names


def describe(right: VaultLimited) -> dict[str, list[str]]:
    """Return a limit for an audit event or a response, or {} if there is none."""
    return {"vault_ids": right.vault_ids, "vault_labels": right.vault_labels} if right.is_limited else {}


def has_lost(before: VaultLimited, after: VaultLimited) -> bool:
    """Return whether the new limit takes anything away, so that a restore must not bring back the old one."""
    is_kept = {*before.vault_ids} <= {*after.vault_ids} and {*before.vault_labels} <= {*after.vault_labels}
    return after.is_limited and not (before.is_limited and is_kept)


def _select_labelled(organisation_id: UUID, labels: Collection[str]) -> QuerySet[VaultLabel, UUID]:
    rows = VaultLabel.objects.filter(vault__organisation=organisation_id, name__in=labels)
    return rows.values_list("vault", flat=True)


def _get_member(right: VaultLimited) -> Member | None:
    return getattr(right, "member", None)


def _intersect(first: VaultIds, second: VaultIds) -> VaultIds:
    return second if first is None else first if second is None else first & second
