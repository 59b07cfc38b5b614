"""The steps in which holders set up the desktop app, which several stories share."""

from playwright.sync_api import expect

from signers.backups import backup_restore, file_format
from signers.store.engine import encryption
from tests.live.console.reloads import without_reload
from tests.services.browser import SCREENSHOTS
from tests.services.smtp import find_link
from tests.signers.desktop.computer import take_password
from tests.waiting import wait_for

PASSKEY_CHECK = "Is this passkey yours?"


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
    person.laptop.page.get_by_role("button", name="Join", exact=True).dblclick()


def join_as_member(person, console):
    """Go from the link that `console` shows for an existing member's node to the pairing page."""
    join(person, console.page.locator("p.q-secret").inner_text())
    person.laptop.see("You have joined", "passkey-of-an-existing-account")
    person.laptop.follow("your passkeys in the web console")
    person.laptop.log_in()
    prepare_node(person)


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


def choose_replacement(laptop, carol):
    """Let Carol set up her new laptop, and choose it as the replacement on the administrator's `laptop`."""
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

    join_as_member(carol, laptop)

    laptop.follow("Continue")
    laptop.field("Carol's new laptop").check()
    laptop.press("Set replacement")
    laptop.keep("administrator-has-set-the-replacement")
