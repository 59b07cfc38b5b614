"""Erase with real nodes and the real coordinator: it takes Main's approvals and proof (R16)."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from django.contrib.auth.models import User
from django.db import transaction

from foundation.audit import throttle
from foundation.events.models import OutboxEvent
from mpc import key_proof
from signers.backups.snapshot import take_snapshot
from signers.coordinator.responses import RequestDocuments, ShownErasure
from signers.errors import RefusalError
from signers.store import store as node_store
from signers.store.tables.shares import ERASED, FINAL
from signers.workflow.requests import request_status as node_standing
from tests.quorate.console.conftest import browser_of
from tests.refusals import refusal_code
from tests.signers.world import now_ms
from tests.tss.consistency import assert_records_agree
from tests.tss.push_network import text_batch
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group, record_on, upload_history, wants_proved_history
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.verifier.documents import check
from tss import proofs
from tss.ceremonies import signatures
from tss.documents import parse_intent
from tss.models import Erasure, NodeEpoch, NodeReport, TssRequest
from tss.nodes import share_updates, sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.reports import verification_documents
from tss.reports.explanation import explain_request
from tss.reports.timeline import build_timeline
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.services.guarded_group_changes import delete_group
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Group, Node, Vault
from wire.intents.erase_proof import PROOF_LIFETIME_MS
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.votes.freeze import SignedFreeze

DAY = 24 * 3600 * 1000
OUTSIDE = ("Dora", "Erin")


def _add_groups(coordinator: CoordinatorWithRealNodes) -> None:
    """Dora and Erin, who are not in Main, hold a Signing and a Recovery group. The policy allows Erase."""
    for name in OUTSIDE:
        coordinator.join(name)
        anchor = coordinator.nodes["Alice"].anchor(str(coordinator.vault.id))
        coordinator.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    for type in ("SigningGroup", "RecoveryGroup"):
        add_group(coordinator, type)
    coordinator.succeed(
        "PolicyChange", policy={"creators": creators(coordinator) | {"Erase": ["admin", "robot"]}}
    )


@pytest.fixture
def coordinator(db: None, template: Path, tmp_path: Path, request) -> Iterator[CoordinatorWithRealNodes]:
    proved = wants_proved_history(request)
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", _add_groups, proved=proved)
    yield made
    made.close()


def add_group(coordinator: CoordinatorWithRealNodes, type: str) -> Group:
    made = coordinator.group(*OUTSIDE, type=type)
    coordinator.succeed("KeyGenFromKeyGroup", made, source_group_id=str(current_main_group(coordinator).id))
    return made


def creators(coordinator: CoordinatorWithRealNodes) -> dict:
    return policies.current_policy(Vault.objects.get(pk=coordinator.vault.pk)).to_json()["creators"]


def group(type: str = "SigningGroup") -> Group:
    return Group.objects.select_related("vault").filter(type=type).earliest("created_at")


def shares(coordinator: CoordinatorWithRealNodes, name: str, of: Group) -> list[tuple[str, bool, bool]]:
    """Return the state of each share set, whether the share is there, and whether its erasure is due."""
    held = coordinator.nodes[name].store.shares.of_group(str(of.id))
    return [(each.state, bool(each.sealed), bool(each.erase_at)) for each in held]


IN_USE, WAITING, GONE = [(FINAL, True, False)], [(FINAL, True, True)], [(ERASED, False, True)]


def run_without(
    coordinator: CoordinatorWithRealNodes, names, type: str, target: Group | None = None, **changes
) -> TssRequest:
    """Run a request while these nodes are offline."""
    away = {name: coordinator.nodes.pop(name) for name in names}
    try:
        return coordinator.succeed(type, target, **changes)
    finally:
        coordinator.nodes |= away


def complete_undelivered(coordinator: CoordinatorWithRealNodes, target: Group) -> ShownErasure:
    """Complete an Erase, and return it instead of delivering it."""
    erasure = Erasure.objects.get(request=run_without(coordinator, OUTSIDE, "Erase", target))
    return ShownErasure(
        RequestDocuments.from_json(proofs.build_historic_documents(erasure.request)), bytes(erasure.proof)
    )


def erasure_refusal(coordinator: CoordinatorWithRealNodes, shown: ShownErasure, name: str = "Dora") -> str:
    node = coordinator.nodes[name]
    assert not node.erase_handler.handle([shown])
    assert not any(each.erase_at for each in node.store.shares.all())
    return refusal_code(RefusalError, node.checks.check_erasure, shown)


def advance_node_clocks(monkeypatch: pytest.MonkeyPatch, milliseconds: int) -> None:
    """Move the nodes' own clocks."""
    monkeypatch.setattr(node_store, "clock", lambda: now_ms() + milliseconds)


