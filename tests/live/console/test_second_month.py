"""A team's second month with the built bundle: limits, new groups, a move, a loss, a freeze and a disaster.

Ann administers the coordinator and makes the requests. No holder uses a terminal or an editor. The browser
command, systemctl and notify-send are stand-ins, and `let_a_day_pass` replaces the wait for a Recovery. Each
step is saved as var/screenshots/month-NN-STEP.png.
"""

import re
import sqlite3
from contextlib import closing

import pytest
from playwright.sync_api import expect

from signers.store.engine.opening import DATABASE_FILE
from tests.chains.evm_builders import ETH, PAYEE_TEXT
from tests.live.console import laptop_steps
from tests.live.console.team_steps import (
    CEREMONY_S,
    add_recipient,
    approve,
    create_key,
    new_team,
    open_request,
    open_vault,
    pair,
    payment,
    quit_app,
    save_kits,
    see_state,
    submit,
)
from tests.live.differential.anvil import run_node
from tests.services.smtp import find_link
from tests.signers.desktop.computer import install
from tests.waiting import wait_for

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(3600)]


def test_holders_handle_every_emergency_in_the_app(tmp_path):
    names = ("Ann", "Alice", "Bob", "Carol", "Dora", "Erin")
    with new_team(tmp_path, "month", names, bundle=install("linux", tmp_path)) as team:
        team.signing, team.recovery = [team.alice, team.bob], [team.dora, team.erin]
        team.main = [*team.signing, team.carol]
        create_vault(team)
        set_limits(team)
        pay_within_and_above_the_limit(team)
        add_signing_group(team)
        invite_recovery_holders(team)
        add_recovery_group(team)
        move_to_a_new_laptop(team)
        rotate_shares(team)
        team.carol.lose_laptop()
        laptop_steps.choose_replacement(team.console, team.carol)
        object_to_a_recovery(team)
        complete_a_recovery(team)
        freeze_and_lift(team)
        recover_offline_and_spend(team)


def keep_light_and_dark(laptop, name):
    laptop.tab.keep_all(f"month-{name}")


def create_vault(team):
    laptop_steps.invite_holders(team.installation, team.ann, team.main)
    for person in team.main:
        laptop_steps.accept_invitation(team.installation, person)
        laptop_steps.prepare_node(person)
    create_key(team)
    add_recipient(team, team.signing)


def set_limits(team):
    for laptop in (person.laptop for person in team.signing):
        laptop.follow("Your node", "Rules and limits", "Add a spending limit")
        laptop.field("Asset 1").select_option("ETH")
        for label, text in (
            ("Per payment", "2"),
            ("Per 24", "20"),
            ("Names", "Acme Ltd"),
        ):
            laptop.field(label).first.fill(text)
        laptop.field("Any requester").check()
        keep_light_and_dark(laptop, "limit-form")
        laptop.press("Review")
        laptop.see("at most 2 ETH per request")
        keep_light_and_dark(laptop, "limit-review")
        laptop.page.get_by_role("button", name="Save the rule").dblclick()
        expect(laptop.page.get_by_role("button", name="Change")).to_have_count(1)
        keep_light_and_dark(laptop, "rules")


def pay_within_and_above_the_limit(team):
    laptop, computer = team.alice.laptop, team.alice.computer
    with payment(team, 1):
        laptop.follow("Your node", "History")
    laptop.see("Your rule has approved this request")
    keep_light_and_dark(laptop, "history")
    # The first click is on the notification, and the second on Approve.
    computer.click_notifications()
    with payment(team, 5):
        laptop.page.goto(wait_for(lambda: computer.calls("browser")[1:], "the notification", CEREMONY_S)[0])
        assert computer.calls("notify-send")[-1].endswith('in vault "Treasury": Pay 5 ETH to Acme Ltd')
        expect(laptop.page.get_by_role("button", name="Approve")).to_be_in_viewport(ratio=1)
        words = len(laptop.page.locator("body").inner_text().split())
        print(f"The payment's page has {words} words.")
        assert words <= 120
        keep_light_and_dark(laptop, "payment")
        laptop.press("Approve")
        laptop.see("Keep this computer on")
        open_request(team.bob, "Awaiting your approval")
        team.bob.laptop.page.get_by_text("Why no rule approved this").click()
        team.bob.laptop.see("the highest limit is 2 ETH", "why-no-rule")
        team.bob.laptop.press("Approve")
    expect(laptop.page.get_by_text("Keep this computer on")).to_be_hidden()


def request_group(team, kind, holders):
    console = open_vault(team, "Key holders", "New group")
    console.field(f"{kind} group:").check()
    for person in holders:
        console.field(person.name).first.check()
    console.fill("Threshold", "2")
    submit(console)


def add_signing_group(team):
    request_group(team, "Signing", team.signing)
    approve(team.signing, "signing-group")
    see_state(team)


def invite_recovery_holders(team):
    console = team.ann.laptop
    console.press("Log out")
    console.log_in()
    for person in team.recovery:
        console.follow("Inbox", "Organisation", re.compile("^Members"), "Invite a member")
        for label, text in (
            ("Name", person.name),
            ("Username", person.name.lower()),
            ("E-mail", person.email),
        ):
            console.fill(label, text)
        console.field("Approver:").check()
        console.press("Invite")
        laptop = person.laptop
        laptop.page.goto(find_link(team.installation.smtp.wait_for(person.email), "/account/recover"))
        laptop_steps.open_account(person, "holder")
        laptop.follow("Setup checklist", "Add my node")
        laptop.press("Show a new link for my node")
        laptop_steps.join_as_member(person, laptop)


