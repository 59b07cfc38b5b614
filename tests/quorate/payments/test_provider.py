"""The provider client fails over between URLs, checks their chain, and keeps chains apart."""

import threading

import httpx2
import pytest
from django.conf import settings

from config.environment import InvalidSetting, read_bitcoin_nodes, read_confirmations, read_rpc_providers
from foundation.runtime.keyed_pool import KeyedPool
from quorate.evm.provider import RpcProvider, parse_quantity
from quorate.evm.transfers.receipts import read_receipt
from quorate.networks.providers import endpoints, failover, pacing
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable, RateLimited
from tests.quorate.payments.fake_chain import FakeChain, RpcFailure


@pytest.fixture
def hosts(monkeypatch):
    """Return the chains behind the two URLs of chain 1, which both contain a password."""
    chains = {"first": FakeChain(), "second": FakeChain()}
    transport = httpx2.MockTransport(lambda request: chains[request.url.host].respond(request))
    monkeypatch.setattr(failover, "_client", lambda: httpx2.Client(transport=transport))
    monkeypatch.setitem(
        settings.QUORATE, "ETHEREUM_NODES", {1: [f"https://{name}/hunter2" for name in chains]}
    )
    return chains["first"], chains["second"]


def fail_with(*error):
    def intercept(method, _):
        if method != "eth_chainId":
            raise RpcFailure(*error)

    return intercept


def test_a_failing_url_is_passed_over_until_the_other_fails(hosts):
    first, second = hosts
    first.intercept = lambda *_: httpx2.Response(502)
    assert [RpcProvider(1).latest_block().hash for _ in range(3)] == [second.blocks[0].hash] * 3
    assert first.calls.total() == 1
    first.intercept, second.intercept = second.intercept, first.intercept
    assert RpcProvider(1).latest_block().hash == first.blocks[0].hash


def test_a_url_that_serves_another_chain_is_skipped_after_the_chain_id_check(hosts, caplog):
    first, second = hosts
    first.chain_id = 5
    assert RpcProvider(1).latest_block().hash == second.blocks[0].hash
    assert set(first.calls) == {"eth_chainId"}
    assert ("it serves chain 5" in caplog.text, "hunter2" in caplog.text) == (True, False)


@pytest.mark.core
def test_dead_urls_are_skipped_for_a_while(hosts, monkeypatch):
    def refuse_connection(*_):
        raise httpx2.ConnectError("https://first/hunter2")

    monkeypatch.setattr(failover, "_PAUSE_S", 3600)
    for chain in hosts:
        chain.intercept = refuse_connection
    for _ in range(10):
        with pytest.raises(ProviderUnavailable) as raised:
            RpcProvider(1).latest_block()
        assert "hunter2" not in raised.value.message
    assert [chain.calls.total() for chain in hosts] == [4, 4]


@pytest.mark.core
def test_a_transfer_does_without_an_optional_method_that_is_over_its_quota(hosts):
    for chain in hosts:
        chain.intercept = fail_with("daily quota exceeded for this method", -32005)
    assert RpcProvider(1).read_optional(parse_quantity, "eth_maxPriorityFeePerGas") is None


@pytest.mark.core
@pytest.mark.parametrize(("patience_s", "error"), [(3600, RateLimited), (0, ProviderUnavailable)])
def test_the_scan_waits_for_the_only_url_with_a_method_until_its_quota_is_used_up(
    hosts, monkeypatch, patience_s, error
):
    monkeypatch.setattr(pacing, "_MAX_INTERVAL_S", 0.001)
    monkeypatch.setattr(failover, "_EXHAUSTED_S", patience_s)
    hosts[0].intercept, hosts[1].intercept = fail_with("rate limit", 429), fail_with("no method", -32601)
    with pytest.raises(ProviderUnavailable) as raised:
        RpcProvider(1, "deposits", pacing.Pacer(0)).read_if_offered(list, "eth_getBlockReceipts")
    assert raised.type is error


# These are errors of Cloudflare, geth, Besu, proxyd and Infura, and two that would be verdicts elsewhere.
PROVIDER_ERRORS = [
    ("Cannot fulfill request", -32046),
    ("transaction indexing is in progress",),
    ("missing trie node",),
    ("Initial sync is still in progress", -32008),
    ("block is out of range", -32019),
    ("daily quota used", -32005),
    ("internal error", -32603),
    ("insufficient funds",),
]
CALL = {"from": "0x" + "22" * 20, "to": "0x" + "33" * 20, "value": "0x1", "data": "0x"}
REQUESTS = {
    "read": lambda client: client.latest_block(),
    "simulation": lambda client: client.simulate(parse_quantity, "eth_estimateGas", CALL),
}


