"""The setup checklist, and what pages say while Approve or Freeze is not available."""

import time

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from quorate.waas.models import Environment
from tests.quorate.console.browsing import post_form, read_page, text_of
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.onboarding.setup_steps import checklist, link_passkey, report
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SYSTEM
from tss.models import Freeze, Refusal, ShareBackup, ShareSet, TssRequest
from tss.services import freeze_vault, guarded_group_changes
from vaults import services as vaults
from vaults.models import Member, Node
from wire.votes.freeze import SignedFreeze

NODE_PAGE = "http://127.0.0.1:47113"


def test_the_checklist_shows_different_steps_for_each_role(coordinator):
    for name, role in (("adele", "admin"), ("olga", "operator"), ("ben", "approver"), ("rob", "auditor")):
        create_member(coordinator, name, role)
    own = {"Node joined": "To do"} | dict.fromkeys(
        ("Other holders pinned", "Passkey linked", "Notifications tested", "Backup made"), "Later"
    )
    assert checklist(browser_of("ben")) == own
    assert "Ask an administrator (adele) to add your node" in read_page(browser_of("ben"), "inbox")
    organisation = {"Node joined": "Later", "Vault created": "To do", "Network connected": "To do"}
    for name in ("olga", "adele"):
        assert checklist(browser_of(name)) == own | organisation
        assert ("Set up a vault" in read_page(browser_of(name), "inbox")) == (name == "adele")
    assert checklist(browser_of("rob")) == {}


@pytest.mark.django_db
def test_the_checklist_updates_as_a_real_node_reports_its_setup(tmp_path):
    coordinator = CoordinatorWithRealNodes(tmp_path)
    try:
        coordinator.join("Alice")
        coordinator.join("Bob", pinned=False)
        node = coordinator.nodes["Alice"]
        row = Node.objects.get(pk=node.identity.node_id)
        vaults.assign_node_owner(actor=SYSTEM, node=row, owner=create_member(coordinator, "ann", "approver"))
        ann = browser_of("ann")

        def reported_states():
            node.setup_reporter.send_if_changed(node.transport)
            return [checklist(ann)[title] for title in ("Other holders pinned", "Notifications tested")]

        assert list(checklist(ann).values()) == ["Done", "Unknown", "To do", "Unknown", "Later"]
        assert reported_states() == ["To do", "To do"]
        page = read_page(ann, "inbox")
        assert "in no group with these nodes: Bob." in page
        assert "Pair with these holders" not in page
        for url in (
            f"{NODE_PAGE}/pairing",
            f"{NODE_PAGE}/holders",
            f"{NODE_PAGE}/messages",
            "/account/passkeys",
        ):
            assert f'href="{url}"' in page
        coordinator.pin("Alice", "Bob")
        assert reported_states() == ["Done", "To do"]
        node.notifier.address = "https://127.0.0.1/secret-topic"
        assert reported_states() == ["Done", "Done"]
        # After a rollback to an older release, the stored report says nothing about the present.
        Node.objects.filter(pk=row.pk).update(software="0.1.0")
        assert reported_states() == ["Unknown", "Unknown"]
    finally:
        coordinator.close()


def test_the_inbox_shows_the_checklist_while_a_step_is_open(keyed, ann):
    own, *others = keyed.signers
    passkey = link_passkey(own, "ann")
    report(own, [each.node_id for each in others], notifications=True)
    assert checklist(ann)["Backup made"] == "To do"
    assert f'href="{NODE_PAGE}/backup"' in read_page(ann, "inbox")

    ShareBackup.objects.create(share_set=ShareSet.objects.get(), node=own.row, made_at=timezone.now())
    assert set(checklist(ann).values()) == {"Done"}
    assert "First steps" not in read_page(ann, "inbox")

    # An account recovery deletes the passkey, although it stays on the card.
    passkey.delete()
    keyed.join("Dora")
    assert [title for title, state in checklist(ann).items() if state != "Done"] == [
        "Other holders pinned",
        "Passkey linked",
    ]


@pytest.mark.embedded
def test_nobody_is_asked_to_pair_with_a_replaced_node_or_a_wallet_signer(keyed, recovery_group, ann):
    own, lost, other = keyed.signers
    spare, wallet_signer, _newcomer = keyed.join("Spare", "Wallets", "Newcomer")
    Environment.objects.create(organisation=keyed.organisation, name="App", signer=wallet_signer.row)
    holder = keyed.group.holders.get(node=lost.node_id)
    guarded_group_changes.replace_holder(actor=keyed.actor, holder=holder, new_tss_node_id=spare.node_id)
    keyed.succeeded(type="Recovery", source_group_id=str(recovery_group.id))
    report(own, [other.node_id, spare.node_id, *recovery_group.holders.values_list("node", flat=True)])
    assert "in no group with these nodes: Newcomer." in read_page(ann, "inbox")


