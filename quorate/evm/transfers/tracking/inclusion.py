"""Tracking of transfers through blocks: inclusion, reorgs and finality.

A transfer changes only on positive evidence. A provider that lacks a receipt or a block may merely be behind,
so a missing response never means that a transfer was not paid.
"""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import cache, partial
from itertools import groupby
from typing import Any

from django.db.models import F, QuerySet
from django.utils import timezone

from quorate.evm import balance_cache
from quorate.evm.provider import Block, RpcProvider, parse_hash, parse_quantity
from quorate.evm.scanning.nonces import find_block
from quorate.evm.transfers import queue
from quorate.evm.transfers.receipts import Receipt, read_receipt, read_receipts
from quorate.evm.transfers.tracking import attribution, broadcast, evidence, finality, outcomes
from quorate.payments import lifecycle
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import Account, Attempt, AttemptState, Transfer, TransferState
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.services import cancel_request
from vaults.errors import ServiceError
from wire.signing.transfer_request import EvmCall

# One step handles at most this many nonces, so that a long queue does not delay other accounts.
STEP_SIZE = 50
_UNIDENTIFIED = (
    "The nonce is used, but the RPC provider cannot say by which transaction, so the transfer may have been"
    " paid. If this persists, configure a provider with archive data."
)
_NO_RECEIPT = (
    "The nonce is used, but no RPC provider has the receipt of that transaction, so the transfer may have"
    " been paid. If this persists, configure a provider that indexes transactions."
)
# A provider may need this long after a block until it serves the block's transactions and receipts.
_INDEXING_TIME = timedelta(minutes=2)
NOT_INCLUDED: dict[str, Any] = dict.fromkeys(("outcome", "included_hash", "block_hash"), "") | dict.fromkeys(
    ("block_number", "mined_at", "fee_paid", "gas_used", "amount_received", "checked_at")
)


@dataclass(frozen=True)
class _Inclusion:
    """The transaction that has used a nonce. Without a signed `attempt`, it has the provider's `fields`."""

    receipt: Receipt
    call: EvmCall
    attempt: Attempt | None
    fields: Any = None


