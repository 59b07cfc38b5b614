"""The orders of API clients: creating, cancelling, speeding up and dropping transactions, each only once."""

import json
from collections.abc import Callable
from dataclasses import asdict
from hashlib import sha256
from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction
from django.db.models import F

from chains.decoders.ethereum import DYNAMIC_FEE
from foundation.runtime import db_clock, task_queue
from quorate.bitcoin.models import BitcoinTransfer
from quorate.bitcoin.provider import BitcoinProvider
from quorate.bitcoin.representation import format_btc
from quorate.bitcoin.transfers import replacement as bitcoin_replacement
from quorate.cobo import callbacks, statuses
from quorate.cobo.drafts import GAS_CATEGORY, Draft, describe_labels
from quorate.cobo.models import Callback, Entry, Order, drop_id
from quorate.cobo.networks.bitcoin import BITCOIN_NETWORKS
from quorate.cobo.publishing import publish, publish_transfers
from quorate.cobo.representation import describe_output, describe_outputs
from quorate.evm.transfers import fees, replacement
from quorate.payments.attempts import cancel_if_unsigned
from quorate.payments.drivers import get_driver, list_drivers
from quorate.payments.models import AttemptState, Transfer
from quorate.restore import guard
from quorate.restore.detection import count_on_commit
from quorate.restore.state import require_not_restored
from tss.models import TssRequest
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.errors import ServiceError, duplicate, invalid, wrong_state
from vaults.models import ApiKey
from wire.codec.canonical_json import Json
from wire.signing.bitcoin_request import BitcoinTransferRequest
from wire.signing.cobo_bitcoin import CoboBitcoinReplacement
from wire.signing.cobo_request import CoboBody, CoboReplacement
from wire.signing.fee_bump import is_empty_transaction
from wire.signing.signed_request import SignedHttpRequest
from wire.signing.transfer_request import FeeChoice

ADVANCE = "cobo.tasks.advance_orders"
SCOPES = {
    "Withdrawal": "transaction.withdraw",
    "ContractCall": "transaction.contract_call",
    "MessageSign": "transaction.message_sign",
}
# A retry may have estimated its fee again, so only these fields of a new transaction must be the same.
_TERMS = ("source", "destination", "chain_id", "token_id")
_MAX_FEE_FACTOR = 3
_UNCHECKED = "because the callback does not check a replacement. To offer more, use the web console"
AnyReplacement = CoboReplacement | CoboBitcoinReplacement
_Prepared = replacement.PreparedReplacement | bitcoin_replacement.PreparedReplacement


def build_order(api_key: ApiKey, action: str, body: CoboBody) -> Order:
    terms = [action, *map(asdict(body).get, _TERMS)]
    if isinstance(body, AnyReplacement):
        terms.append(asdict(body.fee))
    if GAS_CATEGORY in body.category_names:
        terms.append(GAS_CATEGORY)
    digest = sha256(json.dumps(terms, sort_keys=True, default=bytes.hex).encode()).hexdigest()
    return Order(
        organisation=api_key.organisation, api_key=api_key, request_id=body.request_id, terms_hash=digest
    )


def find_earlier(order: Order) -> UUID | None:
    """Return the entry of an order that this one repeats. Raises ServiceError 2040 for other terms."""
    earlier = Order.objects.filter(organisation=order.organisation, request_id=order.request_id).first()
    if earlier and earlier.terms_hash != order.terms_hash:
        raise duplicate("request_id", f"was used for something else, in transaction {earlier.entry_id}")
    return earlier.entry_id if earlier else None


def place_once(order: Order, place: Callable[[], UUID]) -> UUID:
    """Return the entry that `place` creates, or that of an equal order which was faster."""
    try:
        with transaction.atomic():
            return find_earlier(order) or place()
    except IntegrityError, ServiceError:
        if earlier := find_earlier(order):
            return earlier
        raise


def _save(order: Order, entry: Entry) -> None:
    for driver in list_drivers():
        if other := driver.transfers.filter(
            organisation=order.organisation, external_id=order.request_id
        ).first():
            raise duplicate("request_id", f"is the external_id of transfer {other.pk}")
    requests = TssRequest.objects.filter(organisation=order.organisation, external_id=order.request_id)
    # The exclusion lets SQLite use the partial index.
    if found := requests.exclude(external_id="").values_list("pk", flat=True)[:1]:
        raise duplicate("request_id", f"is the external_id of request {found[0]}")
    order.entry = entry
    order.save()


