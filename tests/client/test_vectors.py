"""The Python client against the vectors that it shares with the TypeScript client."""

import json
from dataclasses import replace
from types import SimpleNamespace

import httpx2
import pytest

from chains.address_types import ADDRESS_TYPES
from client import (
    NotVerified,
    Quorate,
    QuorateError,
    Request,
    Vault,
    bitcoin_address,
    evm_address,
    signing,
    steps,
    verify_webhook,
    webhooks,
)
from mpc.xpub import ExtendedPublicKey
from tests.client.vectors import NOW_MS, VAULT, VECTORS, XPUB, response_headers
from wire.address_list import AddressQuery, list_addresses


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    clock = SimpleNamespace(time=lambda: NOW_MS / 1000, time_ns=lambda: NOW_MS * 10**6)
    for module in (signing, webhooks):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(steps, "_FIRST_PAUSE_S", 0.0)


def connect(respond):
    http = httpx2.Client(transport=httpx2.MockTransport(respond))
    return Quorate("http://127.0.0.1", VECTORS["key"], VECTORS["response_key"], http=http)


def signed(value, status=200):
    body = json.dumps(value).encode()
    return httpx2.Response(status, content=body, headers=response_headers(body))


def outcome(function):
    try:
        return function()
    except QuorateError as error:
        return type(error).__name__


def test_requests_are_signed():
    quorate = connect(lambda request: signed(request.headers["BIZ-API-SIGNATURE"]))
    assert quorate.get("/x", **VECTORS["get"]["query"]) == VECTORS["get"]["signature"]
    assert quorate.post("/x", VECTORS["post"]["body"]) == VECTORS["post"]["signature"]


@pytest.mark.parametrize("case", VECTORS["responses"])
def test_responses_are_verified(case):
    quorate = connect(lambda _: httpx2.Response(case["status"], text=case["body"], headers=case["headers"]))
    assert outcome(lambda: quorate.get("/x")) == (case["error"] or json.loads(case["body"]))


@pytest.mark.core
@pytest.mark.parametrize("case", VECTORS["webhooks"])
def test_webhooks_are_verified(case):
    found = outcome(lambda: verify_webhook(case["body"].encode(), case["headers"], case["key"]))
    assert found == (json.loads(case["body"]) if case["valid"] else "NotVerified")


@pytest.mark.core
def test_an_empty_webhook_secret_is_refused():
    with pytest.raises(ValueError, match="key must be"):
        verify_webhook(b"{}", {}, "whsec_")


def test_addresses_are_derived_only_from_a_root_key():
    for xpub, index, address in VECTORS["addresses"]:
        assert evm_address(xpub, index) == address
    for xpub in VECTORS["bad_xpubs"]:
        with pytest.raises(ValueError, match="xpub must be"):
            evm_address(xpub, 0)
    with pytest.raises(ValueError, match="index must be"):
        evm_address(XPUB, 2**31)


@pytest.mark.parametrize("case", VECTORS["allocations"])
def test_r3_an_allocated_address_is_checked(case):
    quorate = connect(lambda request: signed(VAULT if request.method == "GET" else case["response"]))
    found = outcome(lambda: quorate.vault(VAULT["vault_id"], xpub=XPUB).allocate_address("c1").address)
    assert found == (case["response"]["address"] if case["valid"] else "NotVerified")


@pytest.mark.security
@pytest.mark.parametrize("cases", ["allocations", "bitcoin_allocations"])
def test_r3_no_address_is_allocated_without_xpub_unless_the_check_is_declined(cases):
    response = next(each["response"] for each in VECTORS[cases] if each["valid"]) | {"address": "other"}
    sent = []

    def allocate(**options):
        vault = Vault(connect(lambda request: sent.append(request) or signed(response)), VAULT, **options)
        return (vault if cases == "allocations" else vault.bitcoin()).allocate_address("c1")

    for options in ({}, {"xpub": None}):
        with pytest.raises(ValueError, match="must be verified"):
            allocate(**options)
    assert not sent
    with pytest.raises(ValueError, match="xpub must be"):
        allocate(xpub="")
    assert allocate(xpub=False).address == "other"


@pytest.mark.security
@pytest.mark.parametrize("cases", ["allocations", "bitcoin_allocations"])
def test_r3_a_listed_address_is_checked_like_a_new_one(cases):
    row = next(each["response"] for each in VECTORS[cases] if each["valid"])

    def find(external_id, **options):
        page = {"data": [row], "pagination": {"after": ""}}
        vault = Vault(connect(lambda request: signed(page)), VAULT, **options)
        account = vault if cases == "allocations" else vault.bitcoin()
        return [each.address for each in account.allocated_addresses(external_id=external_id)]

    assert find("c1", xpub=XPUB) == find("c1", xpub=False) == [row["address"]]
    with pytest.raises(ValueError, match="must be verified"):
        find("c1")
    with pytest.raises(NotVerified, match="another external_id"):
        find("c2", xpub=XPUB)


