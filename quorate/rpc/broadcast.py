"""Broadcasting of signed EVM payments, and polling for their receipts until they are mined.

Each step is recorded exactly once on the request's timeline and as a webhook event, by whichever process
notices it first.
"""

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

from django.db.models import Q
from django.utils import timezone

from mpc.message_hash import hash_message
from quorate.rpc.errors import RpcError
from quorate.rpc.models import Asked
from quorate.rpc.provider import Away, Chain
from quorate.webhooks import outbox
from tss.ceremonies import signatures
from tss.documents import intent_of
from tss.models import State, TssRequest
from tss.requests.lifecycle import note, with_fresh
from vaults.actors import Actor
from wire.conflict_keys import payments

_ACTOR = Actor.system("ethereum")
_BATCH = 100
# Polling stops after this time, because providers drop transactions that are not mined.
_FOLLOWED = timedelta(days=7)


def signed(submission: Asked) -> dict[str, str]:
    """Return the signed transaction or wallet signature of the submission's Sign request."""
    (output,) = signatures.signed(submission.request, signatures.represent(submission.request))
    return output


def send(submission: Asked) -> None:
    """Broadcast a signed payment, and record whether the RPC provider accepted it.

    Concurrent broadcasts are harmless. Raises `Away` if the provider cannot be reached.
    """
    data = bytes.fromhex(signed(submission)["transaction"])
    hash = f"0x{hash_message('keccak256', data).hex()}"
    provider, refusal = Chain(submission.chain_id), ""
    try:
        provider.ask("eth_sendRawTransaction", [f"0x{data.hex()}"])
    except Away:
        raise
    except RpcError as error:
        # Providers word "already known" and "nonce too low" differently, so ask whether the provider has the
        # transaction.
        if provider.ask("eth_getTransactionByHash", [hash]) is None:
            refusal = error.message
    if refusal:
        _tell(submission, "refused", refusal, transaction_hash=hash, waits=False, error=refusal)
    else:
        now = timezone.now()
        _tell(submission, "sent", hash, transaction_hash=hash, waits=False, sent_at=now, look_at=now)


def taken(submission: Asked) -> Asked:
    """Return the payment that counts among `submission` and the fee bumps that replaced it.

    That is the payment that was mined, or else the latest one with the same content. Raises `RpcError`.
    """
    candidates = [submission]
    sent = Asked.objects.filter(sent_at__isnull=False).select_related("request")
    while successor := sent.filter(request__replaces=candidates[-1].request_id).first():
        candidates.append(successor)
    if len(candidates) == 1:
        return submission
    for candidate in candidates:
        if candidate.mined_at or Chain(candidate.chain_id).ask(
            "eth_getTransactionReceipt", [candidate.transaction_hash]
        ):
            return candidate
    return next(candidate for candidate in reversed(candidates) if pays_the_same(submission, candidate))


def origins(submission: Asked) -> Iterator[Asked]:
    """Yield the payment, and then all earlier payments that it replaced."""
    current: Asked | None = submission
    while current:
        yield current
        current = Asked.objects.filter(request=current.request.replaces_id).select_related("request").first()


def pays_the_same(first: Asked, second: Asked) -> bool:
    """Return whether two payments have the same recipient, value and data, whatever their fees."""
    return first == second or _paid(first) == _paid(second)


def _paid(submission: Asked) -> tuple[bytes, int, bytes]:
    ((_, payment, _),) = payments(intent_of(submission.request.intent))
    return payment.to, payment.value, payment.data


def send_due() -> None:
    """Broadcast the payments that were signed while no client was waiting, including fee bumps."""
    fee_bumps = TssRequest.objects.filter(state=State.SUCCEEDED, replaces__asked_by_rpc__chain_id__gt=0)
    for request in fee_bumps.filter(asked_by_rpc=None).select_related("replaces__asked_by_rpc")[:_BATCH]:
        stuck = request.replaces.asked_by_rpc  # type: ignore[union-attr]
        inherited = {name: getattr(stuck, name) for name in ("vault_id", "chain_id", "sender")}
        Asked.objects.get_or_create(
            request=request, defaults={**inherited, "call_hash": request.digest, "closed_at": timezone.now()}
        )
    # Skip a payment that failed, was abandoned for another payment, and was then signed after all.
    is_wanted = Q(closed_at=None) | Q(request__replaces__isnull=False)
    due = Asked.objects.filter(
        is_wanted, chain_id__gt=0, sent_at=None, error="", request__state=State.SUCCEEDED
    )
    for submission in due.select_related("request")[:_BATCH]:
        try:
            send(submission)
        except RpcError:
            # The provider is unavailable or no longer configured. The next sweep tries again.
            continue


def follow() -> None:
    """Poll for the receipts of broadcast payments. The interval grows with the age of a payment."""
    now = timezone.now()
    for submission in Asked.objects.filter(look_at__lte=now).order_by("look_at")[:_BATCH]:
        age = now - (submission.sent_at or now)
        next_poll = now + age / 10 if age < _FOLLOWED else None
        Asked.objects.filter(pk=submission.pk, look_at=submission.look_at).update(look_at=next_poll)
        try:
            receipt = Chain(submission.chain_id).ask(
                "eth_getTransactionReceipt", [submission.transaction_hash]
            )
        except RpcError:
            continue
        if receipt:
            block = f"block {int(receipt['blockNumber'], 16)}"
            succeeded = int(receipt.get("status", "0x1"), 16) == 1
            kind, reason = ("mined", block) if succeeded else ("failed", f"{block}, where it did nothing")
            _tell(submission, kind, reason, look_at=None, mined_at=now)


# For each event, the field values that show that it has not been recorded yet.
_FIRST: dict[str, dict[str, Any]] = {
    "sent": {"sent_at": None},
    "refused": {"error": "", "sent_at": None},
    "mined": {"mined_at": None},
    "failed": {"mined_at": None},
}


def _tell(submission: Asked, kind: str, reason: str, **changes: Any) -> None:
    """Apply `changes` to the submission, and emit the webhook and timeline event `kind`, at most once."""

    def step(request: TssRequest) -> None:
        if not Asked.objects.filter(pk=submission.pk, **_FIRST[kind]).update(**changes):
            return
        submission.refresh_from_db()
        outbox.emit(
            organisation_id=str(request.organisation_id),
            type=f"quorate.payment.{kind}",
            data={
                "data_type": "Payment",
                "tss_request_id": request.id,
                "vault_id": str(request.vault_id),
                "chain_id": submission.chain_id,
                "transaction_hash": submission.transaction_hash,
            },
        )
        note(request=request, kind=f"payment_{kind}", actor=_ACTOR, detail={"reason": reason})

    with_fresh(submission.request_id, step)
    submission.refresh_from_db()
