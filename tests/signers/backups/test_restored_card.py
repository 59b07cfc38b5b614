"""A restored node gets back the card that its holder signed after the backup (R7, R30)."""

from dataclasses import replace

import pytest

from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import back_up, restore_from
from tests.signers.node_records import code_after_sync
from tests.signers.notifications import NotificationInbox
from tests.signers.world import GROUP

pytestmark = pytest.mark.security

PHONE, KEY = (Authenticator().credential(name) for name in ("phone", "key"))


def ask_to_refresh(world):
    """Open a Refresh whose roster has the nodes' current cards."""
    held = world.ask._in_place(world.mailbox.groups[GROUP])
    return world.ask._from("Refresh", GROUP, world.manifest(epoch=2), **held)


@pytest.mark.parametrize("resumes_rules", [False, True])
def test_a_restored_node_adopts_its_later_card_and_tells_its_holder(keyed, monkeypatch, resumes_rules):
    keyed.nodes["a"].add_passkey(PHONE)
    backup = back_up(keyed)
    keyed.nodes["a"].add_passkey(KEY)
    latest = keyed.nodes["a"].remove_passkey(PHONE.fingerprint().hex())
    refresh, node = ask_to_refresh(keyed), restore_from(keyed, "a", backup)
    if resumes_rules:
        node.resume_rules()
    assert any("later card (version 4" in text for text in NotificationInbox(keyed, monkeypatch).news())
    assert keyed.card("a") == latest
    keyed.run(refresh)


def test_a_lost_card_cannot_undo_a_change_that_follows_the_restore(keyed):
    keyed.nodes["a"].add_passkey(PHONE)
    backup = back_up(keyed)
    keyed.nodes["a"].add_passkey(KEY)
    keyed.nodes["a"].set_method("passkey")
    outdated = ask_to_refresh(keyed)
    keyed.sync("b", "c")
    restore_from(keyed, "a", backup).remove_passkey(PHONE.fingerprint().hex())
    assert code_after_sync(keyed, outdated) == "own_card_mismatch"
    assert keyed.card("a").credentials == ()
    keyed.run(ask_to_refresh(keyed))


def test_a_restored_node_adopts_no_forged_or_foreign_card(keyed):
    node, own = restore_from(keyed, "a", back_up(keyed)), keyed.card("a")
    others = keyed.nodes["b"].add_passkey(KEY), keyed.card("c")
    for card in (own, replace(own, version=2), node.identity.card("service", version=2)):
        request = keyed.open_request(manifest=keyed.manifest(holders=(card, *others)))
        assert code_after_sync(keyed, request)
        assert keyed.card("a") == own
