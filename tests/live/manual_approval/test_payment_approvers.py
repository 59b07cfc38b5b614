"""Two servers pay small amounts, and people approve a large one: a real worker, nodes, chain and browser.

The story follows docs/operators/approvers.md. Its screenshots start with "approvers-".
"""

import re

import pytest
from playwright.sync_api import expect

from tests.campaigns.kill_matrix import SETTINGS
from tests.chains.evm_builders import ETH, PAYEE_TEXT
from tests.live.browser_users import VirtualAuthenticator, open_account, origin
from tests.live.chains.external_clients import docs_code_blocks
from tests.live.differential.anvil import anvil
from tests.live.stack import running_stack
from tests.services.browser import PHONE, chromium, tab
from tests.services.smtp import provide_smtp

pytestmark = [pytest.mark.story, pytest.mark.timeout(900)]

MAIN, SERVERS = ["alice", "bob", "carol"], ["dave", "erin"]
PATIENCE_S = 180


def test_servers_pay_one_ether_and_people_approve_fifty(tmp_path):
    with (
        provide_smtp() as smtp,
        anvil(tmp_path / "anvil.log") as chain,
        running_stack(tmp_path, **SETTINGS | smtp.environment, ETHEREUM_NODES=f"1={chain.url}") as stack,
        chromium() as browser,
        tab(browser, origin(stack)) as ann,
        tab(browser, origin(stack), viewport=PHONE) as olga,
    ):
        vault_id = create_vault(stack, chain)
        for at, name, role in ((ann, "ann", "operator"), (olga, "olga", "approver")):
            add_member(stack, at, name, role)
        VirtualAuthenticator(olga)
        olga.page.get_by_label("Passkey name").fill("Phone")
        olga.page.get_by_role("button", name="Add a passkey").click()
        olga.page.get_by_text("If you approve payments without a node").click()
        fingerprint = olga.page.locator("strong.hex").inner_text()[:39]
        olga.keep("approvers-passkey")

        add_approver_and_tier(stack, ann, vault_id, fingerprint)
        for name in SERVERS:
            real = {"VAULT_ID": vault_id, "API_PUBLIC_KEY": "*"}
            [rules] = docs_code_blocks("operators/approvers.md", "toml", real)
            (stack.nodes[name].folder / "policy.toml").write_text(f"version = 7\n{rules}")
            confirm_policy(stack, name, vault_id, fingerprint)

        pay(stack, vault_id, 1)
        stack.wait_for(lambda: chain.balance(PAYEE_TEXT) == ETH, "the small payment", PATIENCE_S)
        request_id = pay(stack, vault_id, 50)
        email = smtp.wait_for("olga@example.com", "your approval is needed", PATIENCE_S)
        assert f"/admin/request/{request_id}/" in email.get_content()
        stack.wait_for(lambda: request_id in stack.nodes["alice"].run_command("requests"), "Alice's node")
        assert "50 ETH" in stack.nodes["alice"].run_command("approve", request_id, "--yes")
        stack.wait_for(lambda: stack.request(vault_id, request_id)["approvals"]["received"], "the approval")
        waiting = stack.request(vault_id, request_id)
        assert waiting["status"] == "PendingKeyHolderConfirmation"
        assert [each["name"] for each in waiting["missing"]] == ["Olga", "bob", "carol"]
        assert chain.balance(PAYEE_TEXT) == ETH

        approve_in_the_admin(olga)
        stack.wait_for(lambda: chain.balance(PAYEE_TEXT) == 51 * ETH, "the large payment", PATIENCE_S)
        expect(olga.page.locator('[data-live-state="Succeeded"]')).to_be_visible(timeout=PATIENCE_S * 1000)
        olga.keep("approvers-paid")
        ann.check()
        olga.check()


