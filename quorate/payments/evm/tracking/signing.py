"""Collection of the results of Sign requests: signed transactions, rejections and failures."""

from contextlib import suppress
from datetime import timedelta
from functools import partial
from itertools import groupby

from django.db import IntegrityError, transaction
from django.db.models import Exists, OuterRef, Q
from django.utils import timezone

from mpc.message_hash import hash_message
from quorate.payments import lifecycle
from quorate.payments.evm import queue, services
from quorate.payments.evm.provider import has_provider
from quorate.payments.models import OPEN_STATES, Account, Attempt, AttemptState, Transfer, TransferState
from tss.ceremonies import signatures
from tss.documents import parse_intent
from tss.models import OPEN_STATES as OPEN_REQUEST_STATES
from tss.models import State, TssRequest
from tss.services import retry_request
from vaults.errors import ServiceError
from wire.signing.conflict_keys import evm_payments

# The automatic attempts of a ceremony follow each other at once. This pause lets an offline node return.
RETRY_DELAY = timedelta(minutes=5)


def follow_requests(account: Account) -> None:
    """Bring the account's attempts and transfers in line with their Sign requests."""
    _adopt_replacements(account)
    # A signed attempt has no bytes yet if it was migrated from release 0.2.0. A failed request may have been
    # retried by hand after its attempt was given up.
    unresolved = Attempt.objects.filter(
        Q(state=AttemptState.PENDING) | Q(request__state=State.SUCCEEDED, finding=""),
        transfer__account=account,
        transfer__state__in=OPEN_STATES,
        signed="",
    ).exclude(request__state__in=OPEN_REQUEST_STATES)
    rows = unresolved.select_related("request", "transfer__account").order_by("request_id", "id")
    for request, attempts in groupby(rows, key=lambda attempt: attempt.request):
        if request.state == State.SUCCEEDED:
            outputs = signatures.assemble_signed_payloads(request, signatures.serialize_signatures(request))
            for attempt in attempts:
                _record_signed(attempt, outputs[attempt.position]["transaction"])
        elif not will_be_retried(request):
            for attempt in attempts:
                _record_unsigned(attempt, request)
    unsigned = queue.unmined_transfers(account).filter(state=TransferState.AWAITING_APPROVAL, held=False)
    for transfer in unsigned.filter(attempts__state=AttemptState.VOID).distinct():
        _cancel_if_void(transfer)


def _adopt_replacements(account: Account) -> None:
    """Add attempts for the replacements that were made with `tss.services.replace_request`."""
    unmined = queue.open_transfers(account).filter(outcome="")
    known = Attempt.objects.filter(transfer__in=unmined)
    replacements = TssRequest.objects.filter(replaces__in=known.values("request"))
    # A sweep's request has the transactions of many accounts, each of which adopts its own.
    adopted = Attempt.objects.filter(request=OuterRef("pk"), transfer__account=account)
    for request in replacements.exclude(Exists(adopted)):
        replaced = {each.transfer.nonce: each.transfer for each in known.filter(request=request.replaces_id)}
        # Another worker may adopt the request at the same time.
        with suppress(IntegrityError), transaction.atomic():
            for position, payment in enumerate(evm_payments(parse_intent(request.intent))):
                transfer = replaced.get(payment.transaction.nonce)
                if transfer and payment.item.path == tuple(account.path):
                    withheld = not has_provider(account.chain_id)
                    services.add_attempt(transfer, request, payment.transaction, position, withheld=withheld)


def will_be_retried(request: TssRequest) -> bool:
    """Return whether a request that is not open can still be signed, and retry it when that is due."""
    if request.state != State.FAILED or not request.retryable:
        return False
    if timezone.now() < request.updated_at + RETRY_DELAY:
        return True
    try:
        retry_request(actor=lifecycle.ACTOR, request=request)
    except ServiceError:
        # Somebody else may have retried it just now.
        request.refresh_from_db()
        return request.state != State.FAILED
    return True


def _record_signed(attempt: Attempt, signed: str) -> None:
    transfer, is_migrated = attempt.transfer, attempt.state == AttemptState.SIGNED
    attempt.state, attempt.signed = AttemptState.SIGNED, signed
    attempt.signed_at = attempt.signed_at or timezone.now()
    attempt.transaction_hash = f"0x{hash_message('keccak256', bytes.fromhex(signed)).hex()}"
    save = partial(attempt.save, update_fields=["state", "signed", "signed_at", "transaction_hash"])
    if transfer.outcome or is_migrated:
        save()
    elif attempt.cancels:
        reason = "A cancellation is signed. The chain executes either the transfer or its cancellation."
        lifecycle.change_transfer(transfer, reason=reason, rows=save)
    else:
        is_broadcast = transfer.state == TransferState.BROADCAST
        lifecycle.change_transfer(
            transfer,
            to=TransferState.SIGNED if transfer.state == TransferState.AWAITING_APPROVAL else "",
            reason="The coordinator does not broadcast this transaction." if attempt.withheld else "",
            transaction_hash=transfer.transaction_hash if is_broadcast else attempt.transaction_hash,
            rows=save,
        )


def _record_unsigned(attempt: Attempt, request: TssRequest) -> None:
    transfer, began = attempt.transfer, request.ceremonies.exists()
    attempt.state = AttemptState.LOST if began else AttemptState.VOID
    save = partial(attempt.save, update_fields=["state"])
    if began and transfer.state == TransferState.AWAITING_APPROVAL and not transfer.outcome:
        reason = (
            f"Signing failed (request {request.pk}). A signature may exist all the same, so the transfer"
            f" stays open until another transaction has used nonce {transfer.nonce}."
        )
        lifecycle.change_transfer(transfer, reason=reason, rows=save)
    else:
        save()


def _cancel_if_void(transfer: Transfer) -> None:
    """Cancel a transfer for which no signature can exist. Its nonce is free for the next transfer."""
    attempts = list(transfer.attempts.all())
    if all(attempt.state == AttemptState.VOID for attempt in attempts):
        request = attempts[-1].request
        reason = f"Request {request.pk} ended unsigned ({request.state}): {request.state_reason}"
        lifecycle.change_transfer(transfer, to=TransferState.CANCELLED, reason=reason)