def add_recovery_group(team):
    request_group(team, "Recovery", team.recovery)
    pair(team.main, team.recovery, "recovery-pairing")
    approve([*team.signing, *team.recovery], "recovery-group")
    see_state(team)
    save_kits([*team.signing, *team.recovery])


def move_to_a_new_laptop(team):
    bob = team.bob
    bob.laptop.follow("This computer")
    bob.laptop.press("Do not start at login")
    quit_app(bob)
    bob.lose_laptop()
    bob.start_app()
    laptop = bob.laptop
    laptop.follow("Restore a backup")
    laptop.field("Your newest recovery kit").set_input_files(bob.kit)
    laptop.fill("Backup password", bob.paper)
    laptop.field("The node on my old computer is stopped").check()
    laptop.page.get_by_role("button", name="Restore").dblclick()
    laptop.page.get_by_role("button", name="Skip").click()
    laptop.see("Settings", "restored")
    laptop.follow("Save a new recovery kit, or say where it is")
    laptop.fill("Where are the copies?", "two USB sticks")
    laptop.press("I have saved the kit away from this computer")
    laptop.see("Copies of your current shares: two USB sticks")
    laptop.follow("Your node", "Repairs")
    laptop.field("I have read these rules and pins").check()
    keep_light_and_dark(laptop, "repairs")
    laptop.press("Resume the rules")
    laptop.see("Your rules are resumed")


def rotate_shares(team):
    for kind, holders in (("Main", team.main), ("Signing", team.signing)):
        console = open_vault(team, "Key holders", "Rotate key shares")
        group = console.page.get_by_role("option", name=f"{kind} group").get_attribute("value")
        console.field("Group").select_option(group)
        submit(console)
        approve(holders, "rotation")
        see_state(team)


def request_recovery(team):
    submit(open_vault(team, "Recovery", "Continue replacing Carol", "Recover Main group"))


def object_to_a_recovery(team):
    request_recovery(team)
    pair([*team.signing, *team.recovery], [team.carol], "replacement-pairing")
    laptop = team.alice.laptop
    wait_for(lambda: "You can object" in team.alice.computer.calls("notify-send")[-1], seconds=CEREMONY_S)
    open_request(team.alice, "You can object now")
    laptop.fill("Reason for rejecting", "Too early")
    keep_light_and_dark(laptop, "objection")
    laptop.press("Reject")
    see_state(team, "Rejected")
    for person in (*team.signing, *team.recovery):
        person.laptop.follow("Your node")
        person.laptop.see("No requests are waiting")


def let_a_day_pass(person):
    """Move the arrival of the node's delayed request one day back."""
    with closing(sqlite3.connect(person.computer.state / DATABASE_FILE, timeout=60)) as database, database:
        database.execute("UPDATE requests SET received_at = received_at - 86400000 WHERE code = 'delayed'")


def complete_a_recovery(team):
    request_recovery(team)
    for person in (*team.main, *team.recovery):
        open_request(person, "You can object now")
        let_a_day_pass(person)
        laptop_steps.approve(person, "recovery")
    see_state(team)
    save_kits(team.main)
    laptop = team.alice.laptop
    laptop.follow("Other holders")
    keep_light_and_dark(laptop, "pins")
    replaced = laptop.page.get_by_role("listitem").filter(has_text="REPLACED in")
    replaced.get_by_text("Unpin this node?").click()
    replaced.get_by_role("button", name="Unpin Carol").click()
    expect(laptop.page.get_by_text("Your node gives Carol no new share.")).to_be_visible()
    laptop.follow("Your node", "Other holders")
    expect(laptop.page.get_by_role("listitem").filter(has_text="Carol")).to_have_count(1)


def freeze_and_lift(team):
    laptop, other = team.alice.laptop, team.bob.laptop
    laptop.follow("Your node", "Freeze a vault", "Freeze in an emergency")
    laptop.fill("Reason", "an odd invoice")
    laptop.press("Freeze this vault")
    other.see('Alice froze vault "Treasury"')
    keep_light_and_dark(other, "frozen")
    expect(laptop.page.get_by_text("have not been told")).to_be_hidden()
    submit(open_vault(team, "Lift the freeze"))
    approve([team.carol, team.alice], "lifting")
    see_state(team)
    for each in (laptop, other):
        expect(each.page.locator(".banner")).to_have_count(0)
    expect(laptop.page.get_by_text("never reached this node")).to_be_hidden()
    # Bob's limit has moved to his new laptop, so nobody is asked.
    with payment(team, 1.5):
        other.follow("History")
    other.see("Pay 1.5 ETH")


def recover_offline_and_spend(team):
    for person in (*team.main, *team.recovery):
        quit_app(person)
    team.alice.lose_laptop()
    team.alice.start_app()
    laptop = team.alice.laptop
    laptop.follow("Recover the keys offline")
    laptop.field("This computer is offline").check()
    for count, person in enumerate((team.bob, team.carol), start=1):
        laptop.field("Recovery kit").set_input_files(person.kit)
        laptop.fill("Password of this kit", person.paper)
        laptop.press("Add this kit")
        laptop.see(f"Kits opened: {count}")
    laptop.see(team.address, "offline")
    laptop.press("Show the private keys")
    laptop.see("Hide the keys")
    row = laptop.page.get_by_role("region").filter(has_text=team.address).inner_text()
    key = "0x" + re.search(r"[0-9a-f]{64}", row)[0]
    team.chain.wait_for_success(
        run_node("spend_with_viem.cjs", team.chain.url, key, PAYEE_TEXT, "92").strip()
    )
    assert team.chain.balance(PAYEE_TEXT) == 99.5 * ETH
    assert not team.alice.computer.state.exists()
