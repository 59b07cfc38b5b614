"""Both kinds of network survive the same faults of their RPC providers, on simulated and on real nodes."""

import re
from pathlib import Path

import httpx2
import pytest
from django.conf import settings

from config.environment import read_rpc_providers
from foundation.runtime.redis_client import redis_client
from quorate.bitcoin import provider as bitcoin_provider
from quorate.networks.providers import endpoints, failover
from quorate.payments.errors import ProviderUnavailable
from quorate.setup import environment_file
from tests.bitcoin_nodes import Btcd, Knots, start_node
from tests.live.differential.anvil import anvil
from tests.quorate.payments.gateways import SECRETS, BitcoinNetwork, EvmNetwork, error, result
from tests.services.server import free_port

pytestmark = pytest.mark.paired
SIMULATED = ["evm", "bitcoin"]
REAL = [
    pytest.param("anvil", marks=pytest.mark.story),
    pytest.param("btcd"),
    pytest.param("knots", marks=pytest.mark.campaign),
]
on_all_nodes = pytest.mark.parametrize("network", SIMULATED + REAL, indirect=True)
on_both_kinds = pytest.mark.parametrize("network", SIMULATED, indirect=True)


@pytest.fixture
def network(request, pipeline, monkeypatch, tmp_path):
    match request.param:
        case "evm":
            yield EvmNetwork(pipeline, monkeypatch)
        case "bitcoin":
            yield BitcoinNetwork(pipeline, monkeypatch)
        case "anvil":
            with anvil(tmp_path / "anvil.log", "--no-mining") as chain:
                yield EvmNetwork(pipeline, monkeypatch, chain)
        case name:
            with start_node({"btcd": Btcd, "knots": Knots}[name]) as node:
                yield BitcoinNetwork(pipeline, monkeypatch, node)


def become_another_process():
    failover._endpoint.cache_clear()


def pay(network):
    transfer = network.create()
    network.work()
    network.mine()
    return network.state(transfer)


@on_all_nodes
def test_a_stalled_first_url_gives_no_estimate_and_swallows_no_payment(network):
    assert network.estimate_fee() == network.first.fee
    network.stall(network.first)
    network.mine()
    become_another_process()
    assert network.estimate_fee() == network.second.fee
    assert (pay(network), network.error()) == ("Confirmed", "")
    network.first.faults.clear()
    assert (pay(network), network.estimate_fee()) == ("Confirmed", network.first.fee)


@on_both_kinds
def test_a_stalled_url_does_not_hide_the_refusal_of_the_url_at_the_head(network):
    network.stall(network.first)
    network.mine()
    network.second.faults[network.broadcast_method] = lambda _: error(-26, "fee too low")
    transfer = network.create()
    network.work()
    assert (network.state(transfer), "fee too low" in transfer.state_reason) == ("Signed", True)


@on_all_nodes
def test_a_dead_first_url_is_passed_over_by_every_process_until_its_turn_comes_again(network, monkeypatch):
    network.first.die()
    assert network.estimate_fee() == network.second.fee
    become_another_process()
    network.first.calls.clear()
    assert (network.estimate_fee(), network.first.calls.total()) == (network.second.fee, 0)
    assert (pay(network), network.error()) == ("Confirmed", "")
    network.first.faults.clear()
    monkeypatch.setattr(failover, "_DEMOTED_S", 0)
    assert network.estimate_fee() == network.first.fee


@on_both_kinds
@pytest.mark.parametrize("redis", ["none", "down"])
def test_without_redis_a_process_remembers_a_dead_url_by_itself(network, monkeypatch, redis):
    client = redis_client(f"redis://127.0.0.1:{free_port()}", 1)
    monkeypatch.setattr(endpoints, "redis_client", lambda *_: client)
    if redis == "none":
        monkeypatch.setattr(endpoints, "app_settings", type("Embedded", (), {"REDIS_URL": ""}))
    network.first.die()
    assert [network.estimate_fee() for _ in range(2)] == [network.second.fee] * 2
    assert network.first.calls.total() == 1