def test_r16_an_erase_disables_the_group_at_once_and_deletes_shares_after_the_grace_period(
    coordinator, monkeypatch
):
    signing = group()
    payment = coordinator.ask("Sign", signing, batch=text_batch("before"))
    documents = RequestDocuments.from_json(proofs.build_documents(payment))
    request = run_without(coordinator, OUTSIDE, "Erase", signing)
    payment.refresh_from_db()
    assert payment.state == "Unsatisfiable"
    coordinator.step(request)
    dora = coordinator.nodes["Dora"]
    assert shares(coordinator, "Dora", signing) == WAITING
    with pytest.raises(RefusalError, match="retired"):
        dora.checks.check_request(documents, dora.policy())
    assert "no longer uses its shares" in dora.store.notices.next_due(now_ms() + 1000).text
    with take_snapshot(dora) as snapshot:
        assert {each.summary().role for each in snapshot.shares()} == {"recovery"}
    assert "0 of 2 nodes have erased" in explain_request(request)["summary"]

    coordinator.save_shares("Alice", "Bob")

    # A restart in the grace period neither shortens it nor forgets it.
    dora.store.close()
    dora = coordinator.open("Dora")
    throttle.reset()
    advance_node_clocks(monkeypatch, DAY - 600_000)
    dora.sync_once(0)
    assert (shares(coordinator, "Dora", signing), dora.transport.answer.erasures) == (WAITING, ())
    advance_node_clocks(monkeypatch, DAY + 600_000)
    dora.sync_once(0)
    assert shares(coordinator, "Dora", signing) == GONE
    assert shares(coordinator, "Dora", group("RecoveryGroup")) == IN_USE
    [progress] = explain_request(request)["erasure"]
    assert (progress["erased"], progress["not_erased"]) == (1, [coordinator.nodes["Erin"].identity.node_id])
    assert [each["name"] for each in build_timeline(request)["entries"] if each["kind"] == "set_erased"] == [
        "Dora"
    ]
    events = set(OutboxEvent.objects.values_list("type", flat=True))
    assert {"quorate.group.deleted", "quorate.share_set.superseded", "quorate.share_set.erased"} <= events
    create_member(coordinator, "ann", "approver")
    page = browser_of("ann").get(f"/admin/vault/{coordinator.vault.id}/group/{signing.id}/")
    assert "1 of 2 nodes have erased their shares" in page.text
    assert_records_agree(request)
    anchor = coordinator.nodes["Alice"].anchor(str(coordinator.vault.id)).to_json()
    report, fault = check(
        verification_documents.build_intent_documents(TssRequest.objects.get(pk=request.pk)), anchor
    )
    assert (fault, "proof" in dict(report.passed)) == (None, True)


def test_r16_a_deleted_group_is_erased_on_a_node_that_missed_later_changes(coordinator, monkeypatch):
    signing = delete_group(actor=SYSTEM, group=group())
    create_member(coordinator, "ann", "approver")
    for path in ("holders/", f"group/{signing.id}/"):
        page = browser_of("ann").get(f"/admin/vault/{coordinator.vault.id}/{path}")
        assert "nodes keep usable shares until an Erase request succeeds" in page.text
    User.objects.create(username="root", is_staff=True, is_superuser=True)
    assert "keep usable shares until they are erased" in browser_of("root").get("/admin/vaults/group/").text
    request = run_without(coordinator, ["Erin"], "Erase", signing)
    run_without(coordinator, ["Erin"], "PolicyChange", policy={"erase_grace": 0})
    run_without(coordinator, ["Erin"], "Refresh", current_main_group(coordinator))
    coordinator.save_shares("Alice", "Bob")
    coordinator.nodes["Dora"].sync_once(0)
    advance_node_clocks(monkeypatch, 20 * DAY)
    coordinator.nodes["Erin"].sync_once(0)
    assert shares(coordinator, "Erin", signing) == WAITING
    advance_node_clocks(monkeypatch, 21 * DAY + 600_000)
    for name in OUTSIDE:
        coordinator.nodes[name].sync_once(0)
    assert (explain_request(request)["waiting_for"], shares(coordinator, "Erin", signing)) == ([], GONE)


