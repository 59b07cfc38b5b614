"""Erase with real nodes and the real coordinator: it takes Main's approvals and proof (R16)."""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from django.contrib.auth.models import User
from django.db import transaction

from mpc import key_proof
from quorate.audit import throttle
from quorate.webhooks.models import OutboxEvent
from signers.backups import backup_restore as backups
from signers.checks.certificate_chain import Proofs
from signers.coordinator.responses import DecreeDocuments, Documents, ShownErasure
from signers.errors import Refusal
from signers.store import store as node_store
from signers.store.shares import ERASED, FINAL
from signers.workflow import request_status as node_standing
from tests import fixture_cache
from tests.quorate.dashboard.conftest import browser_of
from tests.signers.world import DEMO_POLICY, now_ms
from tests.tss.consistency import check_books
from tests.tss.push_network import batch
from tests.tss.real_nodes import NAMES, RealSite
from tests.tss.request_helpers import member
from tests.tss.simulation import SYSTEM
from tests.tss.test_database_restore import hand_back, main
from tests.verifier.test_mutations import check
from tss import proofs
from tss.ceremonies import signatures
from tss.documents import intent_of
from tss.models import Erasure, TssRequest
from tss.nodes import sync_response
from tss.reports import verification_documents
from tss.reports.explanation import explain
from tss.reports.timeline import timeline
from tss.requests.preconditions import obstacle
from tss.services.group_changes import delete_group
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Group, Node, Vault
from wire.erase_proof import PROOF_LIFETIME_MS
from wire.freeze import Freeze
from wire.sign_batch import Batch, BatchItem

pytestmark = pytest.mark.slow

DAY = 24 * 3600 * 1000
OUTSIDE = ("Dora", "Erin")
ANY_SIGNATURE = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nbare_digests = true\naction = "auto"\n'


def _with_groups(folder: Path) -> RealSite:
    """Dora and Erin, who are not in Main, hold a Signing and a Recovery group. The policy allows Erase."""
    site = RealSite(folder)
    for name in (*NAMES, *OUTSIDE):
        site.join(name)
    site.succeed("KeyGen", site.group(*NAMES))
    for name in OUTSIDE:
        anchor = site.nodes["Alice"].anchor(str(site.vault.id))
        site.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    for type in ("SigningGroup", "RecoveryGroup"):
        add_group(site, type)
    site.succeed("PolicyChange", policy={"creators": creators(site) | {"Erase": ["admin", "robot"]}})
    site.close()
    site.nodes = {}
    return site


@pytest.fixture
def site(db: None, template: Path, tmp_path: Path) -> Iterator[RealSite]:
    folder = template.with_suffix(".erase")
    made = fixture_cache.standing(_with_groups, folder)
    made.folder = shutil.copytree(folder, tmp_path / "nodes")
    for name in (*NAMES, *OUTSIDE):
        made.open(name)
    yield made
    made.close()


def add_group(site: RealSite, type: str) -> Group:
    made = site.group(*OUTSIDE, type=type)
    site.succeed("KeyGenFromKeyGroup", made, source_group_id=str(main(site).id))
    return made


def creators(site: RealSite) -> dict:
    return policies.current(Vault.objects.get(pk=site.vault.pk)).to_json()["creators"]


def group(type: str = "SigningGroup") -> Group:
    return Group.objects.select_related("vault").filter(type=type).earliest("created_at")


def shares(site: RealSite, name: str, of: Group) -> list[tuple[str, bool, bool]]:
    """Return the state of each share set, whether the share is there, and whether its erasure is due."""
    held = site.nodes[name].store.shares.of_group(str(of.id))
    return [(each.state, bool(each.sealed), bool(each.erase_at)) for each in held]


IN_USE, WAITING, GONE = [(FINAL, True, False)], [(FINAL, True, True)], [(ERASED, False, True)]


def without(site: RealSite, names, type: str, target: Group | None = None, **changes) -> TssRequest:
    """Run a request while these nodes are offline."""
    away = {name: site.nodes.pop(name) for name in names}
    try:
        return site.succeed(type, target, **changes)
    finally:
        site.nodes |= away


def withheld(site: RealSite, target: Group) -> ShownErasure:
    """Complete an Erase, and return it instead of delivering it."""
    erasure = Erasure.objects.get(request=without(site, OUTSIDE, "Erase", target))
    return ShownErasure(Documents.from_json(proofs.documents_as_of(erasure.request)), bytes(erasure.proof))


