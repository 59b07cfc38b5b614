"""The evidence of whether a transfer's own transaction has paid.

A token may refuse a payment by returning false, and its transaction then succeeds (ERC-20). A missing event
does not prove that, because a provider may lack the logs. Nor does a balance, which others can change.
"""

from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Any

from django.db.models import Q

from quorate.evm.provider import RpcProvider
from quorate.evm.transfers.receipts import Receipt, read_receipts
from quorate.payments.models import Attempt, RestoreFinding, Transfer, TransferState

_FALSE = f"0x{0:064x}"
_TRACER = {"tracer": "callTracer", "tracerConfig": {"onlyTopCall": True}}


@dataclass(frozen=True)
class Verdict:
    """The values for a transfer's columns of the same names. The flags say why an outcome is unknown."""

    outcome: str
    amount_received: int | None = None
    is_disputed: bool = False
    may_be_other: bool = False


def judge(provider: RpcProvider, transfer: Transfer, receipt: Receipt) -> Verdict:
    """Return what the transaction of this receipt, which makes the transfer's call, has done."""
    # Earlier evidence about the same block still holds. Providers soon prune the state that a trace needs.
    earlier = transfer.amount_received if transfer.block_hash == receipt.block_hash else None
    others = read_receipts(provider, receipt.transaction_hash, receipt.block_hash)
    if not receipt.succeeded:
        # A wrong failure invites a second payment, so it counts only if nothing contradicts it.
        if earlier or any(each.succeeded for each in others):
            return Verdict(TransferState.MINED, earlier, is_disputed=True)
        return Verdict(TransferState.REVERTED)
    if _may_be_other(transfer, receipt):
        return Verdict(TransferState.MINED, may_be_other=True)
    if not (transfer.token and transfer.amount):
        return Verdict(TransferState.CONFIRMED)
    for each in chain([receipt], others):
        if received := _sum_received(transfer, each):
            return Verdict(TransferState.CONFIRMED, received)
    if earlier:
        return Verdict(TransferState.CONFIRMED, earlier)
    if earlier == 0 or _returned_false(provider, transfer, receipt.transaction_hash):
        return Verdict(TransferState.REVERTED, 0)
    return Verdict(TransferState.MINED)


def judge_again(provider: RpcProvider, transfer: Transfer) -> Verdict | None:
    """Read the receipt for an included transfer again. Return None if no URL has it in the same block."""
    receipt = next(read_receipts(provider, transfer.included_hash, transfer.block_hash), None)
    if receipt is None:
        return None
    if transfer.state != TransferState.MINED:
        # Another transaction has used the nonce, and it does not matter what that one did.
        return Verdict(transfer.outcome)
    return judge(provider, transfer, receipt)


def _may_be_other(transfer: Transfer, receipt: Receipt) -> bool:
    """Return whether the transaction may belong to an equal transfer that a restore has lost."""
    attempts = Attempt.objects.filter(transfer=transfer, cancels=False)
    is_own = Q(finding=RestoreFinding.SIGNED) | Q(transaction_hash=receipt.transaction_hash)
    return attempts.filter(finding=RestoreFinding.UNKNOWN).exists() and not attempts.filter(is_own).exists()


def _sum_received(transfer: Transfer, receipt: Receipt) -> int:
    parties = transfer.token.lower(), transfer.account.address.lower(), transfer.recipient.lower()
    return sum(each.amount for each in receipt.events if (each.token, each.sender, each.recipient) == parties)


def _returned_false(provider: RpcProvider, transfer: Transfer, transaction_hash: str) -> bool:
    """Return whether the providers that can trace the transaction agree that the token returned false."""
    outputs = {
        *provider.read_each(
            partial(_parse_call_frame, transfer), "debug_traceTransaction", transaction_hash, _TRACER
        ),
        *provider.read_each(
            partial(_parse_replay, transfer), "trace_replayTransaction", transaction_hash, ["trace"]
        ),
    }
    return outputs == {_FALSE}


def _parse_call_frame(transfer: Transfer, frame: Any) -> str:
    """Return the output of the transfer's call. Some chains put a system call at the top of a trace."""
    if frame.get("error") or (frame["to"].lower(), frame["input"].lower()) != (
        transfer.token.lower(),
        f"0x{transfer.data}",
    ):
        raise ValueError
    return str(frame.get("output") or "0x")


def _parse_replay(transfer: Transfer, replay: Any) -> str:
    top = replay["trace"][0]
    return _parse_call_frame(transfer, {**top["action"], **top["result"], "error": top.get("error")})
