"""Rules with `requesters`, from the Python client through the coordinator to real nodes (R35)."""

import pytest

from client.payloads import sign_request
from tests.client.payments import PAYMENT
from tests.live.ceremonies import MEMBERS, _restore_node_rules, vault_with_key

__all__ = ["_restore_node_rules"]

pytestmark = pytest.mark.timeout(600)

RULES = """version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["{key}"]
per_day = {{ ETH = "1" }}
action = "auto"
"""


def test_r35_nodes_sign_one_payment_for_each_idempotency_key_of_their_requester(stack):
    vault = stack.api.vault(vault_with_key(stack, "requesters"))
    for name in MEMBERS:
        (stack.nodes[name].folder / "policy.toml").write_text(RULES.format(key=stack.setup["api_public_key"]))

    def refusals(request_id, count=2):
        def probe():
            found = stack.api.get(f"/requests/{request_id}/approvals")["refusals"]
            return len(found) >= count and " ".join(each["message"] for each in found)

        return stack.wait_for(probe, "the nodes to refuse")

    paid = vault.signed(evm=PAYMENT, note="Invoice 17", idempotency_key="inv-17", timeout=60)
    assert (paid.external_id, bool(paid.transaction)) == ("inv-17", True)
    bumped = paid.replace(rise=50).wait(60)
    assert (bumped.external_id, bumped.transaction != paid.transaction) == ("inv-17", True)
    assert bumped.replace(call_off=True).wait(60).transaction

    # The coordinator has forgotten the idempotency key, and the client tries again with the next nonce.
    stack.sql("DELETE FROM vaults_signedrequest RETURNING id")
    again = vault.sign(evm=PAYMENT | {"nonce": 1}, note="Invoice 17", idempotency_key="inv-17")
    assert f"for the same `external_id`, in request {paid.id}" in refusals(again.id)

    body = sign_request({"evm": PAYMENT | {"nonce": 1}})
    anonymous = stack.api.post(f"/vaults/{vault.id}/requests", body)
    assert "no API client signed the request" in refusals(anonymous["tss_request_id"])
    assert vault.signed(evm=PAYMENT | {"nonce": 1}, timeout=60).transaction
