"""Real nodes and a real coordinator with an address book that the policy names by its hash (R12, R35)."""

import json
import shutil
from dataclasses import replace

import pytest
from django.db import transaction

from chains.addresses import evm_account
from signers.backups import backup_restore, file_format
from signers.checks.governance import seen_policies
from signers.coordinator.responses import RequestDocuments, UploadedRequest
from signers.coordinator.transport import TransportError
from signers.store.tables import attachments as attachment_store
from signers.web.rendering import PageRenderer
from signers.web.request_pages import RequestPages
from signers.workflow.node import open_store
from signers.workflow.requests import request_status
from tests.chains import library_transactions
from tests.chains.evm_builders import BOOK, ETH, PAYEE, PAYEE_TEXT, USDC_TEXT
from tests.chains.evm_builders import transaction as evm_transaction
from tests.signers import backup_files
from tests.signers.checks.client_requests import load_requester
from tests.signers.cli.running import run_ok
from tests.signers.world import ASK_POLICY, CHEAP, SECRET, now_ms
from tests.tss.large_books import LARGE, OTHER, withhold
from tests.tss.real_vaults import PAYMENT, SIGN, coordinator, current_main_group, record_on, upload_history
from tests.tss.request_helpers import anchor_of
from tests.tss.restore.helpers import vault_history
from tests.tss.simulation import SYSTEM
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import many_recipients
from tests.wire.signed_requests import ApiClient, forwarded
from tss.models import TssRequest
from tss.reports.verification_documents import build_intent_documents, build_receipt
from tss.services import cancel_request, resubmit_request
from tss.services.guarded_group_changes import set_first_policy
from vaults import policies
from vaults.models import PolicyAttachment, Vault
from vaults.policies import current_policy
from vaults.services import create_vault
from verifier.quorate_verify import verify
from wire.intents.intent import Intent
from wire.policy.address_book import AddressBook
from wire.policy.attachments import MAX_ATTACHMENT_BYTES

__all__ = ["coordinator"]


TIERS = [{"above": {"ETH": "5", "USDC": "100"}, "approvals": 3}]


def adopt(coordinator, book=LARGE):
    return coordinator.succeed("PolicyChange", policy={"book": book.to_json(), "spending": TIERS})


def restore_from_backup(coordinator, name, *, with_attachments=False):
    """Restore a node. By default its backup was made before the node had fetched any attachment."""
    if not with_attachments:
        coordinator.nodes[name].store.database.execute("DELETE FROM attachments")
    path, folder = coordinator.folder / "backup", coordinator.folder / name
    backup_restore.create_backup(coordinator.nodes[name], path, backup_files.PASSWORD)
    coordinator.nodes[name].store.close()
    shutil.rmtree(folder)
    store = open_store(folder)
    contents = backup_restore.verify_backup(file_format.read(path), backup_files.PASSWORD)
    backup_restore.restore_node(contents, store, SECRET, folder, CHEAP).resume_rules()
    store.close()
    return coordinator.open(name)


@pytest.mark.paired
def test_a_node_fetches_the_address_book_once_and_a_receipt_includes_it(coordinator, monkeypatch):
    adopt(coordinator)
    alice = coordinator.nodes["Alice"]
    coordinator.succeed("Sign", current_main_group(coordinator), batch=PAYMENT)
    monkeypatch.setattr(AddressBook, "check", lambda *_: pytest.fail("the address book was parsed again"))
    request = coordinator.succeed(
        "Sign", current_main_group(coordinator), batch=evm_batch(evm_transaction(PAYEE, value=6 * ETH))
    )
    monkeypatch.undo()

    assert [node.transport.fetched for node in coordinator.nodes.values()] == [[LARGE.hash]] * 3
    assert (len(request.policy) < 1000, request.approvals_needed) == (True, 3)
    assert "株式会社サンプル" in request_status.full_description(
        alice.store, alice.store.requests.get(request.digest)
    )

    receipt, anchor = (
        build_receipt(TssRequest.objects.get(pk=request.pk)),
        anchor_of(TssRequest.objects.get(type="KeyGen")),
    )
    report, fault = verify(json.dumps(receipt), anchor)
    assert fault is None
    assert f"株式会社サンプル ({PAYEE_TEXT})" in "\n".join(report.receipt)
    for forged in ([], [OTHER.encode().decode()]):
        assert "not in `attachments`" in str(verify(json.dumps(receipt | {"attachments": forged}), anchor)[1])


