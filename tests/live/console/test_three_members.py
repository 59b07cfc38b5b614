"""Three members, who are all holders, run a 2-of-3 vault on a test network without an API key.

Ann is the administrator. She keeps her node's page open on her laptop, and the web console in a second
browser. Each step is saved in var/screenshots/, under a name that starts with "three-".
"""

import re

import pytest
from playwright.sync_api import expect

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
    save_kits,
    see_state,
    submit,
)
from tests.services.browser import DESKTOP
from tests.services.smtp import find_link
from tests.waiting import wait_for

pytestmark = [pytest.mark.story, pytest.mark.timeout(1800)]

SEPOLIA = 11155111
THIEFS_REASON = "Nothing was stolen, so reject it"


def test_three_holders_pay_change_tiers_lift_a_freeze_and_replace_a_stolen_laptop(tmp_path):
    # `quorate setup` names the administrator after her username.
    with new_team(tmp_path, "three", ("ann", "Bob", "Carol"), chain_id=SEPOLIA) as team:
        team.main = [team.ann, team.bob, team.carol]
        revoke_api_key(team)
        invite_holders(team)
        prepare_nodes(team)
        create_key(team)
        add_recipient(team, [team.ann, team.bob])
        pay_while_a_laptop_is_closed(team)
        check_new_vault(team)
        add_limit(team.bob)
        add_tier(team)
        pay_in_the_tier(team)
        freeze(team, "an odd invoice")
        # A policy change needs as many approvals as the highest tier.
        lift_freeze(team, team.main)
        remove_tier(team)
        preview_a_lockout(team)
        remove_grace_period(team)
        pause_erasures(team.ann)

        thief = team.carol.laptop
        team.carol.get_new_laptop()
        freeze(team, "Carol's laptop was stolen")
        recover_account(team)
        laptop_steps.choose_replacement(team.console, team.carol)
        request_replacement(team)
        object_from_the_stolen_laptop(team, thief)
        complete_replacement(team)
        erase_old_shares(team)
        pay_with_the_replacement(team)
        check_members_and_api_keys(team)
        for person in team.main:
            person.check_browsers()


def open_organisation(team, link):
    team.console.open_console()
    team.console.follow("Organisation", link)
    return team.console


def revoke_api_key(team):
    ann = team.ann
    ann.laptop.page.goto(team.installation.first_link)
    laptop_steps.open_account(ann, "administrator")
    ann.laptop.follow("Go to the web console")
    console = open_organisation(team, "API keys")
    console.follow(re.compile("^Revoke"))
    console.press("Revoke key")
    console.see(re.compile("^revoked"), "api-key-revoked")


def invite_holders(team):
    console = team.console
    console.follow("Vaults", "Set up a vault")
    console.fill("Vault name", "Treasury")
    console.fill("Holders", f"ann\nBob <{team.bob.email}>\nCarol <{team.carol.email}>")
    console.field("Network").select_option(team.network)
    expect(console.field("Count a holder's approval of their own request")).to_be_checked()
    console.tab.keep_all("three-set-up")
    console.press("Invite the holders")
    console.see("Links for the holders", "own-link")


def prepare_nodes(team):
    laptop_steps.join_as_member(team.ann, team.console)
    for person in (team.bob, team.carol):
        laptop_steps.accept_invitation(team.installation, person)
        laptop_steps.prepare_node(person)
    team.console = team.ann.phone
    team.console.page.set_viewport_size(DESKTOP)
    team.console.open_console()
    team.console.log_in()


def check_new_vault(team):
    console = open_vault(team)
    console.see("Vault history Proved")
    expect(console.page.get_by_role("region", name="Balances")).to_contain_text("on Sepolia")
    console.see(re.compile(r"^\s*Ready"), "new-vault")
    console.follow("Policy")
    console.page.get_by_text("Who may request what").click()
    console.see("They wait until enough holders have saved the new shares", "policy")


def pay_while_a_laptop_is_closed(team):
    with team.carol.computer.asleep(), payment(team, 2):
        team.console.keep("own-payment")
        approve([team.ann, team.bob], "payment")


def add_limit(person):
    laptop = person.laptop
    laptop.follow("Your node", "Rules and limits", "Add a spending limit")
    laptop.field("Asset 1").select_option("testETH")
    # The payments that the holder approves by hand count towards the daily limit too.
    for label, text in (("Per payment", "1"), ("Per 24", "20"), ("Names", "Acme Ltd")):
        laptop.field(label).first.fill(text)
    laptop.field("Any requester").check()
    laptop.press("Review")
    laptop.see("Nothing is saved", "limit-without-a-fee")
    laptop.tab.expect_fault("status of 400")
    laptop.field("Highest fee").first.fill("0.01")
    laptop.press("Review")
    laptop.see("at most 1 testETH per request", "limit-review")
    laptop.press("Save the rule")
    expect(laptop.page.get_by_role("button", name="Change")).to_have_count(1)


def vote_on_draft(team, voters, subject):
    team.console.follow("Review draft")
    submit(team.console, "Preview request")
    approve(voters, subject)
    see_state(team)


def add_tier(team):
    console = open_vault(team, "Policy", "Change the tiers", "Add limit")
    console.fill("Amount", "5")
    console.field("Asset").select_option("testETH")
    console.fill("Approvals", "3")
    console.press("Save to draft")
    console.see("also applies to changing the policy and to lifting a freeze", "tier-draft")
    vote_on_draft(team, [team.ann, team.bob], "tier")


