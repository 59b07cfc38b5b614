"""Automatic gap fillers, which use up a nonce whose transfer will never be signed."""

from quorate.evm.transfers import queue, replacement
from quorate.evm.transfers.tracking.broadcast import Blockage
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import Account, RestoreFinding, Transfer
from tss.models import State
from vaults.errors import ServiceError

# Fillers can expire, or be voided by policy changes. After this many, people must act.
MAX_FILLERS = 3
_MANUAL = "The next new transfer takes it, or you can fill the gap in the web console."


def fill_gap(account: Account, gap: Blockage) -> str:
    """Request a filler for a gap with signed transfers behind it, and return what the queue waits for."""
    if not queue.live_attempts(account, gap.nonce).exclude(signed="").exists():
        # Nothing is held up yet, and a new transfer may still take the nonce without an extra fee.
        return f"{gap.reason} The next new transfer takes it."
    if problem := _request_filler(account, gap.nonce):
        return f"{gap.reason} {problem}"
    return f"A gap filler for nonce {gap.nonce} is not approved and signed yet."


def close_failed_transfer(account: Account, first_unused: int) -> None:
    """Request a filler for the next nonce if its transfer failed during signing and cannot become final."""
    failed = queue.unmined_transfers(account).filter(nonce=first_unused, attempts__withheld=False)
    if failed.exists() and not queue.live_attempts(account, first_unused).exists():
        _request_filler(account, first_unused)


def _request_filler(account: Account, nonce: int) -> str:
    """Request a filler, or return why none was requested. Raises `ProviderUnavailable`."""
    earlier = list(queue.with_attempts(account.transfers.filter(nonce=nonce).order_by("created_at")))
    # A caller that names nonces may still send the missing one, or have calls behind it that depend on it.
    if not (earlier[-1].nonce_allocated if earlier else _was_lost(account, nonce)):
        return _MANUAL
    if (
        any(map(_was_declined, earlier[-1:]))
        or sum(transfer.fills_gap for transfer in earlier) >= MAX_FILLERS
    ):
        return f"Its gap filler was not approved. {_MANUAL}"
    try:
        replacement.fill_gap(replacement.prepare_gap_filler(account, nonce))
    except ProviderUnavailable:
        raise
    except ServiceError as error:
        return f"A gap filler cannot be requested: {error.message}"
    return ""


def _was_lost(account: Account, nonce: int) -> bool:
    """Return whether the coordinator allocated this nonce to a transfer that a restore has lost."""
    later = account.transfers.filter(nonce__gt=nonce, nonce_allocated=True)
    return later.filter(attempts__finding=RestoreFinding.SIGNED).exists()


def _was_declined(transfer: Transfer) -> bool:
    declined = (State.REJECTED, State.CANCELLED)
    return transfer.fills_gap and any(
        attempt.request.state in declined and not attempt.finding for attempt in transfer.attempts.all()
    )
