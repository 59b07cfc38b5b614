"""A statement follows the coins through payments, reorgs and rescans."""

from datetime import UTC

import pytest
from django.db.models import Q

from quorate.bitcoin.models import BitcoinDayTotals
from quorate.console.exports import payments_csv
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE

PERIOD = "first_day=2000-01-01&last_day=2999-01-01"


def read_lines(bitcoin):
    """Return the lines that are not zero, after comparing them with the movements and the balance."""
    (network,) = bitcoin.api.get(f"{bitcoin.path}/statement", f"{PERIOD}&network={NETWORK}").json["networks"]
    (asset,), movements = network["assets"], bitcoin.read("statement/movements", PERIOD)
    lines = {name: int(each["amount_base_units"]) for name, each in asset.items() if isinstance(each, dict)}
    assert lines.pop("closing") == sum(int(each["amount_base_units"]) for each in movements)
    assert (asset["asset"], asset["closing"]["amount"]) == ("test BTC", bitcoin.total("balance"))
    return {name: amount for name, amount in lines.items() if amount}


@pytest.mark.paired
@pytest.mark.embedded
def test_the_lines_add_up_to_the_coins(bitcoin):
    foreign = bitcoin.node.pay({PAYEE: BTC})
    _, other = bitcoin.fund("1", "3")
    outputs = [
        {"to": PAYEE, "amount": "0.5"},
        {"to": bitcoin.allocate("ann").json["address"], "amount": "0.25"},
    ]
    transfer = bitcoin.send(to=None, amount=None, outputs=outputs, external_id="june")
    bitcoin.mine()
    expected = {"receipts": 4 * BTC, "payments": -BTC // 2, "fees": -transfer.attempts.get().fee}
    expected |= {"internal_in": BTC // 4, "internal_out": -BTC // 4}
    assert read_lines(bitcoin) == expected
    payment = bitcoin.read("statement/movements", PERIOD)[2]
    assert (payment["counterparty"], payment["external_id"]) == (PAYEE, "june")

    bitcoin.spend_elsewhere([other, f"{foreign}:0"], [(PAYEE, 3.9)])
    assert read_lines(bitcoin) == expected | {"unexplained": -3 * BTC}
    assert (
        BitcoinDayTotals.objects.latest("through").through
        == bitcoin.account.transactions.latest("mined_at").mined_at
    )
    (network,) = bitcoin.api.get(f"{bitcoin.path}/statement", f"{PERIOD}&network={NETWORK}").json["networks"]
    assert (
        network["scanned_timestamp"] == BitcoinDayTotals.objects.latest("through").through.timestamp() * 1000
    )
    bitcoin.node.reorg(1)
    bitcoin.node.mempool.clear()
    bitcoin.mine(2)
    assert read_lines(bitcoin) == expected

    bitcoin.api.post(f"{bitcoin.path}/deposits/rescan", {"network": NETWORK, "from_block": 5})
    assert "rescan" in bitcoin.api.get(f"{bitcoin.path}/statement", PERIOD).json["error_message"]
    bitcoin.follow()
    assert read_lines(bitcoin) == expected


@pytest.mark.paired
def test_a_payment_has_the_id_of_its_output(bitcoin, monkeypatch):
    monkeypatch.setattr("quorate.bitcoin.statement.ROWS_PER_QUERY", 2)
    bitcoin.fund("1")
    own = bitcoin.allocate("ann").json["address"]
    rows = (PAYEE, "0.1", "a"), (PAYEE, "0.1", None), (own, "0.2", "b"), (PAYEE, "0.1", "c")
    outputs = [dict(zip(("to", "amount", "external_id"), each, strict=True)) for each in rows]
    transfer = bitcoin.send(to=None, amount=None, outputs=outputs, external_id="june")
    bitcoin.mine()
    movements = bitcoin.read("statement/movements", PERIOD)[1:]
    assert [each["external_id"] for each in movements] == ["a", "june", "b", "b", "c", "june"]
    filters = {"in_vaults": Q(), "since": None, "until": None, "time_zone": UTC}
    exported = payments_csv._payment_rows(transfer.organisation, filters)
    assert [each["external id"] for each in exported] == ["a", "june", "b", "c"]
