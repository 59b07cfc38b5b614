"""Coin selection: the inputs, the change and the fee of one transaction. Nothing here writes."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from django.db.models import QuerySet, Sum

from chains.bitcoin.key_finder import P2WPKH
from chains.bitcoin.psbt_updater import build_psbt
from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import CHANGE, DUST, MAX_CHANGE_OUTPUTS, RECEIVING, fee_at, virtual_size
from mpc.signing import MAX_ITEMS
from quorate.bitcoin import accounts, coins
from quorate.bitcoin.models import BitcoinTransfer, Coin
from quorate.bitcoin.provider import MIN_RATE
from quorate.bitcoin.representation import format_btc
from vaults.errors import ErrorCode, ServiceError, invalid
from wire.intents.sign_batch import MAX_PSBT_BYTES

# These are the most bytes that an input adds to a PSBT besides its parent, and that an output adds.
_INPUT_BYTES, _OUTPUT_BYTES = 150, 100
# Each open transfer needs its own coin. So while there are few coins, change is split into parts of this size
# or more.
_ENOUGH_COINS, _MIN_PART = 20, 1_000_000


class InsufficientCoins(ServiceError):
    """The coins that a transaction may spend do not cover its payments and its fee."""

    def __init__(self, message: str) -> None:
        super().__init__(ErrorCode.WRONG_STATE, f"insufficient funds: {message}", "amount")


@dataclass(frozen=True)
class Funding:
    """A funded transaction. The first coin is the anchor, and `change` has the amounts of the change."""

    coins: Sequence[Coin]
    payments: Sequence[TxOutput]
    change: Sequence[int]

    @property
    def fee(self) -> int:
        return (
            sum(each.amount for each in self.coins)
            - sum(each.amount for each in self.payments)
            - sum(self.change)
        )

    @property
    def virtual_size(self) -> int:
        return virtual_size(len(self.coins), self.payments, len(self.change))


@dataclass(frozen=True)
class CoinSelector:
    """The terms of a transaction for a transfer, which need not be stored. A cancellation has no payments.

    `rate` is in satoshis per 1000 virtual bytes. The fee also outbids `replaced_fee`, as BIP 125 requires.
    """

    transfer: BitcoinTransfer
    payments: Sequence[TxOutput]
    rate: int
    max_fee: int | None
    replaced_fee: int = 0

    def fund(self, kept: Sequence[Coin] = ()) -> Funding:
        """Add final coins to `kept` until they suffice. Raises ServiceError, or `ProviderUnavailable`."""
        shortages = []
        for pool in self._list_pools(kept):
            chosen = self._choose(list(kept), pool)
            if (lacking := self._lacking(chosen, len(chosen))) <= 0:
                break
            shortages.append(lacking)
        else:
            raise self._explain_shortage(min(shortages))
        funding = Funding(chosen, self.payments, self._split_change(chosen))
        if self.max_fee is not None and funding.fee > self.max_fee:
            raise invalid("max_fee", f"must be at least {format_btc(funding.fee)} for this transaction")
        return funding

    def _list_pools(self, kept: Sequence[Coin]) -> Iterator[str]:
        """Yield the pools to try. If two were mixed, the change would belong to neither."""
        yield self.transfer.pool or (kept[0].pool if kept else "")
        if not (self.transfer.pool or kept):
            pools = self._select_usable().exclude(pool="").values("pool").annotate(total=Sum("amount"))
            yield from pools.order_by("-total", "pool").values_list("pool", flat=True)[:1]

    def _choose(self, chosen: list[Coin], pool: str) -> list[Coin]:
        """Add coins of the pool until they suffice, or none is left."""
        if self._lacking(chosen, len(chosen)) > 0:
            # The smallest coin that suffices leaves the larger ones to other transfers.
            least = self._lacking(chosen, len(chosen) + 1)
            single = next(self._candidates(chosen, pool, least, "amount"), None)
            for coin in [single] if single else self._candidates(chosen, pool, 0, "-amount"):
                chosen.append(coin)
                if self._lacking(chosen, len(chosen)) <= 0:
                    break
        return chosen

    def _fee(self, inputs: int, change: int) -> int:
        relay_fee = fee_at(MIN_RATE, inputs, self.payments, change) if self.replaced_fee else 0
        return max(fee_at(self.rate, inputs, self.payments, change), self.replaced_fee + relay_fee)

    def _surplus(self, chosen: Sequence[Coin]) -> int:
        return sum(each.amount for each in chosen) - sum(each.amount for each in self.payments)

    def _lacking(self, chosen: Sequence[Coin], inputs: int) -> int:
        return (self._fee(inputs, 0) if self.payments else self._fee(inputs, 1) + DUST) - self._surplus(
            chosen
        )

    @cached_property
    def _reserved(self) -> dict[str, str]:
        return coins.load_reservations(self.transfer.account, without=self.transfer)

    def _select_usable(self) -> "QuerySet[Coin]":
        """Select the final and free coins that are worth more than their fee."""
        transfer, input_fee = self.transfer, fee_at(self.rate, 2, ()) - fee_at(self.rate, 1, ())
        is_final = coins.is_final(accounts.get_current_cursor(transfer.account.network))
        rows = coins.select_unspent(transfer.account, transfer.pool, transfer.source)
        rows = rows.filter(is_final, coins.IS_SELECTABLE_TYPE, amount__gt=input_fee)
        # A payment to an address from its own coin would be change, and no deposit.
        rows = rows.exclude(
            address__branch=RECEIVING, address__script__in=[script for script, _ in transfer.outputs]
        )
        return rows.exclude(outpoint__in=self._reserved)

    def _candidates(self, chosen: list[Coin], pool: str, least: int, order: str) -> Iterator[Coin]:
        """Yield the coins that fit beside `chosen`, which may grow."""
        rows = self._select_usable().filter(pool=pool, amount__gte=least)
        room = MAX_PSBT_BYTES - _OUTPUT_BYTES * (len(self.payments) + MAX_CHANGE_OUTPUTS + 1)
        while len(chosen) < MAX_ITEMS:
            free = room - sum(each.parent.size + _INPUT_BYTES for each in chosen) - _INPUT_BYTES
            fitting = rows.filter(parent__size__lte=free).exclude(pk__in=[each.pk for each in chosen])
            if (coin := fitting.select_related("parent", "address__account").order_by(order).first()) is None:
                return
            yield coin

    def _split_change(self, chosen: Sequence[Coin]) -> list[int]:
        unspent = coins.select_unspent(self.transfer.account).filter(
            pool=chosen[0].pool, amount__gte=_MIN_PART
        )
        for parts in range(
            MAX_CHANGE_OUTPUTS if unspent[:_ENOUGH_COINS].count() < _ENOUGH_COINS else 1, 0, -1
        ):
            fee = self._fee(len(chosen), parts)
            part, rest = divmod(self._surplus(chosen) - fee, parts)
            if part >= DUST if parts == 1 else part >= _MIN_PART and fee <= (self.max_fee or fee):
                return [part + rest, *[part] * (parts - 1)]
        return []

    def _explain_shortage(self, lacking: int) -> InsufficientCoins:
        scope = self.transfer.account, self.transfer.pool, self.transfer.source
        balance = coins.load_balance(*scope)
        sentences = [f"the coins that can be selected lack {format_btc(lacking)} BTC, including the fee."]
        if (
            largest := coins.select_unspent(*scope)
            .filter(outpoint__in=self._reserved)
            .order_by("amount")
            .last()
        ):
            sentences.append(
                f"{format_btc(balance.reserved)} BTC is reserved, the largest coin for"
                f" {self._reserved[largest.outpoint]}."
            )
        if coins.select_unspent(*scope).values("pool").distinct()[1:].exists():
            sentences.append("The coins of a wallet of Cobo's API are never spent together with others.")
        if balance.pending:
            sentences.append(f"{format_btc(balance.pending)} BTC is not final yet.")
        if balance.other_types:
            sentences.append(f"{format_btc(balance.other_types)} BTC is on address types that need a PSBT.")
        if balance.available > sum(each.amount for each in self.payments) + self._fee(1, 0):
            sentences.append(
                f"A transfer spends at most {MAX_ITEMS} coins, fewer if large transactions paid them, and"
                " no coin of its recipients or below its own fee."
            )
        return InsufficientCoins(" ".join(sentences))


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
