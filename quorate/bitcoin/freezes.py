"""Freezing a coin, so that neither a transfer nor an uploaded PSBT spends it.

Selection holds the account's lock too, so a coin is either reserved or frozen first. Each freeze is also
recorded outside the database, because a restore would otherwise make the coin spendable again.
"""

import re

from quorate.bitcoin import accounts, coins
from quorate.bitcoin.models import BitcoinAccount, FrozenCoin
from vaults.actors import Actor
from vaults.errors import invalid, not_found, wrong_state
from vaults.models import Vault
from vaults.revocations import changes, kinds
from vaults.text_validation import check_text

MAX_REASON, WITHDRAWAL = 200, "coin"
# No block has room for a million outputs.
_OUTPOINT = re.compile("[0-9a-fA-F]{64}:(0|[1-9][0-9]{0,5})")
_RESTORED_REASON = "It was frozen after the backup from which the database was restored."


def freeze_coin(
    actor: Actor, account: BitcoinAccount, outpoint: str, reason: str, *, may_be_unknown: bool = False
) -> FrozenCoin:
    """Freeze an unspent coin. A repetition keeps the first reason. Raises ServiceError 2006, 2028 or 2029."""
    outpoint, reason = _parse_outpoint(outpoint), check_text(reason, field="reason", max_length=MAX_REASON)
    with accounts.locked(account):
        if not may_be_unknown and not account.coins.filter(outpoint=outpoint, spent_by=None).exists():
            raise not_found("unspent coin")
        # A freeze could not keep its promise, because anybody may broadcast a signed transaction.
        if owner := coins.load_reservations(account).get(outpoint):
            raise wrong_state(
                f"The coin is reserved for {owner}. To freeze it, cancel that before it is signed."
            )
        _note(account.vault, outpoint, str(account.vault_id))
        return _store(actor, account.vault, outpoint, reason)[0]


def unfreeze_coin(actor: Actor, account: BitcoinAccount, outpoint: str) -> str:
    """Unfreeze a coin, even if its block is gone, and return its outpoint. Raises 2006 or 2028."""
    outpoint, vault = _parse_outpoint(outpoint), account.vault
    with accounts.locked(account):
        if FrozenCoin.objects.filter(vault=vault, outpoint=outpoint).delete()[0]:
            _note(vault, outpoint, kinds.GRANTED)
            detail = {"outpoint": outpoint}
            actor.record_change("vault.coin_unfrozen", vault, detail)
        elif not account.coins.filter(outpoint=outpoint).exists():
            raise not_found("coin")
    return outpoint


def freeze_again(subject: str, value: str) -> FrozenCoin | None:
    """Apply a freeze that a restore of the database has lost (`vaults.revocations`)."""
    vault = Vault.objects.filter(pk=value).first() if value != kinds.GRANTED else None
    outpoint = subject.partition("@")[0]
    if vault is None or not _OUTPOINT.fullmatch(outpoint):
        return None
    row, is_new = _store(Actor.system("restore"), vault, outpoint, _RESTORED_REASON)
    return row if is_new else None


def _note(vault: Vault, outpoint: str, value: str) -> None:
    # Two vaults may have the same key. The record has no room for a vault's whole id in the subject.
    changes.note(WITHDRAWAL, f"{outpoint}@{vault.pk.hex[:8]}", value)


def _store(actor: Actor, vault: Vault, outpoint: str, reason: str) -> tuple[FrozenCoin, bool]:
    row, is_new = FrozenCoin.objects.get_or_create({"reason": reason}, vault=vault, outpoint=outpoint)
    if is_new:
        detail = {"outpoint": outpoint, "reason": reason}
        actor.record_change("vault.coin_frozen", vault, detail)
    return row, is_new


def _parse_outpoint(text: str) -> str:
    if not _OUTPOINT.fullmatch(text):
        raise invalid("outpoint", "must be a transaction's id and the number of its output, as TXID:POSITION")
    return text.lower()
