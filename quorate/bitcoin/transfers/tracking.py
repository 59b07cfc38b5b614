"""The tracking of open transfers. Only the transaction that has spent the anchor decides their states."""

from collections import Counter
from contextlib import suppress
from datetime import timedelta
from functools import partial

from django.db.models import Q
from django.utils import timezone

from chains.bitcoin.transaction import TxOutput
from foundation.runtime.leases import Lease
from quorate.bitcoin import coins
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinAttempt,
    BitcoinTransfer,
    MinedTransaction,
    NetworkCursor,
)
from quorate.bitcoin.provider import BitcoinProvider
from quorate.bitcoin.transfers.driver import DRIVER
from quorate.bitcoin.transfers.mempool_fees import advise_fee
from quorate.bitcoin.transfers.signing import encode_outputs
from quorate.networks.providers.failover import BROADCASTS
from quorate.payments import attempts, lifecycle
from quorate.payments.errors import ProviderUnavailable, VaultRestored
from quorate.payments.models import OPEN_STATES, AttemptState, RestoreCause, RestoreFinding, TransferState
from quorate.restore import state
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.services import cancel_request
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.signing.bitcoin_request import CONSOLIDATION, SEND_ALL

_FIRST_RESEND, _MAX_DOUBLINGS = timedelta(seconds=20), 5
_HAS_BEGUN = (
    Q(state=AttemptState.SIGNED) | Q(finding=RestoreFinding.SIGNED) | Q(request__ceremonies__isnull=False)
)
_CONFLICT = "Another transaction has spent the coin"


def track_transfers(lease: Lease[NetworkCursor], account: BitcoinAccount, *, has_all_blocks: bool) -> None:
    """Compare the open transfers with the recorded blocks, and broadcast what is due.

    Raises `ProviderUnavailable`, `StaleRowError` and `LeaseLost`.
    """
    is_restored = state.is_restored(account.vault_id)
    rows = account.transfers.filter(state__in=OPEN_STATES).order_by("created_at").prefetch_related("attempts")
    inputs = {outpoint for transfer in rows for each in transfer.attempts.all() for outpoint in each.inputs}
    found = coins.look_up(account.coins.select_related("spent_by"), "outpoint", inputs)
    spenders = {each.outpoint: each.spent_by for each in found if each.spent_by}
    # With this check, no other worker has changed the coins since the cursor was read.
    lease.renew()
    for transfer in rows:
        _follow_anchor(transfer, spenders.get(transfer.anchor), lease.row, is_restored=is_restored)
    if is_restored:
        return
    # After an unnoticed restore, an unread block may have paid a transfer whose request seems unsigned.
    if has_all_blocks:
        attempts.follow_requests(DRIVER, "account", account)
    outages = []
    for transfer in rows.filter(outcome="", held=False):
        _show_conflict(transfer, spenders)
        try:
            _broadcast(lease, transfer, spenders)
        except ProviderUnavailable as outage:
            # A gateway may fail for this transaction alone, and no transfer spends another's unmined change.
            outages.append(outage)
    if outages:
        raise outages[0]


def _follow_anchor(
    transfer: BitcoinTransfer, spender: MinedTransaction | None, cursor: NetworkCursor, *, is_restored: bool
) -> None:
    if transfer.outcome and (spender is None or spender.block_hash != transfer.block_hash):
        transfer.attempts.update(send_at=None, sends=0)
        lifecycle.change_transfer(
            transfer,
            to=TransferState.BROADCAST if transfer.state == TransferState.MINED else "",
            reason=f"A chain reorganisation removed block {transfer.block_number}, which spent the anchor.",
            event="reorged",
            **DRIVER.not_included,
        )
    if spender is None:
        return
    own = transfer.attempts.filter(transaction_hash=spender.transaction_hash)
    # Any other transaction may belong to a transfer that the nodes have yet to report.
    if is_restored and not own.filter(state=AttemptState.SIGNED, cancels=False).exists():
        return
    if not transfer.outcome:
        _record_spender(transfer, spender, own.filter(_HAS_BEGUN).last())
    for attempt in transfer.attempts.filter(request__state__in=() if is_restored else CANCELLABLE_STATES):
        # A request that has started in the meantime ends by itself.
        with suppress(ServiceError):
            cancel_request(actor=lifecycle.ACTOR, request=attempt.request)
    if spender.block_number <= cursor.final_number and (
        transfer.state == TransferState.MINED or not is_restored
    ):
        lifecycle.change_transfer(
            transfer, to=transfer.outcome, reason=_describe(transfer, transfer.outcome, spender)
        )


def _record_spender(transfer: BitcoinTransfer, spender: MinedTransaction, own: BitcoinAttempt | None) -> None:
    is_paid = not (own and own.cancels) and _pays(transfer, spender, is_own=own is not None)
    if is_paid and not transfer.attempts.filter(_HAS_BEGUN | ~Q(finding="")).exists():
        # The database has lost the signing. Whoever has the key can cause this, so other vaults go on.
        state.enter(
            state.ACTOR,
            RestoreCause.LOST_COMMITS,
            Vault.objects.filter(pk=transfer.vault_id),
            transfer.created_at,
        )
        raise VaultRestored
    outcome = (
        TransferState.CONFIRMED
        if is_paid
        else TransferState.CANCELLED
        if own and own.cancels
        else TransferState.REPLACED
    )
    reason = _describe(transfer, outcome, spender)
    payments = _expect_payments(transfer, spender) if is_paid else transfer.payments
    lifecycle.change_transfer(
        transfer,
        to=TransferState.MINED if is_paid else "",
        reason=reason and f"{reason} Block {spender.block_number} is not final yet.",
        rows=partial(_keep_signature, own, spender) if own and not own.signed else None,
        outcome=outcome.value,
        transaction_hash=spender.transaction_hash if is_paid else transfer.transaction_hash,
        included_hash=spender.transaction_hash,
        outputs=encode_outputs(payments),
        amount=coins.add_up(payments),
        block_number=spender.block_number,
        block_hash=spender.block_hash,
        mined_at=spender.mined_at,
        fee_paid=None if outcome == TransferState.REPLACED else own.fee if own else spender.fee,
    )