def test_r16_nodes_refuse_an_erase_with_a_forged_or_expired_proof(coordinator, monkeypatch):
    signing, recovery = group(), group("RecoveryGroup")
    good, other = complete_undelivered(coordinator, signing), complete_undelivered(coordinator, recovery)
    documents, proof, intent = good.documents, good.proof, parse_intent(good.documents.intent)
    flipped = [proof[:at] + bytes([proof[at] ^ 1]) + proof[at + 1 :] for at in (40, 100)]
    for forged in (b"", proof[:65], proof + b"\0", other.proof, proof[:65] + other.proof[65:], *flipped):
        assert erasure_refusal(coordinator, replace(good, proof=forged)) == "bad_key_proof"

    def shown(**changes) -> ShownErasure:
        return replace(good, documents=replace(documents, **changes))

    for decisions in ((), documents.decisions[:1], documents.decisions[:1] * 2, other.documents.decisions):
        assert erasure_refusal(coordinator, shown(decisions=decisions)) == "missing_approval"
    theirs = parse_intent(other.documents.intent)
    moved = replace(intent, target=theirs.target, retires=theirs.retires).encode().decode()
    assert (
        erasure_refusal(coordinator, shown(intent=moved, manifest=other.documents.manifest))
        == "bad_key_proof"
    )
    assert erasure_refusal(coordinator, shown(manifest=other.documents.manifest)) == "manifest_hash_mismatch"
    refresh = RequestDocuments.from_json(
        proofs.build_documents(coordinator.ask("Refresh", current_main_group(coordinator)))
    )
    assert erasure_refusal(coordinator, ShownErasure(refresh, proof)) == "not_an_erase"

    erin = coordinator.nodes["Erin"]
    freeze = SignedFreeze(str(coordinator.vault.id), erin.store.card(), now_ms(), "").signed_by(
        erin.identity.sign
    )
    erin.store.freezes.add(freeze)
    assert erasure_refusal(coordinator, good, "Erin") == "frozen"
    assert coordinator.nodes["Dora"].checks.check_erasure(good)
    advance_node_clocks(monkeypatch, intent.expires - intent.not_before + PROOF_LIFETIME_MS)
    assert erasure_refusal(coordinator, good) == "key_proof_expired"


def test_r16_a_signature_from_a_sign_request_is_refused_as_a_key_proof(coordinator):
    """The root key signs the very bytes that the proof is bound to."""
    good = complete_undelivered(coordinator, group())
    intent = parse_intent(good.documents.intent)
    items = (BatchItem(intent.digest()), BatchItem(key_proof._proof_context(intent.digest())))
    request = run_without(
        coordinator,
        OUTSIDE,
        "Sign",
        current_main_group(coordinator),
        batch=SignBatch("ed25519", "none", items),
    )
    for each in signatures.serialize_signatures(request):
        forged = good.proof[:65] + bytes.fromhex(each["signature"])
        assert erasure_refusal(coordinator, replace(good, proof=forged)) == "bad_key_proof"
    assert len(signatures.serialize_signatures(request)) == 2


def test_r16_a_group_whose_proved_erase_the_database_has_lost_cannot_become_main(coordinator):
    signing, dump = group(), transaction.savepoint_create()
    complete_undelivered(coordinator, signing)
    transaction.savepoint_rollback(dump)
    promotion = coordinator.ask("RoleChange", signing, original_main="retired")
    coordinator.nodes["Alice"].sync_once(0)
    assert "were retired" in record_on(coordinator, "Alice", promotion).message


def test_r16_a_retired_main_group_can_be_erased_and_the_main_group_cannot(coordinator):
    old = current_main_group(coordinator)
    with pytest.raises(ServiceError, match="Main group cannot be erased"):
        coordinator.ask("Erase", old)
    coordinator.succeed("RoleChange", group(), original_main="retired")
    coordinator.succeed("Erase", old)
    assert [shares(coordinator, name, old) for name in NAMES] == [WAITING] * 3
    coordinator.succeed("Sign", current_main_group(coordinator), batch=text_batch("still"))


def test_r16_nodes_and_pages_warn_before_the_last_recovery_group_goes(coordinator):
    first, second = group("RecoveryGroup"), add_group(coordinator, "RecoveryGroup")
    create_member(coordinator, "ann", "approver")
    for target, last in ((first, False), (second, True)):
        page = browser_of("ann").get(f"/admin/vault/{coordinator.vault.id}/group/{target.id}/")
        assert ("last Recovery group" in page.text) == last
        request = coordinator.succeed("Erase", target)
        store = coordinator.nodes["Alice"].store
        record = store.requests.get(request.digest)
        for text in (
            node_standing.full_description(store, record),
            node_standing.short_description(store, record),
            browser_of("ann").get(f"/admin/request/{request.id}/").text,
        ):
            assert ("LAST Recovery group" in text) == last


