"""A vault's cached balances and its list of payments, on a chain that the test controls."""

from datetime import timedelta

import httpx2
import pytest
from django.urls import reverse
from django.utils import timezone

from quorate.console.payments import payment_history
from quorate.evm import accounts, balance_cache
from quorate.networks.providers.failover import display_host
from quorate.payments.models import BalanceSnapshot, Transfer
from tests.chains.evm_builders import usdc_transfer
from tests.quorate.console.browsing import TABS, count_queries, page, words
from tests.quorate.console.payments.paying import olga, work
from tests.quorate.payments.conftest import BOOK, RECIPIENT, pipeline
from tests.quorate.payments.fake_chain import RpcFailure
from tests.tss.request_helpers import overwrite_policy
from tests.tss.sign_requests import sign
from tss.models import TssRequest

__all__ = ["olga", "pipeline", "work"]

pytestmark = pytest.mark.paired


def overview(pipeline, browser, **query):
    return words(page(browser, "vault", pipeline.coordinator.vault.id, **query))


def test_no_page_asks_a_provider_and_a_mined_transfer_lowers_the_balance(pipeline, olga, work):
    vault_id = pipeline.broadcast(asset="USDC", amount="120").vault_id
    pipeline.chain.calls.clear()
    for name in (*TABS, "balances"):
        assert page(olga, name, vault_id).status_code == 200
    assert "the balances are being read" in overview(pipeline, olga)
    assert not pipeline.chain.calls

    work()
    shown = overview(pipeline, olga)
    assert "USDC on Ethereum 5,000 120 reserved for waiting payments 4,880 available" in shown
    assert "UTC from one.example, at block 0." in shown
    assert "secret" not in page(olga, "vault", vault_id).text
    assert "USDC on Ethereum 1,000 120 reserved" in overview(pipeline, olga, address=pipeline.sender.lower())
    assert page(olga, "vault", vault_id, address=RECIPIENT).status_code == 404
    pipeline.chain.calls.clear()
    work()
    assert not pipeline.chain.calls

    pipeline.chain.mine()
    pipeline.track()
    work()
    live = page(olga, "balances", vault_id).json()
    assert live["open"]
    assert "<strong>4,880</strong>" in live["parts"]["balances"]
    assert "reserved" not in live["parts"]["balances"]
    assert "4,880 USDC" in words(olga.get(reverse("admin:vaults")))
    pipeline.chain.reorg()
    pipeline.track()
    work()
    assert "USDC on Ethereum 5,000" in overview(pipeline, olga)


def test_a_failed_refresh_keeps_the_old_balance_and_says_so(pipeline, olga, work):
    def refuse(method, parameters):
        raise RpcFailure("project secret is blocked")

    def refresh(intercept):
        pipeline.chain.intercept = intercept
        BalanceSnapshot.objects.update(checked_at=timezone.now() - timedelta(minutes=1))
        overview(pipeline, olga)
        work()
        return overview(pipeline, olga)

    def outage(method, parameters):
        return httpx2.Response(503)

    assert "on Ethereum could not be read" in refresh(outage)
    assert "could not be" not in refresh(lambda method, parameters: None)
    read_at = BalanceSnapshot.objects.get().read_at
    for fault in (outage, refuse):
        shown = refresh(fault)
        assert "on Ethereum could not be updated. The amounts below are from" in shown
        assert "ETH on Ethereum 500" in shown
        assert "secret" not in shown
    assert BalanceSnapshot.objects.get().read_at == read_at
    assert "could not be updated" in words(olga.get(reverse("admin:vaults")))


def test_a_wrong_token_hides_no_other_balance(pipeline, olga, work):
    wrong = {"chain": "chain 1", "contract": RECIPIENT, "symbol": "DAI", "decimals": 18}
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [wrong, *BOOK["tokens"]]})
    overview(pipeline, olga)
    work()
    shown = overview(pipeline, olga)
    assert "DAI on Ethereum Unknown" in shown
    assert "USDC on Ethereum 5,000" in shown


def test_a_new_block_during_a_balance_refresh_triggers_another_refresh(pipeline, olga, work):
    account = pipeline.create().account
    overview(pipeline, olga)

    def mine_once(method, parameters):
        if method == "eth_getBalance" and len(pipeline.chain.blocks) == 1:
            pipeline.chain.mine()
            balance_cache.invalidate(account)

    pipeline.chain.intercept = mine_once
    work()
    assert BalanceSnapshot.objects.get().block_number == 1


def test_the_name_of_a_provider_has_no_api_key():
    assert (
        display_host("https://me:key@mainnet.provider.example:8545/v3/key?key") == "mainnet.provider.example"
    )
    assert display_host(f"https://{'a1' * 16}.eth.provider.example") == "….eth.provider.example"
    assert display_host("http://127.0.0.1:8545") == "127.0.0.1"


def test_transfers_and_raw_signed_payments_appear_in_one_history(pipeline, olga, monkeypatch):
    coordinator = pipeline.coordinator
    acme = {"name": "Acme", "chain": "chain 1", "address": RECIPIENT}
    overwrite_policy(coordinator, book=BOOK | {"payees": [acme]})
    first, raw = pipeline.create(amount="2"), sign(coordinator, usdc_transfer(), description="Rent")
    sign(coordinator, b"Hello")
    last = pipeline.create(amount="3")

    def found(**query):
        return [row.source for row in page(olga, "transfers", first.vault_id, **query).context["history"]]

    assert f"Ethereum To Acme {RECIPIENT} Awaiting approval \u22123 ETH" in words(
        page(olga, "transfers", last.vault_id)
    )
    assert found() == found(chain=1) == found(state="AwaitingApproval") == [last, raw, first]
    assert found(text="acm") == [last, raw, first]
    assert found(text="acme 3.0 eth") == found(text=last.attempts.get().request_id) == [last]
    assert found(asset="eth") == [last, first]
    assert found(text="rent") == found(asset="usdc") == [raw]
    assert found(chain="Bitcoin") == found(chain=137) == found(state="Signed") == []

    # Rows with the same time are neither skipped nor repeated.
    for model in (Transfer, TssRequest):
        model.objects.update(created_at=first.created_at)
    monkeypatch.setattr(payment_history, "PAGE_SIZE", 1)
    seen = found()
    for _ in range(3):
        seen += found(after=seen[-1].pk)
    assert sorted(str(each.pk) for each in seen) == sorted(str(each.pk) for each in (first, raw, last))


def test_query_count_of_balances_and_queues_does_not_grow_with_waiting_transfers(pipeline, olga, work):
    vault = pipeline.coordinator.vault

    def costs():
        return [count_queries(olga, name, str(vault.pk)) for name in ("vault", "balances", "transfers")]

    pipeline.create()
    costs()
    work()
    before = costs()
    for sender in accounts.list_senders(vault, 3):
        pipeline.create(**{"from": sender.address})
    assert costs() == before
