"""The console's statements stay true after stricter policies, bans, erasures, conflicts and upgrades."""

from importlib import import_module

import pytest
from django.apps import apps
from django.urls import reverse

from quorate.dashboard.models import Letter
from quorate.emails import approver_emails
from tests.quorate.console.browsing import page, submit_form, words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.vaults.team import team
from tests.tss.conftest import signing_group
from tests.tss.history.sides import BATCH, allow, change_policy, lost_changes, run_key_proof
from tests.tss.real_nodes import NAMES
from tests.tss.request_helpers import apply_change, create_member
from tests.tss.restore.helpers import succeed_with_consent, sync
from tests.tss.simulation import SYSTEM, reload_request
from tss.models import Ban, TssRequest
from tss.restore import proved, rebuild
from tss.restore.verification import parse_upload
from tss.services.guarded_group_changes import replace_holder
from tss.vote_tally import tally_votes
from vaults.errors import ServiceError
from vaults.models import Node
from vaults.services import HolderChoice

__all__ = ["signing_group", "team"]


TIERS = [{"above": {"ETH": "0.5"}, "approvals": 3}]


def log_in_as_owner(team, name):
    member = create_member(team.real, name.lower(), "approver")
    member.user.email = f"{name}@example.com"
    member.user.save()
    Node.objects.filter(pk=team.id(name)).update(owner=member)
    return recently_logged_in(name.lower())


def open_group(client, group):
    return client.get(reverse("admin:group", args=[group.vault_id, group.id]))


def save_kits(team):
    for name in NAMES:
        team.save_kit(name)
    team.sync()


def replace_first_holder(keyed):
    (new,), holder = keyed.join("Gina"), keyed.group.holders.get(index=1)
    replace_holder(actor=SYSTEM, holder=holder, new_tss_node_id=new.node_id)


@pytest.mark.paired
@pytest.mark.parametrize("has_approved", [False, True])
def test_a_request_says_why_a_replaced_holder_does_not_count(team, has_approved):
    alice, request = log_in_as_owner(team, "Alice"), team.ask_payment()
    if has_approved:
        sync(team.real, "Alice")
    team.replace("Alice")
    shown = words(page(alice, "request", request.id))
    assert "does not count, because the node is replaced" in shown
    assert "Your approval does not count" in shown
    assert "belongs to the requester" not in shown
    assert "✓ Alice" not in shown


@pytest.mark.paired
def test_a_holder_whose_node_cannot_sign_is_not_asked_to_approve(team):
    carol, _ = log_in_as_owner(team, "Carol"), log_in_as_owner(team, "Bob")
    team.restore("Carol")
    request, team.offline = team.ask_payment(), {"Bob"}
    assert team.run(request) == "AwaitingApproval"
    approver_emails.queue_due_emails()
    assert [each.member.name for each in Letter.objects.all()] == ["bob"]
    shown = words(page(carol, "request", request.id))
    assert "Your node cannot sign this request" in shown
    assert "approve or reject it" not in shown


@pytest.mark.paired
def test_a_payment_waits_for_an_absent_holder_after_a_restore_from_an_outdated_kit(team):
    team.save_kit("Carol")
    team.real.succeed("Refresh", team.groups()[0])
    team.restore("Carol")
    team.offline = {"Bob"}
    team.sync()
    request = team.ask_payment()
    assert team.run(request) == "AwaitingApproval"
    team.sync()
    later = team.ask_payment()
    team.offline = set()
    assert (team.run(request), team.run(later)) == ("Succeeded", "Succeeded")


@pytest.mark.paired
def test_a_vault_is_not_ready_if_its_signers_cannot_meet_a_spending_tier(team):
    succeed_with_consent(team.real, "PolicyChange", policy={"spending": TIERS})
    save_kits(team)
    assert "Ready." in team.read()
    team.offline = {"Bob"}
    team.sync()
    assert "tier needs 3 approvals, but only 2 holders can sign now" in team.read()
    team.offline = set()
    team.sync()
    team.add_group("Alice", "Bob")
    with pytest.raises(ServiceError, match="only 2 can approve"):
        team.ask_payment()
    assert "Large payments blocked." in team.read()


@pytest.mark.released
@pytest.mark.paired
@pytest.mark.parametrize(("holders", "label"), [(3, "Rotation needed."), (2, "Cannot sign now.")])
def test_a_ban_that_has_failed_a_payment_is_shown_until_the_rotation(team, holders, label):
    group = team.groups()[0] if holders == 3 else team.add_group("Alice", "Bob")
    share_set, bob = group.share_sets.get(), group.holders.get(node=team.id("Bob"))
    team.real.nodes["Alice"].store.bans.add(
        bytes.fromhex(share_set.certificate_hash), bob.index, "gamma_check"
    )
    # Without `team.sync`, the node sends no setup report, and only aborts like a node of 0.5.0.
    request, team.offline = team.ask_payment(), {"Carol"}
    assert team.run(request) == "Failed"
    assert f"{label} One node has banned another" in team.read()
    assert "back online" not in team.read("request", request.id)
    # The database of 0.5.0 has only the failed request.
    copy_bans = import_module("tss.migrations.0038_bans").copy_bans
    Ban.objects.all().delete()
    copy_bans(apps, None)
    assert (Ban.objects.get().holder.node_id, Ban.objects.get().peer) == (team.id("Alice"), bob)
    team.offline = set()
    succeed_with_consent(team.real, "Refresh", group)
    copy_bans(apps, None)
    team.sync()
    assert "banned" not in team.read()


