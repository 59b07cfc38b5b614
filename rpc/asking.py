"""What tools ask for, and what comes of it: equal calls are one request, and pay once."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from hashlib import sha256
from typing import Any

from django.conf import settings
from django.db import IntegrityError, transaction
from django.db.models import Q
from django.utils import timezone

from rpc import keys, payment, sending
from rpc.chain import Away, Chain
from rpc.errors import FORBIDDEN, REJECTED, WAITS, RpcError, of_service
from rpc.models import Asked, RpcKey
from tss.builders import Wish
from tss.documents import intent_of
from tss.models import OPEN_STATES, RequestType, State
from tss.representation import request_url
from tss.services import create_request, retry_request
from vaults.api import denials
from vaults.errors import ServiceError
from wire import lasting
from wire.batch import EVM, Batch, Payload
from wire.schemes import ECDSA
from wire.slots import payments

_AGAIN = "then run the same command again; it pays once."


@dataclass(frozen=True)
class Call:
    """A call by a key, for its vault and the URL's chain. marker: an Idempotency-Key, which keeps equal
    payments apart."""

    key: RpcKey
    chain_id: int
    marker: str = ""

    @property
    def place(self) -> str:
        """The path that was called; Solana's has no chain."""
        vault = self.key.vault_id
        return f"/rpc/{vault}/{self.chain_id}" if self.chain_id else f"/v1/transit/sign/{vault}"

    def hash(self, *what: Any) -> str:
        text = json.dumps([self.chain_id, self.marker, *what], sort_keys=True)
        return sha256(text.encode()).hexdigest()


def pay(call: Call, given: Mapping[str, Any]) -> Asked:
    """The payment that was asked for, by this call or an equal one before. Raises RpcError."""
    wanted = payment.read(given, call.chain_id)
    sender = payment.account(call.key.vault, wanted.sender)
    call_hash = call.hash("pay", sender.address, wanted.to.hex(), wanted.value, wanted.data.hex())
    _free_nonces(call)
    if joined := _open(call, call_hash):
        return joined
    batch = _filled(call, wanted, sender)
    return _make(call, call_hash, batch, chain_id=call.chain_id, sender=sender.address, waits=True)


def sign_payment(call: Call, given: Mapping[str, Any]) -> Asked:
    """The same of a payment that the tool sends itself, with its own nonce if it names one."""
    wanted = payment.read(given, call.chain_id)
    sender = payment.account(call.key.vault, wanted.sender)
    nonce = payment.number(given, "nonce")
    what = sender.address, wanted.to.hex(), wanted.value, wanted.data.hex(), nonce
    call_hash = call.hash("sign a payment", *what)
    joined = _open(call, call_hash)
    if joined and nonce is None and _is_used(joined, sender.address):
        _close(joined)
        joined = None
    return joined or _make(call, call_hash, _filled(call, wanted, sender, nonce))


def _is_used(asked: Asked, sender: str) -> bool:
    """Whether a block has its nonce, so that the tool means another payment."""
    if asked.request.state != State.SUCCEEDED:
        return False
    ((_, signed, _),) = payments(intent_of(asked.request.intent))
    chain = Chain(signed.chain_id or 0)
    return signed.nonce < chain.number("eth_getTransactionCount", sender, "latest")


def sign(call: Call, batch: Batch) -> Asked:
    """The same of what is no payment of Ethereum. Raises RpcError for what hides what it stands for."""
    if batch.opaque:
        raise RpcError(
            FORBIDDEN,
            f"This is {batch.opaque[0]}: nobody could read what it stands for. Ask for the signature of that"
            " itself; a transaction of a Safe is typed data (eth_signTypedData_v4).",
        )
    call_hash = call.hash("sign", batch.to_json())
    return _open(call, call_hash) or _make(call, call_hash, batch)


def _filled(call: Call, wanted: payment.Payment, sender: payment.Account, nonce: int | None = None) -> Batch:
    """nonce: None for the next one, which no other payment may be waiting for."""
    if nonce is None:
        _leave_failed(call, sender.address)
        _check_nobody_waits(call, sender.address)
    # Asked outside of any transaction: it may take seconds.
    message = payment.fill(wanted, sender.address, Chain(call.chain_id), nonce).encode()
    return Batch(ECDSA, "", (), (Payload(EVM, message, sender.path),))


def _open(call: Call, call_hash: str) -> Asked | None:
    """What an equal call asked for, if this one joins it."""
    # What has ended is remembered as long as an Idempotency-Key: what is paid every month is no repeat.
    end = timezone.now() - timedelta(seconds=settings.QUORATE["IDEMPOTENCY_S"])
    mine = Asked.objects.filter(vault=call.key.vault, call_hash=call_hash, closed_at=None)
    ended = mine.filter(waits=False).exclude(request__state__in=OPEN_STATES)
    ended.filter(Q(sent_at__lt=end) | Q(sent_at=None, request__updated_at__lt=end)).update(
        closed_at=timezone.now()
    )
    asked = mine.select_related("request").first()
    return asked if asked and _goes_on(call, asked) else None


