"""Three holders go from their invitation e-mails to a backed-up key, and one of them is then replaced.

Nobody uses a terminal. Each step is saved as var/screenshots/holders-NN-STEP.png.

The browsers count the screens: each arrival at another heading is one, on the laptop and on the phone, on the
node's page and in the web console. A page that answers a form under the same heading stays one screen. Not
counted are the e-mail, the notification app, and the browser's dialogs.
"""

from contextlib import ExitStack
from itertools import groupby

import pytest
from playwright.sync_api import expect

from signers.backups import backup_restore, file_format
from signers.store.engine import encryption
from tests.live.console.installation import new_installation
from tests.live.console.people import Album, Person, pair_on_a_call
from tests.live.console.reloads import without_reload
from tests.services.browser import SCREENSHOTS, chromium
from tests.services.smtp import find_link
from tests.signers.desktop.computer import take_password
from tests.waiting import wait_for

pytestmark = [pytest.mark.long_story, pytest.mark.slow, pytest.mark.timeout(1200)]

PAIRING, PASSKEY_CHECK = "Compare the code", "Is this passkey yours?"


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


def keep_for_guide(device, name):
    """Save the page without its margins, for bin/screenshots."""
    with without_reload(device.page):
        device.page.locator("main").screenshot(path=SCREENSHOTS / f"wizard-{name}.png")


def invite_holders(installation, ann, holders):
    laptop = ann.laptop
    laptop.page.goto(installation.first_link)
    open_account(ann, "administrator")
    laptop.follow("Go to the web console", "Set up a vault")
    laptop.fill("Vault name", "Treasury")
    laptop.fill("Holders", "\n".join(f"{person.name} <{person.email}>" for person in holders))
    laptop.fill("Threshold", "2")
    laptop.field("Network").select_option("chain 1")
    laptop.keep("administrator-form")
    laptop.press("Invite the holders")
    laptop.see("Waiting for the node of Alice", "administrator-waits")


def open_account(person, role):
    laptop = person.laptop
    laptop.fill("New password", f"{person.name} has a long password")
    laptop.keep(f"{role}-chooses-a-password")
    laptop.press("Set password")
    laptop.fill("Passkey name", f"{person.name}'s phone")
    laptop.keep(f"{role}-adds-a-passkey")
    laptop.press("Add a passkey")
    laptop.see("Add another passkey")
    person.phone.passkeys.sync_from(laptop.passkeys)


def accept_invitation(installation, person):
    email = installation.smtp.wait_for(person.email)
    link, page = find_link(email, "node="), person.laptop.page
    text = email.get_content().replace(link.partition("#")[2], "CODE&node=CODE")
    page.set_content("<pre style='white-space: pre-wrap'></pre>")
    page.locator("pre").evaluate("(pre, text) => pre.textContent = text", f"{email['Subject']}\n\n{text}")
    person.laptop.keep("invitation-e-mail")
    join(person, link)
    open_account(person, "holder")


def join(person, link):
    person.start_app()
    person.laptop.see("Join your team", "join")
    keep_for_guide(person.laptop, "join")
    person.laptop.fill("Invitation link", link)
    person.laptop.press("Join")


def prepare_node(person):
    """Go from the passkeys in the web console to the pairing page."""
    laptop, page = person.laptop, person.laptop.page
    laptop.see("Add to my node", "add-the-passkey-to-the-node")
    laptop.follow("Add to my node")
    laptop.see(PASSKEY_CHECK, "confirm-the-passkey")
    laptop.see("The web console lists this passkey in your account")
    expect(page.locator(".code")).to_be_hidden()
    laptop.press("Yes, it is mine")

    laptop.see("Set up notifications", "notifications")
    laptop.fill("Address", person.app.url)
    laptop.press("Send a test notification")
    person.read_notification("This is a test notification")
    laptop.see("Did the test notification arrive?", "test-notification")
    laptop.press("Yes, it arrived")

    person.paper = take_password(page)
    laptop.keep("backup-password")
    keep_for_guide(laptop, "password")
    laptop.fill("Type the password", person.paper)
    expect(page.locator(".backup-password")).to_be_hidden()
    laptop.press("I have written it down")
    laptop.see("Pairing tells your node", "others-have-not-joined")


def approve(person, subject):
    person.laptop.see("Your decision", f"approve-the-{subject}")
    person.laptop.press("Approve")
    person.laptop.keep(f"{subject}-approved")


def back_up(person):
    """Download a backup, and return its share. The password on paper must open the automatic backup too."""
    laptop = person.laptop
    laptop.see("One step is left", "backup")
    keep_for_guide(laptop, "backup")
    laptop.fill("Backup password", person.paper)
    with laptop.page.expect_download() as download:
        laptop.press("Test and download a recovery kit")
    (automatic,) = wait_for(
        lambda: list(person.computer.state.with_suffix(".backups").glob("*.quorate")), seconds=120
    )
    secret = encryption.parse_password(person.paper)
    (share,), (copy,) = (
        backup_restore.verify_backup(file_format.read(path), secret).shares
        for path in (download.value.path(), automatic)
    )
    assert share.summary() == copy.summary()
    return share


def replace_holder(ann, alice, bob, carol):
    """Replace Carol's lost laptop, and return the share in the backup of her new laptop."""
    carol.lose_laptop()
    laptop = ann.laptop
    # Adding a node requires a recent login.
    laptop.press("Log out")
    laptop.log_in()
    laptop.follow("Inbox", "Vaults", "Treasury", "Key holders", "Replace a lost holder")
    laptop.keep("administrator-replaces-a-holder")
    laptop.follow("Replace Carol", "Enrol a new node")
    laptop.fill("Name", "Carol's new laptop")
    laptop.field("Owner").select_option(label="Carol")
    laptop.press("Create enrolment code")
    laptop.see("Send this link", "administrator-gets-a-link")

    join(carol, laptop.page.locator("p.q-secret").inner_text())
    carol.laptop.see("You have joined", "passkey-of-an-existing-account")
    carol.laptop.follow("your passkeys in the web console")
    carol.laptop.log_in()
    prepare_node(carol)

    laptop.follow("Continue")
    laptop.field("Carol's new laptop").check()
    laptop.press("Set replacement")
    laptop.keep("administrator-has-set-the-replacement")
    laptop.follow("Change holders")
    laptop.press("Review")
    laptop.press("Submit request")
    laptop.see("Timeline", "replacement-requested")
    for person in (alice, bob):
        person.laptop.follow("Your node", "Pairing")
    pair_on_a_call((alice, bob, carol), "second-pairing", newcomer=carol)
    for person in (alice, bob):
        person.laptop.keep("replacement-waits")
        person.laptop.page.locator("a[href*='/request/']").click()
    for person in (alice, bob, carol):
        approve(person, "replacement")
    share = back_up(carol)
    wait_for(lambda: "Download a new backup" in alice.laptop.page.reload().text(), seconds=120)
    alice.laptop.keep("new-backup-needed")
    return share
