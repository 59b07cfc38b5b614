"""A node that could not sign refuses before it approves, and checks the request again when it can."""

from dataclasses import replace

import pytest

from signers.checks.checked_request import Attempt
from signers.checks.signing_ability import list_groups_to_refresh
from signers.store.tables.shares import Quarantine
from tests.signers.node_records import code_after_sync, stored_record
from tests.signers.world import GROUP, VAULT
from wire.intents.sign_batch import BatchItem, SignBatch

BATCH = SignBatch("bip340", "sha256", (BatchItem(b"pay nobody"),))


def test_a_quarantined_node_refuses_until_the_quarantine_is_lifted(keyed):
    store, request = keyed.store("a"), keyed.ask.sign(BATCH)
    store.shares.set_quarantine(Quarantine(VAULT, "main", 2, "behind_peers", "it is behind", 1))
    assert (code_after_sync(keyed, request), list_groups_to_refresh(store)) == ("quarantined", [GROUP])
    store.shares.lift_quarantine(VAULT)
    assert (code_after_sync(keyed, request), list_groups_to_refresh(store)) == ("", [])


def test_a_node_without_the_share_refuses(keyed):
    node, shares = keyed.nodes["a"], keyed.store("a").shares
    code_after_sync(keyed, earlier := keyed.ask.sign(BATCH))
    started = replace(node.check(stored_record(keyed, earlier)), attempt=Attempt(frozenset(), ()))
    shares.erase(shares.active()[0].session_id)
    assert code_after_sync(keyed, keyed.ask.sign(BATCH)) == "no_share"
    # An attempt opens the share itself.
    assert node.checks.take_snapshot(started, node.policy()).signing_obstacle is None


@pytest.mark.paired
def test_r30_a_node_that_has_lost_its_pairwise_secrets_refuses_only_ecdsa(keyed):
    store = keyed.store("a")
    assert list_groups_to_refresh(store) == []
    store.database.execute("DELETE FROM share_pairs")
    assert list_groups_to_refresh(store) == [GROUP]
    for scheme, code in (("ecdsa", "refresh_needed"), ("bip340", "")):
        assert code_after_sync(keyed, keyed.ask.sign(replace(BATCH, scheme=scheme))) == code