def test_the_checklist_makes_the_same_queries_for_more_nodes(keyed, ann):
    def count_queries():
        with CaptureQueriesContext(connection) as queries:
            checklist(ann)
        return len(queries)

    link_passkey(keyed.signers[0], "ann")
    count_queries()
    before = count_queries()
    assign_nodes(Member.objects.get(name="ann"), *keyed.join("Dora", "Erin"), keyed.signers[1])
    assert count_queries() == before


def test_the_request_page_names_what_stands_in_the_way_of_an_approval(coordinator, ann):
    own, *others = coordinator.signers
    request = coordinator.request()

    def page():
        return text_of(ann, "request", request.id)

    assert "Linking one now would invalidate this request" in page()
    assert 'data-decision="approve"' not in page()
    refusal = Refusal.objects.create(request=request, node=own.row, code="unpinned_node", message="no")
    assert f'before you can approve. <a href="{NODE_PAGE}/pairing"' in page()
    report(own, [each.node_id for each in others])
    assert "must pin the other holders" not in page()
    Refusal.objects.filter(pk=refusal.pk).update(code="no_anchor")
    assert f'before you can approve. <a href="{NODE_PAGE}/pairing"' in page()
    report(own, [str(request.vault_id)])
    assert "must join this vault" not in page()


def test_the_request_page_says_when_no_confirmation_code_will_come(keyed, ann):
    own = keyed.signers[0]
    link_passkey(own, "ann")
    request = keyed.request(type="Refresh")
    warning = f'its notifications are off. <a href="{NODE_PAGE}/messages"'
    assert warning not in text_of(ann, "request", request.id)
    for notifications in (False, True):
        report(own, notifications=notifications)
        page = text_of(ann, "request", request.id)
        assert (warning in page, 'data-decision="approve"' in page) == (not notifications, True)


def test_members_without_a_vote_learn_why(keyed, ann, root):
    request = keyed.request(type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    create_member(keyed, "ben", "approver")
    create_member(keyed, "rob", "auditor")
    assign_nodes(create_member(keyed, "dora", "approver"), *keyed.join("Dora"))
    for username, reason in {
        "ann": 'no passkey is linked to your node. <a href="/account/passkeys"',
        "ben": 'you have no signer node. <a href="/admin/setup/"',
        "rob": "your role is read-only",
        "dora": "your node is not in a group that votes",
    }.items():
        assert reason in text_of(browser_of(username), "request", request.id), username
    keyed.signers[0].decide(request)
    for browser in (ann, root):
        assert "You cannot approve" not in read_page(browser, "request", request.id)


def test_the_vault_page_says_why_freeze_is_not_available(keyed, ann):
    vault_id, own = str(keyed.vault.id), keyed.signers[0]
    create_member(keyed, "ben", "approver")
    assert "you do not own one of its nodes" in text_of(browser_of("ben"), "vault", vault_id)
    page = text_of(ann, "vault", vault_id)
    assert 'no passkey is linked to your node. <a href="/account/passkeys"' in page
    assert f'href="{NODE_PAGE}/freeze/{vault_id}"' in page

    report(own)
    link_passkey(own, "ann")
    page = text_of(ann, "vault", vault_id)
    assert "Freeze this vault" in page


def test_a_vault_is_unfrozen_from_the_console(keyed, ann):
    vault_id, own = str(keyed.vault.id), keyed.signers[0]
    create_member(keyed, "olga", "operator")
    olga, form = browser_of("olga"), reverse("desk:unfreeze", args=[vault_id])
    assert b"This vault is not frozen." in post_form(olga, form, {"act": "send"}).content
    word = SignedFreeze(vault_id, own.card, time.time_ns() // 1_000_000 - 1000, "").signed_by(own.sign)
    freeze_vault(actor=SYSTEM, node=own.row, word=word)
    assert "ask an operator or an administrator" in read_page(ann, "vault", vault_id)
    assert f'href="{form}"' in read_page(olga, "vault", vault_id)

    assert post_form(olga, form, {"act": "send"}).status_code == 302
    request = TssRequest.objects.get(type="PolicyChange")
    assert f'{request.id}/">Open the request that lifts the freeze' in text_of(ann, "vault", vault_id)
    for signer in keyed.signers[:2]:
        signer.decide(request)
    keyed.start_job(request)
    assert Freeze.objects.get().lifted_at is not None
