"""The correction of the two stored balances between which a deposit is held as `balance_too_low`.

Each new reading is another chance for a wrong answer to confirm a false deposit. Both balances therefore come
from one URL, must match the records between them, and must not take money from the neighbouring intervals.

No booked adjustment may depend on the stored balances, and at least as many URLs must return the new balances
as the stored ones. The later balance rises only if no URL repeats it, or if a later final balance exists.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from copy import copy
from itertools import pairwise

from django.db.models import Q

from quorate.deposits.models import AddressBalance, Adjustment, BalanceReading, Deposit, HoldReason
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import differences
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.reading.balances import read_pinned_balance
from quorate.evm.scanning.selectors import IS_HELD
from quorate.payments.errors import ProviderUnavailable

# These are the readings before and after an interval. The first is unsaved if it precedes every block.
_Bounds = Sequence[BalanceReading]
# Tokens that count in shares pay a few base units less than they report. The judgement has the exact limit.
_TOKEN_ROUNDING = 3


def correct_balances(chain: LeasedChain, in_blocks: Q) -> None:
    """Read again the balances that hold the deposits of these final blocks. The caller then judges them."""
    held = Deposit.objects.filter(in_blocks, IS_HELD, hold_reason=HoldReason.BALANCE_TOO_LOW)
    places = {
        (Holding.of(each), each.block_number): each.address for each in held.prefetch_related("address")
    }
    for (holding, number), address in sorted(places.items()):
        later = BalanceReading.objects.filter(holding.select(), is_final=True, block_number__gte=number)
        if (closing := later.order_by("block_number").first()) is None:
            continue
        stored = differences.find_opening(closing), closing
        answers = list(_read_from_each_url(chain, address.address, stored))
        for fresh in answers:
            with chain.writing():
                if not _is_correction(holding, stored, fresh):
                    continue
                # The next reading shows whether the address has kept the money.
                AddressBalance.objects.filter(holding.select()).update(is_due=True)
                if _outweighs(stored, fresh, answers, has_later=later.exclude(pk=closing.pk).exists()):
                    BalanceReading.objects.bulk_update([each for each in fresh if each.pk], ["balance"])
                    differences.update_differences(holding, fresh[0].block_number, fresh[1].block_number)
                    break


def _read_from_each_url(chain: LeasedChain, address: str, stored: _Bounds) -> Iterator[_Bounds]:
    def read(asked: tuple[RpcProvider, BalanceReading]) -> BalanceReading:
        provider, row = asked
        if row.pk:
            row.balance = read_pinned_balance(provider, address, row.token, row.block_hash)
        return row

    for provider in chain.provider.split():
        with suppress(ProviderUnavailable):
            fresh = list(chain.map(read, [(provider, copy(each)) for each in stored]))
            if all(each.balance is not None for each in fresh):
                yield fresh


def _outweighs(stored: _Bounds, fresh: _Bounds, answers: Sequence[_Bounds], *, has_later: bool) -> bool:
    """Return whether an answer counts although other URLs may repeat the stored balances."""
    old, new, *pairs = ([each.balance for each in bounds] for bounds in (stored, fresh, *answers))
    # Without a later final reading, nothing else would contradict a URL that invents a deposit and its money.
    is_disputed = new[1] > old[1] and not has_later and any(closing == old[1] for _, closing in pairs)
    return pairs.count(new) >= pairs.count(old) and not is_disputed


def _is_correction(holding: Holding, stored: _Bounds, fresh: _Bounds) -> bool:
    opening, closing = stored
    rounding = _TOKEN_ROUNDING if holding.token else 0
    if abs(_find_surplus(*fresh)) > rounding:
        return False
    before = [differences.find_opening(opening)] if opening.pk else []
    later = BalanceReading.objects.filter(holding.select(), block_number__gt=closing.block_number)
    after = list(later.order_by("block_number")[:1])
    old, new = [*before, *stored, *after], [*before, *fresh, *after]
    # An adjustment may have booked the very money that a wrong balance showed too early or too late.
    if Adjustment.objects.filter(holding.select(), block_number__gt=old[0].block_number).exists():
        return False
    return all(
        _find_surplus(*corrected) >= min(-rounding, _find_surplus(*previous))
        for previous, corrected in zip(pairwise(old), pairwise(new), strict=True)
    )


def _find_surplus(opening: BalanceReading, closing: BalanceReading) -> int:
    return int(closing.balance - opening.balance) - differences.sum_by_block(opening, closing).total()
