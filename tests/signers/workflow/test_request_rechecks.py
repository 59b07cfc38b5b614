"""Tests of rechecking requests: a running node applies every relevant change at once.

A node caches the documents that it has parsed. It caches a verdict only while the verdict's inputs are
unchanged.
"""

from collections.abc import Callable
from dataclasses import replace

import pytest

from signers.checks.checked_request import CheckedRequest
from signers.errors import RefusalError
from signers.store.engine.cache import RevisionCache
from signers.store.engine.opening import open_database
from signers.store.store import NodeStore
from signers.store.tables.shares import Quarantine
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import add_freeze
from tests.signers.earlier_release import apply_change
from tests.signers.vault_history import MAIN, VAULT, VaultHistory

Change = Callable[[VaultHistory, NodeStore], object]


def add_newer_share_set(vault: VaultHistory, store: NodeStore) -> None:
    made = vault.run(vault.refresh(), "bc", unseen="a")
    store.anchors.trust(made.certificate, VAULT, vault.members["a"].data_key, group_id=MAIN)


def add_newer_card(vault: VaultHistory, store: NodeStore) -> None:
    member = vault.members["x"]
    unsigned = replace(member.card, version=2, signature=b"")
    store.cards.remember(replace(unsigned, signature=member.identity.sign(unsigned.signed_bytes())))


CHANGES: dict[str, Change] = {
    "unpinned_node": lambda vault, store: store.pins.remove(vault.id("x")),
    "pin_tampered": lambda vault, store: store.database.execute("UPDATE pins SET label = 'other'"),
    "anchor_tampered": lambda vault, store: store.database.execute("UPDATE anchors SET pinned_by = 'other'"),
    "revoked_node": lambda vault, store: store.anchors.revoke(VAULT, vault.id("x")),
    "card_rolled_back": add_newer_card,
    "frozen": add_freeze,
    "unknown_policy": lambda vault, store: apply_change(
        store, vault.members["a"].data_key, vault.change_policy(required_approvals=3).intent
    ),
    "source_superseded": add_newer_share_set,
    "source_retired": lambda vault, store: store.anchors.retire(VAULT, [vault.sets[MAIN].retired()]),
    "quarantined": lambda vault, store: store.shares.set_quarantine(
        Quarantine(VAULT, "main", 2, "rolled_back", "ask for a Refresh", 1)
    ),
}


@pytest.mark.parametrize("code", CHANGES)
def test_r5_r6_r12_a_write_by_another_process_affects_the_next_check(vault: VaultHistory, code: str) -> None:
    proposal = vault.share_to("xy", 2)
    documents = vault.documents(proposal)
    assert vault.judge("a", proposal).voter
    command_line = NodeStore(open_database(vault.folder("a")))
    try:
        CHANGES[code](vault, command_line)
    finally:
        command_line.close()
    assert refusal_code(RefusalError, lambda: vault.judge("a", proposal, **vars(documents))) == code


@pytest.mark.parametrize(
    "code",
    ["anchor_tampered", "frozen", "pin_tampered", "quarantined", "source_retired", "source_superseded"],
)
def test_r5_r6_r12_a_write_by_another_process_affects_the_next_check_of_a_sign_request(
    vault: VaultHistory, code: str
) -> None:
    """Of them the node keeps who decides, as long as its store says the same."""
    proposal = vault.sign()

    def judge() -> CheckedRequest:
        return vault.judge("a", proposal, certificates=(), decrees=())

    assert judge().by_code
    command_line = NodeStore(open_database(vault.folder("a")))
    try:
        CHANGES[code](vault, command_line)
    finally:
        command_line.close()
    assert refusal_code(RefusalError, judge) == code


def test_a_cached_value_is_discarded_when_its_transaction_rolls_back(vault: VaultHistory) -> None:
    store = vault.members["a"].store
    kept = RevisionCache[str](store.database)

    def fail() -> None:
        with store.database.transaction():
            store.pins.remove(vault.id("x"))
            assert kept.get("x", lambda: "unpinned") == "unpinned"
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    assert kept.get("x", lambda: "pinned") == "pinned"
