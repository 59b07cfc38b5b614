"""Turn the JSON-RPC payments of release 0.2.0 into transfers, and back.

A payment and its fee bumps become one transfer with several attempts. A payment that 0.2.0 had already
sent, refused or abandoned is followed but never broadcast again, because it may have been repeated since.
"""

import re
from datetime import timedelta
from typing import Any

from django.db import migrations
from django.utils import timezone

from chains.addresses import evm_checksum_address
from tss.models.shared_texts import unpack_json
from wire.intents.intent import Intent
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.policy.vault_policy import VaultPolicy
from wire.signing.conflict_keys import EvmPayment, evm_payments
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall, decode_token_transfer, list_assets

# Younger blocks are verified again, because 0.2.0 never noticed a reorg. Providers may lack older receipts.
_SURELY_FINAL = timedelta(days=1)
_ENDED_UNSIGNED = ("Rejected", "Expired", "Cancelled", "Unsatisfiable")
_OPEN = ("AwaitingApproval", "Signed", "Broadcast")


def to_transfers(apps: Any, schema_editor: Any) -> None:
    records, transfers = (
        apps.get_model("rpc", "Asked").objects,
        apps.get_model("payments", "Transfer").objects,
    )
    payments = records.filter(chain_id__gt=0).select_related("request")
    for first in payments.filter(request__replaces=None).order_by("id").iterator():
        family = [first]
        for record in family:
            family += payments.filter(request__replaces=record.request_id).order_by("id")
        _create_transfer(apps, family)
    records.filter(waits=True).update(waits=False)
    # 0.2.0 gave the nonce of a dropped payment to the next one.
    for loser in transfers.filter(state__in=_OPEN, outcome="").iterator():
        rivals = transfers.filter(
            account=loser.account_id, nonce=loser.nonce, state__in=("Confirmed", "Reverted")
        )
        if winner := rivals.first():
            fields = {name: getattr(winner, name) for name in ("included_hash", "block_number", "mined_at")}
            transfers.filter(pk=loser.pk).update(state="Replaced", outcome="Replaced", **fields)
    accounts = transfers.filter(state__in=(*_OPEN, "Mined")).values("account")
    apps.get_model("payments", "Account").objects.filter(pk__in=accounts).update(look_at=timezone.now())


def _create_transfer(apps: Any, family: list[Any]) -> None:
    """Create the transfer for the record of a payment, which is followed by the records of its fee bumps."""
    first, payments = family[0], [_payment_of(record) for record in family]
    request, call = first.request, _call_of(payments[0])
    account, _ = apps.get_model("payments", "Account").objects.get_or_create(
        vault_id=first.vault_id,
        chain_id=first.chain_id,
        address=first.sender,
        defaults={"path": list(payments[0].item.path)},
    )
    attempts = [_attempt_fields(*each, call) for each in zip(family, payments, strict=True)]
    paying = [each for each in attempts if not each["cancels"] and each["transaction_hash"]]
    fields = {
        "state": "AwaitingApproval",
        "transaction_hash": paying[-1]["transaction_hash"] if paying else "",
    }
    if any(each["broadcast_at"] for each in paying):
        fields["state"] = "Broadcast"
    elif attempts[0]["state"] == "signed":
        fields["state"] = "Signed"
    elif attempts[0]["state"] == "void":
        fields["state"] = "Cancelled"
    if fields["state"] != "Cancelled" and attempts[0]["withheld"]:
        fields["state_reason"] = "This payment is from release 0.2.0, and is not broadcast again."
    for record, attempt in zip(family, attempts, strict=True):
        if record.mined_at:
            fields |= _inclusion_fields(record, cancels=attempt["cancels"])
    transfer = apps.get_model("payments", "Transfer").objects.create(
        organisation_id=request.organisation_id,
        vault_id=first.vault_id,
        account=account,
        nonce=payments[0].transaction.nonce,
        nonce_allocated=False,
        to=evm_checksum_address(call.to) if call.to else "",
        value=call.value,
        data=call.data.hex(),
        created_at=first.created_at,
        updated_at=fields.get("mined_at") or request.updated_at,
        **_describe(call, VaultPolicy.parse(request.policy.encode()), first.chain_id),
        **fields,
    )
    for attempt in attempts:
        apps.get_model("payments", "Attempt").objects.create(transfer=transfer, **attempt)
    first.transfer = transfer
    first.save(update_fields=["transfer"])


def _payment_of(record: Any) -> EvmPayment:
    (payment,) = evm_payments(Intent.parse(record.request.intent.encode()))
    return payment


def _call_of(payment: EvmPayment) -> EvmCall:
    return EvmCall(payment.transaction.to, payment.transaction.value, payment.transaction.data)