def test_r16_a_policy_can_forbid_erase(coordinator):
    allowed = creators(coordinator)
    coordinator.succeed(
        "PolicyChange", policy={"creators": {k: v for k, v in allowed.items() if k != "Erase"}}
    )
    with pytest.raises(ServiceError, match="type Erase may be created by nobody"):
        coordinator.ask("Erase", group())


def test_nodes_restore_an_erase_that_the_restored_database_lacks(coordinator):
    dump = transaction.savepoint_create()
    request = coordinator.succeed("Erase", group())
    transaction.savepoint_rollback(dump)
    assert group().retired_at is None
    dora = coordinator.nodes["Dora"]
    [past] = dora.store.history.get([request.digest])
    dora.transport.history([], [replace(past, certificate=past.certificate[::-1])])
    assert [dora.transport.refused.pop()["code"], group().retired_at] == ["bad_key_proof", None]
    assert upload_history(coordinator, "Dora") == []
    assert group().retired_at is not None
    assert "0 of 2 nodes" in explain_request(TssRequest.objects.get(pk=request.pk))["summary"]


def test_r16_an_old_node_receives_the_erase_once_it_is_upgraded(coordinator):
    signing, erin = group(), Node.objects.get(name="Erin")
    Node.objects.filter(pk=erin.pk).update(software="0.2.0")
    request = run_without(coordinator, ["Erin"], "Erase", signing)
    assert "software_too_old" in [each["code"] for each in explain_request(request)["waiting_for"]]

    def sent(node: Node) -> int:
        return len(
            sync_response.build_sync_response(
                node, SyncCursor(frozenset(), {}, {str(signing.id): 1})
            ).erasures
        )

    # A stranger claims to hold a share.
    coordinator.join("Mallory")
    assert sent(Node.objects.get(name="Mallory")) == 0
    coordinator.nodes["Erin"].sync_once(0)
    assert shares(coordinator, "Erin", signing) == WAITING


def test_r24_a_recovery_does_not_start_while_its_group_is_being_erased(coordinator):
    recovery = group("RecoveryGroup")
    erase = coordinator.ask("Erase", recovery)
    waiting = coordinator.ask("Recovery", coordinator.group("Alice", "Bob"), source_group_id=str(recovery.id))
    assert find_unsatisfiable_reason(waiting) == ""
    TssRequest.objects.filter(pk=erase.pk).update(state="Running")
    assert find_unsatisfiable_reason(waiting) == "the key shares of the source group are being erased"


def test_an_erase_is_verified_before_a_later_policy_even_if_a_response_was_lost(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    signing = group()
    run_without(coordinator, ["Erin"], "Erase", signing)
    run_without(coordinator, ["Erin"], "PolicyChange", policy={"erase_grace": 5000})
    erin = coordinator.nodes["Erin"]
    # This call uses up the minute's delivery of the Erase.
    erin.fetch_requests()
    erin.sync_once(0)
    assert erin.anchor(str(coordinator.vault.id)) == coordinator.nodes["Alice"].anchor(
        str(coordinator.vault.id)
    )
    assert shares(coordinator, "Erin", signing) == WAITING


@pytest.mark.parametrize("obstacle", ["page of proofs", "unknown epoch"])
def test_an_erase_is_delivered_in_the_first_sync_even_if_more_syncs_are_needed(
    coordinator, monkeypatch, obstacle
):
    signing, erin = group(), coordinator.nodes["Erin"]
    for _ in range(3):
        erin.sync_once(0)
    run_without(coordinator, ["Erin"], "Erase", signing)
    if obstacle == "unknown epoch":
        # A node with more groups than fit into one request is asked for them page by page.
        monkeypatch.setattr("tss.nodes.share_updates.MAX_EPOCHS", 1)
        NodeReport.objects.update(epochs_digest="")
    else:
        monkeypatch.setattr(
            sync_response,
            "_add_new_requests",
            lambda node, awaiting, response: response.certificates.append(proofs.to_base64(b"page")),
        )
    erin.sync_once(0)
    assert shares(coordinator, "Erin", signing) == WAITING
    # Further Erase requests may be waiting, so even a busy node must sync again at once.
    assert erin.updates.needs_sync


def test_a_node_with_few_groups_gets_no_erase_of_a_group_that_it_may_not_hold(coordinator):
    signing, erin = group(), Node.objects.get(pk=coordinator.nodes["Erin"].identity.node_id)
    run_without(coordinator, ["Erin"], "Erase", signing)
    NodeEpoch.objects.update_or_create(node=erin, group=signing, defaults={"epoch": None})
    updates = share_updates.find_for_due_groups(erin, [(signing.pk, None)], with_certificates=True)
    assert (updates.erasures, updates.epochs_wanted) == ([], [str(signing.pk)])
