"""Three holders go from their invitation e-mails to a backed-up key, and one of them is then replaced.

Nobody uses a terminal. Each step is saved as var/screenshots/holders-NN-STEP.png.

The browsers count the screens: each arrival at another heading is one, on the laptop and on the phone, on the
node's page and in the web console. A page that answers a form under the same heading stays one screen. Not
counted are the e-mail, the notification app, and the browser's dialogs.
"""

from contextlib import ExitStack
from itertools import groupby

import pytest

from tests.live.console.installation import new_installation
from tests.live.console.laptop_steps import (
    accept_invitation,
    approve,
    back_up,
    choose_replacement,
    invite_holders,
    prepare_node,
)
from tests.live.console.people import Album, Person, pair_on_a_call
from tests.services.browser import chromium

pytestmark = [pytest.mark.story, pytest.mark.timeout(1200)]

PAIRING = "Compare the code"


def test_three_holders_need_at_most_twelve_screens_and_one_call_and_a_replacement_one_more_call(tmp_path):
    with new_installation(tmp_path) as installation, chromium() as browser, ExitStack() as resources:
        album = Album("holders")
        names = ("Ann", "Alice", "Bob", "Carol")
        ann, *holders = (Person(name, installation.machine, browser, album, resources) for name in names)
        invite_holders(installation, ann, holders)
        for person in holders:
            accept_invitation(installation, person)
            prepare_node(person)
        pair_on_a_call(holders, "pairing")
        for person in holders:
            approve(person, "key")
        first = [back_up(person) for person in holders]
        for person in holders:
            screens = list_screens(person)
            print(person.name, len(screens), screens, f"({len(person.headings)} page loads)")
            assert len(screens) <= 12, screens
            assert screens.count(PAIRING) == 1
            person.laptop.fill("Where are the copies?", "two USB sticks")
            person.laptop.press("I have saved the kit away from this computer")
            person.laptop.see("No requests are waiting", "finished")
        assert [share.certificate for share in first] == [first[0].certificate] * 3

        replacement = replace_holder(ann, *holders)
        assert replacement.summary().vault_id == first[0].summary().vault_id
        assert replacement.summary().epoch > first[0].summary().epoch
        for person in holders:
            assert list_screens(person).count(PAIRING) == 2
            person.check_browsers()


def list_screens(person):
    return [heading for heading, _ in groupby(person.headings)]


def replace_holder(ann, alice, bob, carol):
    """Replace Carol's lost laptop, and return the share in the backup of her new laptop."""
    carol.lose_laptop()
    laptop = ann.laptop
    choose_replacement(laptop, carol)
    laptop.follow("Change holders")
    laptop.press("Review")
    laptop.press("Submit request")
    laptop.see("Timeline", "replacement-requested")
    for person in (alice, bob):
        person.laptop.follow("Your node", "Pairing")
    pair_on_a_call((alice, bob, carol), "second-pairing", newcomers=[carol])
    for person in (alice, bob):
        person.laptop.keep("replacement-waits")
        person.laptop.page.locator("a[href*='/request/']").click()
    for person in (alice, bob, carol):
        approve(person, "replacement")
    share = back_up(carol)
    alice.laptop.see("Save a new recovery kit", "new-backup-needed")
    return share