@pytest.mark.parametrize(
    "content",
    [None, OTHER.encode(), LARGE.encode()[:-9], LARGE.encode() + b" " * MAX_ATTACHMENT_BYTES, b"{}"],
    ids=["withheld", "swapped", "truncated", "oversized", "empty"],
)
def test_r12_a_node_approves_no_change_until_it_has_the_matching_address_book(
    coordinator, monkeypatch, content
):
    alice = coordinator.nodes["Alice"]
    monkeypatch.setattr(
        alice.transport, "fetch_attachment", (lambda *_: content.decode()) if content else withhold
    )
    request = coordinator.ask("PolicyChange", policy={"book": LARGE.to_json()})
    record_on(coordinator, "Alice", request)
    record = record_on(coordinator, "Alice", request)
    assert (record.verdict, record.code) == ("refused", "missing_attachment")
    assert "is not available here" in " ".join(request_status.full_description(alice.store, record).split())
    assert (alice.store.attachments.revision(), request.approvals.count()) == ("", 0)

    monkeypatch.undo()
    assert record_on(coordinator, "Alice", request).verdict == "auto"
    assert coordinator.run(request).state == "Succeeded"


@pytest.mark.story
def test_r35_a_restored_node_without_the_address_book_can_refresh_but_not_sign(coordinator, monkeypatch):
    adopt(coordinator)
    alice = restore_from_backup(coordinator, "Alice")
    monkeypatch.setattr(alice.transport, "fetch_attachment", withhold)
    coordinator.succeed("Refresh", current_main_group(coordinator))
    request = coordinator.ask("Sign", current_main_group(coordinator), batch=SIGN)
    assert record_on(coordinator, "Alice", request).code == "missing_attachment"
    monkeypatch.undo()
    assert record_on(coordinator, "Alice", request).code == ""


def test_a_node_restores_its_approved_address_books_from_its_backup(coordinator, monkeypatch):
    adopt(coordinator)
    record_on(coordinator, "Alice", coordinator.ask("PolicyChange", policy={"book": OTHER.to_json()}))
    coordinator.nodes["Alice"].store.attachments.add(
        "an attachment of a policy that the coordinator invented"
    )
    alice = restore_from_backup(coordinator, "Alice", with_attachments=True)
    stored = {content for (content,) in alice.store.database.rows("SELECT content FROM attachments")}
    assert stored == {LARGE.encode().decode(), OTHER.encode().decode()}
    monkeypatch.setattr(alice.transport, "fetch_attachment", withhold)
    assert (
        record_on(
            coordinator, "Alice", coordinator.ask("Sign", current_main_group(coordinator), batch=SIGN)
        ).code
        == ""
    )


def test_r12_a_restored_node_fetches_the_address_book_of_a_change_that_it_approved(coordinator):
    change = coordinator.ask("PolicyChange", policy={"book": LARGE.to_json()})
    record_on(coordinator, "Alice", change)
    cancel_request(actor=SYSTEM, request=change)
    restore_from_backup(coordinator, "Alice")
    request = coordinator.ask("Sign", current_main_group(coordinator), batch=SIGN)
    assert record_on(coordinator, "Alice", request).code == "missing_attachment"
    assert record_on(coordinator, "Alice", request).code == ""


def test_r10_the_node_shows_an_approver_the_actual_address_book_changes(coordinator):
    adopt(coordinator)
    (coordinator.folder / "Alice" / "policy.toml").write_text(ASK_POLICY)
    new = replace(OTHER, payees=(*many_recipients(600)[1:], OTHER.payees[-1]))
    request = coordinator.ask("PolicyChange", policy={"book": new.to_json()})
    record, store = record_on(coordinator, "Alice", request), coordinator.nodes["Alice"].store
    total, first, *rest = request_status.load_shown_request(store, record).intent_summary.changes
    assert total.alarm
    assert "300 entries added, 1 changed and 1 removed. Only 200 of 302 changes" in total.after
    assert (first.before, first.after) == (f"{PAYEE_TEXT} on Ethereum", f"{USDC_TEXT} on Ethereum")
    assert len(rest) == 199

    last = new.payees[-2].address
    assert last not in run_ok(coordinator.folder / "Alice", "show", request.pk)
    assert last in run_ok(coordinator.folder / "Alice", "show", request.pk, "--all-changes")
    pages, path = RequestPages(coordinator.nodes["Alice"], PageRenderer()), f"/request/{record.digest}"
    assert f'href="{path}/address-book"' in pages.respond("GET", path, {}).text
    assert last in pages.respond("GET", f"{path}/address-book", {}).text


