"""The service that freezes a vault on a holder's signed statement (`wire.votes.freeze`)."""

from datetime import UTC, datetime, timedelta

from django.db import transaction
from django.utils import timezone

from foundation.runtime import pubsub
from tss import freezes
from tss.models import Freeze
from tss.requests.expiry import recheck_requests
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, as_api_errors, invalid
from vaults.models import Holder, Node, Vault
from vaults.selectors import parse_id
from wire.votes.freeze import MAX_AHEAD_MS
from wire.votes.freeze import SignedFreeze as FreezeStatement

# A freeze is submitted right after it is signed. This limit prevents the replay of an old statement.
_MAX_AGE = timedelta(milliseconds=MAX_AHEAD_MS)


def freeze_vault(*, actor: Actor, node: Node, word: FreezeStatement) -> Freeze:
    """Freeze a vault with the signed statement `word` of the holder `node`.

    Waiting requests that the freeze blocks are ended and must be created again. Raises ServiceError 2006 if
    the statement is invalid or old, or 2028 if it is not from this node or the node is not a holder of the
    vault.
    """
    with as_api_errors():
        word.verify()
    vault_id = parse_id(word.vault_id)
    if vault_id is None:
        raise invalid("freeze.vault_id", "must be a UUID")
    named = Vault.objects.filter(pk=vault_id)
    vault = named.first() if freezes.select_freezing_nodes(named).filter(pk=node.pk).exists() else None
    if vault is None or word.card.node_id != node.pk:
        raise ServiceError(
            ErrorCode.NOT_FOUND,
            "The vault does not exist, or this node is not one of its holders or is being replaced.",
        )
    signed_at = datetime.fromtimestamp(word.time / 1000, UTC)
    if abs(timezone.now() - signed_at) > _MAX_AGE:
        raise invalid(
            "freeze.time", "differs too much from the coordinator's time; check the clock and try again"
        )
    with transaction.atomic():
        vaults.lock_vault(vault)
        previous = Freeze.objects.filter(vault=vault, node=node).first()
        if previous is not None and previous.time >= signed_at:
            return previous
        row, _ = Freeze.objects.update_or_create(
            vault=vault, node=node, defaults={"word": word.to_json(), "time": signed_at, "lifted_at": None}
        )
        freezes.emit_freeze_event(vault, "quorate.vault.frozen", word.reason, node)
        pubsub.notify(Holder.objects.filter(group__vault=vault).values_list("node", flat=True).distinct())
        recheck_requests(vault)
        detail = {"reason": word.reason, "holder": node.tss_node_id}
        actor.record_change("vault.frozen", vault, detail)
    return row
