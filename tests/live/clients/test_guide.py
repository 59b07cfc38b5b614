"""The guide docs/api/deposits.md, and the Python client's other calls, on real processes and anvil."""

import asyncio
import os
import subprocess
import sys
from datetime import UTC, datetime
from decimal import Decimal

import pytest
import urllib3

from client import ApiError, AsyncQuorate, evm_address
from quickstart.processes import ROOT
from tests.live.chains.external_clients import docs_code_blocks
from tests.live.clients.exchange import PAYEE
from tests.services.server import free_port

pytestmark = pytest.mark.story


@pytest.mark.parametrize("language", ["python", "typescript"])
def test_r35_the_guide_receives_sweeps_and_pays_under_rules_with_requesters(
    exchange, project, language, tmp_path
):
    exchange.require_requester()
    stack, chain, port = exchange.stack, exchange.chain, free_port()
    source = "\n".join(
        docs_code_blocks("api/deposits.md", language, {"-42": f"-{language}", "8080": str(port)})
    )
    if language == "python":
        (tmp_path / "quorate_client").symlink_to(ROOT / "client")
        command = (sys.executable, "-uc", source)
    else:
        command = project.add_script("guide.ts", source)
    hook = {"url": f"http://127.0.0.1:{port}/", "subscribed_events": ["quorate.deposit.confirmed"]}
    endpoint = f"/webhooks/endpoints/{stack.api.post('/webhooks/endpoints', hook)['endpoint_id']}"
    environment = exchange.environment | {"WEBHOOK_KEY": stack.api.get(f"{endpoint}/secret")["public_key"]}
    before = chain.balance(PAYEE)

    def post_unsigned():
        try:
            return urllib3.request("POST", hook["url"], body=b"{}", retries=False).status
        except urllib3.exceptions.HTTPError:
            return None

    with subprocess.Popen(
        command, cwd=tmp_path, env=os.environ | environment, stdout=subprocess.PIPE, text=True
    ) as guide:
        try:
            address = guide.stdout.readline().split()[-1]
            assert stack.wait_for(post_unsigned, "the guide's server") == 400
            exchange.deposit_ether(address, 2 * 10**18)
            printed, _ = guide.communicate(timeout=180)
        finally:
            guide.kill()

    assert guide.returncode == 0
    (sweep,) = exchange.vault.transfers(sender=address)
    (payout,) = exchange.vault.transfers(external_id=f"withdrawal-{language}")
    assert printed.splitlines() == [
        f"Credit 2 ETH to customer-{language}",
        f"Swept {sweep.amount} ETH",
        f"Paid in {payout.transaction_hash}",
    ]
    assert sweep.to == evm_address(exchange.xpub, 0)
    assert (chain.balance(address), sweep.amount + sweep.fee_paid) == (0, 2)
    assert chain.balance(PAYEE) - before == 5 * 10**17


def test_r35_a_token_sweep_names_missing_gas_and_can_be_repeated(exchange):
    exchange.require_requester()
    vault, to = exchange.vault, evm_address(exchange.xpub, 1)
    full, empty = (vault.allocate_address(name, label="Zoë").address for name in ("full", "empty"))
    exchange.deposit_tokens(full, 12_500_000)
    payment = {"chain_id": 1, "to": to, "asset": "USDC", "external_id": "tokens"}

    first, second = vault.sweep(**payment, senders=[full, empty])
    assert (first.refusal.reason, first.missing_gas > 0, second.refusal.reason) == ("no_gas", True, "empty")
    with pytest.raises(ApiError, match="2029"):
        vault.transfer(**payment, sender=empty, amount="all")
    exchange.deposit_ether(full, 10**17)
    paid = vault.sweep(**payment, senders=[full])[0].transfer.wait(120)
    assert (exchange.token_balance(full), exchange.token_balance(to)) == (0, 12_500_000)

    exchange.deposit_tokens(full, 1)
    assert vault.sweep(**payment, senders=[full])[0].transfer.id == paid.id
    # The same rules refuse a transfer whose amount the client has not signed.
    unsigned = exchange.stack.api.post(
        f"/vaults/{vault.id}/transfers", payment | {"from": full, "amount": "all"}
    )
    approvals = f"/requests/{unsigned['tss_request_id']}/approvals"
    refusals = exchange.stack.wait_for(lambda: exchange.stack.api.get(approvals)["refusals"], "a refusal")
    assert "requester" in refusals[0]["message"]


@pytest.mark.parametrize(("kind", "index"), [("blocking", 5000), ("asyncio", 5001)])
def test_both_python_clients_reach_every_endpoint(exchange, kind, index):
    exchange.approve_everything()
    stack = exchange.stack
    with asyncio.Runner() as runner:
        awaited = AsyncQuorate(stack.url, stack.setup["api_secret"], stack.response_key)
        quorate, result = (awaited, runner.run) if kind == "asyncio" else (stack.api, lambda value: value)
        vault = result(quorate.vault("Treasury", xpub=exchange.xpub))
        own = result(vault.allocate_address(kind))
        assert (
            result(vault.allocated_addresses(external_id=kind))
            == [own]
            == [result(vault.allocate_address(kind))]
        )

        exchange.deposit_ether(own.address, 10**18 + 1)
        (deposit,) = stack.wait_for(
            lambda: result(vault.deposits(external_id=kind, internal=False)), "the deposit"
        )
        assert result(quorate.deposit(deposit.deposit_id)).amount == Decimal("1.000000000000000001")
        balances = {each.address: each.balance for each in result(vault.address_balances(asset="ETH"))}
        assert balances[own.address] == deposit.amount
        (total,) = result(vault.total_balances(chain_id=1))
        assert next(each.balance for each in total.assets if each.asset == "ETH") >= deposit.amount
        day = datetime.fromtimestamp(deposit.mined_timestamp // 1000, UTC).date()
        assert result(quorate.save_rates([{"date": day, "asset": "ETH", "currency": "USD", "rate": 2}])) == 1
        assert result(quorate.delete_rates("ETH", "GBP", day, day)) == 0
        period = {"first_day": day, "last_day": day, "currency": "USD"}
        assert (
            Decimal(result(vault.statement(**period))["networks"][0]["assets"][0]["receipts"]["value"]) >= 2
        )
        movements = result(vault.statement_movements(**period))
        assert [each["value"] for each in movements if each["address"] == own.address] == ["2"]
        payment = {"to": evm_address(exchange.xpub, 2), "asset": "ETH"}
        (swept,) = result(vault.sweep(chain_id=1, senders=[own.address], external_id=kind, **payment))
        assert swept.transfer.sender == own.address

        exchange.chain.fund(evm_address(exchange.xpub, index))
        assert result(vault.balances(index=index))[0].assets[0].balance == 100
        account = {"chain_id": 1, "sender_index": index}
        estimate = result(vault.estimate(**account, **payment, amount="all"))
        assert estimate.gas * estimate.max_fee_per_gas == (100 - estimate.amount) * 10**18
        rows = [payment | {"amount": n, "external_id": f"{kind}-{n}", "note": "Wages"} for n in (1, 2)]
        first, again = (result(vault.transfer_batch(**account, transfers=rows)) for _ in range(2))
        assert [each.id for each in first] == [each.id for each in again]
        assert [each.origin.external_id for each in first] == [each.external_id for each in first]
        assert 96 < result(vault.transfer(**account, **payment, amount="all", external_id=kind)).amount < 97
        assert result(vault.rescan(chain_id=1, from_block=1, to_block=1))["next_block"] == 1
        runner.run(awaited.close())
