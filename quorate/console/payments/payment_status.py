"""The status that pages show for a payment. A Sign request that has succeeded has not paid anything yet."""

from collections import Counter
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from django.db.models import Case, Exists, F, OuterRef, Prefetch, Q, Subquery, When

from chains.bitcoin.spend import BitcoinSpend
from chains.decoders.effects import PaymentEffect
from chains.decoders.registry import parse_transaction
from quorate.deposits.models import BaseDeposit, DepositState
from quorate.networks.reader import get_reader, list_readers
from quorate.payments.models import AttemptState, BaseAttempt, BaseTransfer, TransferState
from tss.documents import parse_intent
from tss.models import RequestType, State, TssRequest
from tss.reports.labels import label_for
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError


@dataclass(frozen=True)
class Status:
    """A status badge. `style` selects its colour, and `meaning` explains it for a payment."""

    label: str
    style: str
    meaning: str = ""


NOT_BROADCAST = Status(
    "Signed, not broadcast",
    "unsent",
    "The coordinator neither broadcasts nor tracks this payment. It is paid only if somebody broadcasts it.",
)
SIGNED = Status("Signed", "running", "No RPC provider has accepted the transaction yet.")
_SIGNING_FAILED = Status("Signing failed", "failed", "A holder may have a signature all the same.")
_HELD = Status("Held", "unsent")
_UNKNOWN_OUTCOME = Status("Mined, outcome unknown", "unsent", "The transaction is in a block.")
_CANCELLING = Status(
    "Broadcast", "running", "The cancellation waits for a block. The payment may still be made."
)
_CANCELLED_IN_BLOCK = Status("Mined", "running", "The cancellation is in a block that is not final yet.")
_CANCELLED_FOR_GOOD = Status(
    "Cancellation confirmed", "succeeded", "The cancellation is in a final block. The payment was not made."
)
_OUTBID_IN_BLOCK = Status(
    "Replaced, not final",
    "running",
    "Another transaction is in a block that is not final yet. Do not pay again before it is.",
)
_OUTBID_CANCELLATION = Status(
    "Replaced", "cancelled", "Another transaction was mined, not this cancellation."
)
# With these outcomes, the block has a transaction that makes the transfer's call.
_EXECUTED = (TransferState.CONFIRMED, TransferState.REVERTED, TransferState.MINED)
TRANSFER_STATUSES: dict[str, Status] = {
    TransferState.AWAITING_APPROVAL: Status(
        "Awaiting approval", "awaitingapproval", "The transaction is not signed yet."
    ),
    TransferState.SIGNED: SIGNED,
    TransferState.BROADCAST: Status("Broadcast", "running", "The transaction waits for a block."),
    TransferState.MINED: Status(
        "Mined", "running", "Awaiting confirmation. The transaction is in a block that is not final yet."
    ),
    TransferState.CONFIRMED: Status("Confirmed", "succeeded", "Paid. The transaction is in a final block."),
    TransferState.REVERTED: Status("Reverted", "failed", "Only the fee was paid."),
    TransferState.REPLACED: Status(
        "Replaced",
        "cancelled",
        "Another transaction was mined instead. Check whether it made this payment before you pay again.",
    ),
    TransferState.CANCELLED: Status("Cancelled", "cancelled", "This transfer was not paid."),
}
DEPOSIT_STATUSES: dict[str, Status] = {
    DepositState.MINED: TRANSFER_STATUSES[TransferState.MINED],
    DepositState.CONFIRMED: Status(
        "Confirmed", "succeeded", "Received. The transaction is in a final block."
    ),
    DepositState.REORGED: Status(
        "Undone",
        "cancelled",
        "Not received. A chain reorganisation removed the block. It may be mined again.",
    ),
    DepositState.VOIDED: Status("Voided", "cancelled", "An administrator decided that it is not credited."),
}


def deposit_status(deposit: BaseDeposit) -> Status:
    description = get_reader(deposit).describe_deposit(deposit)
    if description.hold_reason:
        return Status("Held", "unsent", f"Do not credit it. {description.hold_reason}")
    if description.awaits_check:
        return Status("Mined", "running", "Awaiting confirmation. The address's balance is being checked.")
    return DEPOSIT_STATUSES[deposit.state]


