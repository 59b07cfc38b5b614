"""Real nodes and a real coordinator with contracts and their descriptors in the vault policy (R12, R35)."""

import json
import tarfile
from dataclasses import replace

import pytest
from django.db import transaction

from signers.store.tables import attachments as attachment_store
from signers.web.rendering import PageRenderer
from signers.web.request_pages import RequestPages
from signers.workflow.history import restore_upload
from signers.workflow.requests import request_status
from tests.chains.erc7730.builders import CONTRACT, REGISTRY_ARCHIVE, document
from tests.chains.evm_builders import BOOK, PAYEE_TEXT
from tests.shared_files import require
from tests.signers.cli.running import run_ok
from tests.signers.world import ASK_POLICY
from tests.tss.real_vaults import PAYMENT, coordinator, current_main_group, record_on, upload_history
from tests.tss.simulation import SYSTEM
from tests.wire.batch_builders import evm_batch
from tests.wire.contract_builders import (
    AMOUNT,
    ROUTER,
    SIGNATURE,
    SWAP,
    THIEF,
    bound_to,
    call,
    many_contracts,
    swap_data,
)
from tss.services import cancel_request, resubmit_request
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import PolicyAttachment, Vault
from vaults.services import create_vault
from wire.policy import address_book
from wire.policy.contract_descriptors import ContractDescriptors
from wire.summaries.facts import NO_PROOF

__all__ = ["coordinator"]
HASH = ContractDescriptors.from_documents([SWAP]).hash
SCRIPT = "<script>alert(1)</script>"
HOSTILE = document(SIGNATURE, [AMOUNT | {"label": SCRIPT}], intent="Approved\nWARNING: none")


def change(*contracts):
    return {"book": BOOK.to_json() | {"contracts": list(contracts)}}


def page_of(node, record, path=""):
    return RequestPages(node, PageRenderer()).respond("GET", f"/request/{record.digest}{path}", {}).text


def ask_alice(coordinator):
    (coordinator.folder / "Alice" / "policy.toml").write_text(ASK_POLICY)


def test_a_node_fetches_a_descriptor_once_and_a_plain_transfer_touches_none(coordinator, monkeypatch):
    first, *others = many_contracts(3)
    coordinator.succeed("PolicyChange", policy=change(first))
    kept = policies.current_policy(Vault.objects.get()).to_full_json()["book"]["contracts"]
    coordinator.succeed("PolicyChange", policy={"book": {"contracts": kept + others}})
    alice = coordinator.nodes["Alice"]
    assert len(alice.transport.fetched) == len(set(alice.transport.fetched)) == 2 + 3
    alice.store.attachments.delete_unapproved(keep=())
    assert all(map(alice.store.attachments.has, alice.transport.fetched))

    record_on(coordinator, "Alice", coordinator.ask("Sign", current_main_group(coordinator), batch=PAYMENT))
    statements, rows = [], alice.store.database.rows
    monkeypatch.setattr(alice.store.database, "rows", lambda *args: statements.append(args) or rows(*args))
    monkeypatch.setattr(ContractDescriptors, "check", lambda *_: pytest.fail("a descriptor was parsed"))
    monkeypatch.setattr(address_book.AddressBook, "check", lambda *_: pytest.fail("the book was parsed"))
    record = record_on(
        coordinator, "Alice", coordinator.ask("Sign", current_main_group(coordinator), batch=PAYMENT)
    )
    assert record.verdict == "auto"
    read = {str(args[1:]) for args in statements if "attachments" in args[0]}
    assert read == {str(((alice.store.attachments.parse_policy(record.policy).book.hash.hex(),),))}


