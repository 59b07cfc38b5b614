"""Serialization of transactions, for API responses, webhook events and callbacks."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, cast
from uuid import UUID

from quorate.cobo.models import Entry
from quorate.cobo.networks.adapter import choose_adapter, list_adapters
from quorate.cobo.opt_in import show_status
from quorate.cobo.responses import CoboTransaction
from quorate.cobo.statuses import FINAL_EVENTS, RESTORED
from quorate.cobo.wallets import SUBTYPE, TYPE
from quorate.deposits.models import BaseDeposit, DepositState
from quorate.payments.attempts import find_newest
from quorate.payments.models import AttemptState, BaseTransfer, TransferState
from tss.ceremonies import signatures
from tss.documents import parse_intent
from tss.models import OPEN_STATES, Refusal
from tss.representation import milliseconds
from wire.node_api.node_api_limits import WRONG_CODE

WALLET_KIND = {"wallet_type": TYPE, "wallet_subtype": SUBTYPE}


def serialize_entries(entries: Sequence[Entry], *, with_signature: bool = True) -> list[CoboTransaction]:
    """Serialize entries. No query is made for each one if they come from `selectors.select_entries`."""
    awaited = {key for each in entries if each.status not in FINAL_EVENTS for key in _list_awaited(each)}
    refusals = Refusal.objects.filter(request__in=awaited, request__state__in=OPEN_STATES).order_by("pk")
    refusals = refusals.exclude(code=WRONG_CODE)
    reasons: dict[UUID, str | None] = {}
    for adapter in list_adapters():
        if deposits := [own for each in entries if (own := getattr(each, adapter.deposit_column))]:
            reasons.update(
                zip((x.pk for x in deposits), adapter.explain_not_creditable(deposits), strict=True)
            )
    return [_serialize(each, refusals, reasons, with_signature=with_signature) for each in entries]


def serialize_entry(entry: Entry) -> CoboTransaction:
    return serialize_entries([entry])[0]


def _serialize(
    entry: Entry,
    refusals: Iterable[Refusal],
    not_creditable: Mapping[UUID, str | None],
    *,
    with_signature: bool,
) -> CoboTransaction:
    fields = entry.details | {
        "transaction_id": str(entry.pk),
        "cobo_id": str(entry.pk),
        "wallet_id": str(entry.wallet_id),
        "type": entry.type,
        "status": show_status(entry),
        "sub_status": entry.sub_status,
        "state_reason": entry.reason,
        "held": entry.any_transfer.held if entry.any_transfer else entry.reason == RESTORED.reason,
        "failed_reason": FINAL_EVENTS.get(entry.status) == "failed" and entry.reason,
        "chain_id": entry.chain_id,
        "token_id": entry.token_id,
        "created_timestamp": milliseconds(entry.created_at),
        "updated_timestamp": milliseconds(entry.updated_at),
    }
    if entry.status not in FINAL_EVENTS:
        fields |= _explain_wait(entry, refusals)
    if deposit := entry.any_deposit:
        block = deposit.state != DepositState.REORGED and _describe_block(deposit)
        fields |= {"transaction_hash": deposit.transaction_hash, "block_info": block}
        reason = not_creditable[deposit.pk]
        fields |= {"creditable": not reason, "not_creditable_reason": reason}
    elif entry.any_transfer:
        fields |= _describe_progress(entry, entry.any_transfer)
    elif with_signature and (request := entry.request) and entry.status == "Completed":
        signed = signatures.serialize_signatures(request, request.signing_result.signatures)
        (output,) = signatures.assemble_signed_payloads(request, signed)
        (signature,) = output.values()
        fields["result"] = {"result_type": "Signature", "signature": f"0x{signature}"}
    return cast(
        CoboTransaction, {"creditable": False} | {name: value for name, value in fields.items() if value}
    )


def _list_awaited(entry: Entry) -> list[str]:
    """Return the ids of the requests for whose signature an open entry may wait."""
    if not entry.any_transfer:
        return [entry.request_id] if entry.request_id else []
    own = _list_attempts(entry, entry.any_transfer)
    return [each.request_id for each in own if each.state == AttemptState.PENDING]


def _explain_wait(entry: Entry, refusals: Iterable[Refusal]) -> dict[str, Any]:
    """Return the reasons for an open status, including those that change without an event."""
    reasons, requests, delay = [entry.reason], _list_awaited(entry), None
    if entry.any_transfer:
        causes, delay = choose_adapter(entry.chain_id).explain_wait(entry.any_transfer)
        reasons += causes
    own = (each for each in refusals if each.request_id in requests)
    reasons += (f"A holder's node refused ({each.code}): {each.message.rstrip('.')}." for each in own)
    return {"state_reason": " ".join(filter(None, dict.fromkeys(reasons))), "waits_for": delay}


def _list_attempts(entry: Entry, transfer: BaseTransfer) -> list[Any]:
    return [each for each in transfer.attempts.all() if each.cancels == entry.is_drop]


def _describe_block(row: BaseDeposit | BaseTransfer) -> dict[str, Any]:
    time = milliseconds(row.mined_at) if row.mined_at else 0
    return {"block_number": row.block_number, "block_hash": row.block_hash, "block_timestamp": time}


def _describe_progress(entry: Entry, transfer: BaseTransfer) -> dict[str, Any]:
    """Return the hash, the fee and the block of the payment, or of its cancellation for a drop."""
    own = _list_attempts(entry, transfer)
    is_cancelled = transfer.outcome == TransferState.CANCELLED
    is_mined = transfer.outcome not in ("", TransferState.REPLACED) and is_cancelled == entry.is_drop
    shown = find_newest(own).transaction_hash if entry.is_drop else transfer.transaction_hash
    shown = transfer.included_hash if is_mined else shown
    attempt = find_newest([each for each in own if each.transaction_hash == shown] or own)
    fee, others = choose_adapter(entry.chain_id).describe_fee(transfer, attempt, is_mined=is_mined)
    fields = {"transaction_hash": shown, "fee": {"token_id": entry.chain_id, **fee}, **others}
    if is_mined:
        fields["block_info"] = _describe_block(transfer)
    elif transfer.outcome and not entry.is_drop:
        drop = entry.details.get("replacement", {}) if is_cancelled else {}
        fields["replacement"] = drop | {"replaced_by_transaction_hash": transfer.included_hash}
    return fields if entry.is_drop else {"replacement": None} | fields


def describe_source(wallet_id: UUID, address: str) -> dict[str, str]:
    return {"source_type": SUBTYPE, "wallet_id": str(wallet_id)} | ({"address": address} if address else {})


def describe_output(address: str, amount: str) -> dict[str, Any]:
    return {"destination_type": "Address", "account_output": {"address": address, "amount": amount}}


def describe_outputs(outputs: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    listed = [{"address": each["to"], "amount": each["amount"]} for each in outputs]
    return {"destination_type": "Address", "utxo_outputs": listed}


def describe_receipt(wallet_id: UUID, address: str, amount: str, *senders: str) -> dict[str, Any]:
    destination = {"wallet_id": str(wallet_id), **WALLET_KIND, "address": address, "amount": amount}
    return {
        "initiator_type": "External",
        "source": {"source_type": "DepositFromAddress", "addresses": list(senders)},
        "destination": {"destination_type": "DepositToAddress", **destination},
    }


def start_entry(transfer: BaseTransfer, wallet_id: UUID, sender: str) -> Entry:
    requester = parse_intent(transfer.attempts.all()[0].request.intent).requester
    return Entry(
        pk=transfer.pk,
        organisation_id=transfer.organisation_id,
        wallet_id=wallet_id,
        type="Withdrawal",
        details={
            "request_id": transfer.external_id,
            "description": transfer.description,
            "initiator_type": "Web" if requester.kind == "member" and not requester.api_key else "API",
            "source": describe_source(wallet_id, sender),
        },
    )