def submit(order: Order, draft: Draft) -> UUID:
    """Carry out a new order, or store it until the organisation's callback has approved it."""
    entry, actor = draft.entry, Actor.of_api_key(order.api_key)
    order.callback_url = callbacks.find_url(order.api_key)
    # Under this lock, a native transfer with the same id either is visible here or will see the order.
    with draft.lock_account() as same:
        if same:
            if not Entry.objects.filter(pk=same.pk).exists():
                with get_driver(same).lock(same):
                    publish_transfers([same])
            return same.pk
        order.signed_call = draft.signed_call.to_json() if order.callback_url else None
        order.database_identity = guard.database_identity() if order.callback_url else ""
        order.look_at = db_clock.now() if order.callback_url or not draft.payment else None
        entry.save(force_insert=True)
        _save(order, entry)
        with transaction.atomic():
            draft.carry_out(actor)
            # With a callback this was a dry run, so that the client learns of a refusal at once.
            transaction.set_rollback(bool(order.callback_url))
    if order.callback_url:
        publish(entry, statuses.AWAITING_CALLBACK)
        _audit(actor, entry, "vault.cobo_order_submitted")
        task_queue.enqueue_on_commit(ADVANCE)
    return entry.pk


def abandon(actor: Actor, entry: Entry, status: statuses.Status) -> None:
    """End an entry that has not reached the holders. Its order must be locked. Raises `VaultRestored`."""
    require_not_restored(entry.wallet.vault_id)
    count_on_commit()
    publish(entry, status)
    _audit(actor, entry, "vault.cobo_order_ended")


def _audit(actor: Actor, entry: Entry, action: str) -> None:
    detail = {"transaction_id": str(entry.pk), "reason": entry.reason}
    actor.record_audit_event(action, f"vault:{entry.wallet.vault_id}", detail, entry.organisation_id)


@transaction.atomic
def cancel(actor: Actor, entry: Entry) -> None:
    """Cancel a transaction whose signing has not begun. Raises ServiceError 2029."""
    # The UPDATE locks the order, as a worker does before it carries the order out.
    Order.objects.filter(entry=entry).update(look_at=F("look_at"))
    entry.refresh_from_db()
    if entry.status == statuses.AWAITING_CALLBACK.name:
        abandon(actor, entry, statuses.CANCELLED)
    elif entry.request:
        # The check follows the cancellation, which it undoes, so that no ceremony can begin in between.
        status = statuses.of_ended_message(cancel_request(actor=actor, request=entry.request))
        if status == statuses.POSSIBLY_SIGNED:
            raise wrong_state("Signing has begun, so the message cannot be cancelled. A signature may exist.")
        publish(entry, status)
    elif not cancel_if_unsigned(get_transfer(entry), actor):
        raise wrong_state("Signing has begun, so the transaction cannot be cancelled. Drop it instead.")


def get_transfer(entry: Entry) -> Transfer | BitcoinTransfer:
    if (transfer := entry.any_transfer) is None:
        raise wrong_state(f"This is not possible for a {entry.type} with the status {entry.status}.")
    if entry.is_drop:
        raise wrong_state(f"This is a drop. To raise its fee, drop transaction {transfer.pk} again.")
    return transfer


def parse_replacement(entry: Entry, fields: Json) -> AnyReplacement:
    return (CoboBitcoinReplacement if entry.chain_id in BITCOIN_NETWORKS else CoboReplacement).from_json(
        fields
    )


def prepare_replacement(entry: Entry, body: AnyReplacement, *, drops: bool) -> _Prepared:
    """Ask the RPC provider, outside any transaction. Raises ServiceError or WireError."""
    transfer = get_transfer(entry)
    signed = transfer.attempts.filter(state__in=(AttemptState.SIGNED, AttemptState.LOST)).last()
    if signed is None:
        raise wrong_state("The transaction is not signed, so it can only be cancelled.")
    if (source := body.source) and not (
        source.wallet_id.lower() == str(entry.wallet_id)
        and (
            isinstance(transfer, BitcoinTransfer)
            or source.address.hex() in ("", transfer.account.address[2:].lower())
        )
        and source.group_id in ("", str(signed.request.target_group_id))
    ):
        raise invalid("source", "must be that of the replaced transaction")
    prepare: Callable[..., _Prepared] = _prepare_evm if entry.transfer else _prepare_bitcoin
    return prepare(
        transfer, body, drops, Callback.objects.filter(organisation=entry.organisation_id).exists()
    )


