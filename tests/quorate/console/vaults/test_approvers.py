"""An approver without a node: the forms that set one up, and what reaches them (R42)."""

import json

import pytest
from django.contrib.auth.models import User
from django.core import mail
from django.test import Client
from django.urls import reverse

from foundation.events.models import OutboxEvent, WebhookEndpoint
from quorate.accounts.models import Passkey
from quorate.bulk.offboarding import load_inventory, offboard
from quorate.console.address_book.drafts import load_draft
from quorate.status.readiness import Survey
from quorate.status.vault_health import NO_OUTSIDE_VOTERS, assess
from quorate.webhooks import chat
from signers.workflow.history.policy_description import describe_policy
from tests.quorate.accounts.authenticator import ORIGIN, RP_ID
from tests.quorate.accounts.conftest import BrowserUser
from tests.quorate.accounts.voting import vote
from tests.quorate.console.browsing import page, preview_and_submit, submit_form, text_of, words
from tests.quorate.emails.sending import send_due_emails
from tests.tss.paying_servers import (
    OFFICERS,
    TIER,
    add_person,
    approve_on_node,
    change,
    company,
    device_of,
    give_node,
    listing,
    member,
    pay,
    settle,
)
from tests.tss.real_nodes import NAMES
from tests.tss.simulation import SYSTEM, reload_request
from tss.reports.participants import report_abilities
from tss.reports.summaries import summarize_request
from tss.services.reminders import remind_holders
from vaults import limits
from vaults.models import Member, Vault

__all__ = ["company"]
pytestmark = pytest.mark.paired


@pytest.fixture(autouse=True)
def _webauthn_settings(settings):
    settings.WEBAUTHN_RP_ID, settings.WEBAUTHN_ORIGINS = RP_ID, [ORIGIN]


def log_in(name):
    person = BrowserUser(member(name), device_of(name), Client())
    assert person.log_in()[0] == 200
    return person


def waits_for(person, request):
    listed = person.client.get(reverse("admin:tss_tssrequest_changelist"), {"waiting": "me"})
    is_in_inbox = "your approval needed" in text_of(person.client, "inbox")
    assert (request.pk in listed.text) == (">Decide</a>" in listed.text) == is_in_inbox
    return is_in_inbox


def test_an_officer_finds_a_payment_in_the_admin_and_approves_it_with_a_passkey(company):
    request, olga, omar = pay(company, 50), log_in("Olga"), log_in("Omar")
    assert waits_for(olga, request)
    shown = words(page(olga.client, "request", request.pk))
    assert "Main holders and approvers: 0 of 2 approvals" in shown
    assert "You are an approver of this vault" in shown
    assert "East waits for the approvals above" in shown
    assert "your node's page" not in shown
    assert vote(olga, request, code="123456")[0] == 400
    assert vote(olga, request, by=omar.device)[0] == 403
    assert vote(olga, request, node_id=str(omar.member.pk))[0] == 403
    status, answer = vote(olga, request)
    assert (status, answer["state"]) == (200, "AwaitingApproval")
    assert json.loads(olga.client.get(answer["receipt_url"]).content)["decision"] == "approve"
    assert (waits_for(olga, request), waits_for(omar, request)) == (False, True)
    assert "You have approved this request. Your decision Withdraw approval" in words(
        page(olga.client, "request", request.pk)
    )
    approve_on_node(company, "Alice", request)
    assert not waits_for(omar, request)
    assert settle(company, request) == "Succeeded"
    assert "Olga yours approved by passkey" in words(page(olga.client, "request", request.pk))
    add_person(company, "Audrey", "auditor")
    report = log_in("Audrey").client.get(reverse("desk:key_report_file", args=[company.organisation.pk]))
    assert b"Olga (approver)" in b"".join(report)