@pytest.mark.security
def test_a_lost_external_id_does_not_match_every_customer():
    vault = Vault(connect(lambda request: signed({"data": [], "pagination": {"after": ""}})), VAULT, XPUB)
    for account in (vault, vault.bitcoin()):
        for find in (account.allocated_addresses, account.deposits, account.transfers):
            assert find() == []
            with pytest.raises(ValueError, match="external_id must not be empty"):
                find(external_id=None)


@pytest.mark.security
@pytest.mark.parametrize(
    ("chain", "type"),
    [(chain, type) for chain, types in ADDRESS_TYPES.items() if chain.startswith("btc") for type in types],
)
def test_r3_descriptors_are_checked_against_xpub(chain, type):
    def build(root):
        return list_addresses([root], AddressQuery(chain=chain, type=type))["descriptors"]

    def fetch(descriptors):
        vault = Vault(connect(lambda request: signed({"descriptors": descriptors})), VAULT, XPUB)
        return vault.descriptors(chain, type)

    root = ExtendedPublicKey.parse(XPUB, "secp256k1")
    own, other = build(root), build(replace(root, chain_code=bytes(32)))
    assert fetch(own).receiving == own[1]
    for forged in (other, [*own[:2], other[2]], [own[0], own[2], own[1]], [f"sh({each}" for each in own]):
        with pytest.raises(NotVerified, match="descriptors"):
            fetch(forged)


@pytest.mark.core
def test_bitcoin_addresses_are_derived_without_the_ripemd_160_of_hashlib(monkeypatch):
    monkeypatch.delattr("hashlib.new")
    for index, network, address in VECTORS["bitcoin_addresses"]:
        assert bitcoin_address(XPUB, index, network) == address
    with pytest.raises(ValueError, match="network must be"):
        bitcoin_address(XPUB, 0, "eth")


@pytest.mark.core
@pytest.mark.parametrize("case", VECTORS["bitcoin_allocations"])
def test_r3_an_allocated_bitcoin_address_is_checked(case):
    account = Vault(connect(lambda _: signed(case["response"])), VAULT, XPUB).bitcoin()
    found = outcome(lambda: account.allocate_address("c1").address)
    assert found == (case["response"]["address"] if case["valid"] else "NotVerified")


@pytest.mark.core
def test_r3_listed_addresses_and_the_default_sender_are_checked():
    row = VECTORS["allocations"][1]["response"] | {"address_index": 100}
    first = {"path": "m/44/60/0/0/0", "address": row["address"]}
    page = {"data": [row], "pagination": {"after": ""}, "addresses": [first]}
    vault = Vault(connect(lambda _: signed(page)), VAULT, XPUB)
    for method in (
        vault.allocated_addresses,
        vault.address_balances,
        vault.transfer,
        lambda: vault.address("eth"),
        lambda: vault.address("btc"),
        vault.bitcoin().allocated_addresses,
        vault.bitcoin().address_balances,
    ):
        with pytest.raises(NotVerified, match="extended public key"):
            method()


@pytest.mark.core
@pytest.mark.security
def test_the_coordinator_cannot_choose_the_vault_or_the_path_that_is_signed():
    other = VAULT | {"vault_id": "other"}
    page = {"data": [VAULT | {"vault_id": "other/transfers#"}], "pagination": {"after": ""}}
    quorate = connect(lambda _: signed(other | page))
    assert outcome(lambda: quorate.vault(VAULT["vault_id"])) == "NotVerified"
    assert outcome(lambda: quorate.vault("Treasury")) == "NotVerified"
    request = Request(quorate, {"tss_request_id": "../transfers/t1/speed_up#"})
    assert outcome(request.replace) == outcome(request.cancel) == "NotVerified"


@pytest.mark.core
@pytest.mark.parametrize("case", VECTORS["sweeps"], ids=lambda case: case["name"])
def test_a_sweep_sends_the_requests_and_returns_the_outcome_of_each_vector(case):
    exchanges = list(case["exchanges"])

    def respond(request):
        expected = exchanges.pop(0)
        body = {name: value for name, value in json.loads(request.content or "{}").items() if value}
        assert (request.url.raw_path.decode(), body) == (expected["path"], expected["body"])
        return signed(expected["response"], expected["status"])

    def sweep():
        (result,) = Vault(connect(respond), VAULT).sweep(**case["params"])
        return (
            result.transfer.cancel().id
            if result.transfer
            else f"{result.refusal.reason} {result.missing_gas or 0}"
        )

    assert (outcome(sweep), exchanges) == (case["outcome"], [])


@pytest.mark.core
def test_a_sweep_with_bad_arguments_sends_nothing():
    vault, params = Vault(connect(lambda _: pytest.fail("sent")), VAULT), VECTORS["sweeps"][0]["params"]
    for senders in ([params["to"].lower()], params["senders"] * 2, params["senders"][0]):
        with pytest.raises(ValueError, match="different addresses"):
            vault.sweep(**params | {"senders": senders})
    for changes in ({"external_id": ""}, {"to": None}, {"amount": "1"}):
        with pytest.raises(TypeError, match=next(iter(changes))):
            vault.sweep(**params | changes)