@on_all_nodes
def test_a_forbidden_estimate_counts_as_none_and_a_forbidden_broadcast_is_named(network, monkeypatch):
    network.first.answer(network.estimate_method, 403)
    assert network.estimate_fee() == network.second.fee
    for gateway in (network.first, network.second):
        gateway.answer(network.estimate_method, 403)
        gateway.answer(network.broadcast_method, 403)
    transfer = network.create()
    network.work()
    assert f"it does not allow {network.broadcast_method}: HTTP status 403" in network.error()
    network.second.faults.clear()
    network.work()
    assert (network.state(transfer), network.error()) == ("Broadcast", "")
    if isinstance(network, BitcoinNetwork):
        network.second.answer(network.estimate_method, 403)
        monkeypatch.setattr(bitcoin_provider, "REGTEST", "another network")
        assert "fee_rate: is required" in network.estimate().body.decode()


@on_both_kinds
@pytest.mark.parametrize(
    ("response", "words"),
    [
        (httpx2.Response(401), "it refuses the password or key: HTTP status 401"),
        (error(-32000, "Unauthorized: swordfish"), "it refuses the password or key: JSON-RPC error -32000"),
        (httpx2.Response(307, headers={"Location": "https://second.example"}), "it redirects"),
    ],
    ids=["status", "error", "redirect"],
)
def test_a_permanent_answer_is_named_with_the_status_of_an_outage(network, monkeypatch, response, words):
    monkeypatch.setattr(failover, "_PAUSE_S", 3600)
    network.first.faults["*"] = lambda *_: response
    network.second.die()
    outage = network.estimate()
    assert (outage.status, words in outage.json["error_message"]) == (503, True)
    assert outage.json["error_message"].endswith("Try again later.")
    assert not any("first" in each.headers["X-Api-Key"] for each in network.second.requests)
    network.second.faults = network.first.faults
    for _ in range(5):
        become_another_process()
        reply = network.estimate()
    assert (reply.status, reply.json["error_code"]) == (503, outage.json["error_code"])
    assert reply.json["error_message"].endswith("Ask the operator to correct this.")
    assert (words in reply.json["error_message"], network.first.calls.total()) == (True, 4)


@on_both_kinds
@pytest.mark.parametrize(("status", "words"), [(401, "refuses the password"), (403, "does not allow")])
def test_a_key_that_is_revoked_while_in_use_is_named_and_is_not_taken_for_no_estimate(network, status, words):
    for gateway in (network.first, network.second):
        assert network.estimate_fee() == gateway.fee
        gateway.answer("*", status)
    outage = network.estimate()
    assert (outage.status, words in outage.body.decode()) == (503, True)


@pytest.mark.parametrize("network", ["bitcoin"], indirect=True)
def test_a_verdict_in_the_words_of_a_rate_limit_is_a_refusal(network):
    verdict = "TX rejected: transaction has been rejected by the rate limiter due to low fees"
    for gateway in (network.first, network.second):
        gateway.faults[network.broadcast_method] = lambda _: error(-26, verdict)
    transfer = network.create()
    network.work()
    assert (network.state(transfer), verdict in transfer.state_reason) == ("Signed", True)


