"""The e-mails that tell an organisation's administrators about a disabled endpoint."""

import smtplib
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.core.mail.backends.locmem import EmailBackend

from tests.quorate.webhooks.conftest import add_endpoint, deliver, emit
from tests.quorate.webhooks.receiver import Receiver, ReceiverReply
from tests.vaults.conftest import ACTOR, Tenant
from vaults import services as vaults

REFUSED = "bob@example.com"


class RefusingBackend(EmailBackend):
    """An in-memory mail server that refuses one address."""

    def send_messages(self, messages: Any) -> int:
        if any(REFUSED in message.to for message in messages):
            raise smtplib.SMTPRecipientsRefused({REFUSED: (550, b"no such user")})
        return super().send_messages(messages)


def test_a_refused_address_does_not_stop_the_other_emails(
    tenant: Tenant, receiver: Receiver, mailoutbox: list[Any], settings: Any, caplog: pytest.LogCaptureFixture
) -> None:
    settings.MAILERS = {"default": {"BACKEND": f"{__name__}.RefusingBackend"}}
    for name in ("ann", "bob", "carl"):
        user = vaults.create_user(actor=ACTOR, username=name, password="x")
        vaults.set_email(actor=ACTOR, user=user, email=f"{name}@example.com")
        vaults.add_member(actor=ACTOR, organisation=tenant.organisation, user=user, role="admin", name=name)
    endpoint = add_endpoint(tenant, receiver.url)
    receiver.answer = lambda _: ReceiverReply(410)
    emit(tenant)

    deliver(endpoint)

    assert [mail.to for mail in mailoutbox] == [["ann@example.com"], ["carl@example.com"]]
    assert f"{endpoint.pk} was not sent: SMTPRecipientsRefused" in caplog.text
    assert REFUSED not in caplog.text


def test_a_disabled_administrator_gets_no_email(tenant, receiver, mailoutbox):
    for name in ("ann", "gone"):
        user = User.objects.create(username=name, email=f"{name}@example.com")
        vaults.add_member(actor=ACTOR, organisation=tenant.organisation, user=user, role="admin", name=name)
    User.objects.filter(username="gone").update(is_active=False)
    endpoint = add_endpoint(tenant, receiver.url)
    receiver.answer = lambda _: ReceiverReply(410)
    emit(tenant)

    deliver(endpoint)

    assert [mail.to for mail in mailoutbox] == [["ann@example.com"]]
