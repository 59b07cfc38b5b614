"""Coins are chosen by value: large ones stay free, large change is split, and a refusal names its cause."""

import random
from decimal import Decimal
from uuid import uuid4

import pytest
from django.utils import timezone
from embit.networks import NETWORKS
from embit.script import Script

from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import DUST, fee_at
from quorate.bitcoin.models import BitcoinTransfer, Coin, NetworkCursor
from quorate.bitcoin.transfers.funding import CoinSelector
from tests.quorate.bitcoin.conftest import BTC
from wire.intents.sign_batch import MAX_PSBT_BYTES

pytestmark = pytest.mark.paired
TAPROOT = Script(b"\x51\x20" + bytes(range(32))).address(NETWORKS["regtest"])


def spent(bitcoin, **changes):
    """Return the amounts in BTC of the coins that a transfer selects, and cancel it."""
    transfer = bitcoin.create(**changes)
    amounts = dict(bitcoin.account.coins.values_list("outpoint", "amount"))
    bitcoin.change(transfer, "cancel")
    return [amounts[each] / BTC for each in transfer.attempts.get().inputs]


def refusal(bitcoin, **changes):
    return bitcoin.post(**changes).json["error_message"]


@pytest.mark.core
def test_a_small_withdrawal_leaves_the_large_coin_to_the_next_one(bitcoin):
    bitcoin.fund("40")
    bitcoin.deposit(25, BTC // 100)
    assert spent(bitcoin, amount="0.2") == [0.01] * 21
    assert spent(bitcoin, amount="0.015", fee_rate="100") == [0.01, 0.01]
    # Many small coins are not worth a high fee, and never cost more than the caller allows.
    assert spent(bitcoin, amount="0.2", fee_rate="50") == [40]
    assert spent(bitcoin, amount="0.015", max_fee="0.000003") == [40]
    bitcoin.create(amount="0.015")
    assert bitcoin.post(amount="0.5").status == 201


def test_the_last_of_several_coins_is_no_larger_than_needed(bitcoin):
    bitcoin.fund("10", "10", "0.01", "0.01")
    assert spent(bitcoin, amount="10.015") == [10, 0.01, 0.01]


def test_only_change_that_is_a_large_share_of_the_balance_is_split(bitcoin):
    def count_parts(**changes):
        return len(bitcoin.create(**changes).attempts.get().change)

    bitcoin.fund("20", "20", "1")
    bitcoin.deposit(25, BTC // 100)
    assert [count_parts(), count_parts()] == [1, 4]
    # A fourth part would raise the fee above 0.01 test BTC, where rules stop signing by default.
    assert count_parts(fee_rate="4500") == 3


def test_a_selection_leaves_change_for_a_speed_up_but_nothing_is_refused_for_lack_of_it(bitcoin):
    bitcoin.deposit(70, BTC // 1000)
    assert len(spent(bitcoin, amount="0.06295", fee_rate="1")) == 64
    transfer = bitcoin.send(amount="0.0639", fee_rate="1")
    problem = bitcoin.change(transfer, "speed_up", fee_rate="5").json["error_message"]
    assert "at most 64 coins. Cancel the transfer" in problem
    large = bitcoin.fund_alone(BTC // 100)
    inputs = bitcoin.replace(transfer, "speed_up", fee_rate="5").inputs
    assert (inputs[0], large in inputs, len(inputs) < 64) == (transfer.anchor, True, True)
    bitcoin.mine()
    assert (bitcoin.state(transfer), bitcoin.paid(), bitcoin.total("reserved")) == (
        "Confirmed",
        [0.0639],
        "0",
    )


def test_the_largest_payment_can_be_made_and_no_larger_one(bitcoin):
    bitcoin.deposit(100, BTC // 1000)
    available, most, rate = bitcoin.total("available", "largest_payment", "fee_rate")
    assert (available, most, rate) == ("0.1", "0.06391188", "2")
    problem = refusal(bitcoin, to=TAPROOT, amount=str(Decimal(most) + Decimal("1e-8")))
    assert f"At most {most} BTC can be paid now. A transfer spends at most 64 coins." in problem
    bitcoin.create(to=TAPROOT, amount=most)
    bitcoin.node.overrides = {"estimatesmartfee": lambda _: {"feerate": 0.0001}}
    bitcoin.mine(1)
    assert bitcoin.total("largest_payment", "fee_rate") == ("0.0357498", "10")
    NetworkCursor.objects.update(is_halted=True)
    assert bitcoin.total("largest_payment") == "0"


def test_insufficient_funds_says_what_holds_the_coins_and_when_they_are_free(bitcoin):
    _, frozen, _ = bitcoin.fund("1", "2", "0.000001")
    bitcoin.freeze(frozen)
    transfer = bitcoin.create()
    bitcoin.node.pay({bitcoin.address(): 3 * BTC})
    bitcoin.mine(1)
    assert refusal(bitcoin).partition("fee. ")[2] == (
        f"1 BTC is reserved, the largest coin for transfer {transfer.pk}. Its change is free after 3"
        " confirmations. 3 BTC is not final yet, and all of it is free in 2 blocks. 2 BTC is frozen."
        " 0.000001 BTC is on a recipient's address, or in coins below their own fee."
    )


def fee_of_0_6(wallet, payments, rate):
    """Return the least `max_fee` with which release 0.6.0 funded a payment from (amount, size), or None."""
    amount, room, chosen = payments[0].amount, MAX_PSBT_BYTES - 600, []
    usable = sorted(each for each in wallet if each[0] > fee_at(rate, 2, ()) - fee_at(rate, 1, ()))
    singles = [each for each in usable if each[0] >= amount + fee_at(rate, 1, payments)]
    for value, size in (*singles, *reversed(usable)):
        if len(chosen) < 64 and size + 150 <= room:
            chosen.append(value)
            room -= size + 150
            if (rest := sum(chosen) - amount) >= fee_at(rate, len(chosen), payments):
                fee = fee_at(rate, len(chosen), payments, 1)
                return fee if rest - fee >= DUST else rest
    return None


def test_generated_wallets_fund_all_that_0_6_funded_and_within_the_same_fee(bitcoin):
    generator, account, funded = random.Random(1), bitcoin.account, 0
    bitcoin.mine()
    place = {"account": account, "block_number": 0}
    common = {"address": account.addresses.first(), "position": 0, "matures_in_block": 0, "is_change": False}
    for _ in range(12):
        account.coins.all().delete()
        sizes, scale = generator.choice([[300], [300, 300, 30_000, MAX_PSBT_BYTES]]), generator.uniform(3, 7)
        amounts = {round(10 ** generator.gauss(scale, 0.8)) for _ in range(generator.choice([3, 20, 90]))}
        wallet = [(each, generator.choice(sizes)) for each in sorted(amounts)]
        parent = {"spent": 0, "mined_at": timezone.now(), **place}
        parents = {each: account.transactions.create(id=uuid4(), size=each, **parent) for each in sizes}
        Coin.objects.bulk_create(
            Coin(id=uuid4(), outpoint=uuid4().hex, amount=amount, parent=parents[size], **common, **place)
            for amount, size in wallet
        )
        for _ in range(10):
            rate, top = (
                generator.choice([1000, 20_000, 900_000]),
                sorted(amounts)[-generator.randint(1, 64) :],
            )
            near = generator.choice([sum(top) - fee_at(rate, len(top), (), 1), top[0], top[0] // 2])
            payments = [TxOutput(max(DUST, near - generator.choice([0, 1, 600])), bytes(22))]
            if (fee := fee_of_0_6(wallet, payments, rate)) is not None:
                for max_fee in (None, fee):
                    CoinSelector(BitcoinTransfer(account=account, outputs=[]), payments, rate, max_fee).fund()
                funded += 1
    assert funded > 50
