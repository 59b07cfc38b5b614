"""Every way to pay waits for a tier's outside approvals, and is paid once they are given (R42).

The nodes are real, and the chains are simulated.
"""

import pytest

from quorate.payments.models import Transfer
from quorate.rpc import rpc_keys, waiting
from tests.chains.evm_builders import ETH, PAYEE_TEXT
from tests.live.chains.external_clients import docs_code_blocks
from tests.quorate.bitcoin.conftest import PAYEE as MINER
from tests.quorate.bitcoin.conftest import Bitcoin
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.cobo.backend import Backend
from tests.quorate.payments.conftest import connect_pipeline
from tests.quorate.rpc.conftest import VaultRpcClient
from tests.quorate.rpc.sample_payments import PENDING
from tests.tss.paying_servers import (
    LARGE,
    SMALL,
    approve_on_node,
    change,
    company,
    read_policy,
    set_server_rules,
    settle,
    sync,
    touch,
)
from tests.tss.simulation import SYSTEM
from tests.wire.cobo_bodies import output
from tss.models import TssRequest
from vaults.scopes import ALL_SCOPES
from vaults.services import generate_api_key

__all__ = ["company"]
pytestmark = pytest.mark.paired


@pytest.fixture
def office(transactional_db, company, monkeypatch):
    key = generate_api_key(actor=SYSTEM, organisation=company.organisation, name="pay", scopes=ALL_SCOPES)
    return connect_pipeline(company, key.secret, monkeypatch)


def newest_request(company):
    sync(company)
    return TssRequest.objects.latest("created_at")


def approve_by_people(company):
    """Show that the newest request needs both a Main holder and an officer, and that it is then signed."""
    request = newest_request(company)
    assert settle(company, request) == "AwaitingApproval"
    approve_on_node(company, "Alice", request)
    assert settle(company, request) == "AwaitingApproval"
    touch("Olga", request)
    assert settle(company, request) == "Succeeded", company.logs()


def test_a_transfer_and_its_speed_up_each_need_the_people(company, office):
    transfer = office.create(to=PAYEE_TEXT, amount="50")
    approve_by_people(company)
    office.track()
    assert office.api.post(f"/transfers/{transfer.pk}/speed_up").status == 201
    approve_by_people(company)
    office.settle()
    assert (office.state(transfer), office.chain.paid_to(PAYEE_TEXT)) == ("Confirmed", 50 * ETH)
    # The two transactions share a nonce, so they have used 50 of the rule's 120 ETH.
    office.create(to=PAYEE_TEXT, amount="40")
    approve_by_people(company)


def test_the_servers_cancel_an_approved_transfer_by_themselves(company, office):
    transfer = office.create(to=PAYEE_TEXT, amount="50")
    approve_by_people(company)
    office.track()
    assert office.api.post(f"/transfers/{transfer.pk}/cancel").status == 201
    assert settle(company, newest_request(company)) == "Succeeded", company.logs()
    office.settle()
    assert (office.state(transfer), office.chain.paid_to(PAYEE_TEXT)) == ("Cancelled", 0)


def test_with_the_manuals_rules_a_rejected_payment_does_not_block_a_small_one(company, office):
    real = {'"exchange"': '"payroll"', "VAULT_ID": str(company.vault.pk), "API_PUBLIC_KEY": "*"}
    (rules,) = docs_code_blocks("operators/approvers.md", "toml", real)
    set_server_rules(company, rules)
    office.create(to=PAYEE_TEXT, amount="50")
    rejected = newest_request(company)
    office.create(to=PAYEE_TEXT, amount="1")
    assert settle(company, newest_request(company)) == "Succeeded", company.logs()
    touch("Olga", rejected, "reject")
    office.track(later=True)
    assert settle(company, newest_request(company)) == "Succeeded", company.logs()
    office.settle()
    assert office.chain.paid_to(PAYEE_TEXT) == ETH
    office.create(to=PAYEE_TEXT, amount="50")
    approve_by_people(company)


def test_the_rows_of_a_batch_are_added_up(company, office):
    rows = [{"to": PAYEE_TEXT, "asset": "ETH", "amount": "2", "external_id": f"row-{x}"} for x in range(6)]
    body = {"chain_id": 1, "from": office.sender, "transfers": rows}
    assert office.api.post(f"{office.path}/transfers/batch", body).status == 201
    approve_by_people(company)
    office.settle()
    assert set(Transfer.objects.values_list("state", flat=True)) == {"Confirmed"}
    assert office.chain.paid_to(PAYEE_TEXT) == 12 * ETH


def test_a_transaction_of_cobos_api(company, office):
    backend = Backend(office)
    id = backend.create(destination=output(PAYEE_TEXT, "50"))
    assert backend.status(id).startswith("PendingSignature")
    approve_by_people(company)
    office.settle()
    backend.work()
    assert (backend.status(id), office.chain.paid_to(PAYEE_TEXT)) == ("Completed", 50 * ETH)


def test_a_payment_by_json_rpc(company, office, monkeypatch):
    monkeypatch.setattr(waiting, "MAX_WAIT_S", 0.0)
    key = rpc_keys.create_key(actor=SYSTEM, vault=company.vault, name="script")
    client, payment = VaultRpcClient(company, office.chain, key), {"to": PAYEE_TEXT, "value": hex(50 * ETH)}
    assert client.ask("eth_sendTransaction", payment)[0] == PENDING
    approve_by_people(company)
    office.settle()
    receipt = client.ask("eth_getTransactionReceipt", client.ask("eth_sendTransaction", payment))
    assert (receipt["status"], office.chain.paid_to(PAYEE_TEXT)) == ("0x1", 50 * ETH)


def test_bitcoin_below_and_above_the_tier_with_a_speed_up(company, office, monkeypatch):
    book = {"payees": [{"name": "payroll", "chain": "Bitcoin's test networks", "address": MINER}]}
    tier = {"above": {"test BTC": "10"}, "outside_approvals": 2}
    change(company, "PolicyChange", policy={"book": book, "spending": [tier]})
    read_policy(company, *company.nodes)
    set_server_rules(company, *(each.replace("ETH", '"test BTC"') for each in (SMALL, LARGE)))
    bitcoin = Bitcoin(office, SimulatedNode(), monkeypatch, lambda: approve_by_people(company))
    bitcoin.fund("2", "21")
    bitcoin.create(amount="1")
    assert settle(company, newest_request(company)) == "Succeeded", company.logs()
    bitcoin.follow()
    bitcoin.mine()
    large = bitcoin.send(amount="20")
    bitcoin.replace(large, "speed_up")
    bitcoin.mine()
    assert (bitcoin.state(large), bitcoin.paid(MINER)) == ("Confirmed", [1, 20])
