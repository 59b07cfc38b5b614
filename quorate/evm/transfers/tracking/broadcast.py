"""Broadcasting of signed transactions, in the order of their nonces.

A transaction is sent again, with backoff, until a block has used its nonce. That covers time-outs, dropped
transactions and reorgs alike, and does not depend on what a provider reveals about its mempool.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from django.utils import timezone

from foundation.runtime import db_clock
from quorate.evm import accounts
from quorate.evm.provider import RpcProvider, parse_hash
from quorate.evm.transfers import queue
from quorate.evm.transfers.tracking.payment_events import record_payment_event
from quorate.networks.providers.failover import BROADCASTS
from quorate.payments import lifecycle
from quorate.payments.errors import ProviderRefusal
from quorate.payments.models import Account, Attempt, AttemptState, Transfer, TransferState

_FIRST_PAUSE, _MAX_PAUSE = timedelta(seconds=4), timedelta(minutes=1)
# These are the words of geth, Erigon, Nethermind, Besu, anvil and Hardhat for a transaction that they have.
_ALREADY_KNOWN = re.compile(r"already ?(known|imported|exists|in)|\bknown transaction", re.IGNORECASE)
# The nonce is in a block that this pass has not seen yet. The next pass finds out with which transaction.
_NONCE_USED = re.compile(r"nonce.{0,8}too low|old ?nonce|nonce has already been used", re.IGNORECASE)
# A contract's address is looked for among the addresses that this many earlier nonces would create.
_CREATION_LOOKBACK = 64


@dataclass(frozen=True)
class Blockage:
    """The lowest nonce that cannot be broadcast, and why. `is_gap` means that no transfer holds it."""

    nonce: int
    reason: str
    is_gap: bool = False


def send_due(account: Account, provider: RpcProvider, first_unused: int) -> Blockage | None:
    """Send the account's due transactions from the nonce `first_unused` on, and return what stops the queue.

    Nothing is sent behind a gap, because providers refuse or silently drop such transactions. Raises
    `ProviderUnavailable`.
    """
    live: dict[int, list[Attempt]] = {}
    for attempt in queue.live_attempts(account, first_unused).select_related("transfer__account"):
        live.setdefault(attempt.transfer.nonce, []).append(attempt)
    now, pending_count, follows_dropped = db_clock.now(), None, False
    for nonce in range(first_unused, max(live, default=-1) + 1):
        signed = [attempt for attempt in live.get(nonce, ()) if attempt.signed]
        if not signed:
            if pending_count is None:
                pending_count = provider.transaction_count(account.address, "pending")
            if nonce < pending_count:
                continue  # A transaction from elsewhere has this nonce, and waits in the mempool.
            if nonce in live:
                waiting = live[nonce][-1].transfer
                status = "is held after a restore" if waiting.held else "is not approved and signed yet"
                return Blockage(nonce, f"Transfer {waiting.pk} {status}.")
            return Blockage(nonce, f"No transfer has nonce {nonce}.", is_gap=True)
        # Every later attempt has outbid the earlier ones. If a speed-up is refused, the original is sent.
        newest = signed[-1]
        for attempt in reversed(signed):
            if attempt.transfer_id != newest.transfer_id:
                break
            attempt.transfer = newest.transfer
            # A provider that has dropped a transaction has usually dropped those behind it too.
            if follows_dropped or attempt.send_at is None or attempt.send_at <= now:
                follows_dropped |= _send(attempt, provider)
            if attempt.cancels or not attempt.refusal:
                break
        if not any(attempt.broadcast_at for attempt in signed):
            return Blockage(nonce, f"Transfer {newest.transfer_id} is signed, but not broadcast yet.")
    return None


def send_again_soon(transfer: Transfer) -> None:
    """Reset the backoff of a transfer's transactions."""
    Attempt.objects.filter(transfer=transfer, state=AttemptState.SIGNED).update(sends=0, send_at=None)


