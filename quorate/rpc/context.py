"""The context of an RPC request, and what all kinds of requests share: deduplication hashes and messages."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Any

from django.utils import timezone

from foundation.app_settings import app_settings
from quorate.payments.attempts import try_retry, usable_group_id
from quorate.rpc import rpc_keys
from quorate.rpc.errors import FORBIDDEN, PENDING, REJECTED, RpcError
from quorate.rpc.models import RpcKey
from tss.documents import parse_intent
from tss.models import State, TssRequest
from tss.representation import request_url
from vaults.actors import Actor
from vaults.api import denial_audit
from vaults.errors import ServiceError
from wire.summaries import transaction_expiry

# This promises only what holds: a repeated request is recognised by its content.
RETRY_HINT = "then send the same request again within a day. It joins this one instead of being repeated."


@dataclass(frozen=True)
class RpcContext:
    """The context of an RPC request: the RPC key, which determines the vault, and the chain in the URL.

    `idempotency_key` is the Idempotency-Key header, with which a client distinguishes otherwise identical
    payments. `chain_id` is 0 for the transit API.
    """

    key: RpcKey
    chain_id: int
    idempotency_key: str = ""

    @property
    def actor(self) -> Actor:
        return rpc_keys.key_actor(self.key)

    @property
    def description(self) -> str:
        """Return the note that approvers see on a request from this key."""
        return f"Requested with the RPC key {self.key.name}"

    def signing_group_id(self) -> str:
        """Return the key's group, or else the oldest, so that a new Signing group breaks no URL."""
        return str(self.key.signing_group_id or usable_group_id(self.key.vault, None))

    def deduplication_hash(self, *parts: Any) -> str:
        """Return the hash by which identical requests are recognized. `parts` describe the request."""
        text = json.dumps([self.chain_id, self.idempotency_key, *parts], sort_keys=True)
        return sha256(text.encode()).hexdigest()

    @contextmanager
    def auditing_denials(self) -> Iterator[None]:
        """Record in the audit log if the vault's policy denies the request. Use it outside a transaction."""
        try:
            yield
        except ServiceError as error:
            if denial_audit.is_denial(error):
                vault = self.key.vault_id
                path = f"/rpc/{vault}/{self.chain_id}" if self.chain_id else f"/v1/transit/sign/{vault}"
                denial_audit.record_for_actor(self.actor, f"POST {path}", error)
            raise


def join_cutoff() -> datetime:
    """Return the time before which a finished request is forgotten, so that a monthly payment is no retry."""
    return timezone.now() - timedelta(seconds=app_settings.IDEMPOTENCY_S)


def resume_if_failed(context: RpcContext, request: TssRequest) -> bool:
    """Retry a Sign request that has failed, and return False if it has failed and cannot be retried.

    A failed Sign request is already approved, so the nodes only try to sign it again.
    """
    return request.state != State.FAILED or not request.retryable or try_retry(context.actor, request)


def pending_request_error(request: TssRequest, warnings: Sequence[str] = ()) -> RpcError:
    """Return the error that tells a client that its Sign request is still open, and what to do next."""
    if request.state == State.AWAITING_APPROVAL:
        batch = parse_intent(request.intent).sign
        notes = [*transaction_expiry.expiry_notes(batch)] if batch else []
        advice = (
            "Build the transaction with a durable nonce, then submit it again."
            if transaction_expiry.BLOCKHASH_EXPIRY_WARNING in notes
            else f"Wait until the holders or their rules have approved it, {RETRY_HINT}"
        )
        parts = [f"Awaiting approval: request {request.id}.", *notes, *warnings, advice, request_url(request)]
        return RpcError(PENDING, " ".join(parts))
    why = (
        f"could not sign it ({request.state_reason})"
        if request.state == State.FAILED
        else "have not finished signing"
    )
    text = f"Request {request.id} is approved, but the holders' nodes {why}. Check that they are running,"
    return RpcError(PENDING, f"{text} {RETRY_HINT} {request_url(request)}")


def unsigned_request_error(request: TssRequest) -> RpcError:
    """Return the error for a Sign request that has ended without a signature."""
    if request.state == State.REJECTED:
        return RpcError(REJECTED, f"User denied: request {request.id} was rejected. {request_url(request)}")
    reason = request.state_reason.removesuffix(".")
    return RpcError(
        FORBIDDEN,
        f"Request {request.id} ended in the state {request.state}: {reason}. {request_url(request)}",
    )