def _goes_on(call: Call, asked: Asked) -> bool:
    """Whether this call may join it. What the nodes could not sign they try again, as it was approved."""
    if asked.request.state != State.FAILED or not asked.request.retryable:
        return True
    try:
        retry_request(actor=keys.actor_of(call.key), request=asked.request)
    except ServiceError:
        asked.request.refresh_from_db()
        # Unless an equal call was faster.
        if asked.request.state == State.FAILED:
            _close(asked)
            return False
    return True


def _free_nonces(call: Call) -> None:
    """Of payments that nobody will sign any more."""
    mine = Asked.objects.filter(vault=call.key.vault, waits=True)
    mine.exclude(request__state__in=(*OPEN_STATES, State.FAILED, State.SUCCEEDED)).update(waits=False)
    mine.filter(request__state=State.FAILED, request__retryable=False).update(waits=False)


def _leave_failed(call: Call, sender: str) -> None:
    """Payments that the nodes could not sign keep no other one waiting. Nobody sends them any more."""
    failed = Asked.objects.filter(vault=call.key.vault, chain_id=call.chain_id, sender=sender, waits=True)
    failed.filter(request__state=State.FAILED).update(waits=False, closed_at=timezone.now())


def _check_nobody_waits(call: Call, sender: str) -> None:
    """Raises RpcError where another payment may still take the next nonce.

    Rejected, it would leave a gap that stops all later ones.
    """
    waiting = Asked.objects.filter(vault=call.key.vault, chain_id=call.chain_id, sender=sender, waits=True)
    if first := waiting.select_related("request").first():
        raise _waits(first, f"Another payment of {sender} comes first")


def _make(call: Call, call_hash: str, batch: Batch, **more: Any) -> Asked:
    vault = call.key.vault
    wish = Wish(
        actor=keys.actor_of(call.key),
        vault=vault,
        type=RequestType.SIGN,
        target_group_id="",
        description=f"Asked for with the key of {call.key.name}",
        batch=batch,
    )
    try:
        with transaction.atomic():
            return Asked.objects.create(
                vault=vault, request=create_request(wish), call_hash=call_hash, **more
            )
    except ServiceError as error:
        if denials.is_denial(error):
            denials.write(wish.actor, f"POST {call.place}", error)
        raise of_service(error) from None
    except IntegrityError:
        # An equal call was faster, or another payment of the same account.
        if joined := _open(call, call_hash):
            return joined
        _check_nobody_waits(call, more.get("sender", ""))
        raise


def is_signed(asked: Asked) -> bool:
    """Raises RpcError if it never will be."""
    asked.refresh_from_db()
    request = asked.request
    if request.state in OPEN_STATES or request.retryable:
        return False
    if request.state == State.SUCCEEDED:
        return True
    # Told once: the same command asks anew.
    _close(asked)
    if request.state == State.REJECTED:
        raise RpcError(REJECTED, f"User denied: request {request.id} was rejected. {request_url(request)}")
    raise RpcError(
        FORBIDDEN, f"Request {request.id} is {request.state}: {request.state_reason}. {request_url(request)}"
    )


def outcome(asked: Asked) -> str | None:
    """A payment's hash, or what was signed; None while there is none. Raises RpcError at its end."""
    if not is_signed(asked):
        return None
    if not asked.chain_id:
        (made,) = sending.signed(asked).values()
        return f"0x{made}"
    try:
        if not asked.sent_at and not asked.error:
            sending.send(asked)
        sent = sending.taken(asked)
    except Away:
        return None
    if asked.error:
        _close(asked)
        raise RpcError(FORBIDDEN, f"The chain's node refuses the signed payment: {asked.error}")
    if not sending.pays_the_same(asked, sent):
        _close(asked)
        raise RpcError(REJECTED, f"User denied: it was called off by request {sent.request_id}.")
    return sent.transaction_hash


def still_waits(asked: Asked) -> RpcError:
    """What a tool is told that cannot wait any longer."""
    request = asked.request
    if request.state == State.SUCCEEDED:
        return RpcError(WAITS, f"Signed, but the chain's node does not answer: wait, {_AGAIN}")
    if request.state == State.AWAITING_APPROVAL:
        return _waits(asked, "Waits for approval")
    why = f"could not sign it ({request.state_reason})" if request.state == State.FAILED else "are at it"
    text = f"Request {request.id} is approved, and the holders' nodes {why}: see that they run, {_AGAIN}"
    return RpcError(WAITS, f"{text} {request_url(request)}")


def _waits(asked: Asked, why: str) -> RpcError:
    request = asked.request
    batch = intent_of(request.intent).sign
    notes = [*lasting.notes(batch)] if batch else []
    act = "Make it with one, then ask again." if lasting.LAPSES in notes else f"Approve it, {_AGAIN}"
    return RpcError(WAITS, " ".join([f"{why}: request {request.id}.", *notes, act, request_url(request)]))


def learnt(call: Call, transaction_hash: str) -> None:
    """A tool has seen that a payment was mined: the next equal call is another one."""
    sent = Asked.objects.filter(vault=call.key.vault, transaction_hash=transaction_hash.lower())
    for asked in sent.select_related("request"):
        for each in sending.origins(asked):
            _close(each)


def _close(asked: Asked) -> None:
    Asked.objects.filter(pk=asked.pk, closed_at=None).update(closed_at=timezone.now(), waits=False)