def pay_in_the_tier(team):
    with payment(team, 10):
        approve([team.bob, team.carol], "large-payment")
        team.console.see("2 of 3", "large-payment-waits")
        approve([team.ann], "large-payment")


def freeze(team, reason):
    laptop, smtp = team.bob.laptop, team.installation.smtp
    smtp.messages.clear()
    laptop.follow("Your node", "Freeze a vault", "Freeze in an emergency")
    laptop.fill("Reason", reason)
    laptop.press("Freeze this vault")
    for person in team.main:
        email = smtp.wait_for(person.email, "Vault Treasury is frozen", CEREMONY_S)
        assert "Bob froze the vault" in email.get_content()
    team.console.page.goto(find_link(email, "/vault/"))
    team.console.see(reason, "frozen")


def lift_freeze(team, voters):
    submit(open_vault(team, "Lift the freeze"))
    approve(voters, "lifting")
    see_state(team)
    team.bob.laptop.follow("Your node")
    expect(team.bob.laptop.page.locator(".banner")).to_have_count(0)


def remove_tier(team):
    console = open_vault(team, "Policy", "Change the tiers")
    console.press(re.compile("^Remove"))
    vote_on_draft(team, team.main, "removal-of-the-tier")
    open_vault(team, "Policy").see("There are no tiers")


def preview_a_lockout(team):
    console = open_vault(team, "Policy", "Change the rules")
    console.fill("Approvals required for every request", "3")
    console.press("Review")
    console.see("no member could get any of these holders replaced")
    console.tab.keep_all("three-lockout")


def remove_grace_period(team):
    """Let the story see an erasure without waiting for a day."""
    console = open_vault(team, "Policy", "Change the rules")
    console.fill("Grace period", "0")
    submit(console)
    approve([team.ann, team.bob], "grace-period")
    see_state(team)


def open_old_shares(person):
    person.laptop.follow("Your node", "Vaults", "Old key shares")
    return person.laptop


def wait_for_old_shares(person, text):
    """Open the page until it has the text, because this page does not update itself."""
    wait_for(lambda: open_old_shares(person).page.get_by_text(text).count(), text, CEREMONY_S)


def pause_erasures(person):
    open_old_shares(person).press("Pause erasures")
    person.laptop.see("You have paused erasures", "erasures-paused")


def recover_account(team):
    """Give Carol a recovery link, which ends the sessions and passkeys on the stolen laptop."""
    console, laptop = team.console, team.carol.laptop
    console.press("Log out")
    console.log_in()
    open_organisation(team, "Members").follow("Carol")
    console.press("Create account recovery link")
    laptop.page.goto(console.page.locator(".q-secret").inner_text())
    # A person chooses the newest passkey, but the virtual authenticator would offer the removed one.
    team.carol.phone.passkeys.clear()
    laptop.passkeys.clear()
    laptop_steps.open_account(team.carol, "holder")
    laptop.press(re.compile("^Log out"))
    laptop.see("Log in with a passkey")


def request_replacement(team):
    team.console.follow("Change holders")
    submit(team.console)
    pair([team.ann, team.bob], [team.carol], "replacement-pairing")
    approve([team.ann], "replacement")


def object_from_the_stolen_laptop(team, thief):
    thief.follow("Your node")
    thief.page.locator("a[href*='/request/']").click()
    thief.fill("Reason for objecting", THIEFS_REASON)
    thief.tab.keep_all("three-objecting")
    thief.press("Object")
    thief.keep("objected")
    # Ann has already approved.
    assert THIEFS_REASON in team.ann.read_notification("OBJECTION by Carol")
    team.installation.smtp.wait_for(team.ann.email, "a holder objects", CEREMONY_S)
    team.console.see("Carol objects")
    team.console.tab.keep_all("three-objection-in-the-console")
    for person in (team.bob, team.carol):
        open_request(person, "Awaiting your approval")
    for person in team.main:
        person.laptop.see(re.compile(f"^OBJECTION by .*{THIEFS_REASON}"))
    team.bob.laptop.tab.keep_all("three-objection-on-a-node")
    team.carol.laptop.keep("objection-on-the-new-node")


def complete_replacement(team):
    approve([team.bob, team.carol], "replacement")
    see_state(team)
    team.console.keep("replaced")


def erase_old_shares(team):
    save_kits([team.ann])
    open_vault(team).see("Backups are awaited from", "backups-awaited")
    team.ann.laptop.see("If it was stolen, stop keeping your old share")
    laptop = open_old_shares(team.ann)
    laptop.see("saved a backup; you have paused erasures. Not saved yet by: Bob, Carol", "old-share-kept")
    laptop.field("Enough holders have told me").last.check()
    laptop.press("Stop keeping these shares")
    expect(laptop.page.get_by_text("You have paused erasures")).to_have_count(0)
    laptop.keep("old-share-released")
    wait_for_old_shares(team.ann, "Your node has no old share")

    save_kits([team.bob, team.carol])
    wait_for_old_shares(team.bob, "is kept, because you have frozen the vault.")
    lift_freeze(team, [team.ann, team.carol])
    wait_for_old_shares(team.bob, "Your node has no old share")


def pay_with_the_replacement(team):
    # Bob's limit gives the other approval.
    with payment(team, 0.5):
        approve([team.carol], "last-payment")


def check_members_and_api_keys(team):
    page = open_organisation(team, "Members").page
    expect(page.get_by_role("rowheader")).to_have_count(3)
    team.console.keep("members")
    open_organisation(team, "API keys")
    expect(page.locator("[data-column=Expires]")).to_have_text([re.compile("^revoked")])