def refusal(site: RealSite, shown: ShownErasure, name: str = "Dora") -> str:
    node = site.nodes[name]
    assert not node.erasing.take([shown])
    assert not any(each.erase_at for each in node.store.shares.all())
    with pytest.raises(Refusal) as caught:
        node.checks.erasure(shown)
    return caught.value.code


def later(monkeypatch: pytest.MonkeyPatch, milliseconds: int) -> None:
    """Move the nodes' own clocks."""
    monkeypatch.setattr(node_store, "clock", lambda: now_ms() + milliseconds)


def test_r16_a_group_stops_at_once_and_erases_after_the_grace_period(site, monkeypatch):
    signing = group()
    payment = site.ask("Sign", signing, batch=batch("before"))
    documents = Documents.from_json(proofs.documents(payment))
    request = without(site, OUTSIDE, "Erase", signing)
    payment.refresh_from_db()
    assert (payment.state, intent_of(request.intent).min_software) == ("Unsatisfiable", "0.3.0")
    site.step(request)
    dora = site.nodes["Dora"]
    assert shares(site, "Dora", signing) == WAITING
    with pytest.raises(Refusal, match="retired"):
        dora.checks.request(documents, dora.policy())
    assert "no longer uses its shares" in dora.store.notices.next_due(now_ms() + 1000).text
    assert {each.role for each in backups.described(dora)} == {"recovery"}
    assert "0 of 2 nodes have erased" in explain(request)["summary"]

    # A restart in the grace period neither shortens it nor forgets it.
    dora.store.close()
    dora = site.open("Dora")
    throttle.forget()
    later(monkeypatch, DAY - 600_000)
    dora.sync_once(0)
    assert (shares(site, "Dora", signing), dora.transport.answer.erasures) == (WAITING, ())
    later(monkeypatch, DAY + 600_000)
    dora.sync_once(0)
    assert shares(site, "Dora", signing) == GONE
    assert shares(site, "Dora", group("RecoveryGroup")) == IN_USE
    [progress] = explain(request)["erasure"]
    assert (progress["erased"], progress["not_erased"]) == (1, [site.nodes["Erin"].identity.node_id])
    assert [each["name"] for each in timeline(request)["entries"] if each["kind"] == "set_erased"] == ["Dora"]
    events = set(OutboxEvent.objects.values_list("type", flat=True))
    assert {"quorate.group.deleted", "quorate.share_set.superseded", "quorate.share_set.erased"} <= events
    member(site, "ann", "approver")
    page = browser_of("ann").get(f"/admin/vault/{site.vault.id}/group/{signing.id}/")
    assert "1 of 2 nodes have erased their shares" in page.text
    check_books(request)
    anchor = site.nodes["Alice"].anchor(str(site.vault.id)).to_json()
    report, fault = check(verification_documents.intent(TssRequest.objects.get(pk=request.pk)), anchor)
    assert (fault, "proof" in dict(report.passed)) == (None, True)


def test_r16_a_deleted_group_is_erased_on_a_node_that_missed_later_changes(site, monkeypatch):
    signing = delete_group(actor=SYSTEM, group=group())
    member(site, "ann", "approver")
    for path in ("", f"group/{signing.id}/"):
        page = browser_of("ann").get(f"/admin/vault/{site.vault.id}/{path}")
        assert "its nodes keep usable shares until an Erase" in page.text
    User.objects.create(username="root", is_staff=True, is_superuser=True)
    assert "keep usable shares until an Erase" in browser_of("root").get("/admin/vaults/group/").text
    request = without(site, ["Erin"], "Erase", signing)
    without(site, ["Erin"], "PolicyChange", policy={"erase_grace": 0})
    without(site, ["Erin"], "Refresh", main(site))
    later(monkeypatch, 20 * DAY)
    site.nodes["Erin"].sync_once(0)
    assert shares(site, "Erin", signing) == WAITING
    later(monkeypatch, 21 * DAY + 600_000)
    for name in OUTSIDE:
        site.nodes[name].sync_once(0)
    assert (explain(request)["waiting_for"], shares(site, "Erin", signing)) == ([], GONE)


