"""What the console says about replaced nodes, Signing groups, restores and backups is what then happens."""

from importlib import import_module

import pytest
from django.apps import apps
from django.urls import reverse

from quorate.status.readiness import GroupReadiness, Survey
from signers.errors import RefusalError
from tests.quorate.console.browsing import preview_and_submit, submit_form, words
from tests.quorate.console.vaults.team import team
from tests.tss.real_nodes import NAMES
from tests.tss.real_vaults import SIGN
from tests.tss.restore.helpers import reshare, succeed_with_consent, sync
from tests.tss.simulation import SYSTEM
from tss.models import ReportedSet
from tss.selectors import open_votes
from tss.services import cancel_request
from vaults.errors import ServiceError
from vaults.models import Holder

__all__ = ["team"]

pytestmark = pytest.mark.paired


@pytest.mark.released
@pytest.mark.parametrize("by_api", [False, True])
def test_a_replaced_node_approves_in_no_group(team, by_api):
    signing = team.add_group("Alice", "Bob")
    waiting = team.ask_payment()
    new = team.replace("Bob", only_in=by_api and team.groups()[0])
    assert team.run(waiting) == "Unsatisfiable"
    reshare(team.real, "Alice", new, "Carol")
    if not by_api:
        team.undo("Bob")
    assert "replaced in another group, cannot approve" in team.read("vault_holders")
    assert "only 1 of the holders can approve" in team.read()
    with pytest.raises(ServiceError, match="only 1 can approve"):
        team.ask_payment()
    with pytest.raises(ServiceError, match="being replaced"):
        team.real.ask("Sign", batch=SIGN, source_node_ids=[team.id("Alice"), team.id("Bob")])
    with pytest.raises(ServiceError, match="Replace it in this group too"):
        team.real.ask("RoleChange", signing, original_main="retired")
    Holder.objects.update(replaced_elsewhere=False)
    import_module("tss.migrations.0033_replaced_signers").mark_replaced_holders(apps, None)
    assert Holder.objects.get(replaced_elsewhere=True) == signing.holders.get(name="Bob")
    for _ in range(2):
        assert submit_form(team.admin, "delete_group", signing.vault_id, signing.id).status_code == 302
    assert team.run(team.ask_payment()) == "Succeeded"


def test_a_recovery_group_keeps_a_voter_that_it_needs_until_that_seat_is_replaced(team):
    spare = team.add_group("Bob", team.enrol(), team.enrol(), type="RecoveryGroup")
    team.replace("Bob", only_in=team.groups()[0])
    assert not spare.holders.get(name="Bob").can_approve
    team.replace("Laptop3")
    assert spare.holders.get(name="Bob").can_approve
    team.replace("Bob")
    assert "no Recovery group with enough holders" in team.read("vault_recovery")


@pytest.mark.parametrize("is_undone", [False, True])
def test_an_earlier_approval_of_a_replaced_node_does_not_count(team, is_undone):
    request = team.ask_payment()
    sync(team.real, "Alice")
    team.replace("Alice")
    team.offline = {"Carol"}
    assert team.run(request) == "AwaitingApproval"
    if is_undone:
        team.undo("Alice")
    else:
        team.offline = set()
    assert team.run(request) == "Succeeded"
    assert team.signers(request) == {"Bob", "Alice" if is_undone else "Carol"}


def test_a_replaced_holder_is_not_asked_for_a_policy_change(team):
    team.replace("Alice")
    request = team.real.ask("PolicyChange", policy={"erase_grace": 5})
    assert {each.name for each in open_votes().filter(request=request)} == {"Bob", "Carol"}
    team.offline = {"Carol"}
    assert team.run(request) == "AwaitingApproval"


def test_a_restored_node_declines_before_it_approves_and_the_payment_waits(team):
    team.restore("Carol")
    team.offline = {"Bob"}
    team.sync()
    assert "Cannot sign now" in team.read()
    request = team.ask_payment()
    assert team.run(request) == "AwaitingApproval"
    carol = team.real.nodes["Carol"]
    with pytest.raises(RefusalError, match="Rotate key shares"):
        carol.approve(carol.store.requests.get(request.digest))
    assert team.run(team.real.ask("Sign", batch=SIGN)) == "Succeeded"
    team.offline = set()
    assert (team.run(request), request.ceremonies.count()) == ("Succeeded", 1)
    assert "Rotation needed" in team.read()
    assert "Rotate key shares" in team.app("Carol").get("/app").text
    succeed_with_consent(team.real, "Refresh", team.groups()[0])
    team.sync()
    assert "Rotation needed" not in team.read()
    assert "Rotate key shares" not in team.app("Carol").get("/app").text


