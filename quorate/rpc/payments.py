"""eth_sendTransaction: the JSON-RPC entrance to the payment pipeline (`quorate.payments`)."""

import logging
from dataclasses import replace
from datetime import timedelta
from typing import Any

from django.db import OperationalError
from django.utils import timezone

from chains.decoders.ethereum import DYNAMIC_FEE, EvmTransaction
from quorate.evm import accounts
from quorate.evm.provider import RpcProvider
from quorate.evm.transfers import queue, replacement, services
from quorate.evm.transfers.preparation import prepare_transfers
from quorate.evm.transfers.representation import find_delay
from quorate.payments import lifecycle
from quorate.payments.models import Attempt, AttemptState, Transfer, TransferState
from quorate.restore.state import require_not_restored
from quorate.rpc import deduplication, named_nonces, transactions, waiting
from quorate.rpc.context import (
    RETRY_HINT,
    RpcContext,
    pending_request_error,
    resume_if_failed,
    unsigned_request_error,
)
from quorate.rpc.errors import FORBIDDEN, PENDING, REJECTED, DeferredError, RpcError, from_service_error
from quorate.rpc.models import Asked
from quorate.rpc.waiting import PendingResult
from tss.models import OPEN_STATES, State
from vaults.errors import ServiceError
from wire.signing.fee_bump import outbids
from wire.signing.transfer_request import FeeChoice

logger = logging.getLogger("quorate.rpc")


