"""The transfer that a transaction has executed if the coordinator does not have its signature."""

from contextlib import suppress
from typing import Any

from django.db.models import Q

from mpc.message_hash import hash_message
from mpc.signing import Signature
from quorate.payments.errors import VaultRestored
from quorate.payments.models import OPEN_STATES, Account, Attempt, AttemptState, RestoreCause, RestoreFinding
from quorate.restore import state
from vaults.models import Vault
from wire.signing.transfer_request import EvmCall


def recover_attempt(account: Account, nonce: int, fields: Any) -> Attempt | None:
    """Return the reported attempt that a provider's transaction has signed, and store that signature."""
    lost = Attempt.objects.filter(
        transfer__account=account, transfer__nonce=nonce, signed="", finding=RestoreFinding.SIGNED
    )
    # Of two equal transactions, the earlier one was given up before the later one was requested.
    for attempt in lost.order_by("-created_at"):
        if signed := _apply_signature(attempt, fields):
            attempt.state, attempt.signed, attempt.signed_at = AttemptState.SIGNED, signed, attempt.created_at
            attempt.transaction_hash = fields["hash"].lower()
            attempt.save(update_fields=["state", "signed", "signed_at", "transaction_hash"])
            return attempt
    return None


def find_owner(account: Account, nonce: int, call: EvmCall, fields: Any) -> Any:
    """Return the id of the transfer that may have been signed with this call, or None.

    Raises `VaultRestored` if the transaction shows that the database has lost the signing of a transfer.
    """
    rows = account.transfers.filter(nonce=nonce).order_by("created_at")
    for condition in (
        Q(attempts__finding=RestoreFinding.SIGNED),
        Q(attempts__request__ceremonies__isnull=False),
        Q(attempts__finding__in=RestoreFinding.values, state__in=OPEN_STATES),
    ):
        if owner := next((each for each in rows.filter(condition) if each.call == call), None):
            return owner.pk
    waiting = Attempt.objects.filter(transfer__in=rows.filter(state__in=OPEN_STATES), cancels=False)
    if attempt := next((each for each in waiting if _apply_signature(each, fields)), None):
        # Whoever has the key can cause this, so it must not stop other vaults.
        vaults = Vault.objects.filter(pk=account.vault_id)
        state.enter(state.ACTOR, RestoreCause.LOST_COMMITS, vaults, attempt.created_at)
        raise VaultRestored
    return None


def _apply_signature(attempt: Attempt, fields: Any) -> str:
    """Return the attempt's transaction with the signature in `fields` if that gives their hash, or ""."""
    with suppress(ArithmeticError, LookupError, TypeError, ValueError):
        signature = int(fields["r"], 16).to_bytes(32) + int(fields["s"], 16).to_bytes(32)
        for recovery_id in (0, 1):
            signed = attempt.transaction.signed(Signature(signature, b"", recovery_id))
            if f"0x{hash_message('keccak256', signed).hex()}" == fields["hash"].lower():
                return signed.hex()
    return ""