def test_r16_a_hostile_coordinator_erases_nothing(site, monkeypatch):
    signing, recovery = group(), group("RecoveryGroup")
    good, other = withheld(site, signing), withheld(site, recovery)
    documents, proof, intent = good.documents, good.proof, intent_of(good.documents.intent)
    flipped = [proof[:at] + bytes([proof[at] ^ 1]) + proof[at + 1 :] for at in (40, 100)]
    for forged in (b"", proof[:65], proof + b"\0", other.proof, proof[:65] + other.proof[65:], *flipped):
        assert refusal(site, replace(good, proof=forged)) == "bad_key_proof"

    def shown(**changes) -> ShownErasure:
        return replace(good, documents=replace(documents, **changes))

    for decisions in ((), documents.decisions[:1], documents.decisions[:1] * 2, other.documents.decisions):
        assert refusal(site, shown(decisions=decisions)) == "missing_approval"
    theirs = intent_of(other.documents.intent)
    moved = replace(intent, target=theirs.target, retires=theirs.retires).encode().decode()
    assert refusal(site, shown(intent=moved, manifest=other.documents.manifest)) == "bad_key_proof"
    assert refusal(site, shown(manifest=other.documents.manifest)) == "manifest_hash_mismatch"
    refresh = Documents.from_json(proofs.documents(site.ask("Refresh", main(site))))
    assert refusal(site, ShownErasure(refresh, proof)) == "not_an_erase"

    erin = site.nodes["Erin"]
    freeze = Freeze(str(site.vault.id), erin.store.card(), now_ms(), "").signed_by(erin.identity.sign)
    erin.store.freezes.keep(freeze)
    assert refusal(site, good, "Erin") == "frozen"
    assert site.nodes["Dora"].checks.erasure(good)
    later(monkeypatch, intent.expires - intent.not_before + PROOF_LIFETIME_MS)
    assert refusal(site, good) == "key_proof_expired"


def test_r16_a_sign_request_does_not_give_the_proof(site):
    """The root key signs the very bytes that the proof is bound to."""
    good = withheld(site, group())
    intent = intent_of(good.documents.intent)
    for node in site.nodes.values():
        node.policy_path.write_text(DEMO_POLICY + ANY_SIGNATURE)
    items = (BatchItem(intent.digest()), BatchItem(key_proof._bound(intent.digest())))
    request = without(site, OUTSIDE, "Sign", main(site), batch=Batch("ed25519", "none", items))
    for each in signatures.represent(request):
        forged = good.proof[:65] + bytes.fromhex(each["signature"])
        assert refusal(site, replace(good, proof=forged)) == "bad_key_proof"
    assert len(signatures.represent(request)) == 2


def test_r16_a_withheld_erase_does_not_destroy_a_group_that_became_main(site):
    signing, dump = group(), transaction.savepoint()
    shown = withheld(site, signing)
    # The coordinator pretends that the Erase never happened.
    transaction.savepoint_rollback(dump)
    promotion = site.ask("RoleChange", group(), original_main="retired")
    site.nodes["Dora"].sync_once(0)
    assert refusal(site, shown) == "may_be_main"
    site.run(promotion)
    site.succeed("Sign", main(site), batch=batch("as Main"))
    assert refusal(site, shown) == "source_retired"


def test_r16_a_retired_main_group_can_be_erased_and_the_main_group_cannot(site):
    old = main(site)
    with pytest.raises(ServiceError, match="MainGroup cannot be erased"):
        site.ask("Erase", old)
    site.succeed("RoleChange", group(), original_main="retired")
    site.succeed("Erase", old)
    assert [shares(site, name, old) for name in NAMES] == [WAITING] * 3
    site.succeed("Sign", main(site), batch=batch("still"))


def test_r16_nodes_and_pages_warn_before_the_last_recovery_group_goes(site):
    first, second = group("RecoveryGroup"), add_group(site, "RecoveryGroup")
    member(site, "ann", "approver")
    for target, last in ((first, False), (second, True)):
        page = browser_of("ann").get(f"/admin/vault/{site.vault.id}/group/{target.id}/")
        assert ("last Recovery group" in page.text) == last
        request = site.succeed("Erase", target)
        store = site.nodes["Alice"].store
        record = store.requests.get(request.digest)
        for text in (
            node_standing.in_words(store, record),
            node_standing.in_short(store, record),
            browser_of("ann").get(f"/admin/request/{request.id}/").text,
        ):
            assert ("LAST Recovery group" in text) == last


def test_r16_erase_is_enabled_only_when_the_nodes_of_all_groups_know_it(site):
    allowed = creators(site)
    site.succeed("PolicyChange", policy={"creators": {k: v for k, v in allowed.items() if k != "Erase"}})
    with pytest.raises(ServiceError, match="nobody may ask"):
        site.ask("Erase", group())
    Node.objects.filter(name="Erin").update(software="0.2.0")
    with pytest.raises(ServiceError, match=r"software_too_old.*Erin \(0.2.0\)"):
        site.ask("PolicyChange", policy={"creators": allowed})
    for type in ("SigningGroup", "RecoveryGroup"):
        delete_group(actor=SYSTEM, group=group(type))
    request = site.ask("PolicyChange", policy={"creators": allowed})
    assert intent_of(request.intent).min_software == "0.3.0"