def _expect_payments(transfer: BitcoinTransfer, spender: MinedTransaction) -> tuple[TxOutput, ...]:
    """Return the payments that the transaction must have. Its fee decides the amount of "everything"."""
    outputs = spender.transaction.outputs
    is_whole = [each.script for each in outputs] == [each.script for each in transfer.payments]
    return outputs if transfer.kind == SEND_ALL and is_whole else transfer.payments


def _pays(transfer: BitcoinTransfer, spender: MinedTransaction, *, is_own: bool) -> bool:
    """Return whether the transaction has the transfer's payments, in outputs that pay no other transfer."""
    if transfer.kind == CONSOLIDATION:
        return transfer.attempts.filter(transaction_hash=spender.transaction_hash, cancels=False).exists()
    # Another vault may have the same key, and so build the same transaction.
    others = BitcoinTransfer.objects.exclude(pk=transfer.pk)
    owners = set(others.filter(included_hash=spender.transaction_hash, outcome=TransferState.CONFIRMED))
    if not is_own:
        signers = BitcoinAttempt.objects.filter(
            _HAS_BEGUN, transaction_hash=spender.transaction_hash, cancels=False
        )
        owners.update(others.filter(pk__in=signers.values("transfer"), state__in=OPEN_STATES))
    free = Counter(spender.transaction.outputs) - Counter(each for owner in owners for each in owner.payments)
    payments = _expect_payments(transfer, spender)
    return bool(payments) and Counter(payments) <= free


def _keep_signature(attempt: BitcoinAttempt, spender: MinedTransaction) -> None:
    """Store a signed transaction that only the chain had, so that it can be sent again after a reorg."""
    attempt.state, attempt.signed, attempt.signed_at = (
        AttemptState.SIGNED,
        bytes(spender.raw).hex(),
        timezone.now(),
    )
    attempt.save(update_fields=["state", "signed", "signed_at"])


def _describe(transfer: BitcoinTransfer, outcome: str, spender: MinedTransaction) -> str:
    if outcome != TransferState.REPLACED:
        return f"The cancellation spent the anchor: {spender}." if outcome == TransferState.CANCELLED else ""
    shared = {each.script for each in transfer.payments} & {
        each.script for each in spender.transaction.outputs
    }
    warning = " It pays a recipient of this transfer, so check it before you pay again." if shared else ""
    return f"Another transaction spent the anchor: {spender}.{warning}"


def _show_conflict(transfer: BitcoinTransfer, spenders: dict[str, MinedTransaction]) -> None:
    """Say so if the newest transaction has lost a coin. Other coins need a new approval."""
    newest = attempts.find_newest(list(transfer.attempts.all()))
    lost = next((each for each in newest.inputs if each in spenders), "")
    reason = lost and f"{_CONFLICT} {lost}. Cancel the transfer, or speed it up to select other coins."
    if reason != transfer.state_reason and (lost or transfer.state_reason.startswith(_CONFLICT)):
        lifecycle.change_transfer(transfer, reason=reason)


def _broadcast(
    lease: Lease[NetworkCursor], transfer: BitcoinTransfer, spenders: dict[str, MinedTransaction]
) -> None:
    """Send the newest signed transaction again and again, because a mempool may drop it at any time."""
    signed = [each for each in transfer.attempts.all() if each.signed and not each.withheld]
    usable = [
        each
        for each in signed
        if each.cancels == signed[-1].cancels and spenders.keys().isdisjoint(each.inputs)
    ]
    for attempt in reversed(usable):
        if attempt.send_at is None or attempt.send_at <= timezone.now():
            lease.renew()
            refusal = BitcoinProvider(transfer.account.network, BROADCASTS).broadcast(attempt.signed)
            _record_broadcast(transfer, attempt, refusal, is_newest=attempt is signed[-1])
        # If providers refuse a speed-up, the transaction before it must not be forgotten.
        if not attempt.refusal:
            return


def _record_broadcast(
    transfer: BitcoinTransfer, attempt: BitcoinAttempt, refusal: str, *, is_newest: bool
) -> None:
    now, is_news = timezone.now(), refusal != attempt.refusal or not (refusal or attempt.broadcast_at)
    attempt.send_at = now + _FIRST_RESEND * (1 << min(attempt.sends, _MAX_DOUBLINGS))
    attempt.sends, attempt.refusal = attempt.sends + 1, refusal
    attempt.broadcast_at = attempt.broadcast_at or (None if refusal else now)
    save = partial(attempt.save, update_fields=["send_at", "sends", "refusal", "broadcast_at"])
    if not is_news or (refusal and not is_newest):
        save()
    elif refusal:
        reason = (
            f"The RPC provider refuses the transaction ({refusal}). It may still be mined, and is sent again."
        )
        lifecycle.change_transfer(transfer, reason=reason + advise_fee(attempt), rows=save)
    elif attempt.cancels:
        lifecycle.change_transfer(
            transfer, reason="A cancellation is broadcast. The transfer may still be paid.", rows=save
        )
    else:
        to = TransferState.BROADCAST if transfer.state == TransferState.SIGNED else ""
        reason = "" if is_newest else transfer.state_reason
        lifecycle.change_transfer(
            transfer, to=to, reason=reason, transaction_hash=attempt.transaction_hash, rows=save
        )