def test_a_node_reports_a_ban_before_any_payment_fails(team):
    [group] = team.groups()
    team.sync()
    bob, certificate_hash = group.holders.get(node=team.id("Bob")), group.share_sets.get().certificate_hash
    team.real.nodes["Alice"].store.bans.add(bytes.fromhex(certificate_hash), bob.index, "gamma_check")
    team.sync()
    assert "Rotation needed. One node has banned another" in team.read()
    # Alice and Carol can still sign.
    team.replace("Bob")
    assert "these holders have no saved backup: Alice, Carol." in team.read()
    for name in ("Alice", "Carol"):
        team.save_kit(name)
    team.sync()
    assert "Holder being replaced." in team.read()


@pytest.mark.core
def test_a_group_shows_the_approvals_that_the_policy_requires(keyed, ann):
    change_policy(keyed, required_approvals=3)
    assert "3 of 3 needed" in words(page(ann, "vault_holders", keyed.vault.id))
    assert "3 of 3 needed" in words(open_group(ann, keyed.group))


@pytest.mark.core
def test_a_new_signing_group_is_explained_with_the_tiers_and_the_other_groups(keyed, signing_group, olga):
    change_policy(keyed, spending=TIERS)
    form = {"key_share_holder_group_type": "SigningGroup", "threshold": 2}
    form["key_share_holders"] = [each.node_id for each in keyed.join("Gina", "Hugo")]
    preview = words(submit_form(olga, "new_group", keyed.vault.id, **form))
    submitted = submit_form(olga, "new_group", keyed.vault.id, act="send", **form)
    for shown in (preview, words(olga.get(submitted.url))):
        assert "can never sign a payment in the highest spending tier" in shown
        assert "every payment must name its group" in shown


@pytest.mark.parametrize("original_main", ["signing", "retired"])
def test_a_promotion_says_if_the_old_main_group_takes_over_the_payments(
    keyed, signing_group, ann, original_main
):
    request = keyed.request(signing_group, type="RoleChange", original_main=original_main)
    shown = words(page(ann, "request", request.id))
    assert ("signs instead of the Main group" in shown) == (original_main == "signing")
    assert "must name its group" not in shown


def test_old_backups_are_kept_after_their_group_has_been_retired(keyed, signing_group, ann):
    rotation = keyed.succeeded(type="Refresh")
    apply_change(keyed, signing_group, type="RoleChange", original_main="retired")
    assert "Keep the old backups" in words(page(ann, "request", rotation.id))


def test_an_erased_group_s_holders_save_their_other_shares_first(keyed, signing_group, ann):
    change_policy(keyed, **allow("Erase"))
    request = run_key_proof(keyed, signing_group, type="Erase")
    statements = signing_group.share_sets.get().ceremony.statements
    statements.all().delete()
    for holder in signing_group.holders.all():
        statements.create(node=holder.node, state="erased", signed={})
    for shown in (open_group(ann, signing_group), page(ann, "request", request.id)):
        assert "must first save a new backup" in words(shown)


def test_a_node_whose_replacement_a_settlement_has_dropped_can_rotate_its_share(keyed, olga):
    (new,), (old, *others) = keyed.join("Gina"), keyed.signers[:3]
    with lost_changes() as lost:
        replace_holder(actor=SYSTEM, holder=keyed.group.holders.get(index=1), new_tss_node_id=new.node_id)
        keyed.succeeded(
            type="Reshare", holders=[HolderChoice(x.node_id) for x in (new, *others)], threshold=2
        )
    keyed.succeeded(type="Refresh")
    rebuild.restore_request(parse_upload(Node.objects.get(pk=others[0].node_id), lost[0].to_json()))
    for choice in (
        lost[0].certificate.hash(),
        bytes.fromhex(keyed.group.share_sets.get(active=True).certificate_hash),
    ):
        proved.follow_side(actor=SYSTEM, vault=keyed.vault, choice=choice)
    apply_change(keyed, type="PolicyChange", policy={})
    assert keyed.group.holders.get(node=old.node_id).can_approve
    assert "can never receive a share" not in words(olga.get(reverse("desk:refresh", args=[keyed.vault.id])))


@pytest.mark.core
@pytest.mark.released
def test_the_upgrade_stops_counting_a_replaced_node_in_waiting_requests(keyed):
    request = keyed.request(type="Sign", batch=BATCH)
    replace_first_holder(keyed)
    TssRequest.objects.update(excluded_nodes="")
    import_module("tss.migrations.0033_replaced_signers").mark_replaced_holders(apps, None)
    import_module("tss.migrations.0035_exclude_replaced_voters").exclude_replaced_voters(apps, None)
    (tally,) = tally_votes(reload_request(request))
    assert set(tally.vote.node_ids) - set(tally.counting) == {keyed.signers[0].node_id}
