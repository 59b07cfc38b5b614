"""Each list fits into one request at its documented maximum, in the API and in the console's forms.

The maxima come from the OpenAPI document and from the manual's table of limits, and not from the code.
"""

import json
import re
from datetime import date, timedelta
from itertools import batched, cycle, islice
from pathlib import Path
from secrets import token_hex

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.urls import reverse

from quorate.bitcoin.models import BitcoinTransfer
from quorate.dashboard.models import BulkItem, KeyPlan
from quorate.deposits.models import Rate
from quorate.payments.models import Sweep, Transfer, WatchedAddress
from tests.quorate.bitcoin.conftest import NETWORK, bitcoin, outside_address
from tests.quorate.cobo.conftest import backend
from tests.quorate.cobo.guide import CHAIN
from tests.quorate.console.browsing import hidden_fields, submit_form
from tests.quorate.console.conftest import _reset_throttles
from tests.quorate.deposits.conftest import ada, pipeline, vault
from tests.quorate.payments.conftest import RECIPIENT
from tests.tss.key_transfers import import_params
from tests.tss.paying_servers import add_person
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from tests.wire.cobo_bodies import source
from vaults import services
from vaults.models import ApiKey, Group, Node, Vault
from vaults.scopes import KNOWN_SCOPES, READ_SCOPES

__all__ = ["_reset_throttles", "ada", "backend", "bitcoin", "pipeline", "vault"]
pytestmark = pytest.mark.paired

REFERENCE = Path(__file__).parents[1] / "docs/reference"
DOCUMENT = json.loads((REFERENCE / "openapi.json").read_text())
SCHEMAS = DOCUMENT["components"]["schemas"]
# JSON libraries escape each of these characters into six bytes.
NOTE = "\u652f" * 1000
SENT = set()
LIMITED = ("WantedMember", "WantedToken", "WantedApiKey", "NewWebhookEndpoint", "WebhookEndpointChange")
LABELS = [f"{each:a>30}" for each in range(20)]


def find_lists(value, name=""):
    """Yield the name and the schema of each list that has a maximum, unless it must be empty."""
    if isinstance(value, dict) and value.get("maxItems"):
        yield name, value
    for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(inner, dict | list) and key == "properties":
            for field, schema in inner.items():
                yield from find_lists(schema, f"{name.partition('.')[0]}.{field}")
        elif isinstance(inner, dict | list):
            yield from find_lists(inner, name)


LISTS = dict(each for name, schema in SCHEMAS.items() for each in find_lists(schema, name))


def sends(*names, also=()):
    """Register the lists that a test sends, and pass it the common maximum of those in `names`."""
    SENT.update(names, also)
    (maximum,) = {LISTS[name]["maxItems"] for name in names}
    return pytest.mark.parametrize("most", [maximum])


def limit(label):
    found = re.search(rf"^\| {re.escape(label)} \| ([0-9,]+) \|", (REFERENCE / "limits.md").read_text(), re.M)
    return int(found[1].replace(",", ""))


def accepted(reply):
    assert reply.status in (200, 201), reply.body
    return reply.json


def address(number):
    return f"0x{(number + 1) * 0x9E3779B97F4A7C15F39CC0605CEDC8341082276B % 2**160:040x}"


def as_file(*lines):
    return SimpleUploadedFile("rows.csv", "\r\n".join(lines).encode())


def test_every_list_with_a_maximum_is_sent_by_a_test():
    assert set(LISTS) == SENT
    assert not list(find_lists(DOCUMENT["paths"]))


@sends("NewRates.rates")
def test_rates(pipeline, vault, ada, most):
    days = [str(date(2010, 1, 1) + timedelta(days=each)) for each in range(most)]
    row = {"asset": "A" * 16, "currency": "USD", "rate": "123456789.123456789012345678"}
    assert (
        accepted(pipeline.api.post("/rates", {"rates": [row | {"date": day} for day in days]}))["saved"]
        == most
    )
    file = as_file("date,asset,currency,rate", *(f"{day},{row['asset']},EUR,{row['rate']}" for day in days))
    assert submit_form(ada, "rates", vault.organisation_id, file=file).status_code == 302
    assert Rate.objects.count() == 2 * most


