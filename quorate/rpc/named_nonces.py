"""Checks of a new eth_sendTransaction whose nonce the client chose without knowing the coordinator's queue.

cast and forge take their nonce from the latest block, which shows no transfer that awaits approval.
"""

from django.db.models import Q
from django.utils import timezone

from quorate.evm import accounts
from quorate.evm.transfers import queue
from quorate.evm.transfers.preparation import ChainView, TransferOrder
from quorate.evm.transfers.services import MAX_NONCE_GAP
from quorate.payments.models import Account, Transfer, TransferState
from quorate.rpc.errors import FORBIDDEN, DeferredError, RpcError


def check_named_nonce(account: Account, chain: ChainView, order: TransferOrder) -> None:
    """Raise `RpcError` if the order would do what its client cannot mean. The account must be locked."""
    if order.nonce is None:
        return
    _check_replacement(account, chain, order.nonce)
    first_unused = queue.first_unused_nonce(account, chain.mined_count)
    for nonce in range(max(first_unused, order.nonce - MAX_NONCE_GAP), order.nonce):
        contract = accounts.contract_address(account.address, nonce)
        if contract == order.call.to or contract in order.call.data:
            _check_deployment(account, chain, nonce)


def _check_replacement(account: Account, chain: ChainView, nonce: int) -> None:
    """Refuse to replace a transfer that no client can have seen, even if fees have risen in the meantime."""
    unseen = queue.live_attempts(account, nonce).filter(
        transfer__nonce=nonce,
        transfer__fills_gap=False,
        transfer__state__in=(TransferState.AWAITING_APPROVAL, TransferState.SIGNED),
        transfer__rpc_request__hash_returned_at=None,
    )
    if rival := unseen.first():
        free = queue.next_free_nonce(account, chain.pending_count)
        raise RpcError(
            FORBIDDEN,
            f"Transfer {rival.transfer_id} already has nonce {nonce}, and is not broadcast yet. Use nonce"
            f" {free} (cast send --nonce {free}), or wait until that transfer is mined or cancelled.",
        )


def _check_deployment(account: Account, chain: ChainView, nonce: int) -> None:
    """Defer a call that uses the contract of `nonce` until a running client has submitted that deployment.

    forge submits a script's transactions in any order. When it is run again, its nonces have moved on, and
    its calls would reach no contract, or another contract of the earlier run.
    """
    live = queue.live_attempts(account, nonce).filter(transfer__nonce=nonce)
    if nonce < chain.pending_count and not live.exists():
        return  # The client has broadcast the deployment itself.
    has_client = Q(rpc_request__waiting_until__gt=timezone.now()) | Q(
        rpc_request__hash_returned_at__isnull=False
    )
    if not Transfer.objects.filter(has_client, attempts__in=live, to="").exists():
        raise DeferredError(
            FORBIDDEN,
            f"The transaction uses the contract that nonce {nonce} would deploy, but no such deployment was"
            " submitted with it. Send both together, or wait until the deployment is mined.",
        )