class BlockTracker:
    """One pass over an account's transfers, at the block `head`. Methods raise the provider's errors.

    If the vault `is_restored`, it follows only known transactions, and ends only the transfers that paid.
    """

    def __init__(self, account: Account, provider: RpcProvider, head: Block, *, is_restored: bool) -> None:
        self._is_restored = is_restored
        self._account, self._provider, self._head = account, provider, head
        self._canonical_block = cache(provider.block)

    def detect_reorgs(self) -> None:
        """Reopen the transfers whose block is no longer part of the chain.

        The search goes from the newest block down, and ends at the first block that is still canonical.
        """
        for transfer in self._included().reverse()[:STEP_SIZE]:
            if self._is_still_included(transfer):
                return

    def find_included(self, mined_count: int) -> bool:
        """Record which transaction has used each nonce below `mined_count`. Return whether more are left."""
        used = queue.open_transfers(self._account).filter(outcome="", nonce__lt=mined_count)
        if not used:
            return False
        signed: defaultdict[int, list[Attempt]] = defaultdict(list)
        rows = Attempt.objects.filter(
            transfer__account=self._account, transfer__nonce__in=used.values("nonce")
        )
        for attempt in rows.exclude(transaction_hash="").select_related("transfer__account").order_by("-id"):
            signed[attempt.transfer.nonce].append(attempt)
        found = 0
        for nonce, group in groupby(used, key=lambda transfer: transfer.nonce):
            transfers = list(group)
            inclusion = self._find_inclusion(transfers, signed[nonce])
            block = inclusion and self._canonical_block(inclusion.receipt.block_number)
            if inclusion and block and block.hash == inclusion.receipt.block_hash:
                self._record_inclusion(transfers, inclusion, block)
                found += 1
            if found == STEP_SIZE:
                return True
        return False

    def _cancel_useless_requests(self) -> None:
        """Cancel the open requests for used nonces, unless they also sign a nonce that is still unused."""
        pending = Attempt.objects.filter(transfer__in=self._included(), state=AttemptState.PENDING)
        for attempt in pending.filter(request__state__in=CANCELLABLE_STATES).select_related("request"):
            if not attempt.request.transfer_attempts.filter(transfer__outcome="").exists():
                # A request that has started in the meantime ends by itself.
                with suppress(ServiceError):
                    cancel_request(actor=lifecycle.ACTOR, request=attempt.request)

    def confirm_final(self) -> bool:
        """Give the transfers in final blocks their final state. Return whether more are left."""
        if not self._included().exists():
            return False
        self._cancel_useless_requests()
        outcomes.recheck_unknown(self._account, self._provider, self._is_still_included)
        known = self._included().exclude(outcome=TransferState.MINED)
        if self._is_restored:
            known = known.filter(outcome=TransferState.CONFIRMED)
        if not known.exists():
            return False
        concluded = 0
        due = known.filter(finality.in_final_block(self._provider, self._head))
        # Transfers whose block or receipt the providers have pruned go last, so that they hold up no others.
        for transfer in due.order_by(F("checked_at").asc(nulls_first=True), "nonce", "created_at")[
            :STEP_SIZE
        ]:
            Transfer.objects.filter(pk=transfer.pk).update(checked_at=timezone.now())
            verdict = self._is_still_included(transfer) and evidence.judge_again(self._provider, transfer)
            if verdict:
                outcomes.record_verdict(transfer, verdict, is_final=True)
                concluded += 1
        return concluded == STEP_SIZE

    def _included(self) -> QuerySet[Transfer]:
        return queue.open_transfers(self._account).exclude(outcome="")

    def _is_still_included(self, transfer: Transfer) -> bool:
        """Return whether the transfer's block is canonical. If it was replaced, report the reorg."""
        block = self._canonical_block(transfer.block_number or 0)
        if block is None or block.hash == transfer.block_hash:
            return block is not None
        # Release 0.2.0 stored neither the block's hash nor the fee.
        if not transfer.block_hash:
            receipt = read_receipt(self._provider, transfer.included_hash)
            if receipt and receipt.block_hash == block.hash:
                fee = (
                    receipt.fee if transfer.attempts.filter(transaction_hash=transfer.included_hash) else None
                )
                lifecycle.change_transfer(transfer, block_hash=block.hash, mined_at=block.time, fee_paid=fee)
                return True
        lifecycle.change_transfer(
            transfer,
            to=TransferState.BROADCAST if transfer.state == TransferState.MINED else "",
            reason=f"A chain reorganisation removed block {transfer.block_number}, which had used the nonce.",
            event="reorged",
            rows=partial(broadcast.send_again_soon, transfer),
            **NOT_INCLUDED,
        )
        balance_cache.invalidate(self._account)
        return False

    def _find_inclusion(self, transfers: Sequence[Transfer], signed: Sequence[Attempt]) -> _Inclusion | None:
        """Return the inclusion of the transaction that has used the nonce of these transfers."""
        if self._is_restored:
            return self._find_own(signed)
        try:
            own = self._find_own(signed)
        except ProviderUnavailable:
            # Some providers respond with an error instead of null for a transaction that is in no block.
            if inclusion := self._find_foreign(transfers[0].nonce, transfers):
                return inclusion
            raise
        return own or self._find_foreign(transfers[0].nonce, transfers)

    def _find_own(self, signed: Sequence[Attempt]) -> _Inclusion | None:
        """Return the inclusion of one of the transactions that the coordinator has signed for a nonce."""
        for attempt in signed:
            receipt = read_receipt(self._provider, attempt.transaction_hash)
            block = receipt and self._canonical_block(receipt.block_number)
            # A provider may keep serving the receipt from a block that a reorg has removed.
            if receipt and (not block or block.hash == receipt.block_hash):
                unsigned = attempt.transaction
                return _Inclusion(receipt, EvmCall(unsigned.to, unsigned.value, unsigned.data), attempt)
        return None

    def _find_foreign(self, nonce: int, transfers: Sequence[Transfer]) -> _Inclusion | None:
        """Return the inclusion of whichever transaction has this nonce, by searching for its block.

        The search needs the state of past blocks. If the provider has pruned that, the transfer stays open.
        """
        try:
            number = self._find_scanned_block(nonce) or self._find_block_of_nonce(nonce)
            transaction = self._provider.read(
                partial(_find_transaction, self._account.address, nonce),
                "eth_getBlockByNumber",
                hex(number),
                True,
            )
        except ProviderUnavailable:
            # Providers report pruned state in many ways, and the account's other transfers must go on.
            _explain(transfers, _UNIDENTIFIED)
            return None
        block = self._canonical_block(number)
        receipt = transaction and block and self._read_receipt_in(block, transaction[0])
        if not transaction or not receipt:
            if block and self._head.time - block.time > _INDEXING_TIME:
                _explain(transfers, _NO_RECEIPT if transaction else _UNIDENTIFIED)
            return None
        # The provider may have lacked the receipt of our own transaction a moment ago.
        own = Attempt.objects.filter(transfer__account=self._account, transaction_hash=transaction[0]).first()
        own = own or attribution.recover_attempt(self._account, nonce, transaction[2])
        return _Inclusion(receipt, transaction[1], own, transaction[2])

    def _read_receipt_in(self, block: Block, transaction_hash: str) -> Receipt | None:
        """Return the receipt of a transaction in this block, from whichever URL has it."""
        receipt = read_receipt(self._provider, transaction_hash)
        if receipt and receipt.block_hash == block.hash:
            return receipt
        return next(read_receipts(self._provider, transaction_hash, block.hash), None)

    def _find_scanned_block(self, nonce: int) -> int | None:
        """Return the block in which the deposit scan has seen the nonce. This needs no past state."""
        found = find_block(self._account, nonce)
        if found and (block := self._canonical_block(found[0])) and block.hash == found[1]:
            return block.number
        return None

    def _find_block_of_nonce(self, nonce: int) -> int:
        """Return the first block after which the account's transaction count exceeds `nonce`."""

        def is_used_at(number: int) -> bool:
            return self._provider.transaction_count(self._account.address, number) > nonce

        # The distance doubles, so that recent blocks, whose state every provider has, are tried first.
        high, distance = self._head.number, 1
        while (low := max(high - distance, 0)) and is_used_at(low):
            high, distance = low, 2 * distance
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if is_used_at(middle) else (middle, high)
        return high

    def _record_inclusion(self, transfers: Sequence[Transfer], inclusion: _Inclusion, block: Block) -> None:
        """Record the outcome for each transfer that has the nonce. At most one of them was executed."""
        receipt, attempt = inclusion.receipt, inclusion.attempt
        owner = (
            attempt.transfer_id
            if attempt
            else attribution.find_owner(self._account, transfers[0].nonce, inclusion.call, inclusion.fields)
        )
        is_empty = inclusion.call == (bytes.fromhex(self._account.address[2:]), 0, b"")
        for transfer in transfers:
            is_own = transfer.pk == owner
            if (
                transfer.held
                and not is_own
                and not transfer.attempts.exclude(state=AttemptState.VOID).exists()
            ):
                # It most likely ended as Cancelled after the backup, which Replaced would contradict.
                reason = "No node signed the transfer, and another transaction has used its nonce."
                lifecycle.change_transfer(transfer, to=TransferState.CANCELLED, reason=reason)
                continue
            fields: dict[str, Any] = {
                "included_hash": receipt.transaction_hash,
                "block_number": block.number,
                "block_hash": block.hash,
                "mined_at": block.time,
                "fee_paid": receipt.fee if is_own else None,
                "gas_used": receipt.gas_used if is_own else None,
            }
            if is_own and inclusion.call == transfer.call:
                verdict = evidence.judge(self._provider, transfer, receipt)
                fields |= {"to": TransferState.MINED, "transaction_hash": receipt.transaction_hash}
            else:
                verdict = evidence.Verdict(TransferState.CANCELLED if is_empty else TransferState.REPLACED)
            lifecycle.change_transfer(
                transfer,
                outcome=str(verdict.outcome),
                amount_received=verdict.amount_received,
                reason=outcomes.describe_before_finality(
                    transfer, verdict, receipt.transaction_hash, block.number
                ),
                rows=partial(_record_mined, attempt, receipt, verdict.outcome)
                if attempt and is_own
                else None,
                **fields,
            )
        balance_cache.invalidate(self._account)


def _explain(transfers: Sequence[Transfer], reason: str) -> None:
    for transfer in transfers:
        if transfer.state_reason != reason:
            lifecycle.change_transfer(transfer, reason=reason)


def _find_transaction(address: str, nonce: int, block: Any) -> tuple[str, EvmCall, Any] | None:
    """Return the hash, the call and the fields of the account's transaction with this nonce in a block."""
    for each in block["transactions"] if block else ():
        if each["from"].lower() == address.lower() and parse_quantity(each["nonce"]) == nonce:
            to, data = (bytes.fromhex((each.get(name) or "0x")[2:]) for name in ("to", "input"))
            return parse_hash(each["hash"]), EvmCall(to, parse_quantity(each["value"]), data), each
    return None


def _record_mined(attempt: Attempt, receipt: Receipt, outcome: str) -> None:
    broadcast.record_accepted(attempt)
    # A cancellation can revert too, if the account has delegated to a contract (EIP-7702).
    if attempt.cancels and not receipt.succeeded:
        outcome = TransferState.REVERTED
    outcomes.report_outcome(attempt, outcome, receipt.block_number)