@pytest.mark.story
def test_r6_a_new_holder_fetches_only_the_current_address_book(coordinator):
    vault_id = str(coordinator.vault.id)
    first_anchor = coordinator.nodes["Alice"].anchor(vault_id)
    adopt(coordinator, OTHER)
    adopt(coordinator)
    coordinator.join("Dave")
    dave = coordinator.nodes["Dave"]
    with pytest.raises(TransportError, match="no part in it"):
        dave.transport.fetch_attachment(vault_id, LARGE.hash)
    dave.transport.fetched.clear()
    dave.pin_anchor(first_anchor, checked_how="test", pinned_by="Dave")
    group = coordinator.group("Dave", "Alice", type="SigningGroup")
    coordinator.succeed("KeyGenFromKeyGroup", group, source_group_id=str(current_main_group(coordinator).id))
    assert dave.transport.fetched == [LARGE.hash]


def test_nodes_restore_the_address_books_that_an_older_dump_lacks(coordinator):
    dump = transaction.savepoint_create()
    first = adopt(coordinator, OTHER)
    adopt(coordinator)
    transaction.savepoint_rollback(dump)

    alice = coordinator.nodes["Alice"]
    [documents] = alice.store.history.get([first.digest])
    texts = {name: value for name, value in vars(documents).items() if name != "digest"}
    for attachments in ((), (LARGE.encode().decode(),)):
        assert alice.transport.history([first.digest], [UploadedRequest(**texts, attachments=attachments)])
    assert [error["code"] for error in alice.transport.refused] == ["not_yet", "documents_mismatch"]
    assert not PolicyAttachment.objects.exists()

    assert upload_history(coordinator, "Bob") == []
    stored = set(PolicyAttachment.objects.values_list("content", flat=True))
    assert stored == {LARGE.encode().decode(), OTHER.encode().decode()}
    assert policies.current_policy(Vault.objects.get()).book == LARGE
    documents = build_intent_documents(TssRequest.objects.get(pk=first.pk))
    assert verify(json.dumps(documents), anchor_of(TssRequest.objects.get(type="KeyGen")))[1] is None


@pytest.mark.usefixtures("unproved")
def test_a_switch_is_uploaded_with_the_address_book_of_its_policy(coordinator):
    dump = transaction.savepoint_create()
    lost = adopt(coordinator)
    switch = coordinator.succeed("PolicyChange", prove_history=True)
    transaction.savepoint_rollback(dump)
    coordinator.nodes["Bob"].store.database.execute("DELETE FROM history WHERE digest = ?", (lost.digest,))
    assert upload_history(coordinator, "Bob") == ["not_yet"]
    vault_history(coordinator, "--accept", switch.digest)
    assert upload_history(coordinator, "Bob") == []
    assert policies.current_policy(Vault.objects.get()).book == LARGE


def test_a_node_that_missed_the_vote_fetches_the_address_book_with_the_change(coordinator):
    carol = coordinator.nodes.pop("Carol")
    adopt(coordinator)
    coordinator.nodes["Carol"] = carol
    carol.sync_once(0)
    assert carol.store.attachments.has(LARGE.hash)


def test_unapproved_address_books_cannot_fill_the_disk_or_displace_an_approved_one(coordinator, monkeypatch):
    adopt(coordinator)
    (coordinator.folder / "Alice" / "policy.toml").write_text(ASK_POLICY)
    monkeypatch.setattr(attachment_store, "MAX_UNAPPROVED_BYTES", 1)
    books = [replace(LARGE, payees=LARGE.payees[count:]) for count in (1, 2)]
    first = coordinator.ask("PolicyChange", policy={"book": books[0].to_json()})
    assert record_on(coordinator, "Alice", first).verdict == "ask"
    cancel_request(actor=SYSTEM, request=first)
    second = coordinator.ask("PolicyChange", policy={"book": books[1].to_json()})
    # The node still counts the first request as open when the second arrives.
    assert record_on(coordinator, "Alice", second).code == "missing_attachment"
    assert record_on(coordinator, "Alice", second).verdict == "ask"
    has = coordinator.nodes["Alice"].store.attachments.has
    assert [has(book.hash) for book in (LARGE, *books)] == [True, False, True]