@sends("NewTransferBatch.transfers")
def test_a_batch_with_the_longest_ids_and_notes(pipeline, vault, ada, most):
    assert most == limit("Rows in a payout file or a batch")
    row = {"to": RECIPIENT, "asset": "ETH", "amount": "0.01", "description": NOTE}
    rows = [row | {"external_id": f"{each:a>255}"} for each in range(most)]
    body = {"chain_id": 1, "from": pipeline.sender, "transfers": rows, "description": NOTE}
    accepted(pipeline.api.post(f"{pipeline.path}/transfers/batch", body))
    lines = (f"{RECIPIENT},ETH,0.02,{each:b>255},{NOTE}" for each in range(most))
    file = as_file("recipient,asset,amount,external id,note", *lines)
    preview = submit_form(ada, "payout", vault.pk, file=file, chain=1, account=0)
    assert submit_form(ada, "payout", vault.pk, **hidden_fields(preview), act="send").status_code == 302
    assert Transfer.objects.count() == 2 * most


@sends("Batch.items", "Payloads.payloads", also=["Batch.tweaks"])
def test_messages_of_the_largest_total_size(pipeline, most):
    assert most == limit("Messages in a Sign request, or Bitcoin inputs")
    messages = [f"{each:02x}" * (96 * 1024 // most) for each in range(most)]
    path, tweaks = (
        "m" + "/2147483647" * 5,
        [{"scalar": "01" * 32, "x_only": False}] * LISTS["Batch.tweaks"]["maxItems"],
    )
    items = [{"message": each, "path": path, "tweaks": tweaks} for each in messages]
    payloads = [{"as": "raw", "data": each, "path": path} for each in messages]
    for sign in ({"items": items}, {"payloads": payloads}):
        body = {"type": "Sign", "description": NOTE, "sign": sign | {"scheme": "bip340", "hash": "sha256"}}
        accepted(pipeline.api.post(f"{pipeline.path}/requests", body))


@sends("NewSweep.senders")
def test_the_senders_of_a_sweep(pipeline, vault, most):
    senders = [address(each) for each in range(most)]
    WatchedAddress.objects.bulk_create(
        WatchedAddress(vault=vault, index=1000 + index, address=each) for index, each in enumerate(senders)
    )
    body = {"chain_id": 1, "asset": "ETH", "to": pipeline.sender, "senders": senders, "external_id": "all"}
    accepted(pipeline.api.post(f"{pipeline.path}/sweeps", body))
    assert Sweep.objects.get().senders.count() == most


@sends("NewBitcoinTransfer.outputs", "NewBitcoinTransferEstimate.outputs")
def test_the_outputs_of_a_bitcoin_transfer(bitcoin, ada, most):
    bitcoin.fund("1", "1")
    outputs = [{"to": outside_address(each + 1), "amount": "0.001"} for each in range(most)]
    body = {"to": None, "amount": None, "outputs": outputs}
    accepted(bitcoin.post("transfers/estimate", **body, external_id=None))
    accepted(bitcoin.post(**body))
    url = f"{reverse('desk:payout', args=[bitcoin.vault.pk])}?network={NETWORK}"
    file = as_file("recipient,amount", *(f"{each['to']},0.002" for each in outputs))
    preview = ada.post(url, {"file": file, "external_id": "june"})
    assert ada.post(url, hidden_fields(preview) | {"act": "send"}).status_code == 302
    assert [len(each.payments) for each in BitcoinTransfer.objects.all()] == [most, most]


@sends(
    "CoboBitcoinTransfer.utxo_outputs",
    "CoboBitcoinEstimate.utxo_outputs",
    also=["CoboBitcoinTransfer.category_names", "CoboBitcoinReplacement.category_names"],
)
def test_the_outputs_and_categories_of_cobos_bitcoin_transfer(backend, bitcoin, most):
    (made,) = accepted(
        backend.api.post(f"/wallets/{backend.wallet}/addresses", {"chain_id": CHAIN, "count": 1})
    )
    bitcoin.node.pay({made["address"]: 10**8})
    bitcoin.mine()
    outputs = [{"address": outside_address(each + 1), "amount": "0.001"} for each in range(most)]
    body = {"token_id": CHAIN, "source": source(backend.wallet, None)}
    body["destination"] = {"destination_type": "Address", "utxo_outputs": outputs}
    accepted(backend.api.post("/transactions/estimate_fee", body | {"request_type": "Transfer"}))
    key = backend.broadcast(**body, **categories("CoboBitcoinTransfer"))
    bitcoin.follow()
    fee = {"fee_type": "UTXO", "token_id": CHAIN, "fee_rate": "50"}
    accepted(backend.replace(key, "speedup", fee=fee, **categories("CoboBitcoinReplacement")))


def categories(schema):
    return {
        "category_names": [
            NOTE[:98] + str(each) for each in range(LISTS[f"{schema}.category_names"]["maxItems"])
        ]
    }


@sends(*(f"Cobo{name}.category_names" for name in ("Transfer", "ContractCall", "Message", "Replacement")))
def test_the_categories_of_cobos_transactions(backend, most):
    names = categories("CoboTransfer")
    accepted(backend.replace(backend.broadcast(**names), "speedup", **names))
    for kind in ("contract_call", "message_sign"):
        assert len(backend.get(backend.create(kind, **names))["category"]) == most


@sends("NewKeyShareHolderGroup.key_share_holders", "NewRequest.holders")
def test_the_holders_of_a_group(pipeline, vault, ada, most):
    assert most == limit("Holders in a group")
    coordinator = pipeline.coordinator
    nodes = [each.node_id for each in coordinator.join(*(f"Holder {each}" for each in range(most)))]
    holders = [{"tss_node_id": each, "name": f"{NOTE[:20]} {number}"} for number, each in enumerate(nodes)]
    group = {"key_share_holder_group_type": "SigningGroup", "participants": most, "threshold": 2}
    path = f"/wallets/mpc/vaults/{vault.pk}/key_share_holder_groups"
    accepted(pipeline.api.post(path, group | {"key_share_holders": holders}))
    reshare = {"type": "Reshare", "target_group_id": str(coordinator.group.pk), "threshold": 2}
    accepted(pipeline.api.post(f"{pipeline.path}/requests", reshare | {"holders": holders}))

    form = {"name": "From nodes", "key_share_holders": nodes, "threshold": 2, "act": "send"}
    assert submit_form(ada, "new_vault", vault.organisation_id, **form).status_code == 302
    assert Group.objects.get(vault__name="From nodes").participants == most
    people = "\r\n".join(f"{'N' * 60} {each} <{'a' * 60}{each}@{'b' * 60}.example>" for each in range(most))
    form = {"name": "Invited", "holders": people, "roles": ["operator"] * most, "threshold": 2}
    assert (
        submit_form(ada, "set_up_vault", vault.organisation_id, **form, network="Solana").status_code == 200
    )
    assert KeyPlan.objects.get().holders.filter(role="operator").count() == most


@sends("NewRequest.source_node_ids", "NewTSSRequest.tss_node_ids")
def test_source_holders_get_as_far_as_the_comparison_with_their_group(pipeline, vault, most):
    # A key with the threshold 100 would take too long to generate.
    main, target = str(pipeline.coordinator.group.pk), pipeline.coordinator.new_group(type="SigningGroup")

    def refusals(count):
        nodes = [f"{each:a>64}" for each in range(count)]
        native = {"target_group_id": str(target.pk), "source_group_id": main, "source_node_ids": nodes}
        cobo = {
            "target_key_share_holder_group_id": str(target.pk),
            "source_key_share_holder_group": {"key_share_holder_group_id": main, "tss_node_ids": nodes},
        }
        calls = (f"{pipeline.path}/requests", native), (f"/wallets/mpc/vaults/{vault.pk}/tss_requests", cobo)
        replies = (pipeline.api.post(path, body | {"type": "KeyGenFromKeyGroup"}) for path, body in calls)
        return [f"at most {most}" in each.json["error_message"] for each in replies]

    assert (refusals(most), refusals(most + 1)) == ([False, False], [True, True])


@sends("BroughtKeys.keys")
def test_imported_keys(pipeline, vault, most):
    coordinator = pipeline.coordinator
    empty = services.create_vault(
        actor=coordinator.actor, organisation=vault.organisation, name="B", type=vault.type
    )
    accepted(pipeline.api.put(f"/vaults/{empty.pk}/policy", {"creators": {"Import": ["robot"]}}))
    importer = coordinator.signers[0]
    keys = [each.to_json() for each in import_params(importer)["brought"].keys]
    assert len(keys) == most
    body = {"type": "Import", "target_group_id": str(coordinator.new_group(vault=empty).pk)}
    body["import"] = {"node_id": importer.node_id, "keys": keys}
    accepted(pipeline.api.post(f"/vaults/{empty.pk}/requests", body))


@sends("NewWebhookEndpoint.subscribed_events", "WebhookEndpointChange.subscribed_events")
def test_subscribed_events(pipeline, most):
    body = {"subscribed_events": LISTS["NewWebhookEndpoint.subscribed_events"]["items"]["enum"]}
    assert len(body["subscribed_events"]) == most
    made = accepted(pipeline.api.post("/webhooks/endpoints", body | {"url": "https://a.example/"}))
    accepted(pipeline.api.put(f"/webhooks/endpoints/{made['endpoint_id']}", body))


@pytest.fixture
def manager(vault):
    """Return a client with every scope."""
    values = {"organisation": vault.organisation, "name": "all", "scopes": KNOWN_SCOPES}
    return Client(services.generate_api_key(actor=SYSTEM, **values).secret)


def add_vaults(vault, count):
    values = {"organisation": vault.organisation, "type": vault.type, "policy": vault.policy}
    rows = Vault.objects.bulk_create(Vault(name=f"Copy {each}", **values) for each in range(count))
    return [str(each.pk) for each in rows]


def start_bulk_change(manager, type, **body):
    return accepted(manager.post("/bulk_changes", {"type": type, "external_id": token_hex(), **body}))


@sends(
    *(f"{each}.vault_ids" for each in LIMITED),
    also=[*(f"{each}.vault_labels" for each in LIMITED), "WantedApiKey.scopes", "WantedApiKey.valid_ips"],
)
def test_the_limits_of_rights(vault, manager, most):
    assert {LISTS[f"{each}.vault_labels"]["maxItems"] for each in LIMITED} == {len(LABELS)}
    limited = {"vault_ids": add_vaults(vault, most), "vault_labels": LABELS}
    person = {"username": "zoe", "name": "Zoe", "role": "operator", "invitation_code": "22" * 32}
    member_id = accepted(manager.put("/members", person | limited))["member_id"]
    token = {"token": f"quorate_read_{'33' * 32}", "name": "wall", "days": 7, "member_id": member_id}
    accepted(manager.put("/tokens", token | limited))
    networks = [f"2001:db8::{each:x}:0/112" for each in range(LISTS["WantedApiKey.valid_ips"]["maxItems"])]
    scopes = list(islice(cycle(READ_SCOPES), LISTS["WantedApiKey.scopes"]["maxItems"]))
    key = {"public_key": Client("11" * 32).public_key, "name": "wide", "scopes": scopes}
    accepted(manager.put("/api_keys", key | limited | {"valid_ips": networks}))
    endpoint = {"url": "https://a.example/", "subscribed_events": ["*"]}
    made = accepted(manager.post("/webhooks/endpoints", endpoint | limited))
    changed = accepted(manager.put(f"/webhooks/endpoints/{made['endpoint_id']}", limited))
    assert len(changed["vault_ids"]) == most


@sends(
    "NewBulkChange.names",
    "NewBulkChange.vault_ids",
    also=["NewBulkChange.labels", "NewBulkChange.vault_labels", "VaultLabelsChange.labels"],
)
def test_the_vaults_and_labels_of_a_bulk_change(pipeline, vault, manager, most):
    main = {"tss_node_ids": [each.node_id for each in pipeline.coordinator.signers], "threshold": 2}
    names = [f"{NOTE[:26]} {each}" for each in range(most)]
    start_bulk_change(manager, "CreateVaults", names=names, main=main, labels=LABELS)
    start_bulk_change(manager, "Refresh", vault_ids=add_vaults(vault, most))
    accepted(manager.put(f"{pipeline.path}/labels", {"labels": LABELS}))
    start_bulk_change(manager, "Refresh", vault_labels=LABELS)
    assert BulkItem.objects.count() == 2 * most + 1


@sends(
    "NewBulkChange.tss_node_ids",
    "NewBulkChange.replacements",
    "NewOffboarding.replacements",
    also=["NewOffboarding.revoke"],
)
def test_the_nodes_of_a_bulk_change_and_of_a_leaver(pipeline, vault, manager, most):
    nodes = [each.node_id for each in pipeline.coordinator.join(*(f"N{each}" for each in range(2 * most)))]
    pairs = [{"tss_node_id": old, "new_tss_node_id": new} for old, new in batched(nodes, 2, strict=True)]
    start_bulk_change(manager, "Reshare", vault_ids=[str(vault.pk)], tss_node_ids=nodes[:most], threshold=2)
    start_bulk_change(manager, "Reshare", vault_ids=[str(vault.pk)], replacements=pairs)
    leaver = create_member(pipeline.coordinator, "Lee", "operator")
    Node.objects.filter(pk__in=nodes[::2]).update(owner=leaver)
    values = {"organisation": vault.organisation, "member": leaver, "scopes": list(READ_SCOPES)}
    count = LISTS["NewOffboarding.revoke"]["maxItems"]
    keys = ApiKey.objects.bulk_create(ApiKey(public_key=token_hex(32), **values) for _ in range(count))
    body = {"replacements": pairs, "revoke": [str(each.pk) for each in keys]}
    assert accepted(manager.post(f"/members/{leaver.pk}/offboarding", body))["credentials"] == []


@sends("NewRequest.approvers", "NewBulkChange.approvers", "FirstPolicy.approvers")
def test_the_approvers_of_a_policy(pipeline, vault, manager, most):
    assert most == limit("Approvers in a policy")
    people = [add_person(pipeline.coordinator, f"Person{each:02}") for each in range(most)]
    policy = {"approvers": [{"id": str(each.pk)} for each in people]}
    accepted(pipeline.api.post(f"{pipeline.path}/requests", {"type": "PolicyChange", "policy": policy}))
    start_bulk_change(manager, "PolicyChange", vault_ids=[str(vault.pk)], policy=policy)
    empty = services.create_vault(actor=SYSTEM, organisation=vault.organisation, name="B", type=vault.type)
    assert len(accepted(manager.put(f"/vaults/{empty.pk}/policy", policy))["policy"]["approvers"]) == most


@pytest.mark.story
def test_all_lists_of_a_vault_policy_at_once(pipeline, vault, ada):
    def rows(label, start, **fields):
        numbers = range(start, start + limit(label))
        return [
            {"chain": "chain 1"} | {name: make(each) for name, make in fields.items()} for each in numbers
        ]

    def name(number):
        return f"{NOTE[:58]} {number}"

    payees = rows("Recipients in an address book", 0, name=name, address=address)
    tokens = rows(
        "Tokens in an address book", 6000, symbol="T{}".format, contract=address, decimals=lambda _: 6
    )
    contracts = rows("Contracts in an address book", 7000, name=name, address=address)
    call = {"function": "stake(uint256 a)", "arguments": {"a": "amount in T6000"}}
    policy = {
        "book": {"payees": payees, "tokens": tokens, "contracts": contracts},
        "calls": [
            call | {"contract": each["name"]} for each in contracts[: limit("Entries in a policy's `calls`")]
        ],
        "spending": [
            {"above": dict.fromkeys(("ETH", "T6000"), str(each + 1)), "approvals": 3}
            for each in range(limit("Spending tiers in a policy"))
        ],
    }
    empty = services.create_vault(
        actor=pipeline.coordinator.actor, organisation=vault.organisation, name="B", type=vault.type
    )
    pipeline.chain.eth_call = lambda call, block: f"0x{6:064x}"
    accepted(pipeline.api.put(f"/vaults/{empty.pk}/policy", policy))
    accepted(pipeline.api.post(f"{pipeline.path}/requests", {"type": "PolicyChange", "policy": policy}))

    file = as_file("name,network,address", *(f"{each['name']},Ethereum,{each['address']}" for each in payees))
    imported = ada.post(
        reverse("desk:book_import", args=[vault.pk]), {"file": file, "mode": "add"}, follow=True
    )
    assert f"{len(payees):,} added" in imported.content.decode()


def test_the_networks_of_an_api_key(vault, ada):
    most = limit("Networks in an API key's `valid_ips`")
    networks = ", ".join(f"2001:0db8:aaaa:bbbb:cccc:dddd:{each:04x}:0000/112" for each in range(most))
    submit_form(ada, "new_key", vault.organisation_id, name="wide", scopes="read", valid_ips=networks)
    assert len(ApiKey.objects.get(name="wide").valid_ips) == most
