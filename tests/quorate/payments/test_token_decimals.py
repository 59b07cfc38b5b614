"""A token's decimals are compared with its contract when it is proposed, and before it is paid."""

import httpx2
import pytest

from quorate.evm.transfers import replacement
from quorate.payments.models import Transfer
from tests.quorate.payments.conftest import BOOK
from tests.quorate.payments.fake_chain import RpcFailure
from tests.quorate.payments.provider_answers import SIX, USDC, USDT, answer_decimals, propose
from tests.tss.request_helpers import overwrite_policy
from tss.models import TssRequest

pytestmark = pytest.mark.paired

LACKING = ["0x", RpcFailure("execution reverted", 3), RpcFailure("invalid opcode: INVALID")]
FAILING = [RpcFailure("missing trie node"), RpcFailure("Cannot fulfill request", -32046), "0x06", None]


def test_a_policy_change_with_wrong_decimals_is_refused_by_name(pipeline):
    answer_decimals(pipeline, SIX)
    typed = USDT | {"chain": "Ethereum", "contract": USDT["contract"].lower(), "decimals": 18}
    reply = propose(pipeline, USDC, typed)
    assert reply.error == (400, 2006, "policy.book.tokens[1].decimals")
    assert "must be 6 for USDT on Ethereum, not 18" in reply.json["error_message"]
    assert propose(pipeline, USDC | {"decimals": 0}).error == (400, 2006, "policy.book.tokens[0].decimals")
    assert propose(pipeline, USDT | {"symbol": ""}).error == (400, 2006, "policy.book.tokens[0].symbol")
    assert not TssRequest.objects.filter(type="PolicyChange").exists()
    reply = propose(pipeline, USDC, USDT)
    assert (reply.status, "warnings" in reply.json) == (201, False)


def test_token_decimals_are_checked_in_the_first_policy_of_a_vault(pipeline):
    vault = pipeline.api.post("/wallets/mpc/vaults", {"name": "New", "vault_type": "Org-Controlled"}).json
    path = f"/vaults/{vault['vault_id']}/policy"
    answer_decimals(pipeline, SIX + "00" * 64)
    reply = pipeline.api.put(path, {"book": {"tokens": [USDT | {"decimals": 8}]}})
    assert reply.error == (400, 2006, "book.tokens[0].decimals")
    assert "book" not in pipeline.api.get(path).json["policy"]
    answer_decimals(pipeline, "0x")
    (warning,) = pipeline.api.put(path, {"book": {"tokens": [USDT]}}).json["warnings"]
    assert "USDT on Ethereum are not checked" in warning


@pytest.mark.parametrize("answer", LACKING, ids=str)
def test_a_token_without_a_decimals_function_is_accepted_with_a_warning(pipeline, answer):
    answer_decimals(pipeline, answer)
    for reply in (pipeline.post(asset="USDC"), propose(pipeline, USDC, USDT)):
        (warning,) = reply.json["warnings"]
        assert (reply.status, "has no decimals() function" in warning) == (201, True)


def test_a_failed_decimals_call_or_a_missing_contract_returns_503(pipeline):
    for answer in FAILING:
        answer_decimals(pipeline, answer)
        assert (pipeline.post(asset="USDC").status, propose(pipeline, USDT).status) == (503, 503), answer
    for answer in LACKING:
        answer_decimals(pipeline, answer)
        pipeline.chain.contracts.clear()
        reply = propose(pipeline, USDT)
        assert (reply.status, "has no contract at" in reply.json["error_message"]) == (503, True), answer


@pytest.mark.core
def test_wrong_decimals_are_refused_even_if_the_provider_lags(pipeline):
    answer_decimals(pipeline, SIX)
    current = pipeline.chain.intercept
    lagging = httpx2.Response(200, json={"result": "0x"})
    pipeline.chain.intercept = lambda method, parameters: (
        lagging if method == "eth_call" and parameters[1] == "latest" else current(method, parameters)
    )
    assert propose(pipeline, USDT | {"decimals": 8}).status == 400


def test_decimals_are_fetched_only_for_new_tokens_on_chains_with_a_provider(pipeline):
    pipeline.chain.intercept = lambda method, parameters: httpx2.Response(502)
    coin = {"chain": "chain 5", "contract": "", "symbol": "GOR", "decimals": 18}
    tron = USDT | {"chain": "Tron", "contract": "TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t"}
    (warning,) = propose(pipeline, USDC, coin, tron, USDT | {"chain": "chain 10"}).json["warnings"]
    assert "USDT on OP Mainnet are not checked. The chain has no RPC provider" in warning


def test_a_token_with_wrong_decimals_in_the_address_book_is_not_paid(pipeline):
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [USDC | {"decimals": 8}]})
    reply = pipeline.post(asset="USDC", amount="5")
    assert (reply.error, Transfer.objects.count()) == ((400, 2029, "asset"), 0)
    assert "lists USDC on Ethereum with 8 decimals" in reply.json["error_message"]
    assert pipeline.post().status == 201


@pytest.mark.parametrize("chain_id", [5, 777], ids=["with a provider", "without"])
def test_a_coin_with_other_decimals_than_18_is_neither_proposed_nor_paid(pipeline, chain_id):
    coin = {"chain": f"chain {chain_id}", "contract": "", "symbol": "GOR", "decimals": 20}
    assert propose(pipeline, USDC, coin).error == (400, 2006, "policy.book.tokens[1].decimals")
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [coin]})
    pipeline.chain.chain_id = chain_id
    reply = pipeline.post(chain_id=chain_id, asset="GOR", amount="0.5", nonce=0, max_fee_per_gas="3000000000")
    assert (reply.error, Transfer.objects.count()) == ((400, 2029, "asset"), 0)
    assert f"lists GOR on chain {chain_id} with 20 decimals" in reply.json["error_message"]


def test_a_coin_with_wrong_decimals_stops_no_token_payment_and_no_gap_filler(pipeline):
    coin = {"chain": "chain 5", "contract": "", "symbol": "GOR", "decimals": 20}
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [coin, USDC | {"chain": "chain 5"}]})
    pipeline.chain.chain_id = 5
    transfer = pipeline.create(chain_id=5, asset="USDC")
    assert replacement.prepare_gap_filler(transfer.account, 1).rows