def prefetch_transfers() -> list[Prefetch[str]]:
    """Return the prefetches that let `request_status` work on a list of requests without more queries."""

    def select(attempts: Any) -> Any:
        rows = attempts.select_related("transfer__account").defer("unsigned", "signed")
        return rows.annotate(
            winner_id=Subquery(_rank_winners(attempts.filter(transfer=OuterRef("transfer")))[:1])
        )

    return [
        Prefetch(x.attempts_name, select(x.driver.attempts))
        for x in list_readers()
        # EVM transfers can be signed without an RPC provider.
        if x.list_connected() or not x.driver.networks
    ]


def list_attempts(request: TssRequest) -> list[BaseAttempt]:
    """Return the attempts that a request signs, which are all of one kind."""
    found = (
        list(getattr(request, x.attempts_name).all()) for x in list_readers() if x.may_have_attempts(request)
    )
    return next(filter(None, found), [])


def transfer_status(transfer: BaseTransfer) -> Status:
    """Return the status of a transfer. Prefetch `attempts` for a list."""
    if transfer.held:
        return _HELD
    attempts = transfer.attempts.all()
    if transfer.state == TransferState.SIGNED and all(each.withheld for each in attempts):
        return NOT_BROADCAST
    states = {each.state for each in attempts} - {AttemptState.VOID}
    if transfer.state == TransferState.AWAITING_APPROVAL and states == {AttemptState.LOST}:
        return _SIGNING_FAILED
    return _state_status(transfer)


def request_status(request: TssRequest) -> Status:
    """Return the state of a request or, once it has signed a payment, what became of its own transaction."""
    if request.type == RequestType.SIGN and request.state == State.SUCCEEDED:
        counts = Counter(map(_transaction_status, list_attempts(request)))
        if len(counts) > 1:
            labels = Counter(status.label.lower() for status in counts.elements())
            label = ", ".join(f"{count} {text}" for text, count in labels.items())
            return Status(label, "unsent", "Each transfer has its own state.")
        if counts:
            return next(iter(counts))
        if _is_payment(request.intent):
            return NOT_BROADCAST
    elif request.replaces_id and request.state == State.CANCELLED:
        # The coordinator cancels a replacement that still awaits approval when the payment is mined.
        for each in list_attempts(request):
            if (
                each.transfer.outcome in _EXECUTED
                and (each.transfer.mined_at or request.updated_at) <= request.updated_at
            ):
                return _too_late(each)
    return Status(label_for(request.state), request.state.lower())


def match_request_status(word: str) -> Q:
    """Match the signed requests whose `request_status` has the word. The result is falsy if none can."""
    is_mined, pays = Q(transaction_hash=F("transfer__included_hash")), Q(cancels=False)
    is_outbid = Q(
        transfer__outcome__in=_EXECUTED,
        transfer__attempts__pk__gt=F("pk"),
        transfer__attempts__cancels=False,
        transfer__attempts__transaction_hash=F("transfer__included_hash"),
    )
    condition = {
        "broadcast": Q(transfer__state=TransferState.BROADCAST, broadcast_at__isnull=False),
        "mined": is_mined & Q(transfer__state=TransferState.MINED),
        "confirmed": is_mined & Q(transfer__state__in=(TransferState.CONFIRMED, TransferState.CANCELLED)),
        "reverted": is_mined & Q(transfer__state=TransferState.REVERTED),
        "replaced": Q(transfer__state=TransferState.REPLACED) | pays & is_outbid,
        "cancelled": pays & Q(transfer__state=TransferState.CANCELLED),
        "held": Q(transfer__held=True),
    }.get(word)
    if condition is None:
        return Q()
    found = (Exists(x.driver.attempts.filter(condition, request=OuterRef("pk"))) for x in list_readers())
    return Q(state=State.SUCCEEDED) & Q(*found, _connector=Q.OR)


