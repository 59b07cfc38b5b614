"""The inbox lists the onboarding steps that each user has left before there is a key."""

import re

from django.test import Client as Browser

from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.dashboard.conftest import browser_of
from tests.quorate.dashboard.test_pages import read
from tests.tss.request_helpers import member
from tests.tss.simulation import Site

PASSKEY = "Let your passkey approve for your node"


def steps(browser: Browser) -> list[str]:
    """Return the marker and the text of each step."""
    page = read(browser, "inbox")
    return [
        " ".join(found)
        for found in re.findall(r'<li><span aria-hidden="true">(.)</span> <span>([^<]+)', page)
    ]


def test_each_role_has_its_own_first_steps(site: Site, ann: Browser) -> None:
    for name, role in (("adele", "admin"), ("olga", "operator"), ("ben", "approver")):
        member(site, name, role)
    assert steps(browser_of("adele")) == [
        "✓ Invite the people who shall approve",
        "✓ Let a node join for each of them",
        "○ Make a vault, once all holders have compared words",
    ]
    assert len(steps(browser_of("olga"))) == 2
    assert steps(browser_of("ben")) == ["○ Wait until an administrator lets your node join: ask for its line"]
    assert steps(ann)[-1] == f"○ {PASSKEY}"
    site.signers[0].new_card("node", Authenticator())
    assert steps(ann)[-1] == f"✓ {PASSKEY}"


def test_with_a_key_only_who_lacks_a_passkey_has_steps_left(keyed: Site, ann: Browser) -> None:
    assert steps(ann)[-1] == f"○ {PASSKEY}"
    keyed.signers[0].new_card("node", Authenticator())
    assert steps(ann) == []