def test_approving_a_key_gen_does_not_protect_its_address_book_from_deletion(coordinator):
    coordinator.vault = create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="New", type="Org-Controlled"
    )
    set_first_policy(actor=SYSTEM, vault=coordinator.vault, changes={"book": LARGE.to_json()})
    request = coordinator.ask("KeyGen", coordinator.group(*coordinator.nodes))
    assert record_on(coordinator, "Alice", request).verdict == "auto"
    attachments = coordinator.nodes["Alice"].store.attachments
    assert attachments.has(LARGE.hash)
    attachments.delete_unapproved(keep=())
    assert not attachments.has(LARGE.hash)


def test_a_small_address_book_stays_inline(coordinator):
    request = coordinator.ask("PolicyChange", policy={"book": BOOK.to_json()})
    assert json.loads(request.new_policy)["book"] == BOOK.to_json()
    assert not PolicyAttachment.objects.exists()


def test_a_cancelled_change_is_resubmitted_with_its_address_book(coordinator):
    request = coordinator.ask("PolicyChange", policy={"book": LARGE.to_json()})
    cancel_request(actor=SYSTEM, request=request)
    request.refresh_from_db()
    assert resubmit_request(actor=SYSTEM, request=request).new_policy == request.new_policy


def test_r35_a_signed_transfer_is_still_verified_when_the_address_book_arrives_late(coordinator):
    adopt(coordinator)
    alice, client = restore_from_backup(coordinator, "Alice"), ApiClient()
    request = coordinator.ask("Sign", current_main_group(coordinator), batch=PAYMENT)
    intent = Intent.parse(request.intent.encode())
    intent = replace(intent, requester=replace(intent.requester, api_key=client.key))
    sender = evm_account(
        next(key for key in intent.expected if key.curve == "secp256k1").child_key((0, 1), "")
    )
    body = {"chain_id": 1, "from": f"0x{sender.hex()}", "to": PAYEE_TEXT, "asset": "ETH", "amount": "1"}
    call = client.call(
        f"/vaults/{coordinator.vault.id}/transfers", body | {"external_id": "inv-17"}, now_ms()
    )
    texts = (intent.encode().decode(), request.manifest, request.source_manifest, request.policy, "")
    documents = RequestDocuments(*texts, signed_request=forwarded(call))
    alice.decisions.handle_presented(documents, alice.policy())
    assert alice.store.requests.get(documents.digest).code == "missing_attachment"
    alice.attachment_fetcher.fetch_for_refused(alice.transport)
    alice.decisions.recheck_refused(alice.policy())
    assert load_requester(alice.store, intent).api_key == client.key


def test_r35_a_required_memo_is_enforced_by_nodes_and_shown_in_the_receipt(coordinator):
    tiers = [{"above": {"SOL": "10"}, "approvals": 3}]
    coordinator.succeed("PolicyChange", policy={"book": library_transactions.BOOK_JSON, "spending": tiers})
    for name in coordinator.nodes:
        (coordinator.folder / name / "policy.toml").write_text(
            'version = 7\n[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "auto"\nto = ["Exchange"]\n'
            'requesters = ["*"]\nper_day = { SOL = "1000" }\n'
        )
        coordinator.nodes[name].store.close()
        coordinator.open(name)
        policy = current_policy(Vault.objects.get())
        seen_policies.record_read(coordinator.nodes[name].store, policy, policy.book)
    batch = library_transactions.library_batch("solana: deposit")
    request = coordinator.succeed("Sign", current_main_group(coordinator), batch=batch)
    assert request.approvals_needed == 2
    receipt = build_receipt(TssRequest.objects.get(pk=request.pk))
    report, fault = verify(json.dumps(receipt), anchor_of(TssRequest.objects.get(type="KeyGen")))
    assert fault is None
    assert f'Exchange ({library_transactions.SOLANA["exchange"]}, memo "1001")' in "\n".join(report.receipt)

    batch = library_transactions.library_batch("solana: deposit without a memo")
    assert (
        record_on(
            coordinator, "Alice", coordinator.ask("Sign", current_main_group(coordinator), batch=batch)
        ).code
        == "no_rule"
    )