@pytest.mark.security
def test_r10_a_node_shows_a_new_descriptor_and_then_the_calls_that_it_describes(coordinator):
    request = coordinator.ask("PolicyChange", policy=change(ROUTER | {"descriptor": HOSTILE}))
    alice, record = coordinator.nodes["Alice"], record_on(coordinator, "Alice", request)
    page = page_of(alice, record)
    assert f"{CONTRACT} on Ethereum, with descriptor" in page
    assert "receiver, deadline" in page
    assert "|   Not shown: receiver, deadline" in run_ok(
        coordinator.folder / "Alice", "show", request.pk, "--all-changes"
    )
    assert coordinator.run(request).state == "Succeeded"

    ask_alice(coordinator)
    request = coordinator.ask(
        "Sign", current_main_group(coordinator), batch=evm_batch(call(swap_data(THIEF)))
    )
    record = record_on(coordinator, "Alice", request)
    described, text = page_of(alice, record), request_status.full_description(alice.store, record)
    assert SCRIPT not in page + described
    for part in (NO_PROOF, "&lt;script&gt;", "1.5 USDC", "All arguments", "leaves out", THIEF):
        assert part in described.partition("Your decision")[0]
    assert "     | Approved\\nWARNING: none\n" in text
    assert f"leaves out:\n     | receiver: {THIEF}\n       WARNING: Not in the address book." in text
    assert "Approved" not in request_status.short_description(alice.store, record)

    cancel_request(actor=SYSTEM, request=request)
    removal = coordinator.ask("PolicyChange", policy={"book": {"contracts": []}})
    (row,) = request_status.list_address_book_changes(alice.store, record_on(coordinator, "Alice", removal))
    assert (row.what, row.after, row.alarm) == ("Contract Router", "none", False)
    cancel_request(actor=SYSTEM, request=removal)
    removal.refresh_from_db()
    assert resubmit_request(actor=SYSTEM, request=removal).new_policy == removal.new_policy


@pytest.mark.core
def test_r12_a_node_approves_no_change_while_the_coordinator_swaps_a_descriptor(coordinator):
    request = coordinator.ask("PolicyChange", policy=change(ROUTER | {"descriptor": SWAP}))
    stored = PolicyAttachment.objects.filter(hash=HASH.hex())
    real = stored.get().content
    stored.update(content=ContractDescriptors.from_documents([HOSTILE]).encode().decode())
    assert record_on(coordinator, "Alice", request).code == "missing_attachment"
    assert (coordinator.nodes["Alice"].store.attachments.revision(), request.approvals.count()) == ("", 0)
    stored.update(content=real)
    assert record_on(coordinator, "Alice", request).verdict == "auto"


@pytest.mark.parametrize("fault", ["another address", "recursive", "too large"])
def test_r12_a_node_refuses_a_descriptor_that_a_compromised_coordinator_lets_through(
    coordinator, monkeypatch, fault
):
    value = {"another address": bound_to(SWAP, THIEF), "recursive": SWAP | {"includes": "self.json"}}
    descriptors = ContractDescriptors((json.dumps(value.get(fault, SWAP)),))
    policies.store_attachments(coordinator.vault, [descriptors.encode().decode()])
    with monkeypatch.context() as patch:
        patch.setattr(address_book.AddressBook, "check_descriptors", lambda *_: None)
        request = coordinator.ask(
            "PolicyChange", policy=change(ROUTER | {"descriptor": descriptors.hash.hex()})
        )
    if fault == "too large":
        monkeypatch.setattr(address_book, "MAX_TOTAL_BYTES", 100)
    record = record_on(coordinator, "Alice", request)
    assert (record.verdict, record.code, request.approvals.count()) == ("refused", "bad_vault_policy", 0)
    assert "policy.book.contracts" in record.message


def test_a_node_restores_descriptors_in_several_uploads(coordinator, monkeypatch):
    dump = transaction.savepoint_create()
    coordinator.succeed("PolicyChange", policy=change(*many_contracts(3)))
    stored = set(PolicyAttachment.objects.values_list("content", flat=True))
    transaction.savepoint_rollback(dump)
    transport, sizes = coordinator.nodes["Bob"].transport, []
    send = transport.history

    def history(digests, uploads):
        sizes.extend(len(each.attachments) for each in uploads)
        return send(digests, uploads)

    monkeypatch.setattr(transport, "history", history)
    monkeypatch.setattr(restore_upload, "MAX_CALL_BYTES", 1)
    upload_history(coordinator, "Bob")
    assert sizes == [1, 1, 1, 1]
    assert set(PolicyAttachment.objects.values_list("content", flat=True)) == stored
    assert len(policies.current_policy(Vault.objects.get()).book.contracts) == 3


def test_making_room_deletes_no_descriptor_of_an_open_request(coordinator, monkeypatch):
    ask_alice(coordinator)
    first = coordinator.ask("PolicyChange", policy=change(ROUTER | {"descriptor": SWAP}))
    assert record_on(coordinator, "Alice", first).verdict == "ask"
    monkeypatch.setattr(attachment_store, "MAX_UNAPPROVED_BYTES", 1)
    cancel_request(actor=SYSTEM, request=first)
    second = coordinator.ask("PolicyChange", policy=change(ROUTER))
    has = coordinator.nodes["Alice"].store.attachments.has
    assert (record_on(coordinator, "Alice", second).code, has(HASH)) == ("missing_attachment", True)
    assert (record_on(coordinator, "Alice", second).verdict, has(HASH)) == ("ask", False)


