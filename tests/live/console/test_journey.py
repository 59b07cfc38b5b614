"""A team's way from an empty coordinator to a confirmed payment, a replaced holder and a lifted freeze.

Ann administers the coordinator, Bob approves, and Carol requests payments. Each of them holds a key share.
They use no API, and no terminal except to start a node: they follow links and buttons in the web console, in
e-mails and on their nodes' pages. Each step is saved as var/screenshots/journey-NN-STEP.png.
"""

import re
from contextlib import ExitStack
from itertools import permutations

import pytest
from playwright.sync_api import expect

from tests.chains.evm_builders import PAYEE_TEXT
from tests.live.console.installation import new_installation
from tests.live.console.people import PATIENCE_MS, Album, Person, pair_on_a_call
from tests.services.browser import chromium
from tests.services.smtp import find_link

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(2400)]

NEW_NODE = "Carol's new laptop"


def test_a_team_pays_replaces_a_holder_and_freezes_without_a_manual(tmp_path):
    with new_installation(tmp_path) as installation, chromium() as browser, ExitStack() as resources:
        album = Album("journey")
        team = [
            Person(name, installation.machine, browser, album, resources) for name in ("Ann", "Bob", "Carol")
        ]
        invite_members(installation, *team)
        start_nodes(*team)
        complete_checklists(*team)
        create_vault(*team)
        address = receive_funds(installation, *team)
        add_recipient_and_token(*team)
        request_payment(address, *team)
        approve_payment(installation, address, *team)
        see_payment_confirmed(installation, address, *team)
        request_replacement(*team)
        approve_replacement(*team)
        freeze_and_unfreeze(*team)
        for person in team:
            person.check_browsers()


def invite_members(installation, ann, bob, carol):
    laptop = ann.laptop
    _open_account(ann, installation.first_link)
    laptop.keep("first-steps-of-the-administrator")
    laptop.follow("Organisation", re.compile("^Members"))
    for person, role in ((bob, "Approver"), (carol, "Operator")):
        laptop.follow("Invite a member")
        laptop.fill("Name", person.name)
        laptop.fill("Username", person.name.lower())
        laptop.fill("E-mail", person.email)
        laptop.field(f"{role}:").check()
        laptop.keep("invite-a-member")
        laptop.press("Invite")
        laptop.see(f"The invitation is being sent to {person.email}")
    laptop.keep("members-invited")
    for person in (bob, carol):
        _open_account(
            person, find_link(installation.smtp.wait_for(person.email, "invitation"), "/account/recover")
        )
        person.laptop.keep("first-steps-of-an-approver")


def _open_account(person, link):
    laptop = person.laptop
    laptop.page.goto(link)
    laptop.fill("New password", f"{person.name} has a long password")
    laptop.keep("choose-a-password")
    laptop.press("Set password")
    laptop.fill("Passkey name", f"{person.name}'s phone")
    laptop.keep("add-a-passkey")
    laptop.press("Add a passkey")
    laptop.follow("Go to the web console")
    person.phone.passkeys.sync_from(laptop.passkeys)


def start_nodes(ann, bob, carol):
    for person in (bob, carol):
        person.laptop.follow("Add my node")
        person.laptop.press("Show a new link for my node")
        person.laptop.see("On a server", "join-command")
        person.start_node(person.laptop.page.locator("pre.q-secret").inner_text())
        person.laptop.follow("Continue with the checklist")
    ann.laptop.follow("Inbox", "Add a node")
    ann.start_node(_enrol_node(ann.laptop, "Ann", owner="ann"))


def _enrol_node(laptop, name, owner):
    """Fill in the form for a new node, and return its join command."""
    laptop.fill("Name", name)
    laptop.field("Owner").select_option(label=owner)
    laptop.keep("add-a-node")
    laptop.press("Create enrolment code")
    return laptop.page.locator("pre.q-secret").inner_text()


