"""Real signer nodes verify a backend's Bitcoin transfers, and a real Bitcoin node accepts them."""

from decimal import Decimal

import pytest
from django.urls import reverse

from quorate.bitcoin.models import BitcoinTransfer, Coin
from quorate.bitcoin.provider import BitcoinProvider
from tests.bitcoin_nodes import Btcd, Knots, start_node
from tests.live.bitcoind.watch_only import read_wallet_balance
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, Bitcoin, consolidation, outside_address
from tests.quorate.console.browsing import hidden_fields, words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.restore.conftest import site  # noqa: F401
from tests.tss.request_helpers import create_member

RULES = """
version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["{key}"]
per_day = {{ "test BTC" = "10" }}
action = "auto"
"""


@pytest.fixture(params=[Btcd, pytest.param(Knots, marks=pytest.mark.campaign)])
def bitcoin(request, site, monkeypatch):  # noqa: F811
    site.write_rules(RULES.format(key=site.pipeline.api.public_key))
    with start_node(request.param) as node:
        yield Bitcoin(site.pipeline, node, monkeypatch, site.sign)


@pytest.mark.story
@pytest.mark.timeout(900)
def test_deposits_payments_replacements_and_reorgs(bitcoin):
    node, group = bitcoin.node, str(bitcoin.vault.groups.get().pk)

    def replace_last_block():
        node.reorg(1)
        node.mine_only()
        node.mine_only()
        bitcoin.follow()

    ann, bob = (bitcoin.allocate(name).json["address"] for name in ("ann", "bob"))
    deposit = node.rpc("getrawtransaction", node.pay({ann: BTC // 2 + 300, bob: 2 * BTC}))
    bitcoin.mine(1)
    replace_last_block()
    assert (bitcoin.total("balance"), len(bitcoin.read("deposits", "state=Reorged"))) == ("0", 2)
    node.mine_only(deposit)
    bitcoin.mine(2)
    assert {each["external_id"] for each in bitcoin.read("deposits", "state=Confirmed")} == {"ann", "bob"}

    # This payment has no change, so its speed-up needs another coin.
    bumped = bitcoin.send(target_group_id=group)
    assert bitcoin.state(bumped) == "Broadcast", bumped.state_reason
    bump = bitcoin.replace(bumped, "speed_up", fee_rate="10")
    assert (len(bump.inputs), node.rpc("getrawmempool")) == (2, [bump.transaction_hash])
    assert BitcoinProvider(NETWORK).find_mempool_spenders([bumped.anchor]) == {bump.transaction_hash}
    bitcoin.mine(1)
    assert bitcoin.state(bumped) == "Mined"
    replace_last_block()
    assert (bitcoin.state(bumped), bumped.attempts.last().refusal) == ("Broadcast", "")
    bitcoin.mine()

    too_late, in_time = (bitcoin.send(amount=each, target_group_id=group) for each in ("0.1", "0.2"))
    cancellations = {bitcoin.replace(each, "cancel").transaction_hash for each in (too_late, in_time)}
    assert set(node.rpc("getrawmempool")) == cancellations
    node.mine_only(too_late.attempts.first().signed, in_time.attempts.last().signed)
    bitcoin.mine(2)
    transfers = bumped, too_late, in_time
    assert (list(map(bitcoin.state, transfers)), bitcoin.paid()) == (
        ["Confirmed", "Confirmed", "Cancelled"],
        [0.5, 0.1],
    )

    balance = Decimal("1.900003") - Decimal(sum(each.fee_paid for each in transfers)) / BTC
    unspent = (
        node.rpc("gettxout", each.outpoint[:64], each.position) for each in Coin.objects.filter(spent_by=None)
    )
    assert Decimal(bitcoin.total("available")) == sum(each["value"] for each in unspent) == balance
    if isinstance(node, Knots):
        assert read_wallet_balance(node, bitcoin.vault) == balance


@pytest.mark.campaign
@pytest.mark.parametrize("bitcoin", [Knots], indirect=True)
def test_two_coins_of_the_largest_parents_pay_200_outputs_and_come_back_after_a_restore(bitcoin, site):  # noqa: F811
    crowd = {outside_address(each): 1000 for each in range(1000, 4190)}
    for _ in range(2):
        bitcoin.node.pay({bitcoin.address(): BTC} | crowd)
    bitcoin.mine()
    site.back_up()
    outputs = [{"to": outside_address(each), "amount": "0.009"} for each in range(200)]
    transfer = bitcoin.send(
        to=None, amount=None, outputs=outputs, target_group_id=str(bitcoin.vault.groups.get().pk)
    )
    site.restore()
    bitcoin.mine()
    site.answer()
    bitcoin.follow()
    assert (bitcoin.state(transfer), len(transfer.outputs), bitcoin.paid()) == ("Confirmed", 200, [0.009])


@pytest.mark.story
@pytest.mark.timeout(900)
def test_a_large_coin_is_split_so_that_withdrawals_overlap(bitcoin, site):  # noqa: F811
    site.write_rules(RULES.format(key=site.pipeline.api.public_key).replace('"10"', '"11"'))
    group, accepted = str(bitcoin.vault.groups.get().pk), []
    bitcoin.fund("40")
    bitcoin.deposit(25, BTC // 100)
    for _ in range(4):
        count = 0
        while count < 8 and bitcoin.post(target_group_id=group).status == 201:
            bitcoin.sign()
            count += 1
        accepted.append((count, len(bitcoin.node.rpc("getrawmempool"))))
        bitcoin.mine()
    assert (accepted, bitcoin.paid()) == ([(1, 1), (4, 4), (8, 8), (8, 8)], [0.5] * 21)


@pytest.mark.timeout(900)
def test_rules_sign_a_consolidation_and_a_transfer_of_everything(bitcoin, site):  # noqa: F811
    site.write_rules(RULES.format(key=site.pipeline.api.public_key))
    bitcoin.fund("0.01", "0.01", "0.01", "1")
    for order in (consolidation(), {"amount": "all"}):
        transfer = bitcoin.send(target_group_id=str(bitcoin.vault.groups.get().pk), **order)
        faster = bitcoin.replace(transfer, "speed_up", fee_rate="10")
        assert bitcoin.node.rpc("getrawmempool") == [faster.transaction_hash]
        bitcoin.mine()
        assert bitcoin.state(transfer) == "Confirmed"
    assert (bitcoin.paid(), bitcoin.total("balance")) == ([transfer.amount / BTC], "0")


@pytest.mark.story
@pytest.mark.timeout(900)
def test_the_console_empties_300_coins_apart_from_a_frozen_one(bitcoin, site):  # noqa: F811
    def post(name, query="", **fields):
        return olga.post(
            f"{reverse(f'desk:{name}', args=[bitcoin.vault.pk])}?network={NETWORK}{query}", fields
        )

    site.write_rules(RULES.format(key="*"))
    create_member(site.holders, "olga", "operator")
    olga = recently_logged_in("olga")
    bitcoin.deposit(300, BTC // 1000)
    frozen = Coin.objects.first()
    post("freeze_coin", f"&coin={frozen.outpoint}")
    review = post("send_all_coins", to=PAYEE)
    assert "transfer 1 of 5, and each needs its own approval. Together they spend 299 coins" in words(review)
    assert len({post("send_all_coins", **hidden_fields(review), act="send").url for _ in range(2)}) == 1
    transfers = list(BitcoinTransfer.objects.all())
    for each in transfers:
        assert site.holders.run(each.attempts.get().request).state == "Succeeded", site.holders.logs()
    bitcoin.follow()
    bitcoin.mine()
    assert list(map(bitcoin.state, transfers)) == ["Confirmed"] * 5
    assert len(set(bitcoin.paid())) == 5

    outputs = (bitcoin.node.rpc("gettxout", each.outpoint[:64], each.position) for each in Coin.objects.all())
    assert [each["value"] for each in outputs if each] == [Decimal("0.001")]
    assert bitcoin.node.rpc("gettxout", frozen.outpoint[:64], frozen.position)
    query = f"first_day=2000-01-01&last_day=2999-01-01&network={NETWORK}"
    (asset,) = bitcoin.api.get(f"{bitcoin.path}/statement", query).json["networks"][0]["assets"]
    lines = {name: int(each["amount_base_units"]) for name, each in asset.items() if isinstance(each, dict)}
    paid = sum(round(each * BTC) for each in bitcoin.paid())
    assert {name: amount for name, amount in lines.items() if amount} == {
        "receipts": 30_000_000,
        "payments": -paid,
        "fees": paid - 29_900_000,
        "closing": 100_000,
    }
