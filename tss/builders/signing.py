"""Builder for Sign, which uses a group's existing shares and creates none (R8, R18, R27)."""

from mpc.errors import InvalidParameters
from mpc.schemes import check_item
from mpc.session import MAX_PAIRED
from mpc.signing import SIGN_ECDSA
from tss.builders.context import CreationContext
from tss.builders.draft import ActiveShareSet, Draft
from tss.builders.rosters import get_holder_info
from tss.builders.source_holders import choose_source_holders, get_expected_keys
from tss.documents import parse_certificate
from vaults.errors import as_api_errors, invalid, missing, wrong_state
from vaults.models import Group
from vaults.policies import require_book
from vaults.selectors import signing_groups
from wire.ceremonies.ceremony_context import hash_batch_items
from wire.intents.payloads import decode_batch
from wire.intents.sign_batch import SignBatch
from wire.signing.batch_input import find_root_key, resolve_batch


def build_sign(context: CreationContext) -> Draft:
    """Draft a Sign request for a Signing group, or for the Main group if the vault has no Signing group."""
    if context.params.batch is None:
        raise missing("sign")
    if context.params.source_group_id:
        raise invalid(
            context.names.source,
            f"must be omitted for a Sign request; name the group that signs in {context.names.target}",
        )
    require_book(context.policy)
    group = _choose_signing_group(context)
    active_set = context.require_active_set(group, context.names.target)
    expected = get_expected_keys(active_set)
    with as_api_errors():
        batch = resolve_batch(context.params.batch, expected)
    if batch.protocol == SIGN_ECDSA and group.participants > MAX_PAIRED:
        raise wrong_state(
            f"This group has {group.participants} holders, but only a group of at most {MAX_PAIRED} can sign "
            "ECDSA. Add a smaller Signing group.",
            context.names.target,
        )
    _check_items(active_set, batch)
    return Draft(
        target=group,
        manifest=active_set.manifest,
        holder_info=get_holder_info(active_set.holders),
        held=active_set,
        source=choose_source_holders(
            active_set, context, decode_batch(batch, find_root_key(expected, batch))
        ),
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


def _choose_signing_group(context: CreationContext) -> Group:
    """Return the group that the caller named, or else the only group that can sign."""
    candidates = signing_groups(context.groups)
    if context.params.target_group_id:
        group = context.target()
        if group not in candidates:
            message = (
                "This group cannot sign. Choose a Signing group that has key shares. The Main group signs "
                "only if the vault has no such group."
            )
            raise wrong_state(message, context.names.target)
        return group
    if not candidates:
        raise wrong_state("The vault has no key to sign with yet.")
    if len(candidates) > 1:
        raise invalid(context.names.target, "is required, because the vault has more than one Signing group")
    return candidates[0]