def _prepare_bitcoin(
    transfer: BitcoinTransfer, body: CoboBitcoinReplacement, drops: bool, is_limited: bool
) -> _Prepared:
    network, first = transfer.account.network, transfer.attempts.earliest("id")
    named = body.resolve(BitcoinTransferRequest(network, (), "", source=bytes.fromhex(transfer.source)))
    prepared = bitcoin_replacement.prepare_replacement(transfer, cancels=drops, fees=named)
    if is_limited:
        market = (BitcoinProvider(network).estimate_rate() or 0) * first.virtual_size // 1000
        limit = _MAX_FEE_FACTOR * max(first.fee, market)
        if bitcoin_replacement.fund_replacement(prepared).fee > limit:
            raise invalid("fee", f"must come to at most {format_btc(limit)} BTC, {_UNCHECKED}")
    return prepared


def _prepare_evm(transfer: Transfer, body: CoboReplacement, drops: bool, is_limited: bool) -> _Prepared:
    if drops and is_empty_transaction(
        transfer.attempts.all()[0].transaction, bytes.fromhex(transfer.account.address[2:])
    ):
        raise wrong_state("The transaction does nothing, so there is nothing to drop. Speed it up instead.")
    named = body.fee.resolve(transfer.account.chain_id)
    prepared = replacement.prepare_replacement(transfer, cancels=drops, named=named)
    if is_limited:
        _limit_fee(prepared, named)
    return prepared


def _limit_fee(prepared: replacement.PreparedReplacement, named: FeeChoice) -> None:
    """Raise ServiceError 2006 for a fee with which a stolen key could spend the balance unchecked."""
    # The limits follow the first transaction, so that a series of replacements cannot raise them.
    first = prepared.transfer.attempts.earliest("id").transaction
    market = prepared.market.max_fee if prepared.market else 0
    # The whole gas price of a legacy transaction is charged, as a priority fee is.
    tip = max(market, first.tip if first.type >= DYNAMIC_FEE else first.gas_price)
    is_legacy = named.max_priority_fee_per_gas is None
    for name, value, usual in (
        ("gas_price", named.max_fee_per_gas if is_legacy else None, tip),
        ("max_priority_fee_per_gas", named.max_priority_fee_per_gas, tip),
        ("max_fee_per_gas", named.max_fee_per_gas, max(market, first.gas_price)),
        ("gas_limit", named.gas, max(first.gas, prepared.estimate or 0, fees.OFFLINE_GAS)),
    ):
        if (value or 0) > (limit := _MAX_FEE_FACTOR * usual):
            raise invalid(f"fee.{name}", f"must be at most {limit}, {_UNCHECKED}")


def replace(order: Order, body: AnyReplacement, prepared: _Prepared, call: SignedHttpRequest) -> UUID:
    """Request a speed-up, which stays the same transaction, or a drop, which is a second one."""
    actor, labels = Actor.of_api_key(order.api_key), describe_labels(body)
    get_driver(prepared.transfer).replace(
        prepared, actor=actor, description=body.description, signed_call=call
    )
    entry = Entry.objects.get(pk=prepared.transfer.pk)
    if prepared.cancels:
        entry = _find_or_create_drop(entry, labels)
    entry.details["category"] = list(dict.fromkeys(entry.details.get("category", []) + labels["category"]))
    entry.save(update_fields=["details"])
    _save(order, entry)
    return entry.pk


def _find_or_create_drop(dropped: Entry, labels: dict[str, Any]) -> Entry:
    source = dropped.details["source"]
    drop, is_new = Entry.objects.get_or_create(
        pk=drop_id(dropped.pk),
        organisation_id=dropped.organisation_id,
        wallet_id=dropped.wallet_id,
        defaults={
            "transfer_id": dropped.transfer_id,
            "bitcoin_transfer_id": dropped.bitcoin_transfer_id,
            "type": "Withdrawal",
            "chain_id": dropped.chain_id,
            "token_id": dropped.chain_id,
        },
    )
    if is_new:
        drop.details = labels | {
            "source": source,
            "destination": describe_output(source["address"], "0")
            if dropped.transfer_id
            else describe_outputs([]),
            "replacement": {"replaced_type": "Drop", "replaced_transaction_id": str(dropped.pk)},
        }
        publish(drop, statuses.AWAITING_HOLDERS)
        dropped.details["replacement"] = {
            "replaced_by_type": "Drop",
            "replaced_by_transaction_id": str(drop.pk),
        }
        dropped.save(update_fields=["details"])
    return drop
