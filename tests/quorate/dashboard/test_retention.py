"""Retention of login sessions and of the records of e-mails to approvers."""

from datetime import timedelta

import pytest
from django.contrib.sessions.models import Session
from django.utils import timezone

from quorate.dashboard import tasks
from quorate.dashboard.models import Letter
from tests.tss.request_helpers import create_member

pytestmark = pytest.mark.embedded


def test_expired_sessions_and_old_sent_emails_are_deleted(coordinator):
    now, request = timezone.now(), coordinator.request()
    Session.objects.all().delete()
    for key, hours in (("expired", -1), ("valid", 1)):
        Session.objects.create(session_key=key, expire_date=now + timedelta(hours=hours))
    sent = {"old": now - timedelta(days=31), "recent": now - timedelta(days=8), "unsent": None}
    for name, sent_at in sent.items():
        member = create_member(coordinator, name)
        Letter.objects.create(
            request=request, member=member, kind="waiting", message_id=name, sent_at=sent_at
        )
    tasks.prune_sessions_and_emails()
    assert [session.pk for session in Session.objects.all()] == ["valid"]
    assert {email.message_id for email in Letter.objects.all()} == {"recent", "unsent"}
