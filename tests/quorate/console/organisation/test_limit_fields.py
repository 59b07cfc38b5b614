"""No form and no command lifts a limit to vaults, unless the user asks for all vaults."""

import pytest
from django.core.management import CommandError, call_command
from django.urls import reverse

from quorate.webhooks.services import create_endpoint
from tests.quorate.console.browsing import words
from tests.quorate.console.forms.html_forms import fill_in
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from vaults import services

pytestmark = pytest.mark.security


@pytest.fixture
def member(coordinator):
    return services.limit_member(
        actor=SYSTEM, member=create_member(coordinator, "bob"), vault_labels=["unit"]
    )


@pytest.mark.parametrize("kind", ["member", "endpoint"])
def test_clearing_the_last_label_in_a_form_does_not_grant_all_vaults(ada, member, kind):
    right, url = member, reverse("desk:person", args=[member.pk])
    if kind == "endpoint":
        right = create_endpoint(
            actor=SYSTEM,
            organisation=member.organisation,
            url="https://example.com/hook",
            subscribed_events=["mpc_vaults.updated"],
            vault_labels=["unit"],
        )
        url = reverse("desk:edit_webhook", args=[right.pk])
    for values in ({"vault_labels": []}, {"all_vaults": "on"}):
        assert "exactly if no vault" in words(fill_in(ada, url, "Save", **values).send(), 400)
        right.refresh_from_db()
        assert right.is_limited
    assert fill_in(ada, url, "Save", vault_labels=[], all_vaults="on").send().status_code == 302
    right.refresh_from_db()
    assert not right.is_limited


def test_the_command_lifts_a_limit_only_with_its_option(member):
    with pytest.raises(CommandError, match="--all-vaults"):
        call_command("access", "limit-member", "--username", "bob")
    call_command("access", "limit-member", "--username", "bob", "--all-vaults")
    member.refresh_from_db()
    assert not member.is_limited
