"""Orders that a restore has interrupted. They wait until the client repeats or cancels them."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from foundation.runtime import db_clock
from quorate.cobo import callbacks, statuses
from quorate.cobo.models import Entry, Order
from quorate.cobo.publishing import publish
from quorate.payments.drivers import list_drivers
from quorate.payments.errors import VaultRestored
from quorate.payments.models import VaultRestore
from quorate.restore import guard
from quorate.restore.held import release_repeated
from quorate.restore.state import require_not_restored
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Organisation
from wire.codec.fields import WireError
from wire.signing.cobo_bitcoin import CoboBitcoinTransfer
from wire.signing.cobo_ids import derive_transaction_id, derive_wallet_id
from wire.signing.cobo_request import CoboOrder
from wire.signing.signed_request import SignedHttpRequest

# This is the `database_identity` of a held order that its repetition may release.
HELD = "held"


def select_waiting() -> QuerySet[Order]:
    return Order.objects.filter(entry__status=statuses.AWAITING_CALLBACK.name)


def hold_orders(restore: VaultRestore, **_: Any) -> None:
    """Hold the vault's orders that wait for their callback. This receives a Django signal."""
    # An order without `look_at` is held already, perhaps since a restore that no node was asked about.
    waiting = select_waiting().filter(entry__wallet__vault=restore.vault_id, look_at__isnull=False)
    waiting.update(database_identity=HELD, look_at=db_clock.now_for_write())


@contextmanager
def order_refusals_postponed(
    organisation: Organisation, body: CoboOrder | CoboBitcoinTransfer
) -> Iterator[None]:
    """Raise `VaultRestored` in place of the refusal of an order that may have been paid before a restore."""
    try:
        yield
    except (ServiceError, WireError) as error:
        # A wallet's id shows its vault, even if the wallet is lost.
        wallet_id = body.source.wallet_id.lower()
        for vault_id in organisation.vaults.values_list("pk", flat=True):
            if derive_wallet_id(str(vault_id), wallet_id[:8]) == wallet_id:
                require_not_restored(vault_id)
                # The operator has yet to restore the wallet or the address of this rebuilt transfer.
                key = derive_transaction_id(str(vault_id), body.request_id)
                is_known = any(each.transfers.filter(pk=key).exists() for each in list_drivers())
                if getattr(error, "code", None) != ErrorCode.DUPLICATE and is_known:
                    raise VaultRestored from None
        raise


@transaction.atomic
def release(repeated: Order, description: str, signed_call: SignedHttpRequest, entry_id: UUID) -> None:
    """Let a held transaction go on if an order has repeated it. Raises ServiceError."""
    if not repeated._state.adding:
        return  # The order was stored, so it is the first one.
    entry = Entry.objects.get(pk=entry_id)
    if entry.any_transfer:
        release_repeated([entry.any_transfer], Actor.of_api_key(repeated.api_key), description, signed_call)
    elif entry.status == statuses.AWAITING_CALLBACK.name and entry.type != "MessageSign":
        require_not_restored(entry.wallet.vault_id)
        order = Order.objects.select_for_update().get(entry=entry)
        entry.refresh_from_db()
        # The order has no nonce, so it is safe only if the nodes' answers show that it was never signed.
        unknown = entry.wallet.vault.restores.filter(is_incomplete=True, entered_at__gt=order.created_at)
        is_held = (entry.status, order.database_identity) == (statuses.AWAITING_CALLBACK.name, HELD)
        if is_held and not unknown.exists():
            order.api_key, order.signed_call = repeated.api_key, signed_call.to_json()
            order.callback_url = callbacks.find_url(repeated.api_key) or order.callback_url
            order.callback_status, order.database_identity = "", guard.database_identity()
            order.created_at = order.look_at = db_clock.now()
            order.save()
            publish(entry, statuses.AWAITING_CALLBACK)