@pytest.mark.parametrize("error", PROVIDER_ERRORS)
@pytest.mark.parametrize("ask", REQUESTS.values(), ids=REQUESTS)
def test_an_error_for_every_request_causes_failover_and_counts_as_an_outage(hosts, ask, error):
    first, second = hosts
    first.intercept = fail_with(*error)
    assert ask(RpcProvider(1))
    second.intercept = first.intercept
    with pytest.raises(ProviderUnavailable) as raised:
        ask(RpcProvider(1))
    assert error[0] not in raised.value.message


def fail_for_call(*error, times=100):
    remaining = iter(range(times))

    def intercept(method, parameters):
        if parameters[:1] == [CALL] and next(remaining, None) is not None:
            raise RpcFailure(*error)

    return intercept


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (("daily quota used", -32005), ProviderUnavailable),
        (("upstream timed out, try again", -32603), ProviderUnavailable),
        (("internal error", -32603), ProviderUnavailable),
        (("Cannot fulfill request", -32046), ProviderUnavailable),
        (("header not found",), ProviderUnavailable),
        (("EVM error OutOfFunds", -32603), ProviderRefusal),
        (("Transaction gas limit cap exceeded", -32005), ProviderRefusal),
        (("execution reverted: try again tomorrow", 3), ProviderRefusal),
        (("VM execution error", -32015, "Reverted 0x"), ProviderRefusal),
        (("insufficient funds",), ProviderRefusal),
    ],
)
def test_an_error_for_one_call_counts_as_a_refusal_unless_it_reports_overload(hosts, error, expected):
    for chain in hosts:
        chain.intercept = fail_for_call(*error)
    with pytest.raises(expected):
        REQUESTS["simulation"](RpcProvider(1))


def test_a_simulation_succeeds_if_a_retry_or_another_url_returns_a_result(hosts):
    first, second = hosts
    first.intercept, second.intercept = fail_for_call("block not found", times=1), fail_with("down")
    assert REQUESTS["simulation"](RpcProvider(1)) == 21_000
    first.intercept, second.intercept = fail_for_call("block not found"), lambda *_: None
    assert REQUESTS["simulation"](RpcProvider(1)) == 21_000


def test_a_revert_is_a_refusal_without_retry_or_failover(hosts):
    first, second = hosts
    first.intercept = fail_for_call("execution reverted")
    with pytest.raises(ProviderRefusal):
        REQUESTS["simulation"](RpcProvider(1))
    assert (first.calls["eth_estimateGas"], second.calls.total()) == (1, 0)


def test_an_optional_method_is_taken_from_any_url_and_its_lack_is_no_failure(hosts, caplog):
    first, second = hosts
    first.intercept = fail_with("method not found", -32601)
    assert RpcProvider(1).read_optional(parse_quantity, "eth_maxPriorityFeePerGas") == second.tip
    second.intercept = first.intercept
    assert RpcProvider(1).read_optional(parse_quantity, "eth_maxPriorityFeePerGas") is None
    assert not caplog.text


@pytest.mark.core
def test_the_receipt_of_another_transaction_is_not_accepted(hosts):
    receipt = {"transactionHash": "0x" + "22" * 32, "blockHash": "0x" + "33" * 32, "blockNumber": "0x1"}
    receipt |= {"status": "0x1", "gasUsed": "0x2", "effectiveGasPrice": "0x3", "l1Fee": "0x4"}
    for chain in hosts:
        chain.eth_getTransactionReceipt = lambda _: receipt
    assert read_receipt(RpcProvider(1), "0x" + "22" * 32).fee == 10
    with pytest.raises(ProviderUnavailable):
        read_receipt(RpcProvider(1), "0x" + "11" * 32)


@pytest.mark.core
def test_a_chain_that_hangs_holds_up_no_other_chain():
    released, done = threading.Event(), {1: threading.Event(), 5: threading.Event()}

    def track(chain_id):
        if chain_id == 1:
            released.wait()
        done[chain_id].set()
        return False

    pool = KeyedPool("test", track, lambda: 2)
    try:
        for chain_id in (1, 1, 1, 5):
            pool.dispatch(chain_id)
        assert done[5].wait(60)
        assert not done[1].is_set()
    finally:
        released.set()


@pytest.mark.core
def test_the_settings_take_several_urls_and_one_depth_for_a_chain(monkeypatch):
    monkeypatch.setenv("NODES", "1=https://a, 10=https://b, 1=https://c")
    monkeypatch.setenv("DEPTHS", "137=128, 1=12")
    assert read_rpc_providers("NODES") == {1: ["https://a", "https://c"], 10: "https://b"}
    assert read_confirmations("DEPTHS") == {137: 128, 1: 12}
    for text in ("137=0", "137", "1=2,1=3"):
        monkeypatch.setenv("DEPTHS", text)
        with pytest.raises(InvalidSetting):
            read_confirmations("DEPTHS")