def test_an_officer_withdraws_and_another_rejects(company):
    request, olga = pay(company, 50), log_in("Olga")
    assert [vote(olga, request, each)[0] for each in ("approve", "withdraw", "approve")] == [200, 200, 409]
    assert "Your decision" not in words(page(olga.client, "request", request.pk))
    assert vote(log_in("Omar"), request, "reject", "Unknown invoice")[1]["state"] == "Rejected"
    assert reload_request(request).state_reason == "rejected by Omar: Unknown invoice"


def test_an_officer_votes_on_nothing_but_payments_above_the_tier(company):
    olga = log_in("Olga")
    for request in (company.ask("PolicyChange", policy={"erase_grace": 60_000}), pay(company, 3)):
        assert "This request does not ask you" in words(page(olga.client, "request", request.pk))
        assert vote(olga, request)[0] == 403


def test_an_officer_who_is_limited_to_other_vaults_sees_this_one_while_asked(company):
    Member.objects.filter(name="Olga").update(vault_labels=["elsewhere"])
    assert not limits.sees(member("Olga"), company.vault.pk)
    request = pay(company, 50)
    assert waits_for(log_in("Olga"), request)
    assert {
        "member_id": str(member("Olga").pk),
        "name": "Olga",
        "can": ["vote", "watch"],
    } in report_abilities(request)["members"]


def test_people_get_the_emails_and_the_servers_owner_gets_none(company):
    add_person(company, "Sam", "admin")
    give_node(company, "East", "Sam")
    request = pay(company, 50)
    for _ in range(2):
        send_due_emails()
    emails = {each.to[0].partition("@")[0].title(): each for each in mail.outbox}
    assert (len(mail.outbox), sorted(emails)) == (5, [*NAMES, *OFFICERS])
    assert "approve or reject it with your passkey" in emails["Olga"].body
    assert "node" not in emails["Olga"].body
    assert not waits_for(log_in("Sam"), request)
    mail.outbox.clear()
    assert vote(log_in("Olga"), request)[0] == 200
    remind_holders(actor=SYSTEM, request=request)
    send_due_emails()
    assert sorted(each.to[0][:4] for each in mail.outbox) == ["alic", "bob@", "caro", "omar"]
    assert all("It is approved by Olga. It waits for Alice, Bob, Carol, Omar." in x.body for x in mail.outbox)
    events = OutboxEvent.objects.filter(data__tss_request_id=request.pk)
    approval, reminder = (events.get(type=f"quorate.{x}") for x in ("approval.approved", "reminder.sent"))
    assert reminder.data["approved_by"] == ["Olga"]
    messages = chat.build_messages(
        WebhookEndpoint(organisation_id=company.organisation.pk), [approval, reminder]
    )
    assert "Approver: `Olga`" in messages[0]["text"]
    assert "It is approved by `Olga`.\nIt waits for `Alice`" in messages[1]["text"]


def test_the_form_adds_removes_and_renews_approvers_with_an_alarm_for_each_passkey(company):
    dana, omar, alice = add_person(company, "Dana"), member("Omar"), log_in("Alice").client
    phone = device_of("Omar's phone").credential()
    Passkey.objects.create(user=omar.user, credential_id=phone.id.hex(), credential=phone.to_json())
    refused = submit_form(alice, "approvers", company.vault.pk, approvers=[dana.pk], renew=[omar.pk])
    assert "Tick only people who stay approvers" in refused.text
    form = {"approvers": [omar.pk, dana.pk], "renew": [omar.pk]}
    request = preview_and_submit(alice, "approvers", company.vault.pk, **form)
    rows = [
        (x.what.partition(": ")[2], x.after.count("passkey"), x.alarm)
        for x in summarize_request(request).changes
    ]
    assert rows == [("Olga", 0, False), ("Omar", 0, False), ("Omar", 2, True), ("Dana", 1, True)]


