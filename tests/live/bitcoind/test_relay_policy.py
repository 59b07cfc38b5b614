"""Bitcoin Knots accepts what the holders have approved, or its refusal says which fee is needed."""

import re

import pytest
from embit.networks import NETWORKS
from embit.script import Script, Witness
from embit.transaction import Transaction, TransactionInput, TransactionOutput

from quorate.bitcoin import provider
from quorate.bitcoin.models import BitcoinAttempt
from quorate.networks.providers.failover import NotAllowed
from tests.bitcoin_nodes import _FAUCET, _OP_TRUE, Knots, start_node
from tests.quorate.bitcoin.conftest import Bitcoin
from tests.quorate.restore.conftest import site  # noqa: F401

pytestmark = [pytest.mark.paired, pytest.mark.campaign]
RULES = """
version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["{key}"]
per_day = {{ "test BTC" = "10" }}
fee = {{ "test BTC" = "0.05" }}
action = "auto"
"""


@pytest.fixture
def bitcoin(site, monkeypatch):  # noqa: F811
    site.write_rules(RULES.format(key=site.pipeline.api.public_key))
    with start_node(Knots) as node:
        made = Bitcoin(site.pipeline, node, monkeypatch, site.sign)
        made.group = str(made.vault.groups.get().pk)
        made.fund("1")
        yield made


@pytest.fixture
def silent(monkeypatch):
    """Let the provider forbid the methods that describe its mempool."""

    def post(url, method, *parameters, original=provider._post):
        if method.startswith("getmempool"):
            raise NotAllowed(method)
        return original(url, method, *parameters)

    monkeypatch.setattr(provider, "_post", post)


def send_and_let_the_recipient_spend(bitcoin):
    payee = _FAUCET.address(NETWORKS["regtest"])
    transfer = bitcoin.send(to=payee, fee_rate="2", target_group_id=bitcoin.group)
    transfer.refresh_from_db()
    source = TransactionInput(bytes.fromhex(transfer.transaction_hash), 0, witness=Witness([_OP_TRUE]))
    child = Transaction(vin=[source], vout=[TransactionOutput(499_912, _FAUCET)] * 100)
    bitcoin.node.rpc("sendrawtransaction", child.serialize().hex())
    return transfer


def assert_replaced(bitcoin, transfer, action, **body):
    attempt = bitcoin.replace(transfer, action, **body)
    assert (attempt.refusal, bitcoin.node.rpc("getrawmempool")) == ("", [attempt.transaction_hash])
    return attempt


def read_rate(text):
    return re.search(r"at least ([\d.]+) ", text)[1]


def test_a_large_batch_can_be_cancelled_above_the_default_maxfeerate(bitcoin):
    # With enough other coins, the cancellation has one output, and must outbid 8,700 vB with 110 vB.
    for _ in range(2):
        bitcoin.fund(*["0.01"] * 10)
    scripts = (Script(b"\0\x20" + each.to_bytes(32)) for each in range(200))
    outputs = [{"to": each.address(NETWORKS["regtest"]), "amount": "0.001"} for each in scripts]
    transfer = bitcoin.send(
        to=None, amount=None, outputs=outputs, fee_rate="160", target_group_id=bitcoin.group
    )
    assert assert_replaced(bitcoin, transfer, "cancel").fee_rate > 10_000_000


@pytest.mark.parametrize("action", ["speed_up", "cancel"])
@pytest.mark.parametrize("names_rate", [True, False])
def test_a_replacement_outbids_the_descendants(bitcoin, action, names_rate):
    transfer = send_and_let_the_recipient_spend(bitcoin)
    refused = bitcoin.change(transfer, action, fee_rate="20")
    assert (refused.error, transfer.attempts.count()) == ((400, 2006, "fee_rate"), 1)
    rate = {"fee_rate": read_rate(refused.json["error_message"])} if names_rate else {}
    assert_replaced(bitcoin, transfer, action, **rate)


def test_a_rate_below_the_relay_floor_is_refused_before_signing(bitcoin):
    refused = bitcoin.post(fee_rate="0.001", target_group_id=bitcoin.group)
    assert (refused.error, BitcoinAttempt.objects.count()) == ((400, 2006, "fee_rate"), 0)
    transfer = bitcoin.send(fee_rate=read_rate(refused.json["error_message"]), target_group_id=bitcoin.group)
    assert bitcoin.state(transfer) == "Broadcast"


@pytest.mark.usefixtures("silent")
@pytest.mark.parametrize("names_rate", [True, False])
def test_if_the_provider_does_not_tell_its_refusal_names_the_fee(bitcoin, names_rate):
    transfer = send_and_let_the_recipient_spend(bitcoin)
    assert "less fees than conflicting txs" in bitcoin.replace(transfer, "speed_up", fee_rate="20").refusal
    transfer.refresh_from_db()
    assert bitcoin.change(transfer, "speed_up", fee_rate="25").error == (400, 2006, "fee_rate")
    rate = {"fee_rate": read_rate(transfer.state_reason)} if names_rate else {}
    assert_replaced(bitcoin, transfer, "speed_up", **rate)