def record_accepted(attempt: Attempt) -> None:
    """Record, at most once, that a provider has the attempt's transaction. Call this in a transaction."""
    if attempt.broadcast_at:
        return
    attempt.broadcast_at = timezone.now()
    if Attempt.objects.filter(pk=attempt.pk, broadcast_at=None).update(
        broadcast_at=attempt.broadcast_at, refusal=""
    ):
        record_payment_event(attempt, "sent", attempt.transaction_hash)


def _send(attempt: Attempt, provider: RpcProvider) -> bool:
    """Send a transaction once, and schedule the next time. If the outcome is unknown, it stays due.

    Return whether the provider took it for a new transaction, although it was broadcast before.
    """
    was_dropped = attempt.broadcast_at is not None
    refusal = "" if attempt.broadcast_at else _explain_missing_contract(attempt, provider)
    try:
        if not refusal:
            check, parameters = partial(_check_hash, attempt), [f"0x{attempt.signed}"]
            # Failed reads must not move the first URL back, because it may be a private relay.
            sender = RpcProvider(provider.chain_id, BROADCASTS)
            sender.forward(check, "eth_sendRawTransaction", parameters, _needs_no_broadcast)
    except ProviderRefusal as error:
        if _NONCE_USED.search(error.message):
            return False
        was_dropped = False
        if not _ALREADY_KNOWN.search(error.message):
            refusal = f"The RPC provider refuses the transaction: {error.message}"
    pause = min(_FIRST_PAUSE * 2 ** min(attempt.sends, 8), _MAX_PAUSE)
    Attempt.objects.filter(pk=attempt.pk).update(
        sends=attempt.sends + 1, send_at=db_clock.now_for_write() + pause
    )
    transfer = attempt.transfer
    if refusal:
        # Only the first refusal is reported, because its text may contain numbers that change every time.
        if not attempt.refusal:
            lifecycle.change_transfer(
                transfer, reason=refusal, rows=partial(_record_refusal, attempt, refusal)
            )
    elif not attempt.broadcast_at or attempt.refusal:
        is_first = transfer.state == TransferState.SIGNED and not attempt.cancels
        lifecycle.change_transfer(
            transfer,
            to=TransferState.BROADCAST if is_first else "",
            reason="A cancellation is broadcast, and competes for the nonce." if attempt.cancels else "",
            rows=partial(_record_success, attempt),
            transaction_hash=transfer.transaction_hash if attempt.cancels else attempt.transaction_hash,
        )
    return was_dropped


def _needs_no_broadcast(error: ProviderRefusal) -> bool:
    return bool(_NONCE_USED.search(error.message) or _ALREADY_KNOWN.search(error.message))


def _check_hash(attempt: Attempt, result: object) -> None:
    if parse_hash(result) != attempt.transaction_hash:
        raise ValueError


def _record_success(attempt: Attempt) -> None:
    if attempt.refusal:
        _record_refusal(attempt, "")
    record_accepted(attempt)


def _record_refusal(attempt: Attempt, refusal: str) -> None:
    attempt.refusal = refusal
    attempt.save(update_fields=["refusal"])


def _explain_missing_contract(attempt: Attempt, provider: RpcProvider) -> str:
    """Return why the transaction must not be sent to a contract that was never deployed, or "".

    A script deploys a contract and calls it with the next nonce. If the deployment is rejected and another
    transfer takes its nonce, the call would send funds to an address that nobody can ever control.
    """
    transfer = attempt.transfer
    for nonce in range(max(0, transfer.nonce - _CREATION_LOOKBACK), transfer.nonce + 1):
        if accounts.contract_address(transfer.account.address, nonce) != attempt.transaction.to:
            continue
        deployments = queue.open_transfers(transfer.account).filter(nonce=nonce, to="", outcome="")
        if deployments.filter(state=TransferState.BROADCAST).exists():
            return ""
        if provider.call("eth_getCode", [transfer.to, "latest"]) in (None, "0x"):
            return (
                f"The transaction is held back: it calls the contract that nonce {nonce} was to deploy, but"
                " that contract does not exist. Cancel this transfer."
            )
    return ""