def _attempt_fields(record: Any, payment: EvmPayment, original: EvmCall) -> dict[str, Any]:
    """Return an attempt without its signed bytes, which the worker adds from the request's signatures."""
    request, transaction = record.request, payment.transaction
    state = "signed" if record.transaction_hash else "pending"
    if request.state in _ENDED_UNSIGNED and not request.ceremonies.exists():
        state = "void"
    if record.sent_at:
        # 0.2.0 never sent a dropped payment again, so its caller may have repeated it with another nonce.
        withheld = record.mined_at is None
    else:
        withheld = bool(record.error or (record.closed_at and request.replaces_id is None))
    return {
        "request": request,
        "cancels": _call_of(payment) != original,
        "state": state,
        "withheld": withheld,
        "unsigned": transaction.encode().hex(),
        "transaction_hash": record.transaction_hash,
        "max_cost": transaction.value + transaction.gas * transaction.gas_price,
        "refusal": record.error[:500],
        "created_at": record.created_at,
        "signed_at": request.updated_at if record.transaction_hash else None,
        "broadcast_at": record.sent_at,
    }


def _inclusion_fields(record: Any, *, cancels: bool) -> dict[str, Any]:
    """Return the transfer's fields for a mined transaction. Only the request's timeline has its block."""
    kind, reason = _find_inclusion_event(record.request)
    block = re.match(r"block (\d+)", reason)
    outcome = "Cancelled" if cancels else "Reverted" if kind == "payment_failed" else "Confirmed"
    fields = {
        "outcome": outcome,
        "included_hash": record.transaction_hash,
        "block_number": int(block[1]) if block else 0,
        "mined_at": record.mined_at,
        "state_reason": "",
    }
    if not cancels:
        fields |= {"state": "Mined", "transaction_hash": record.transaction_hash}
    return fields | ({"state": outcome} if record.mined_at < timezone.now() - _SURELY_FINAL else {})


def _find_inclusion_event(request: Any) -> tuple[str, str]:
    """Return the kind and reason of the last event that reports a mined transaction, or two empty strings."""
    events = list(request.events.order_by("version").values("kind", "detail"))
    # A request has an archive here only if a rollback was given up before it had unpacked the request.
    if stored := getattr(request, "archive", ""):
        if (archive := unpack_json(stored)) is None:
            raise RuntimeError(
                f"The timeline of request {request.pk} needs a row of tss_sharedtext that is missing or was "
                "changed. Restore that row from a backup, then run this command again."
            )
        events = archive["events"] + events
    for event in reversed(events):
        if event["kind"] in ("payment_mined", "payment_failed"):
            return event["kind"], event["detail"].get("reason", "")
    return "", ""


def _describe(call: EvmCall, policy: VaultPolicy, chain_id: int) -> dict[str, Any]:
    # A policy has an attachment here only after a rollback, which deleted it. Its tokens get no symbols.
    book = EMPTY_ADDRESS_BOOK if policy.attachment_hashes else policy.book
    assets = {asset.contract: asset for asset in list_assets(book, chain_id)}
    to = evm_checksum_address(call.to) if call.to else ""
    recipient, amount, asset = to, call.value, assets.get("")
    if to in assets and (decoded := decode_token_transfer(call)):
        recipient, amount, asset = evm_checksum_address(decoded[0]), decoded[1], assets[to]
    return {
        "recipient": recipient,
        "amount": amount,
        "token": asset.contract if asset else "",
        "asset": asset.symbol if asset else "",
        "decimals": asset.decimals if asset else COIN_DECIMALS,
    }


def to_payments(apps: Any, schema_editor: Any) -> None:
    """Write each JSON-RPC transfer's progress to the columns that 0.2.0 reads, and delete all transfers."""
    records, now = apps.get_model("rpc", "Asked").objects, timezone.now()
    attempts = apps.get_model("payments", "Attempt").objects
    for attempt in attempts.filter(transfer__rpc_request__isnull=False).select_related("transfer").iterator():
        transfer = attempt.transfer
        is_mined = bool(attempt.transaction_hash) and attempt.transaction_hash == transfer.included_hash
        is_followed = attempt.broadcast_at and not transfer.outcome
        records.filter(request=attempt.request_id).update(
            transaction_hash=attempt.transaction_hash if attempt.broadcast_at or attempt.refusal else "",
            sent_at=attempt.broadcast_at,
            mined_at=transfer.mined_at if is_mined else None,
            look_at=now if is_followed else None,
        )
    records.filter(closed_at=None).exclude(receipt_read_at=None, error="").update(closed_at=now)
    records.update(transfer=None)
    for name in ("Attempt", "Transfer", "Account"):
        apps.get_model("payments", name).objects.all().delete()


class Migration(migrations.Migration):
    dependencies = [("rpc", "0004_transfers")]

    operations = [migrations.RunPython(to_transfers, to_payments)]