def test_the_policy_page_says_what_a_tier_needs_and_who_has_lost_a_passkey(company):
    Passkey.objects.filter(user=member("Omar").user).delete()
    shown = words(page(log_in("Alice").client, "vault_policy", company.vault.pk))
    assert "10 ETH 2 approvals by the group that signs, and 2 by people outside it" in shown
    assert "Omar can no longer approve passkey" in shown
    assert "Olga passkey" in shown


def test_the_form_for_tiers_keeps_the_outside_approvals_of_other_rows(company):
    alice, url = log_in("Alice").client, reverse("desk:book_entry", args=[company.vault.pk])
    row = {"amount": "100", "symbol": "ETH", "approvals": "2", "people": "3"}
    assert alice.post(f"{url}?table=tiers", row).status_code == 302
    export = alice.get(reverse("desk:book_export", args=[company.vault.pk]), {"table": "tiers"})
    assert export.getvalue().decode("utf-8-sig").splitlines() == [
        "amount,asset,approvals,outside approvals",
        "10,ETH,2,2",
    ]
    draft = alice.get(reverse("desk:book_draft", args=[company.vault.pk]))
    assert "2 approvals, and 3 by people outside the group, above 100 ETH" in words(draft)
    assert "has no effect" not in words(draft)
    tiers = load_draft(Vault.objects.get(), member("Alice")).policy_changes()["spending"]
    assert [(each["above"]["ETH"], each["outside_approvals"]) for each in tiers] == [("10", 2), ("100", 3)]


def test_a_vault_is_not_ready_once_too_few_people_are_left_for_a_tier(company):
    def is_blocked():
        return assess(Survey([Vault.objects.get()]))[company.vault.pk] == NO_OUTSIDE_VOTERS

    change(company, "PolicyChange", policy={"spending": [TIER | {"outside_approvals": 5}]})
    assert not is_blocked()
    User.objects.filter(username="olga").update(is_active=False)
    assert is_blocked()
    User.objects.update(is_active=True)
    give_node(company, "East", "Alice")
    assert is_blocked()


def test_the_off_boarding_of_an_approver_ends_when_the_policy_no_longer_lists_them(company):
    olga = member("Olga")
    add_person(company, "Sam", "admin")
    offboard(actor=SYSTEM, member=olga)
    found = load_inventory(member("Olga"))
    assert (found.state, found.approver_in) == ("Open", [company.vault])
    shown = log_in("Sam").client.get(reverse("desk:offboard", args=[olga.pk])).text
    assert reverse("desk:approvers", args=[company.vault.pk]) in shown
    change(company, "PolicyChange", policy={"approvers": listing("Omar")})
    assert load_inventory(member("Olga")).state == "Finished"


def test_an_approver_and_a_node_show_the_same_fingerprint(company):
    node = company.nodes["East"]
    sections = describe_policy(node.store, node.anchor(str(company.vault.pk))).sections
    fingerprint = dict(sections["Approvers"])["Approver of payments: Olga"].removeprefix("passkey ")
    assert f">{fingerprint}<" in log_in("Olga").client.get("/account/passkeys").text


def test_a_listed_approver_is_not_told_to_set_up_a_node(company):
    dana = add_person(company, "Dana")
    assert "you need no node: create a passkey" in text_of(log_in("Dana").client, "setup")
    change(company, "PolicyChange", policy={"approvers": [{"id": str(dana.pk)}]})
    assert "First steps" not in text_of(log_in("Dana").client, "inbox")


def test_an_email_about_several_payments_does_not_send_an_approver_to_their_node(company):
    company.join("Elsewhere", pinned=False)
    give_node(company, "Elsewhere", "Olga")
    for ether in (20, 30):
        pay(company, ether)
    send_due_emails()
    bodies = {each.to[0].partition("@")[0]: each.body for each in mail.outbox}
    assert "2 requests are waiting" in bodies["olga"]
    assert ("your node" in bodies["olga"], "your passkey" in bodies["olga"]) == (False, True)
    assert ("your node" in bodies["alice"], "your passkey" in bodies["alice"]) == (True, False)