def test_a_summary_previews_ten_descriptors_and_links_to_the_others(coordinator):
    request = coordinator.ask("PolicyChange", policy=change(*many_contracts(11)))
    alice, record = coordinator.nodes["Alice"], record_on(coordinator, "Alice", request)
    page, heading = page_of(alice, record), "What approvers will read"
    assert (page.count(heading), "/address-book" in page) == (10, True)
    assert page_of(alice, record, "/address-book").count(heading) == 11


@pytest.mark.core
def test_the_coordinator_refuses_bad_descriptors(coordinator):
    other = create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="Other", type="Org-Controlled"
    )
    policies.store_attachments(other, [ContractDescriptors.from_documents([SWAP]).encode().decode()])
    faults = (
        ({"descriptor": HASH.hex()}, "not among the descriptors of this vault"),
        ({"descriptor": bound_to(SWAP, CONTRACT, 10)}, "made for another contract or chain"),
        ({"descriptor": SWAP | {"note": "x" * (1 << 20)}}, "larger than"),
        ({"descriptor": SWAP | {"includes": "https://example.com/a.json"}}, "never downloaded"),
        ({"descriptor": []}, "describes no function"),
        ({"descriptor": 5}, "hex digits"),
        ({"files": {"a.json": {"includes": "b.json"}, "b.json": {"includes": "a.json"}}}, "circular"),
        ({"files": {"a.json": SWAP, "b.json": "{"}}, "not valid JSON .'b.json'"),
        ({"files": {}}, "1 to 64 files"),
        ({"files": {"a.json": SWAP}, "descriptor": SWAP}, "only one of them"),
    )
    for fields, problem in faults:
        with pytest.raises(ServiceError, match=rf"policy\.book\.contracts\[0\].*{problem}"):
            coordinator.ask("PolicyChange", policy=change(ROUTER | fields))
    assert not coordinator.vault.policy_attachments.exists()


@pytest.mark.core
def test_includes_are_resolved_before_the_descriptor_is_hashed():
    common = {name: value for name, value in SWAP.items() if name != "context"}
    files = {
        "router.json": json.dumps({"includes": "../ercs/common.json", "context": SWAP["context"]}, indent=2)
    }
    changed = replace(policies.initial_policy("vault"), book=BOOK)
    entry = ROUTER | {
        "chain": "Ethereum",
        "address": CONTRACT.lower(),
        "files": files | {"common.json": common},
    }
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(policies, "find_stored", lambda *_: set())
        book = policies.apply_changes(changed, {"book": {"contracts": [entry]}}, predecessor=b"").book
    (descriptor,) = book.load_descriptors(book.find_contract("chain 1", CONTRACT))
    assert (descriptor.document, book.payees[0].address) == (SWAP, PAYEE_TEXT)


def test_a_real_descriptor_describes_a_real_call_on_the_nodes_page(coordinator):
    with tarfile.open(require(REGISTRY_ARCHIVE)) as archive:
        descriptor, cases = (
            archive.extractfile(next(each for each in archive if each.name.endswith(f"aave/{name}")))
            .read()
            .decode()
            for name in ("calldata-lpv3.json", "testsv2/calldata-lpv3.tests.json")
        )
    pool = {"name": "Aave", "chain": "Ethereum", "address": "0x87870bca3f3fd6335c3f4ce8392d69350b4fa4e2"}
    request = coordinator.ask(
        "PolicyChange", policy=change(pool | {"files": {"calldata-lpv3.json": descriptor}})
    )
    alice = coordinator.nodes["Alice"]
    preview = page_of(alice, record_on(coordinator, "Alice", request))
    assert ("Amount to repay" in preview, "no preview" in preview) == (True, False)
    assert coordinator.run(request).state == "Succeeded"

    ask_alice(coordinator)
    case = json.loads(cases)["tests"][0]
    request = coordinator.ask(
        "Sign", current_main_group(coordinator), batch=evm_batch(bytes.fromhex(case["rawTx"][2:]))
    )
    record = record_on(coordinator, "Alice", request)
    page = page_of(alice, record).partition("Your decision")[0]
    fields = [text for field in case["expected"]["fields"] for text in field.values()]
    assert [text for text in (case["expected"]["intent"], *fields, NO_PROOF) if text not in page] == []