@pytest.mark.parametrize(
    ("network", "response"),
    [
        *((name, httpx2.Response(413)) for name in SIMULATED),
        *((name, error(-32000, "not permitted")) for name in SIMULATED),
        *(pytest.param(*each.values, error(-32000, "not permitted"), marks=each.marks) for each in REAL),
    ],
    indirect=["network"],
)
def test_refused_transactions_hold_back_no_independent_transfer(network, monkeypatch, response):
    monkeypatch.setattr(failover, "_PAUSE_S", 3600)
    monkeypatch.setattr(failover, "_FAILURES_BEFORE_PAUSE", 2)
    transfers, refused = [network.create() for _ in range(3)], set()

    def refuse_two(signed):
        if len(refused) < 2:
            refused.add(signed)
        return response if signed in refused else None

    for gateway in (network.first, network.second):
        gateway.faults[network.broadcast_method] = refuse_two
    network.work()
    assert sorted(map(network.state, transfers)) == ["Broadcast", "Signed", "Signed"]
    reasons = [each.state_reason for each in transfers if each.state == "Signed"]
    assert "HTTP status 413" in network.error() or all("refuses the transaction" in each for each in reasons)
    network.second.faults.clear()
    network.work()
    network.mine()
    assert set(map(network.state, transfers)) == {"Confirmed"}


@on_all_nodes
def test_a_block_may_take_twenty_seconds_to_begin(network):
    network.first.delay_s = network.second.delay_s = 20
    assert (pay(network), network.error()) == ("Confirmed", "")
    assert network.download_block()
    network.first.delay_s = network.second.delay_s = 40
    with pytest.raises(ProviderUnavailable, match="the request timed out"):
        network.download_block()


@on_both_kinds
def test_bitcoin_is_sent_to_every_url_and_evm_only_to_the_first_even_after_it_failed_a_read(network):
    network.first.answer("*", 502)
    transfer = network.create()
    network.first.faults.clear()
    network.work()
    sent = [each.calls[network.broadcast_method] for each in (network.first, network.second)]
    assert (network.state(transfer), sent) == ("Broadcast", [1, int(isinstance(network, BitcoinNetwork))])


@pytest.mark.parametrize("network", ["bitcoin"], indirect=True)
def test_a_false_height_displaces_no_bitcoin_url_and_a_starting_node_is_named(network):
    network.second.faults["getblockcount"] = lambda: result(10**9)
    assert (pay(network), network.estimate_fee()) == ("Confirmed", network.first.fee)
    network.first.faults["*"] = network.second.faults["getblockcount"] = lambda *_: error(-28, "Loading")
    assert "it is still starting" in network.estimate().json["error_message"]


@on_both_kinds
def test_each_url_gets_its_own_header_and_no_secret_is_stored_or_logged(network, caplog):
    network.first.faults["*"] = lambda *_: error(-32000, " ".join(SECRETS))
    assert network.estimate_fee() == network.second.fee
    network.second.die()
    shown = network.estimate().json["error_message"]
    for name, gateway in (("first", network.first), ("second", network.second)):
        sent = {(each.headers["X-Api-Key"], each.url.fragment) for each in gateway.requests}
        assert sent == {(f"{name} swordfish", "")}
    redis = redis_client(settings.QUORATE["REDIS_URL"], 60)
    stored = {key: redis.hgetall(key) for key in redis.scan_iter(f"{endpoints._PREFIX}*")}
    assert (len(stored), "RPC provider 2" in caplog.text) == (2, True)
    assert not any(secret in f"{stored}{shown}{caplog.text}" for secret in SECRETS)


def test_the_manuals_example_of_a_header_works_in_the_settings_file(monkeypatch):
    manual = (Path(__file__).parents[3] / "docs/operators/providers.md").read_text()
    (line,) = re.findall("`([^`]*#X-Api-Key=[^`]*)`", manual)
    monkeypatch.setenv("ETHEREUM_NODES", environment_file.parse(line, "site.env")["ETHEREUM_NODES"])
    assert read_rpc_providers("ETHEREUM_NODES") == {1: "https://node.example.com#X-Api-Key=KEY"}


@pytest.mark.parametrize("network", ["bitcoin"], indirect=True)
def test_a_dead_url_is_not_asked_for_what_the_other_url_cannot_tell(network):
    network.first.die()
    network.second.answer("getmempoolinfo", 403)
    network.estimate_fee()
    network.first.calls.clear()
    assert (network.estimate_fee(), network.first.calls.total()) == (network.second.fee, 0)