def create_vault(stack, chain):
    book = {"payees": [{"name": "exchange", "chain": "Ethereum", "address": PAYEE_TEXT}]}
    vault_id, main = stack.main_key("Treasury", MAIN, book=book)
    stack.pin_anchor(vault_id, SERVERS)
    signing = stack.group(vault_id, SERVERS, 2, "SigningGroup")
    done = stack.finished(vault_id, stack.reshare("KeyGenFromKeyGroup", vault_id, signing, main))
    assert done["status"] == "Success"
    chain.fund(first_address(stack, vault_id))
    return vault_id


def first_address(stack, vault_id):
    return stack.api.get(f"/vaults/{vault_id}/addresses", chain="eth")["addresses"][0]["address"]


def add_member(stack, at, name, role):
    organisation = str(stack.sql("SELECT id FROM vaults_organisation")[0][0])
    options = ("--organisation", organisation, "--username", name, "--role", role, "--name", name.title())
    stack.manage("access", "add-member", *options)
    stack.sql("UPDATE auth_user SET email = %s WHERE username = %s", f"{name}@example.com", name)
    open_account(at, stack, name)


def add_approver_and_tier(stack, ann, vault_id, fingerprint):
    """Use the console's two forms. The demo's Main nodes approve the changes by themselves."""

    def submit(button, picture, shown):
        ann.page.get_by_role("button", name=button, exact=True).click()
        expect(ann.page.get_by_text(shown).first).to_be_visible()
        ann.keep(picture)
        ann.page.get_by_role("button", name="Submit request").click()
        expect(ann.page.locator('[data-live-state="Succeeded"]')).to_be_visible(timeout=PATIENCE_S * 1000)
        ann.open(f"/admin/vault/{vault_id}/policy/")

    ann.open(f"/admin/vault/{vault_id}/policy/")
    ann.page.get_by_role("link", name="Change the approvers").click()
    ann.page.get_by_label("Olga").check()
    ann.keep("approvers-form")
    submit("Review", "approvers-review", fingerprint)
    for link in ("Change the tiers", "Add limit"):
        ann.page.get_by_role("link", name=link).click()
    ann.page.get_by_label("Asset").select_option("ETH")
    for label, value in (("Amount", "10"), ("Approvals", "2"), ("Outside approvals", "2")):
        ann.page.get_by_label(re.compile(rf"^\s*{label}")).fill(value)
    ann.keep("approvers-tier-form")
    ann.page.get_by_role("button", name="Save to draft").click()
    ann.page.get_by_role("link", name="Review draft").first.click()
    submit("Preview request", "approvers-tier-review", "and 2 by people outside the group")
    ann.keep("approvers-policy")


def confirm_policy(stack, name, vault_id, fingerprint):
    def has_the_tier():
        return "outside the group" in stack.nodes[name].run_command("vault-policy", "show", vault_id)

    stack.wait_for(has_the_tier, "the new policy")
    assert fingerprint in stack.nodes[name].run_command("vault-policy", "confirm", vault_id, "--yes")


def pay(stack, vault_id, ether):
    body = {
        "chain_id": 1,
        "from": first_address(stack, vault_id),
        "to": PAYEE_TEXT,
        "asset": "ETH",
        "amount": str(ether),
    }
    transfer = stack.api.post(f"/vaults/{vault_id}/transfers", body | {"external_id": f"invoice-{ether}"})
    return transfer["tss_request_id"]


def approve_in_the_admin(olga):
    olga.open("/admin/tss/tssrequest/")
    olga.page.get_by_role("link", name="Waiting for me").click()
    olga.keep("approvers-waiting-for-me")
    olga.page.get_by_role("link", name="Decide").click()
    expect(olga.page.get_by_role("heading", name="Pay 50 ETH to exchange")).to_be_visible()
    expect(olga.page.get_by_text("Main holders and approvers: 1 of 2 approvals")).to_be_visible()
    olga.keep_all("approvers-decision")
    olga.page.get_by_role("button", name="Approve", exact=True).click()