def complete_checklists(*team):
    for person in team:
        _open_node_page(person)
    for person, other in permutations(team, 2):
        _compare_fingerprints(person, other, other.name)
    for person in team:
        _link_passkey(person)
        _set_up_notifications(person)
        # The inbox shows the checklist only until the node has reported its last open step.
        person.laptop.tab.open("/admin/setup/")
        person.laptop.see("4 of 5 steps done")


def _open_node_page(person):
    """Follow the checklist to the node's list of other holders, and log in there."""
    laptop = person.laptop
    laptop.open_console()
    laptop.see("Pair with the other holders", "checklist")
    laptop.follow("Pair with the other holders")
    laptop.fill("Access code", person.access_code)
    laptop.keep("log-in-to-the-node")
    laptop.press("Log in")
    laptop.follow("compare fingerprints one by one")
    laptop.see("Your node's fingerprint", "compare-fingerprints")


def _compare_fingerprints(person, other, node_name):
    """Pin the other's node. Both people have the page "Other holders" of their own node open."""
    read_out = other.laptop.page.get_by_role("region", name="Your node's fingerprint").locator(".code")
    shown = person.laptop.page.get_by_role("region", name=node_name, exact=True)
    expect(shown.locator(".code")).to_have_text(read_out.inner_text(), timeout=PATIENCE_MS)
    person.laptop.press(f"{node_name} read out this fingerprint")
    expect(shown).to_be_hidden(timeout=PATIENCE_MS)


def _link_passkey(person):
    laptop = person.laptop
    laptop.keep("fingerprints-compared")
    laptop.open_console()
    laptop.follow("Link a passkey")
    fingerprint = laptop.page.locator("article .hex").text_content()
    laptop.keep("link-a-passkey")
    laptop.follow("Add to my node")
    laptop.see("Is this passkey yours?", "confirm-the-passkey-on-the-node")
    expect(laptop.page.locator(".code")).to_have_text(fingerprint)
    laptop.press("Yes, it is mine")
    laptop.see("Remove", "passkey-linked")


def _set_up_notifications(person):
    laptop = person.laptop
    laptop.open_console()
    laptop.follow("Set up notifications")
    laptop.fill("Address", person.app.url)
    laptop.keep("set-up-notifications")
    laptop.press("Send a test notification")
    person.read_notification("This is a test notification")
    laptop.press("Yes, it arrived")
    laptop.see("On. This node notifies you", "node-is-ready")


def create_vault(ann, bob, carol):
    laptop = ann.laptop
    laptop.keep("checklist-before-the-vault")
    laptop.follow("New vault from existing nodes")
    laptop.fill("Name", "Treasury")
    for person in (ann, bob, carol):
        laptop.field(person.name).check()
    # test_three_members.py covers the default, under which holders approve their own requests too.
    laptop.field("Count a holder's approval of their own request").uncheck()
    laptop.keep("new-vault")
    _submit(laptop, "vault")
    for person in (bob, carol, ann):
        _approve_on_the_node(person, "key")
    _see_success(ann, "key-generated")


def _submit(laptop, subject, button="Review"):
    laptop.press(button)
    laptop.see("The request has not been submitted yet.", f"review-the-{subject}")
    laptop.press("Submit request")
    laptop.see("Timeline", f"{subject}-requested")


def _open_waiting_request(device, subject):
    device.open_console()
    device.keep(f"{subject}-in-the-inbox")
    device.page.get_by_role("listitem").filter(has_text="your approval needed").get_by_role("link").click()
    device.see("Your decision")


def _approve_on_the_node(person, subject):
    """Go from the inbox to the request on the node's page, and approve it there."""
    laptop = person.laptop
    _open_waiting_request(laptop, subject)
    laptop.keep(f"{subject}-awaits-approval")
    laptop.follow("Review on my node")
    laptop.see("Reason for rejecting", f"{subject}-on-the-node")
    laptop.press("Approve")
    laptop.see("You have approved", f"{subject}-approved-on-the-node")


def _open_newest_request(laptop):
    laptop.open_console()
    laptop.follow("Requests")
    laptop.page.get_by_role("table").get_by_role("link").first.click()