def test_d03_a_restored_database_takes_the_erase_back(site):
    dump = transaction.savepoint()
    request = site.succeed("Erase", group())
    transaction.savepoint_rollback(dump)
    assert group().retired_at is None
    dora = site.nodes["Dora"]
    [past] = dora.store.history.get([request.digest])
    dora.transport.history([], [replace(past, certificate=past.certificate[::-1])])
    assert [dora.transport.refused.pop()["code"], group().retired_at] == ["bad_key_proof", None]
    assert hand_back(site, "Dora") == []
    assert group().retired_at is not None
    assert "0 of 2 nodes" in explain(TssRequest.objects.get(pk=request.pk))["summary"]


def test_r16_an_old_node_receives_the_erase_once_it_is_upgraded(site):
    signing, erin = group(), Node.objects.get(name="Erin")
    Node.objects.filter(pk=erin.pk).update(software="0.2.0")
    request = without(site, ["Erin"], "Erase", signing)
    assert not request.voters.filter(node=erin).exists()
    assert "software_too_old" in [each["code"] for each in explain(request)["waiting_for"]]

    def sent(node: Node) -> int:
        return len(
            sync_response.read(node, sync_response.Ask(frozenset(), {}, {str(signing.id): 1})).erasures
        )

    assert sent(Node.objects.get(pk=erin.pk)) == 0
    # A stranger claims to hold a share.
    site.join("Mallory")
    assert sent(Node.objects.get(name="Mallory")) == 0
    site.nodes["Erin"].sync_once(0)
    assert shares(site, "Erin", signing) == WAITING


def test_r24_a_recovery_does_not_start_while_its_group_is_being_erased(site):
    recovery = group("RecoveryGroup")
    erase = site.ask("Erase", recovery)
    waiting = site.ask("Recovery", site.group("Alice", "Bob"), source_group_id=str(recovery.id))
    assert obstacle(waiting) == ""
    TssRequest.objects.filter(pk=erase.pk).update(state="Running")
    assert obstacle(waiting) == "the source group is being erased"


def test_r16_a_kept_main_group_signs_again_after_its_nodes_lost_their_history(site):
    old = main(site)
    site.succeed("RoleChange", group(), original_main="signing")
    site.succeed("Sign", old, batch=batch("first"))
    for name in NAMES:
        site.nodes[name].store.database.execute("DELETE FROM settings WHERE name LIKE 'kept%'")
        site.nodes[name].store.database.execute("DELETE FROM history")
        site.nodes[name].store.close()
        site.open(name)
    site.succeed("Sign", old, batch=batch("second"))
    assert "source_not_main" in [each.code for each in site.nodes["Alice"].store.log_entries()]


def test_an_erase_is_verified_before_a_later_policy_even_if_a_response_was_lost(site: RealSite) -> None:
    signing = group()
    without(site, ["Erin"], "Erase", signing)
    without(site, ["Erin"], "PolicyChange", policy={"erase_grace": 5000})
    erin = site.nodes["Erin"]
    # This call uses up the minute's delivery of the Erase.
    erin.take_in_requests()
    erin.sync_once(0)
    assert erin.anchor(str(site.vault.id)) == site.nodes["Alice"].anchor(str(site.vault.id))
    assert shares(site, "Erin", signing) == WAITING


def test_r16_a_withheld_promotion_of_an_erased_group_does_not_retire_main(
    site: RealSite, monkeypatch
) -> None:
    alice, signing = site.nodes["Alice"], group()
    # The coordinator collects the approvals of a RoleChange, and then forgets the request.
    dump = transaction.savepoint()
    change = site.ask("RoleChange", signing, original_main="retired")
    for node in site.nodes.values():
        node.sync_once(0)
    change = TssRequest.objects.get(pk=change.pk)
    withheld = DecreeDocuments.from_json(proofs.as_decree(change), "decree")
    transaction.savepoint_rollback(dump)
    alice.lift_restriction(alice.store.pending_changes.get(change.digest))
    # As when the RoleChange has expired: from then on, nodes agree to erase the group.
    monkeypatch.setattr("signers.checks.erase_checks.check_not_promoted", lambda *arguments: None)
    erase = site.ask("Erase", signing)
    alice.sync_once(0)
    assert alice.store.requests.decided_by(erase.digest, alice.identity.node_id)
    anchor = alice.anchor(str(site.vault.id))
    alice.checks.apply_changes(
        anchor.vault_id, Proofs(alice.store.anchors, alice.data_key, anchor), [withheld]
    )
    assert alice.anchor(anchor.vault_id) == anchor
