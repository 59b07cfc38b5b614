"""Builder for Sign, which uses a group's existing shares and creates none (R8, R18, R27)."""

import uuid

from foundation.db import BoundQuery, CompiledQuery, preload
from mpc.errors import InvalidParameters
from mpc.schemes import check_item
from tss.builders.draft import ActiveShareSet, Draft
from tss.builders.params import RequestParams
from tss.builders.rosters import get_holder_info
from tss.builders.source_holders import (
    choose_source_holders,
    get_expected_keys,
    group_queries,
    require_active_set,
)
from tss.documents import parse_certificate
from vaults.errors import as_api_errors, invalid, missing, wrong_state
from vaults.models import Group, GroupStatus, GroupType
from wire.ceremonies.ceremony_context import hash_batch_items
from wire.intents.payloads import decode_batch
from wire.intents.sign_batch import SignBatch
from wire.signing.batch_input import find_root_key, resolve_batch

_SIGNING_GROUPS = CompiledQuery(
    lambda vault: Group.objects.filter(
        vault=vault,
        status=GroupStatus.VALID,
        retired_at__isnull=True,
        type__in=(GroupType.SIGNING, GroupType.MAIN),
    )
)
# This cache maps a vault to the group of its last Sign request. It is only a guess, which saves a round trip.
_last_signing_group: dict[uuid.UUID, uuid.UUID] = {}
_MAX_CACHED_VAULTS = 4096


def expected_sign_queries(vault_id: uuid.UUID) -> tuple[BoundQuery, ...]:
    """Return the queries that `build_sign` will probably run, for `preload`."""
    likely_group_id = _last_signing_group.get(vault_id)
    return _SIGNING_GROUPS.bind(vault=vault_id), *(group_queries(likely_group_id) if likely_group_id else ())


def build_sign(params: RequestParams) -> Draft:
    """Draft a Sign request for a Signing group, or for the Main group if the vault has no Signing group."""
    if params.batch is None:
        raise missing("sign")
    if params.source_group_id:
        raise invalid(
            params.names.source,
            f"must be omitted for a Sign request; name the group that signs in {params.names.target}",
        )
    group = _choose_signing_group(params)
    if len(_last_signing_group) >= _MAX_CACHED_VAULTS:
        _last_signing_group.clear()
    _last_signing_group[params.vault.pk] = group.pk
    with preload(*group_queries(group.pk)):
        return _build_draft(params, params.batch, group)


def _build_draft(params: RequestParams, requested_batch: SignBatch, group: Group) -> Draft:
    active_set = require_active_set(group, params.names.target)
    expected = get_expected_keys(active_set)
    with as_api_errors():
        batch = resolve_batch(requested_batch, expected)
    _check_items(active_set, batch)
    return Draft(
        target=group,
        manifest=active_set.manifest,
        seats=get_holder_info(group),
        held=active_set,
        source=choose_source_holders(active_set, params, decode_batch(batch, find_root_key(expected, batch))),
        expected=expected,
        batch=batch,
    )


def _check_items(active_set: ActiveShareSet, batch: SignBatch) -> None:
    """Raise ServiceError 2006 for an item that no holder could sign, before holders are asked to approve."""
    statement = parse_certificate(bytes(active_set.share_set.certificate)).statement
    for position, item in enumerate(hash_batch_items(batch)):
        try:
            check_item(batch.protocol, statement, item)
        except InvalidParameters as error:
            raise invalid(f"sign.items[{position}].{error.field}", error.detail) from None


def _choose_signing_group(params: RequestParams) -> Group:
    """Return the group that the caller named, or else the only group that can sign."""
    groups: list[Group] = _SIGNING_GROUPS(vault=params.vault.pk)
    candidates = [group for group in groups if group.type == GroupType.SIGNING] or groups
    if params.target_group_id:
        group = params.target()
        if group not in candidates:
            message = (
                "This group cannot sign. Choose a Signing group that has key shares. The Main group signs "
                "only if the vault has no such group."
            )
            raise wrong_state(message, params.names.target)
        return group
    if not candidates:
        raise wrong_state("The vault has no key to sign with yet.")
    if len(candidates) > 1:
        raise invalid(params.names.target, "is required, because the vault has more than one Signing group")
    return candidates[0]