def _see_success(person, step):
    _open_newest_request(person.laptop)
    expect(person.laptop.page.locator(".q-status")).to_contain_text("Succeeded", timeout=PATIENCE_MS)
    person.laptop.keep(step)


def receive_funds(installation, ann, bob, carol):
    """Deposit 10,000 USDC at the address that the console shows, and return that address."""
    laptop = carol.laptop
    _see_success(carol, "key-generated")
    laptop.follow("See the vault's addresses")
    address = laptop.page.locator(".q-deposit strong").first.inner_text()
    laptop.keep("deposit-address")
    laptop.follow("Open your node's page")
    laptop.see("This node derived these addresses itself")
    laptop.see(address, "deposit-address-on-the-node")
    installation.deposit(address, usdc=10_000)
    return address


def add_recipient_and_token(ann, bob, carol):
    laptop = carol.laptop
    _open_newest_request(laptop)
    laptop.follow("See the vault's addresses", "Policy")
    laptop.keep("policy")
    laptop.follow("Open the address book")
    laptop.keep("empty-address-book")
    laptop.follow("Add recipient")
    laptop.fill("Name", "Acme Ltd")
    laptop.field("Network").select_option(label="Ethereum")
    laptop.fill("Address", PAYEE_TEXT.lower())
    laptop.keep("add-a-recipient")
    laptop.press("Save to draft")
    laptop.see("Your draft has 1 change.", "recipient-in-the-draft")
    laptop.follow("Tokens (0)", "Add well-known tokens")
    laptop.page.get_by_label("USDC on Ethereum", exact=True).check()
    laptop.keep("add-usdc")
    laptop.press("Add to draft")
    laptop.follow("Review draft")
    laptop.keep("draft")
    _submit(laptop, "address-book", "Preview request")
    for person in (bob, ann):
        _approve_on_the_node(person, "address-book")
    _see_success(ann, "address-book-changed")


def request_payment(address, ann, bob, carol):
    laptop = carol.laptop
    laptop.follow("Vault Treasury")
    _see_usdc_balance(laptop, "10,000", "balance-before")
    laptop.follow("Pay")
    laptop.fill("Recipient", "Acme Ltd")
    laptop.field("Asset").select_option(label="USDC on Ethereum")
    laptop.fill("Amount", "1250.50")
    laptop.fill("Note for approvers", "Invoice 2041")
    laptop.keep("pay")
    _submit(laptop, "payment")
    laptop.see("You cannot approve this request, because you made it.")


def _see_usdc_balance(laptop, amount, step):
    line = laptop.page.get_by_role("region", name="Balances").get_by_role("listitem").filter(has_text="USDC")
    expect(line.locator(".q-amount")).to_have_text(amount, timeout=PATIENCE_MS)
    laptop.keep(step)


def approve_payment(installation, address, ann, bob, carol):
    link = find_link(installation.smtp.wait_for(bob.email, "USDC to Acme Ltd"), "/admin/request/")
    _approve_on_the_phone(bob, link, address)
    expect(bob.phone.page.get_by_text("You have approved this request.")).to_be_in_viewport(ratio=1)
    assert installation.usdc_balance(PAYEE_TEXT) == 0
    _approve_on_the_phone(ann, ann.read_notification(link).split()[-1], address)


def _approve_on_the_phone(person, link, sender):
    phone, page = person.phone, person.phone.page
    page.goto(link)
    phone.keep("phone-log-in")
    phone.log_in()
    phone.see("Your decision", "phone-payment")
    summary = page.get_by_role("region", name="Summary")
    for text in ("1,250.5 USDC", "Acme Ltd", PAYEE_TEXT, sender, "Ethereum", "Maximum fee", "Nonce", "Carol"):
        expect(summary).to_contain_text(text)
    assert page.evaluate("window.scrollY") == 0
    buttons = [page.get_by_role("button", name=name, exact=True) for name in ("Reject", "Approve")]
    for part in (summary, phone.field("Confirmation code"), *buttons):
        expect(part).to_be_in_viewport(ratio=1)
    phone.fill("Confirmation code", re.search(r"Code (\d{3} \d{3})", person.read_notification(link))[1])
    phone.press("Approve")
    expect(page.locator(".q-ballots .q-yes", has_text=person.name)).to_be_visible(timeout=PATIENCE_MS)
    phone.keep("phone-approved")