@pytest.mark.core
def test_the_provider_switches_away_from_a_url_whose_latest_block_is_stale(hosts):
    first, second = hosts
    second.mine()
    assert RpcProvider(1).latest_block().number == 0
    first.blocks[0].time -= 600
    assert RpcProvider(1).latest_block().number == 1
    first.calls.clear()
    assert RpcProvider(1).block(1).hash == second.blocks[1].hash
    assert not first.calls


@pytest.mark.core
def test_a_method_counts_as_missing_only_after_repeated_denials(hosts, monkeypatch):
    def ask(method, denials):
        left = [deny] * denials
        hosts[0].intercept = lambda name, values: (
            left.pop()(name, values) if name == method and left else None
        )
        return client.read_if_offered(str, method)

    deny, (*_, client) = fail_with("no such method", -32601), RpcProvider(1).split()
    assert ask("eth_gasPrice", 2)
    # The URL has served this method, so its denials are an outage until they have lasted.
    with pytest.raises(ProviderUnavailable):
        ask("eth_gasPrice", 3)
    assert ask("eth_gasPrice", 0)
    assert (ask("trace_block", 3), client.may_offer("trace_block")) == (None, False)
    denied = client._endpoints[0].age
    monkeypatch.setattr(client._endpoints[0], "age", lambda name: denied(name) + 600 * ("denied" in name))
    assert ask("eth_gasPrice", 3) is None


@pytest.mark.core
def test_a_url_with_a_false_head_displaces_the_first_only_until_that_has_a_recent_block(hosts):
    first, second = hosts
    first.blocks[0].time -= 600
    for _ in range(50):
        second.mine()
    assert RpcProvider(1).latest_block().number == 50
    first.mine()
    assert RpcProvider(1).latest_block().number == 1
    second.calls.clear()
    assert RpcProvider(1).quantity("eth_gasPrice")
    assert not second.calls


@pytest.mark.core
def test_a_stalled_url_gives_no_fee_while_the_url_that_was_ahead_is_down(hosts, monkeypatch):
    first, second = hosts
    first.blocks[0].time -= 600
    second.mine()
    RpcProvider(1).latest_block()
    second.intercept = lambda *_: httpx2.Response(502)
    with pytest.raises(ProviderUnavailable, match="at block 0, behind the chain"):
        RpcProvider(1).forward(str, "eth_gasPrice", [])
    # The other URL may have lied about an idle chain, so its word does not count for ever.
    monkeypatch.setattr(endpoints, "_BEHIND_S", 0)
    assert RpcProvider(1).forward(str, "eth_gasPrice", [])


def test_a_method_that_the_url_at_the_head_lacks_is_not_taken_from_a_stalled_url(hosts):
    first, second = hosts
    first.mine()
    second.blocks[0].time -= 600
    first.intercept = lambda method, _: httpx2.Response(403) if "Priority" in method else None
    assert RpcProvider(1).read_optional(parse_quantity, "eth_maxPriorityFeePerGas") is None


def test_a_forbidden_nonce_is_an_outage_and_not_a_missing_answer(hosts):
    for chain in hosts:
        chain.intercept = lambda method, _: httpx2.Response(403) if "Count" in method else None
    with pytest.raises(ProviderUnavailable, match="does not allow eth_getTransactionCount"):
        RpcProvider(1).read_optional(parse_quantity, "eth_getTransactionCount", CALL["from"], "latest")


@pytest.mark.parametrize(("read", "name"), [(read_rpc_providers, "1"), (read_bitcoin_nodes, "btc")])
def test_a_url_in_the_settings_may_end_in_headers(monkeypatch, read, name):
    for url in ("http://a:b@c/?d=e&f", "https://a/#X-Key=b+/=", "https://a#Authorization=Bearer%20b&Id=c"):
        monkeypatch.setenv("NODES", f"{name}={url},{name}=https://other")
        assert list(read("NODES").values()) == [[url, "https://other"]]
    endings = ("#hunter2", "#Key=", "#Key=hunter2%0A", "#Key=hunter2é", "#Host=hunter2", "#Key=hunter2&")
    passwords = ("http://user:1#hunter2=a@host", "http://user:a@host#authorization=hunter2")
    for url in (*(f"https://a/{each}" for each in endings), *passwords):
        monkeypatch.setenv("NODES", f"{name}={url}")
        with pytest.raises(InvalidSetting) as raised:
            read("NODES")
        assert "hunter2" not in str(raised.value)
