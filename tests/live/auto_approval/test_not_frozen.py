"""Running nodes exchange "not frozen" statements through a running coordinator."""

from tests.live.ceremonies import succeeded
from tests.live.stack import Stack

HOLDERS = ["alice", "bob", "carol"]


def test_rules_that_name_all_holders_sign_without_a_person(stack: Stack) -> None:
    vault_id, _ = stack.main_key("watched", HOLDERS)
    rules = f"""version = 7
        [[rule]]
        types = ["Sign"]
        vaults = ["{vault_id}"]
        not_frozen_by = {[stack.node_ids[name] for name in HOLDERS]}
        requesters = ["*"]
        texts_only = true
        action = "auto"
    """
    before = {
        path: path.read_text() for path in (stack.nodes[name].folder / "policy.toml" for name in HOLDERS)
    }
    try:
        for path in before:
            path.write_text(rules)
        batch = {"scheme": "ed25519", "hash": "none", "items": [{"message": b"Invoice 17".hex()}]}
        succeeded(stack, vault_id, stack.native(vault_id, "Sign", "", sign=batch))
    finally:
        for path, text in before.items():
            path.write_text(text)