def signed_attempt_status(attempt: BaseAttempt) -> Status:
    """Return the status of a transfer whose attempt is signed, even if no worker has recorded that yet."""
    if attempt.transfer.held:
        return _HELD
    if attempt.transfer.state in (TransferState.AWAITING_APPROVAL, TransferState.SIGNED):
        return NOT_BROADCAST if attempt.withheld else SIGNED
    return _state_status(attempt.transfer)


def _transaction_status(attempt: BaseAttempt) -> Status:
    """Return the fate of a signed attempt. Only one attempt of a transfer is ever shown as paid."""
    transfer = attempt.transfer
    if transfer.outcome in _EXECUTED:
        winner = attempt.pk if _is_mined(attempt) else _find_winner(attempt)
        if attempt.cancels or (winner and winner < attempt.pk):
            return _too_late(attempt)
        if winner and winner > attempt.pk:
            return Status(
                "Replaced by speed-up", "cancelled", f"The speed-up was mined. {_tell_result(transfer)}"
            )
    elif transfer.outcome and attempt.cancels:
        if not _is_mined(attempt):
            return _OUTBID_CANCELLATION
        return _CANCELLED_IN_BLOCK if transfer.is_open else _CANCELLED_FOR_GOOD
    elif transfer.outcome and transfer.is_open:
        return _OUTBID_IN_BLOCK
    elif transfer.is_open and not transfer.held:
        if attempt.cancels and attempt.broadcast_at:
            return _CANCELLING
        if not attempt.broadcast_at and attempt.transaction_hash != transfer.transaction_hash:
            return NOT_BROADCAST if attempt.withheld else SIGNED
    return signed_attempt_status(attempt)


def _is_mined(attempt: BaseAttempt) -> bool:
    return attempt.state == AttemptState.SIGNED and attempt.transaction_hash == attempt.transfer.included_hash


def _find_winner(attempt: Any) -> Any:
    """Return the id of the transfer's mined attempt, which `prefetch_transfers` loads for a list."""
    return (
        attempt.winner_id
        if hasattr(attempt, "winner_id")
        else _rank_winners(attempt.transfer.attempts).first()
    )


def _rank_winners(attempts: Any) -> Any:
    """Select the mined attempt's id first. If its hash is unknown, the newest signed one stands for it."""
    is_mined = Q(state=AttemptState.SIGNED, transaction_hash=F("transfer__included_hash"))
    rows = attempts.filter(cancels=False, request__state=State.SUCCEEDED)
    return rows.order_by(Case(When(is_mined, then=0), default=1), "-pk").values_list("pk", flat=True)


def _too_late(attempt: BaseAttempt) -> Status:
    kind = "cancellation" if attempt.cancels else "speed-up"
    return Status("Too late", "unsent", f"The {kind} came too late. {_tell_result(attempt.transfer)}")


def _tell_result(transfer: BaseTransfer) -> str:
    if transfer.state == TransferState.CONFIRMED:
        return "The payment was made, so do not pay it again."
    if transfer.state == TransferState.REVERTED:
        return "The payment reverted, and only its fee was paid."
    return "The payment is in a block, so do not pay it again."


def _state_status(transfer: BaseTransfer) -> Status:
    status = (
        _UNKNOWN_OUTCOME if transfer.outcome == TransferState.MINED else TRANSFER_STATUSES[transfer.state]
    )
    # A gap filler or a consolidation pays nobody.
    is_payment = getattr(transfer, "amount", True)
    return status if is_payment else replace(status, meaning=status.meaning.removeprefix("Paid. "))


@lru_cache(maxsize=2048)
def _is_payment(intent_text: str) -> bool:
    """Return whether a Sign request signs a transaction, or a message that can move funds."""
    try:
        intent = parse_intent(intent_text)
        batch, payloads = intent.sign, intent.decoded_payloads
    except CanonicalError, WireError:
        return False  # The request's page reports that the documents are corrupt.
    return batch is not None and any(
        isinstance(payload, BitcoinSpend)
        or any(isinstance(effect, PaymentEffect) for effect in payload.effects)
        or parse_transaction(batch.scheme, batch.hash, payload.data) is not None
        for payload in payloads
    )
