"""Real nodes fetch a large address book over HTTP, and pay a recipient that their rules name (R12, R35)."""

from contextlib import suppress
from functools import partial

import pytest

from client.payloads import sign_request
from quickstart.nodes import DemoNodeError
from tests.client.payments import PAYMENT
from tests.live.ceremonies import MEMBERS, _restore_node_rules, approve, vault_with_key
from tests.wire.builders import many_recipients
from wire.policy.address_book import AddressBook, NamedRecipient

__all__ = ["_restore_node_rules"]

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

NAME = "株式会社サンプル"
RULES = f"""version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
to = ["{NAME}"]
requesters = ["*"]
per_day = {{ ETH = "1" }}
action = "auto"
"""


def test_r35_nodes_fetch_5000_recipients_and_pay_only_the_one_that_their_rule_names(stack):
    vault_id, suppliers = vault_with_key(stack, "large address book"), many_recipients(4999)
    book = AddressBook((*suppliers, NamedRecipient(NAME, "chain 1", PAYMENT["to"])))
    body = {"type": "PolicyChange", "policy": {"book": book.to_json()}}
    change = stack.api.post(f"/vaults/{vault_id}/requests", body)["tss_request_id"]
    for name in MEMBERS[:2]:
        approve(stack, name, change)
    assert stack.finished(vault_id, change)["status"] == "Success"
    assert book.hash.hex() in stack.api.get(f"/vaults/{vault_id}/policy")["canonical"]

    def read_book(name):
        """Confirm the policy as soon as the node has it, because rules use only entries that were read."""
        with suppress(DemoNodeError):
            return NAME in stack.nodes[name].run_command("vault-policy", "confirm", vault_id, "--yes")

    for name in MEMBERS[:2]:
        stack.wait_for(partial(read_book, name), "the node to show the address book")
    for name in MEMBERS:
        (stack.nodes[name].folder / "policy.toml").write_text(RULES, encoding="utf-8")
    assert stack.api.vault(vault_id).signed(evm=PAYMENT, timeout=120).transaction
    stack.wait_for(partial(read_book, MEMBERS[2]), "the last node to show the address book")

    body = sign_request({"evm": PAYMENT | {"nonce": 1, "to": suppliers[-1].address}})
    other = stack.api.post(f"/vaults/{vault_id}/requests", body)["tss_request_id"]

    def refusals():
        found = stack.api.get(f"/requests/{other}/approvals")["refusals"]
        return len(found) >= 2 and found

    # Only the attachment can have told the nodes this recipient's name.
    for refusal in stack.wait_for(refusals, "the nodes to refuse"):
        assert f"payments to {suppliers[-1].name} ({suppliers[-1].address})" in refusal["message"]