class PendingPayment(PendingResult):
    """A request to pay, whose result is the transaction hash. Raises `RpcError` or ServiceError."""

    def __init__(self, context: RpcContext, params: Any) -> None:
        requested = transactions.parse_transaction_params(params, context.chain_id)
        # Without a provider, the client would get the hash of a transaction that nobody broadcasts.
        RpcProvider(context.chain_id)
        self._context, self._order = context, requested.order
        self._sender = accounts.find_sender(context.key.vault, requested.sender)
        self._transfer: Transfer | None = None
        self._deferred: DeferredError
        self._submit()

    def wakeup_key(self) -> str:
        return lifecycle.wakeup_key(self._transfer) if self._transfer else ""

    def poll(self) -> str | None:
        if self._transfer is None:
            self._submit()
        if self._transfer is None:
            return None
        transfer, attempt = self._reload(self._transfer)
        if transfer.state == TransferState.CANCELLED and not transfer.outcome:
            raise self._fail(transfer, unsigned_request_error(attempt.request))
        if transfer.outcome in (TransferState.CANCELLED, TransferState.REPLACED):
            message = f"User denied: the payment was {transfer.outcome.lower()}. {transfer.state_reason}"
            raise self._fail(transfer, RpcError(REJECTED, message))
        return self._return_hash(transfer) if transfer.outcome or attempt.broadcast_at else None

    def at_deadline(self) -> str:
        if self._transfer is None:
            raise self._deferred
        transfer, attempt = self._reload(self._transfer)
        # Like a provider's queue, the coordinator accepts a transaction that only waits for an earlier nonce.
        has_hash = attempt.signed and attempt.transaction_hash == transfer.transaction_hash
        if has_hash and not attempt.withheld and find_delay(transfer):
            return self._return_hash(transfer)
        Asked.objects.filter(transfer=transfer).update(waiting_until=None)
        if transfer.held:
            message = (
                f"Transfer {transfer.pk} is held after a restore. Resume or cancel it in the web console."
            )
            raise RpcError(PENDING, message)
        if attempt.state == AttemptState.LOST or (attempt.signed and attempt.withheld):
            raise RpcError(FORBIDDEN, f"Transfer {transfer.pk} is not final. {transfer.state_reason}")
        if attempt.request.state == State.SUCCEEDED:
            problem = attempt.refusal or transfer.account.provider_error or "It is not broadcast yet."
            raise RpcError(
                PENDING, f"Transfer {transfer.pk} is signed. {problem.rstrip('.')}. Wait, {RETRY_HINT}"
            )
        if attempt.request.state in OPEN_STATES or attempt.request.retryable:
            raise pending_request_error(attempt.request, attempt.warnings or ())
        # The worker has not yet recorded how the request ended.
        raise unsigned_request_error(attempt.request)

    def _submit(self) -> None:
        """Join or create the transfer, unless that depends on a concurrent request."""
        try:
            with self._context.auditing_denials():
                require_not_restored(self._context.key.vault_id)
                transfer = self._join() or self._create()
        except DeferredError as error:
            self._deferred = error
        except ServiceError:
            deduplication.record_failed_payment(self._context, self._sender)
            raise
        except OperationalError as error:
            # A burst of payments can exceed the wait for the account's lock. Even if the transfer was
            # committed, nobody has its hash, so a repeated request joins it.
            logger.warning("the database did not complete an eth_sendTransaction: %s", error)
            raise RpcError(PENDING, f"The coordinator's database is busy. Wait, {RETRY_HINT}") from None
        else:
            self._transfer = transfer

    def _join(self) -> Transfer | None:
        transfer = deduplication.find_joinable(self._context, self._sender, self._order)
        if transfer is None:
            return None
        self._mark_waiting(transfer)
        newest = Attempt.objects.filter(transfer=transfer).select_related("request").latest("id")
        resume_if_failed(self._context, newest.request)
        if self._order.nonce == transfer.nonce and (faster := self._find_speed_up(transfer)):
            self._speed_up(transfer, faster)
        return transfer

    def _speed_up(self, transfer: Transfer, faster: EvmTransaction) -> None:
        """Check the faster transaction like a new one, and request its signature. Raises `RpcError`."""
        context, tip = self._context, faster.tip if faster.type == DYNAMIC_FEE else None
        newest = Attempt.objects.filter(transfer=transfer).exclude(state=AttemptState.VOID).latest("id")
        gas_named = self._order.fees.gas is not None or replacement.is_gas_named(newest)
        gas, warnings = faster.gas, list[str]()
        try:
            if gas_named is False:
                provider = RpcProvider(context.chain_id)
                gas, _, warnings = replacement.estimate_again(provider, provider.latest_block(), newest)
            order = replace(self._order, type=faster.type, fees=FeeChoice(gas, faster.gas_price, tip))
            prepared = prepare_transfers(transfer.vault, context.chain_id, self._sender, [order])
            unsigned = replace(faster, gas=gas)
            if prepared.chain:
                balance = prepared.chain.balances[queue.COIN]
                replacement.check_replacement_funds(transfer, unsigned, balance, prepared.l1_reserve)
        except ServiceError as error:
            if error.field == "nonce":
                return  # The nonce was mined just now, so the client gets that outcome.
            # The refusal alone would read as if nothing could be paid.
            refusal = from_service_error(error)
            message = f"Transfer {transfer.pk} may still be mined, but was not sped up: {refusal.message}"
            raise RpcError(refusal.code, message, refusal.data) from None
        with services.locked_account(transfer.vault, context.chain_id, self._sender):
            transfer.refresh_from_db()
            if self._find_speed_up(transfer) == faster:
                warnings += prepared.rows[0].warnings
                details = services.AttemptDetails(prepared.l1_reserve, gas_named, warnings)
                replacement.request_attempt(
                    transfer, unsigned, details, actor=context.actor, description=context.description
                )

    def _find_speed_up(self, transfer: Transfer) -> EvmTransaction | None:
        """Return the signed transaction with the client's fees, if they are high enough to replace it."""
        newest = Attempt.objects.filter(transfer=transfer).exclude(state=AttemptState.VOID).last()
        named = self._order.fees
        if (
            transfer.outcome
            or newest is None
            or not newest.signed
            or newest.cancels
            or not named.max_fee_per_gas
        ):
            return None
        old = newest.transaction
        tip = named.max_priority_fee_per_gas
        if tip is None:
            tip = min(old.tip, named.max_fee_per_gas)
        type = old.type if self._order.type is None else self._order.type
        faster = replace(
            old,
            type=type,
            gas=old.gas if named.gas is None else named.gas,
            gas_price=named.max_fee_per_gas,
            tip=tip if type == DYNAMIC_FEE else 0,
            access_list=self._order.access_list,
        )
        return faster if outbids(faster, old) else None

    def _create(self) -> Transfer:
        context, vault = self._context, self._context.key.vault
        try:
            prepared = prepare_transfers(vault, context.chain_id, self._sender, [self._order])
        except ServiceError:
            # An equal concurrent request may have used the nonce or the funds.
            if transfer := self._join():
                return transfer
            raise
        with services.locked_account(vault, context.chain_id, self._sender) as account:
            transfer = deduplication.find_joinable(context, self._sender, self._order)
            if transfer is None:
                if prepared.chain is not None:
                    named_nonces.check_named_nonce(account, prepared.chain, self._order)
                (transfer,) = services.create_transfers(
                    prepared,
                    actor=context.actor,
                    description=context.description,
                    target_group_id=context.signing_group_id(),
                    origin=deduplication.encode_origin(context, self._sender, self._order),
                )
                deduplication.record_new_payment(context, self._sender, self._order, transfer)
            self._mark_waiting(transfer)
            return transfer

    def _mark_waiting(self, transfer: Transfer) -> None:
        until = timezone.now() + timedelta(seconds=waiting.MAX_WAIT_S)
        Asked.objects.filter(transfer=transfer).update(waiting_until=until)

    def _reload(self, transfer: Transfer) -> tuple[Transfer, Attempt]:
        """Return the current transfer, and the attempt whose hash the client should get."""
        # One query reads both. With two, a broadcast attempt could meet a transfer that lacks its hash.
        attempts = Attempt.objects.filter(transfer=transfer, cancels=False)
        rows = list(attempts.select_related("request", "transfer__account"))
        # A resumed transfer continues with an attempt from after the restore.
        first, *later = [each for each in rows if each.signed or not each.finding] or rows
        # A speed-up that is not broadcast yet counts only for the client that named its fees.
        wanted = (
            each
            for each in reversed(later)
            if each.broadcast_at
            or (each.is_live and each.transaction.gas_price == self._order.fees.max_fee_per_gas)
        )
        return first.transfer, next(wanted, first)

    def _return_hash(self, transfer: Transfer) -> str:
        Asked.objects.filter(transfer=transfer).update(
            hash_returned_at=timezone.now(), waiting_until=None, transaction_hash=transfer.transaction_hash
        )
        return transfer.transaction_hash

    def _fail(self, transfer: Transfer, error: RpcError) -> RpcError:
        """Return the error. Once it is certain that nothing was paid, an equal request is a new payment."""
        Asked.objects.filter(transfer=transfer).update(
            waiting_until=None, error="" if transfer.is_open else error.message
        )
        return error
