"""Builder for Sign, which uses a group's existing shares and creates none (R8, R18, R27)."""

import uuid

from mpc.errors import InvalidParameters
from mpc.schemes import check_item
from quorate.db import BoundQuery, CompiledQuery, preload
from tss.builders.draft import Draft, HeldSet
from tss.builders.params import Wish
from tss.builders.rosters import seats_of
from tss.builders.source_holders import chosen, expected_keys, held_by, queries
from tss.documents import certificate_in
from vaults.errors import as_api_errors, invalid, missing, wrong_state
from vaults.models import Group, GroupStatus, GroupType
from wire.batch_input import resolved, root_of
from wire.ceremony_context import items_of
from wire.payloads import read
from wire.sign_batch import Batch

_SIGNING = CompiledQuery(
    lambda vault: Group.objects.filter(
        vault=vault,
        status=GroupStatus.VALID,
        retired_at__isnull=True,
        type__in=(GroupType.SIGNING, GroupType.MAIN),
    )
)
# This cache maps a vault to the group of its last Sign request. It is only a guess, which saves a round trip.
_likely: dict[uuid.UUID, uuid.UUID] = {}
_MAX_LIKELY = 4096


def first_queries(vault_id: uuid.UUID) -> tuple[BoundQuery, ...]:
    """Return the queries that `sign` will probably run, for `preload`."""
    likely = _likely.get(vault_id)
    return _SIGNING.bind(vault=vault_id), *(queries(likely) if likely else ())


def sign(wish: Wish) -> Draft:
    """Draft a Sign request for a Signing group, or for the Main group if the vault has no Signing group."""
    if wish.batch is None:
        raise missing("sign")
    if wish.source_group_id:
        raise invalid(wish.names.source, f"the group that signs is named as {wish.names.target}")
    group = _group(wish)
    if len(_likely) >= _MAX_LIKELY:
        _likely.clear()
    _likely[wish.vault.pk] = group.pk
    with preload(*queries(group.pk)):
        return _draft(wish, wish.batch, group)


def _draft(params: Wish, requested_batch: Batch, group: Group) -> Draft:
    held = held_by(group, params.names.target)
    expected = expected_keys(held)
    with as_api_errors():
        batch = resolved(requested_batch, expected)
    _check_items(held, batch)
    return Draft(
        target=group,
        manifest=held.manifest,
        seats=seats_of(group),
        held=held,
        source=chosen(held, params, read(batch, root_of(expected, batch))),
        expected=expected,
        batch=batch,
    )


def _check_items(held: HeldSet, batch: Batch) -> None:
    """Raise ServiceError 2006 for an item that no holder could sign, before holders are asked to approve."""
    statement = certificate_in(bytes(held.share_set.certificate)).statement
    for position, item in enumerate(items_of(batch)):
        try:
            check_item(batch.protocol, statement, item)
        except InvalidParameters as error:
            raise invalid(f"sign.items[{position}].{error.field}", error.detail) from None


def _group(params: Wish) -> Group:
    """Return the group that the caller named, or else the only group that can sign."""
    groups: list[Group] = _SIGNING(vault=params.vault.pk)
    candidates = [group for group in groups if group.type == GroupType.SIGNING] or groups
    if params.target_group_id:
        group = params.target()
        if group not in candidates:
            message = "a SigningGroup with shares signs, or the MainGroup where the vault has none"
            raise wrong_state(message, params.names.target)
        return group
    if not candidates:
        raise wrong_state("the vault has no key to sign with yet")
    if len(candidates) > 1:
        raise invalid(
            params.names.target, "the vault has several SigningGroups: name the one that is to sign"
        )
    return candidates[0]