def see_payment_confirmed(installation, address, ann, bob, carol):
    laptop = carol.laptop
    laptop.see("The transaction is in a block that is not final yet.", "payment-mined")
    installation.finalize_blocks()
    laptop.see("The transaction is in a final block.", "payment-confirmed")
    assert (installation.usdc_balance(PAYEE_TEXT), installation.usdc_balance(address)) == (1250.5, 8749.5)
    laptop.follow("Vault Treasury")
    _see_usdc_balance(laptop, "8,749.5", "balance-after")
    laptop.follow("Transactions")
    expect(laptop.page.get_by_role("row").filter(has_text="Acme Ltd")).to_contain_text("Confirmed")
    laptop.keep("transactions")


def request_replacement(ann, bob, carol):
    carol.lose_laptop()
    laptop = ann.laptop
    # Adding a node requires a recent login.
    laptop.press("Log out")
    laptop.log_in()
    laptop.follow("Inbox", "Vaults", "Treasury", "Key holders")
    laptop.keep("key-holders")
    laptop.follow("Replace a lost holder")
    laptop.keep("recovery")
    laptop.follow("Replace Carol")
    laptop.see("No enrolled node can replace Carol.", "no-replacement-yet")
    laptop.follow("Enrol a new node")
    command = _enrol_node(laptop, NEW_NODE, owner="Carol")
    laptop.keep("join-command-of-the-replacement")
    carol.start_node(command)
    laptop.follow("Continue")
    laptop.field(NEW_NODE).check()
    laptop.keep("choose-the-replacement")
    laptop.press("Set replacement")
    laptop.see("This needs 2 holders of the Main group (Ann, Bob)", "replacement-chosen")

    laptop = carol.laptop
    laptop.open_console()
    laptop.log_in()
    _open_node_page(carol)
    laptop.open_console()
    laptop.follow("Vaults", "Treasury", "Recovery", "Continue replacing Carol", "Change holders")
    laptop.keep("change-holders")
    _submit(laptop, "replacement")


def approve_replacement(ann, bob, carol):
    laptop = carol.laptop
    laptop.see("not paired yet", "who-must-do-what")
    for person in (ann, bob, carol):
        _open_newest_request(person.laptop)
        person.laptop.follow("Pair with the other holders")
    pair_on_a_call((ann, bob, carol), "pairing", newcomers=[carol])
    for person in (bob, ann, carol):
        _approve_on_the_node(person, "replacement")
    _see_success(carol, "holder-replaced")
    laptop.follow("Vault Treasury", "Key holders")
    expect(laptop.page.locator(".q-holders strong")).to_have_text(["Ann", "Bob", NEW_NODE])
    laptop.keep("new-key-holders")


def freeze_and_unfreeze(ann, bob, carol):
    phone, laptop = bob.phone, ann.laptop
    phone.follow("Vaults", "Treasury")
    phone.keep("phone-vault")
    phone.press("Freeze this vault")
    phone.see("This vault is frozen", "phone-frozen")
    laptop.open_console()
    laptop.follow("Vaults", "Treasury")
    laptop.see("Bob froze the vault", "frozen")
    laptop.follow("Lift the freeze")
    laptop.keep("unfreeze")
    _submit(laptop, "unfreeze")
    # The vote needs Carol's new node, which proves that it holds a share.
    for person in (bob, carol):
        _approve_on_the_node(person, "unfreeze")
    _see_success(carol, "freeze-lifted")
    laptop.follow("Vault Treasury")
    laptop.see("Emergency freeze", "unfrozen")
    expect(laptop.page.get_by_text("This vault is frozen")).to_be_hidden()
