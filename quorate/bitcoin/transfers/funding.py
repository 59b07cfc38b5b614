"""Coin selection: the inputs, the change and the fee of one transaction. Nothing here writes.

Each open transfer needs its own coin, so coins are chosen by value, which lets transfers overlap:

* A transfer takes the smallest available coin that suffices, or else the largest ones.
* It leaves a coin free that has over a twentieth of the balance and over three times what is needed. For that
  it spends up to three more coins, or up to 32 coins if the further ones cost at most 0.1% of the amount.
* On the same terms, it prefers coins whose change can pay for a speed-up to five times the fee.
* Change is split into up to four coins, each with at least a twentieth of the balance and 0.01 BTC.

These preferences never raise the fee above `max_fee` or the nodes' default limit, and never cause a refusal.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import islice
from statistics import median_high

from django.db.models import Count, Max, Q, QuerySet, Sum

from chains.amounts import MAX_DECIMALS
from chains.bitcoin.key_finder import P2WPKH
from chains.bitcoin.psbt_updater import build_psbt
from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import (
    CHANGE,
    DECIMALS,
    DUST,
    MAX_CHANGE_OUTPUTS,
    RECEIVING,
    fee_at,
    virtual_size,
)
from mpc.signing import MAX_ITEMS
from quorate.bitcoin import accounts, coins
from quorate.bitcoin.coins import add_up
from quorate.bitcoin.models import BitcoinTransfer, Coin
from quorate.bitcoin.naming import get_coin
from quorate.bitcoin.provider import MIN_RATE
from quorate.bitcoin.representation import format_btc
from quorate.payments.models import OPEN_STATES
from vaults.errors import ErrorCode, ServiceError, invalid
from wire.intents.sign_batch import MAX_PSBT_BYTES
from wire.policy.fee_limits import DEFAULT_FEES
from wire.signing.bitcoin_request import SEND_ALL

# Each open transfer needs its own coin. So change is split into parts that have at least this share of the
# balance, and this many satoshis.
_SHARES, _MIN_PART = 20, 1_000_000
# A coin that has such a share is left free if it is more than this multiple of what a payment needs.
_OVERSIZED = 3
# A better selection may have this many more inputs, or any that cost at most this share of the amount.
_SPARE_INPUTS, _SPARE_FEE_DIVISOR = 3, 1000
# Change leaves room for a speed-up if it can pay this multiple of the fee.
_SPEED_UP_FACTOR = 5
# A consolidation leaves out the coins that are worth more than this multiple of its median coin.
_SMALL_FACTOR = 10


class InsufficientCoins(ServiceError):
    """The coins that a transaction may spend do not cover its payments and its fee."""

    def __init__(self, message: str) -> None:
        super().__init__(ErrorCode.WRONG_STATE, f"insufficient funds: {message}", "amount")


@dataclass(frozen=True)
class Funding:
    """A funded transaction. The first coin is the anchor, and `change` has the amounts of the change.

    `coins_left` counts the spendable coins that did not fit into a transfer of everything, unless they are
    not worth another transfer.
    """

    coins: Sequence[Coin]
    payments: Sequence[TxOutput]
    change: Sequence[int]
    coins_left: int = 0

    @property
    def fee(self) -> int:
        return add_up(self.coins) - add_up(self.payments) - sum(self.change)

    @property
    def virtual_size(self) -> int:
        return virtual_size(len(self.coins), self.payments, len(self.change))


@dataclass(frozen=True)
class CoinSelector:
    """The terms of a transaction for a transfer, which need not be stored. A cancellation has no payments.

    `rate` is in satoshis per 1000 virtual bytes. The fee also outbids `replaced_fee`, as BIP 125 requires.
    The public methods raise ServiceError, or `ProviderUnavailable`.
    """

    transfer: BitcoinTransfer
    payments: Sequence[TxOutput]
    rate: int
    max_fee: int | None
    replaced_fee: int = 0

    def fund(self, kept: Sequence[Coin] = ()) -> Funding:
        """Add final coins to `kept` until they suffice. If none fit, keep only the first, and choose anew."""
        starts = [kept, kept[:1]] if len(kept) > 1 else [kept]
        failed = []
        for pool in islice(self._list_pools(kept), 2):
            for start in starts:
                chosen = self._complete(start, self._usable.filter(pool=pool))
                if self._lacking(chosen) <= 0:
                    better = chosen if len(chosen) == len(start) else self._improve(chosen, pool)
                    return self._check_fee(self._add_change(better))
                failed.append(chosen)
        raise self._explain_shortage(min(failed, key=self._lacking))

    def send_all(self) -> Funding:
        """Pay the one recipient as many of the largest coins as fit."""
        # Equal transfers of equal coins would look like a double payment to the holders.
        others = self.transfer.account.transfers.filter(kind=SEND_ALL, state__in=OPEN_STATES)
        count = MAX_ITEMS - others[: MAX_ITEMS // 2].count()
        chosen = self._choose_largest(self._usable, count)
        # A client goes on while coins are left. If those can pay nothing, it would take later deposits.
        rest = self._usable.exclude(pk__in=[each.pk for each in chosen])
        is_worthless = self._lacking(self._choose_largest(rest, count)) + DUST > 0
        return self.spend_whole(chosen, 0 if is_worthless else rest.count())

    def _choose_largest(self, rows: QuerySet[Coin], count: int) -> list[Coin]:
        """Return the largest coins of the first pool that can pay a transfer, or else of the last pool."""
        for pool in self._list_pools(()):
            chosen = coins.list_fitting(rows.filter(pool=pool).order_by("-amount"), 1, count=count)
            if self._lacking(chosen) + DUST <= 0:
                break
        return chosen

    def consolidate(self, max_coins: int) -> Funding:
        """Merge the smallest coins of the pool that has the most coins."""
        pools = self._usable.values("pool").annotate(count=Count("pk")).order_by("-count", "pool")
        rows = self._usable.filter(pool=pools.values_list("pool", flat=True).first() or "")
        if len(smallest := coins.list_fitting(rows.order_by("amount"), 0, count=max_coins)) < 2:
            raise InsufficientCoins(" ".join(("a consolidation needs two coins.", *self._explain_unusable())))
        most = _SMALL_FACTOR * median_high(each.amount for each in smallest)
        return self.spend_whole([each for each in reversed(smallest) if each.amount <= most])

    def spend_whole(self, chosen: Sequence[Coin], coins_left: int = 0) -> Funding:
        """Pay these coins less the fee to the one recipient, or without one to a change address."""
        rest = add_up(chosen) - self._fee(len(chosen), 0 if self.payments else 1)
        if rest < DUST:
            problem = f"the coins that can be selected lack {format_btc(DUST - rest)} BTC, including the fee."
            raise InsufficientCoins(" ".join((problem, *self._explain_unusable())))
        payments = [TxOutput(rest, each.script) for each in self.payments]
        return self._check_fee(Funding(chosen, payments, [] if payments else [rest], coins_left))

    def _check_fee(self, funding: Funding) -> Funding:
        if self.max_fee is not None and funding.fee > self.max_fee:
            raise invalid("max_fee", f"must be at least {format_btc(funding.fee)} for this transaction")
        return funding

    def _list_pools(self, kept: Sequence[Coin]) -> Iterable[str]:
        """Return the pools to try. If two were mixed, the change would belong to neither."""
        if self.transfer.pool or kept:
            return [self.transfer.pool or kept[0].pool]
        return coins.list_pools(self._usable)

    def _complete(self, start: Sequence[Coin], rows: QuerySet[Coin], factor: int = 1) -> list[Coin]:
        """Add the smallest coin that suffices, or else the largest ones until they suffice or none fits."""
        chosen, count = list(start), len(self.payments)
        if self._lacking(chosen, factor=factor) <= 0:
            return chosen
        sufficient = rows.filter(amount__gte=self._lacking(chosen, 1, factor)).order_by("amount")
        single = coins.list_fitting(sufficient, count, chosen, 1)
        for coin in single or coins.list_fitting(rows.order_by("-amount"), count, chosen):
            chosen.append(coin)
            if self._lacking(chosen, factor=factor) <= 0:
                break
        return chosen

    def _improve(self, cheapest: list[Coin], pool: str) -> list[Coin]:
        """Choose the last coin again, so as to leave large coins free, and then room for a speed-up."""
        start, rows = cheapest[:-1], self._usable.filter(pool=pool)
        small = rows.filter(amount__lte=max(_OVERSIZED * self._lacking(start, 1), self._shares[pool]))
        most_fee = max(self._optional_fee_limit, self._fee(len(cheapest), 0))
        for candidates, factor in ((small, _SPEED_UP_FACTOR), (small, 1), (rows, _SPEED_UP_FACTOR)):
            option = self._complete(start, candidates, factor)
            extra_fee = self._fee(len(option), 0) - self._fee(len(cheapest), 0)
            is_cheap = (
                extra_fee * _SPARE_FEE_DIVISOR <= add_up(self.payments) and len(option) <= MAX_ITEMS // 2
            )
            if (
                self._lacking(option, factor=factor) <= 0
                and (is_cheap or len(option) <= len(cheapest) + _SPARE_INPUTS)
                and self._add_change(option).fee <= most_fee
            ):
                return option
        return cheapest

    def _add_change(self, chosen: Sequence[Coin]) -> Funding:
        least_part = max(_MIN_PART, self._shares[chosen[0].pool])
        for parts in range(MAX_CHANGE_OUTPUTS, 0, -1):
            fee = self._fee(len(chosen), parts)
            part, rest = divmod(add_up(chosen) - add_up(self.payments) - fee, parts)
            if part >= DUST if parts == 1 else part >= least_part and fee <= self._optional_fee_limit:
                return Funding(chosen, self.payments, [part + rest, *[part] * (parts - 1)])
        return Funding(chosen, self.payments, [])

    def _fee(self, inputs: int, change: int) -> int:
        relay_fee = fee_at(MIN_RATE, inputs, self.payments, change) if self.replaced_fee else 0
        return max(fee_at(self.rate, inputs, self.payments, change), self.replaced_fee + relay_fee)

    def _lacking(self, chosen: Sequence[Coin], more_inputs: int = 0, factor: int = 1) -> int:
        """Return how much the coins lack. With a `factor`, they must pay that multiple of the fee."""
        change = int(factor > 1 or not self.payments)
        needed = factor * self._fee(len(chosen) + more_inputs, change) + change * DUST
        return add_up(self.payments) + needed - add_up(chosen)

    @cached_property
    def _optional_fee_limit(self) -> int:
        """Return the fee up to which inputs and change may be added. Above it, default rules do not sign."""
        symbol = get_coin(self.transfer.account.network).symbol
        default: int = DEFAULT_FEES[symbol] // 10 ** (MAX_DECIMALS - DECIMALS)
        return min(default, self.max_fee or default)

    @cached_property
    def _shares(self) -> Counter[str]:
        """Return one of `_SHARES` equal shares of each pool's coins, whether or not they are free now."""
        rows = coins.select_described(self.transfer.account, ()).exclude(state__in=("frozen", "other_types"))
        totals = rows.prefetch_related(None).values_list("pool").annotate(Sum("amount"))
        return Counter({pool: total // _SHARES for pool, total in totals})

    @cached_property
    def _reserved(self) -> dict[str, str]:
        return coins.load_reservations(self.transfer.account, without=self.transfer)

    def _select_spendable(self, rate: int) -> QuerySet[Coin]:
        transfer = self.transfer
        return coins.select_spendable(transfer.account, rate, self._reserved, transfer.pool, transfer.source)

    @cached_property
    def _usable(self) -> QuerySet[Coin]:
        # A payment to an address from its own coin would be change, and no deposit.
        scripts = [script for script, _ in self.transfer.outputs]
        rows = self._select_spendable(self.rate).select_related("address__account")
        return rows.exclude(address__branch=RECEIVING, address__script__in=scripts)

    def _explain_shortage(self, best: Sequence[Coin]) -> InsufficientCoins:
        lacking = self._lacking(best)
        sentences = [f"the coins that can be selected lack {format_btc(lacking)} BTC, including the fee."]
        if not self.replaced_fee and (most := add_up(self.payments) - lacking) >= DUST:
            sentences.append(f"At most {format_btc(most)} BTC can be paid now.")
        others = self._usable.exclude(pk__in=[each.pk for each in best])
        if others.filter(Q(pool=best[0].pool) if best else Q(pool=self.transfer.pool)).exists():
            sentences.append(
                f"A transfer spends at most {MAX_ITEMS} coins."
                if len(best) == MAX_ITEMS
                else f"The PSBT is full at {MAX_PSBT_BYTES >> 10} KiB. It holds up to {MAX_ITEMS} coins, but"
                " fewer if large transactions paid them."
            )
            sentences.append(
                "Cancel the transfer, and pay less."
                if self.replaced_fee
                else "Consolidate small coins first."
            )
        return InsufficientCoins(" ".join((*sentences, *self._explain_unusable())))

    def _explain_unusable(self) -> Iterator[str]:
        """Yield a sentence for each part of the balance that cannot be selected."""
        scope = self.transfer.account, self.transfer.pool, self.transfer.source
        balance, unspent = coins.load_balance(*scope), coins.select_unspent(*scope)
        cursor = accounts.get_cursor(self.transfer.account.network)
        if largest := unspent.filter(outpoint__in=self._reserved).order_by("amount").last():
            yield (
                f"{format_btc(balance.reserved - balance.frozen)} BTC is reserved, the largest coin for"
                f" {self._reserved[largest.outpoint]}. Its change is free after"
                f" {cursor.tip_number - cursor.final_number + 1} confirmations."
            )
        if balance.pending:
            pending = coins.select_described(scope[0], self._reserved).filter(pk__in=unspent, state="pending")
            mined, mature = pending.aggregate(Max("block_number"), Max("matures_in_block")).values()
            blocks = max((mined or 0) - cursor.final_number, (mature or 0) - cursor.tip_number)
            yield (
                f"{format_btc(balance.pending)} BTC is not final yet, and all of it is free in {blocks}"
                f" block{'s' * (blocks != 1)}."
            )
        if balance.frozen:
            yield f"{format_btc(balance.frozen)} BTC is frozen."
        if balance.other_types:
            yield f"{format_btc(balance.other_types)} BTC is on address types that need a PSBT."
        if unspent.values("pool").distinct()[1:].exists():
            yield "The coins of a wallet of Cobo's API are never spent together with others."
        skipped = self._select_spendable(0).exclude(pk__in=self._usable)
        if total := skipped.aggregate(total=Sum("amount"))["total"]:
            yield f"{format_btc(total)} BTC is on a recipient's address, or in coins below their own fee."


def encode_psbt(transfer: BitcoinTransfer, funding: Funding) -> bytes:
    """Return the PSBT. Change takes the lowest unused indexes, and then those that were used longest ago."""
    account = transfer.account
    others = coins.select_open_attempts(account).exclude(transfer=transfer).values_list("change", flat=True)
    taken = {script for outputs in (*others, transfer.outputs) for script, _ in outputs}
    rows = account.addresses.filter(purpose=P2WPKH.purpose, branch=CHANGE).order_by("used_in_block", "index")
    free = sorted(rows[: len(taken) + MAX_CHANGE_OUTPUTS], key=lambda each: each.script in taken)
    inputs = [(bytes(each.parent.raw), each.position, each.address.path) for each in funding.coins]
    change = [(free[position].path, amount) for position, amount in enumerate(funding.change)]
    return build_psbt(accounts.load_root(account.vault), inputs, funding.payments, change).encode()
