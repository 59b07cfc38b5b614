"""The console and the e-mails say whose node an approved request waits for."""

from datetime import timedelta

import pytest
from django.contrib.auth.models import User
from django.db.models import F, Value
from django.db.models.functions import Concat

from quorate.dashboard.models import Letter
from quorate.emails import approver_emails
from tests.quorate.console.browsing import text_of
from tests.quorate.emails.sending import send_due_emails
from tests.tss.request_helpers import create_member, go_offline
from tests.wire.builders import BATCH
from tss.models import TssRequest
from vaults.actors import Actor
from vaults.models import Node


@pytest.fixture
def payment(keyed):
    """Olga's approved request, which waits for Ann's node. The third node is offline but is not needed."""
    create_member(keyed, "ada", "admin")
    actor = Actor.of_member(create_member(keyed, "olga", "operator"))
    User.objects.update(email=Concat(F("username"), Value("@example.com")))
    return waiting_request(keyed, actor)


def waiting_request(keyed, actor):
    request = keyed.request(type="Sign", batch=BATCH, actor=actor)
    keyed.signers[0].decide(request)
    go_offline(keyed.signers[0].node_id, keyed.signers[2].node_id)
    keyed.signers[1].decide(request)
    return request


def test_the_owner_and_the_requester_are_told_once(payment, ann, mailoutbox):
    send_due_emails()
    send_due_emails()
    assert sorted((*each.to, each.subject.rpartition(": ")[2]) for each in mailoutbox) == [
        ("ann@example.com", "your node must come online"),
        ("olga@example.com", "a node must come online"),
    ]
    assert all("come online: Holder A.\n" in each.body for each in mailoutbox)
    assert text_of(ann, "request", payment.id).count("must come online: Holder A.") == 1


@pytest.mark.core
def test_administrators_hear_of_a_node_without_an_owner_and_get_no_link_from_its_name(payment, mailoutbox):
    Node.objects.update(owner=None, name="https://evil.example")
    send_due_emails()
    assert {each.to[0] for each in mailoutbox} == {"ada@example.com", "olga@example.com"}
    assert "evil" not in mailoutbox[0].body


def test_nothing_is_sent_once_the_node_is_back(keyed, payment, mailoutbox):
    assert approver_emails.queue_due_emails() == 2
    go_offline(keyed.signers[0].node_id, seconds=0)
    send_due_emails()
    assert mailoutbox == []


def test_a_backlog_of_waiting_requests_does_not_flood_the_mailboxes(keyed, payment, mailoutbox):
    for _ in range(3):
        waiting_request(keyed, Actor.of_member(payment.requester_member))

    def count_after_sweeps():
        send_due_emails()
        send_due_emails()
        return sum(each.to == ["ann@example.com"] for each in mailoutbox)

    assert count_after_sweeps() == 1
    TssRequest.objects.filter(letters__kind="offline").update(state="Cancelled")
    assert count_after_sweeps() == 2
    Letter.objects.update(created_at=F("created_at") - timedelta(hours=5))
    assert count_after_sweeps() == 3