def test_the_payment_also_waits_if_an_older_restored_node_has_approved(team, monkeypatch):
    monkeypatch.setattr("signers.checks.node_snapshot.find_signing_obstacle", lambda *_: None)
    team.restore("Carol")
    request, team.offline = team.ask_payment(), {"Bob"}
    assert (team.run(request), request.ceremonies.count()) == ("AwaitingApproval", 1)
    assert "Rotation needed" in team.read()
    team.offline = set()
    assert team.run(request) == "Succeeded"


def test_old_backups_are_to_be_kept_until_the_new_kits_have_left_the_laptops(team):
    for name in NAMES:
        team.save_kit(name)
    team.sync()
    assert "Ready." in team.read()
    request = team.real.succeed("Refresh", team.groups()[0])
    for name in NAMES:
        team.keep_on_laptop(name)
    team.sync()
    assert "Backups missing" in team.read()
    for holder in team.groups()[0].holders.all():  # Release 0.4.0 reports its automatic backups.
        holder.group.share_sets.get(active=True).backups.create(node=holder.node, made_at=request.created_at)
    assert "Backups untested" in team.read()
    assert "Too few holders have proved" in team.read("vault_recovery")
    assert team.admin.get(reverse("admin:index")).context["health"].holders_tested == 0
    for text in ("Not backed up yet", "Keep the old backups"):
        assert text in team.read("request", request.id)
    for name in NAMES:
        team.save_kit(name)
    team.sync()
    for text in ("Every holder has reported a backup", "must destroy the backups"):
        assert text in team.read("request", request.id)


def test_a_new_signing_group_is_explained_and_needs_only_the_chosen_dealers(team):
    vault_id, (alice, bob, _) = team.real.vault.id, map(team.id, NAMES)
    form = {"key_share_holder_group_type": "SigningGroup", "threshold": 2}
    form["key_share_holders"] = [alice, team.id(team.enrol())]
    first = preview_and_submit(team.admin, "new_group", vault_id, **form)
    assert "so none of them can be absent" in team.read("request", first.id)
    cancel_request(actor=SYSTEM, request=first)
    too_few = submit_form(team.admin, "new_group", vault_id, source_node_ids=[bob], **form)
    assert "Choose exactly 2" in words(too_few, 400)
    second = preview_and_submit(team.admin, "new_group", vault_id, source_node_ids=[alice, bob], **form)
    assert second.target_group_id == first.target_group_id
    (proposal,) = team.real.nodes["Alice"].transport.pairing_proposals()
    assert team.id("Carol") not in [each.node_id for each in proposal.entries]
    assert team.run(second) == "Succeeded"
    team.offline = {"Laptop3"}
    team.sync()
    assert "Too few key holders are online to sign a payment. The Main group does not sign" in team.read()
    assert "approval of 2 of the 2 holders of the Signing group. " in team.read("vault_policy")
    simulated = team.admin.get(reverse("admin:vault_recovery", args=[vault_id]), {"gone": alice})
    assert "nothing can be signed until the Signing group" in words(simulated)


def test_only_a_holder_with_older_shares_is_counted_as_unable_to_sign(team):
    group = team.groups()[0]
    for name, step in (("Alice", -1), ("Bob", 1)):
        ReportedSet.objects.create(group=group, node_id=team.id(name), epoch=group.epoch + step)
    (readiness,) = Survey([group.vault]).judge_signers(group.vault)
    assert (readiness.able, readiness.is_behind) == (2, True)


@pytest.mark.parametrize("both_are_online", [False, True])
def test_a_ban_stops_two_online_holders_only_if_it_is_between_them(both_are_online):
    counts = {"threshold": 2, "needed": 2, "needed_at_most": 2, "voters": 3, "able": 3, "online": 2}
    readiness = GroupReadiness(
        "MainGroup", **counts, is_behind=False, has_ban=True, has_online_ban=both_are_online
    )
    assert readiness.can_sign != both_are_online
