"""Every registered kind of network, and a made-up third one, read through the common interface."""

import ast
import json
import subprocess
import tomllib
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest
from django.apps import apps
from django.conf import settings
from django.urls import reverse

from product import ROOT
from quickstart.processes import python_command
from quorate.bitcoin.models import BitcoinDeposit
from quorate.deposits.models import ChainCursor
from quorate.evm import addresses
from quorate.networks.reader import get_reader
from quorate.payments.drivers import list_drivers
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, bitcoin, pipeline
from tests.quorate.console.browsing import page, words
from tests.quorate.console.payments.paying import exported, olga, work
from tests.quorate.deposits.recorded import allocate, deposit
from tests.quorate.networks import tally
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER
from tests.vaults import openapi_conformance
from vaults.models import Organisation

__all__ = ["bitcoin", "olga", "pipeline", "work"]
pytestmark = pytest.mark.paired


class Records(NamedTuple):
    """A deposit of 1.5 to the address of "c-7" (Ann), and the waiting transfer "rent" of 0.5."""

    deposit: Any
    transfer: Any
    recipient: str
    symbol: str
    chain_filter: str
    network: str = ""


def record_on_evm(request, pipeline):
    vault, refresh = pipeline.coordinator.vault, request.getfixturevalue("work")
    addresses.watch_next_addresses()
    ChainCursor.objects.create(
        chain_id=1, final_number=0, look_at=vault.created_at, starts_at=vault.created_at
    )
    received = deposit(allocate(vault, "c-7", "Ann"), ETHER * 3 // 2, token="")
    sent = pipeline.create(amount="0.5", external_id="rent")
    pipeline.chain.eth_getBalance = lambda address, block: "0x0"
    get_reader(sent).request_balances(vault)
    refresh()
    return Records(received, sent, RECIPIENT, "ETH", "1")


def record_on_bitcoin(request, pipeline):
    request.getfixturevalue("monkeypatch").setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    site = request.getfixturevalue("bitcoin")
    body = {"network": NETWORK, "external_id": "c-7", "label": "Ann"}
    site.node.pay({site.api.post(f"{site.path}/addresses", body).json["address"]: BTC * 3 // 2})
    site.mine()
    sent = site.create(external_id="rent")
    return Records(BitcoinDeposit.objects.get(), sent, PAYEE, "test BTC", "Bitcoin's test networks", NETWORK)


def record_on_tally(request, pipeline):
    # An EVM transfer gives up its Sign request and its audit events.
    patch, donor = request.getfixturevalue("monkeypatch"), pipeline.create()
    signing, transfer_id = pipeline.newest_request(), donor.pk
    donor.attempts.all().delete()
    donor.delete()
    patch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    # The OpenAPI document is built once in a process, so it must stay without this kind.
    openapi_conformance.document()
    patch.setattr(openapi_conformance, "_validator", lambda *_: SimpleNamespace(validate=lambda body: None))
    (installation := tally.installed(patch)).__enter__()
    request.addfinalizer(lambda: installation.__exit__(None, None, None))
    return Records(*tally.record(signing, transfer_id), "tally:bob", tally.SYMBOL, tally.NAME, tally.NETWORK)


# A newly registered kind fails this suite until it has a function here.
RECORDERS = {"transfer": record_on_evm, "bitcoin_transfer": record_on_bitcoin, "made_up": record_on_tally}


@pytest.fixture(params=[*(each.event_family for each in list_drivers()), "made_up"])
def records(request, pipeline):
    return RECORDERS[request.param](request, pipeline)


def test_the_history_lists_and_filters_transfers_and_deposits(records, olga):
    def find(**query):
        rows = page(olga, "transfers", records.deposit.vault_id, **query).context["history"]
        return {row.source for row in rows}

    sent, received = {records.transfer}, {records.deposit}
    assert find() == find(chain=records.chain_filter) == find(asset=records.symbol.lower()) == sent | received
    assert find(direction="out") == find(text="rent") == find(state="AwaitingApproval") == sent
    assert find(direction="in") == find(text="c-7") == received
    assert (
        find(chain="Solana") == find(asset="DOGE") == find(state="Held") == find(until="2001-01-01") == set()
    )
    assert find(after=records.transfer.pk) | find(after=records.deposit.pk) in (sent, received)
    assert f"deposit/{records.deposit.pk}" in olga.get(reverse("admin:requests"), {"text": "c-7"}).text


def test_the_pages_describe_transfers_deposits_addresses_and_balances(records, olga):
    vault, address = records.deposit.vault, str(records.deposit.address)
    paid, received = f"0.5 {records.symbol}", f"1.5 {records.symbol}"
    assert f"{paid} to {records.recipient}" in words(page(olga, "transfer", records.transfer.pk))
    assert "These payments are not paid yet" in words(page(olga, "transfers", vault.pk))
    assert f"+{received}" in (shown := words(page(olga, "deposit", records.deposit.pk)))
    assert f"Ann {address}" in shown
    assert f"external id c-7 {received}" in words(page(olga, "vault_receive", vault.pk))
    other = {f"{records.network}-find".lstrip("-"): "c-8"}
    assert address not in words(page(olga, "vault_receive", vault.pk, **other))
    lines = page(olga, "vault", vault.pk).context["balances"].lines
    assert (records.symbol, "1.5") in [(each.symbol, each.balance) for each in lines]
    for name in ("index", "vaults"):
        assert received in words(olga.get(reverse(f"admin:{name}"))), name
    assert "Closing balance 1.5" in words(page(olga, "vault_statement", vault.pk, until="2999-01-01"))
    log = olga.get(reverse("desk:log", args=[vault.organisation_id]), {"vault": vault.pk})
    assert f"the transfer of {paid}" in words(log)
    key = vault.pk, address.lower()
    assert get_reader(records.deposit).find_own_addresses({address, records.recipient}) == {key: "Ann"}


def test_the_export_has_transfers_and_deposits(records, pipeline, olga):
    rows = {bool(each["deposit"]): each for each in exported(olga, pipeline.coordinator)}
    sent = [rows[False][name] for name in ("transfer", "amount", "currency", "address")]
    assert sent == [str(records.transfer.pk), "0.5", records.symbol, records.recipient]
    received = [
        rows[True][name] for name in ("amount deposited", "deposit currency", "address", "address id")
    ]
    assert received == ["1.5", records.symbol, str(records.deposit.address), "c-7"]


def test_the_api_lists_and_gets_transfers_deposits_addresses_and_balances(records, pipeline):
    def read(route, *filters):
        network = [f"network={records.network}"] if records.network else []
        reply = pipeline.api.get(route, "&".join([*network, *filters]))
        assert reply.status == 200, reply.body
        return reply.json["data"]

    for route, row, amount in (("transfers", records.transfer, "0.5"), ("deposits", records.deposit, "1.5")):
        (listed,) = read(f"/{route}", f"state={row.state}")
        assert (listed[f"{route[:-1]}_id"], listed["amount"]) == (str(row.pk), amount)
        assert read(f"{pipeline.path}/{route}") == [listed] == [pipeline.api.get(f"/{route}/{row.pk}").json]
        assert read(f"/{route}", "max_created_timestamp=1000000000000") == []
    address = str(records.deposit.address)
    assert [each["address"] for each in read(f"{pipeline.path}/addresses/allocated")] == [address]
    balances = read(f"{pipeline.path}/balances/addresses")
    assert [(each["address"], each["balance"]) for each in balances] == [(address, "1.5")]
    (total,) = read(f"{pipeline.path}/balances/total")
    assert total.get("assets", [total])[0]["balance"] == "1.5"
    assert pipeline.api.get("/transfers", "network=unknown").status == 400


def test_nobody_reads_the_rows_of_another_organisation(records, pipeline, olga):
    stranger = Organisation.objects.create(name="Globex")
    for name, row in (("transfer", records.transfer), ("deposit", records.deposit)):
        type(row).objects.update(organisation=stranger)
        assert page(olga, name, row.pk).status_code == 404
        assert pipeline.api.get(f"/{name}s/{row.pk}").status == 404
        assert (
            pipeline.api.get(f"/{name}s", records.network and f"network={records.network}").json["data"] == []
        )
    assert f"deposit/{records.deposit.pk}" not in olga.get(reverse("admin:requests"), {"text": "c-7"}).text


def test_the_openapi_document_describes_a_new_kind():
    """Views read the registry when they are imported, so the kind is registered in a new process."""
    program = (
        "import django; django.setup(); from tests.quorate.networks import tally; tally.register();"
        " from config.views import openapi; print(openapi.encoded_document().decode())"
    )
    document = json.loads(subprocess.check_output(python_command("-c", program), cwd=ROOT))
    route, schemas = document["paths"]["/v2/vaults/{vault_id}/transfers"], document["components"]["schemas"]
    (network,) = (each for each in route["get"]["parameters"] if each["name"] == "network")
    assert tally.NETWORK in network["schema"]["enum"]
    assert "Bitcoin" not in network["description"]
    for name, part in (("NewTallyTransfer", "requestBody"), ("TallyTransfer", "responses")):
        assert f'"#/components/schemas/{name}"' in json.dumps(route["post"][part])
        assert name in schemas


@pytest.mark.core
def test_only_the_listed_modules_import_the_models_of_evm_chains():
    """These models share their modules with the common ones, so the import rule cannot see them."""
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    (rule,) = (each for each in contracts if each["name"].startswith("Networks are read"))
    listed = {each.split()[0] for each in rule["ignored_imports"]}
    tables = (*apps.get_app_config("payments").get_models(), *apps.get_app_config("deposits").get_models())
    of_evm = {each.__name__ for each in tables} - {"Rate", "RestartWait", "VaultRestore"}
    importers = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts)
        for package in rule["source_modules"]
        for path in ROOT.joinpath(*package.split(".")).rglob("*.py")
        for node in ast.parse(path.read_text()).body
        if isinstance(node, ast.ImportFrom)
        and node.module in ("quorate.payments.models", "quorate.deposits.models")
        and of_evm & {each.name for each in node.names}
    }
    assert "quorate.console.payments.pay_form" in importers
    assert importers <= listed
