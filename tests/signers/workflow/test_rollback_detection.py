"""Tests of rollback detection: a node whose store was restored to an earlier state is quarantined and told
what to do (R30).
"""

from base64 import b64decode, b64encode
from dataclasses import replace
from typing import Any

import pytest

from mpc.dealing_messages import parse_hello
from signers.store.tables.share_set_rules import ABANDONED
from tests.signers.fake_coordinator import FAILED, SUCCEEDED, Request
from tests.signers.interruptions import approved_refresh, states
from tests.signers.node_records import logged_codes
from tests.signers.tampering import Answers, resigned_envelope, sync_until_ceremony_ends, sync_until_round
from tests.signers.world import GROUP, VAULT, World
from wire.ceremonies.ceremony_handshake import HandshakeNotes, ShareSetNote
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope

pytestmark = pytest.mark.usefixtures("without_backup_wait")


@pytest.fixture
def world(keyed: World) -> World:
    """Here everybody holds a share already."""
    return keyed


def roll_back_node(world: World) -> None:
    """Node a is restored from a backup of epoch 1 while the group is at epoch 2."""
    backup = world.back_up("a")
    world.run(world.ask.refresh())
    assert world.epochs() == {"a": 2, "b": 2, "c": 2}
    world.restore("a", backup)
    assert world.epochs()["a"] == 1


def test_a_restored_node_is_quarantined_with_an_instruction(world: World) -> None:
    roll_back_node(world)
    world.sync("a")
    quarantine = world.store("a").shares.quarantine(VAULT)
    assert quarantine is not None
    assert (quarantine.code, quarantine.epoch) == ("rolled_back", 2)
    assert "a recovery, holder change or share rotation" in quarantine.message
    assert f"quarantine lift {VAULT}" in quarantine.message
    assert logged_codes(world, "a").count("rolled_back") == 1
    # It stays through restarts, and is said once.
    world.restart("a")
    world.sync("a")
    assert world.store("a").shares.quarantine(VAULT) == quarantine
    assert logged_codes(world, "a").count("rolled_back") == 1


def test_a_quarantined_node_does_not_deal(world: World) -> None:
    roll_back_node(world)
    world.sync("a")
    request = world.ask.refresh()
    world.approve(request)
    # The coordinator wants it to deal all the same.
    assert world.node_id("a") in request.ceremony.dealers
    sync_until_ceremony_ends(world, request)
    assert request.refusals[world.node_id("a")][0] == "quarantined"


def test_a_new_share_ends_a_nodes_quarantine(world: World) -> None:
    roll_back_node(world)
    world.sync("a")
    dealers = (world.node_id("b"), world.node_id("c"), world.node_id("a"))
    request = world.run(world.ask.repair("a", eligible=dealers))
    assert world.node_id("a") not in request.ceremony.dealers
    assert world.epochs() == {"a": 3, "b": 3, "c": 3}
    assert world.store("a").shares.quarantine(VAULT) is None
    world.sync("a")
    # Its share of epoch 1 went with what the request retired.
    assert states(world, "a", epoch=1) == ["erased"]


def claim_epoch(world: World, request: Request, epoch: int) -> None:
    """Node b says in round 0 that it holds a final set of this epoch."""
    held = world.store("b").shares.of_group(GROUP)[0]
    later = ShareSetNote(GROUP, epoch, 1, bytes(32), bytes.fromhex(held.session_id), "final")

    def forge(node_id: str, body: Answers) -> None:
        for at, item in enumerate(body["messages"]):
            envelope = Envelope.parse(b64decode(item))
            if node_id == world.node_id("b") and (envelope.type, envelope.round) == (ROUND_MESSAGE, 0):
                hello = parse_hello(request.ceremony.dealing, envelope.sender, envelope.body)
                notes = replace(HandshakeNotes.parse(hello.notes), sets=(later,)).encode()
                body["messages"][at] = resigned_envelope(
                    world, "b", item, body=replace(hello, notes=notes).encode()
                )

    world.mailbox.forge = forge
    sync_until_ceremony_ends(world, request)
    assert request.ceremony.reason == "behind_peers"
    world.mailbox.forge = None


def test_a_peers_signed_claim_of_a_later_epoch_quarantines_the_node(world: World) -> None:
    """Everything on disk went back, and the coordinator hides all certificates: round 0 tells."""
    request = approved_refresh(world)
    claim_epoch(world, request, 7)
    quarantine = world.store("a").shares.quarantine(VAULT)
    assert quarantine is not None
    assert (quarantine.code, quarantine.epoch) == ("behind_peers", 1)
    assert "participant 2" in quarantine.message
    assert "has epoch 7" in quarantine.message
    assert states(world, "a", epoch=1) == ["final"]


@pytest.mark.core
def test_r30_a_quarantine_names_the_role_whose_share_set_is_missing(world: World) -> None:
    """Be it the one that deals or the one that receives."""
    intent, shares = world.ask.refresh().intent, world.store("a").shares
    settlement, main = world.nodes["a"].runner.lifecycle, intent.target
    other = replace(main, group_id="other-1", role="recovery")
    note = ShareSetNote(GROUP, 2, 1, bytes(32), b"", "final")
    for source, target in ((main, other), (other, main)):
        asked = replace(intent, source=source, target=target)
        settlement.quarantine_behind_peer(asked, replace(note, epoch=1), 2)
        assert shares.quarantines() == []  # this node has it too
        settlement.quarantine_behind_peer(asked, note, 2)
        assert [each.role for each in shares.quarantines()] == ["main"]
        assert shares.lift_quarantine(VAULT)


def test_a_quarantine_from_a_false_epoch_claim_ends_with_the_next_refresh(world: World) -> None:
    """Whatever epoch it claims, the next set that the node receives shows that nothing was missing."""
    claim_epoch(world, approved_refresh(world), 2**40)
    assert world.store("a").shares.quarantine(VAULT) is not None
    # One operator sees through it; with this one's share and the liar's a receives a new one.
    world.store("c").shares.lift_quarantine(VAULT)
    dealers = (world.node_id("b"), world.node_id("c"), world.node_id("a"))
    world.run(world.ask.refresh(eligible=dealers))
    assert world.epochs() == {"a": 2, "b": 2, "c": 2}
    assert world.store("a").shares.quarantine(VAULT) is None


def test_a_request_for_a_superseded_share_set_is_refused(keyed: World) -> None:
    """A coordinator that went back as well shows a request from the set that was retired."""
    old = keyed.mailbox.groups[GROUP]
    keyed.run(keyed.ask.refresh())
    keyed.mailbox.groups[GROUP] = old
    stale = keyed.ask.refresh()
    keyed.sync()
    keyed.sync()
    assert {code for code, _ in stale.refusals.values()} == {"source_superseded"}


def test_a_node_rolled_back_during_a_ceremony_is_quarantined_by_the_certificate(world: World) -> None:
    request = approved_refresh(world)
    sync_until_round(world, "a", 1)
    backup = world.back_up("a")
    world.finish(request)
    world.restore("a", backup)
    # The mailbox has forgotten the messages; the certificate carries a's own signature.
    request.ceremony.slots.clear()
    world.sync("a", "a")
    quarantine = world.store("a").shares.quarantine(VAULT)
    assert quarantine is not None
    assert quarantine.code == "rolled_back"
    assert "certificate_without_share" not in logged_codes(world, "b")


def test_a_rolled_back_node_that_abandoned_a_certified_set_is_quarantined(world: World) -> None:
    """Node a is restored from before it activated, and abandons what it has signed for already."""
    request = approved_refresh(world)
    sync_until_round(world, "a", 2)
    backup = world.back_up("a")
    world.finish(request)
    certificate = request.ceremony.certificate
    world.restore("a", backup)

    def hide(node_id: str, answer: Answers) -> None:
        answer["certificates"] = answer["ended"] = answer["messages"] = answer["closed"] = []

    world.mailbox.tamper = hide
    world.mailbox.attempt(request)
    world.sync("a")
    assert states(world, "a") == [ABANDONED]
    world.nodes["a"].runner.lifecycle.handle_certificates([certificate])
    quarantine = world.store("a").shares.quarantine(VAULT)
    assert quarantine is not None
    assert (quarantine.code, quarantine.epoch) == ("rolled_back", 2)


def test_r30_a_session_restored_from_a_backup_completes_its_ceremony(world: World) -> None:
    """Its seeds are in the backup: what it sent is what it sends."""
    request = approved_refresh(world)
    sync_until_round(world, "a", 1)
    backup = world.back_up("a")
    sync_until_round(world, "a", 3)
    world.restore("a", backup)
    world.finish(request)
    assert request.state == SUCCEEDED
    assert world.epochs() == {"a": 2, "b": 2, "c": 2}


def test_r30_a_session_restarted_after_a_rollback_fails_as_an_equivocation(world: World) -> None:
    """The backup is older than the session: its second hello is another one, and never takes the first's
    place."""
    request = approved_refresh(world)
    backup = world.back_up("a")
    sync_until_round(world, "a", 1)
    first = request.ceremony.slots[(ROUND_MESSAGE, 0, 1, 0)]
    world.restore("a", backup)
    world.sync("a")
    world.sync("a")
    assert request.ceremony.state == FAILED
    assert request.ceremony.reason == "equivocation of 1"
    assert request.ceremony.slots[(ROUND_MESSAGE, 0, 1, 0)] == first


def test_r30_a_peer_keeps_both_conflicting_messages_of_a_rolled_back_node_as_evidence(world: World) -> None:
    """The same with a coordinator that takes the second message and shows it."""
    request = approved_refresh(world)
    backup = world.back_up("a")
    sync_until_round(world, "b", 1)
    first = request.ceremony.slots[(ROUND_MESSAGE, 0, 1, 0)]
    world.restore("a", backup)
    del request.ceremony.slots[(ROUND_MESSAGE, 0, 1, 0)]
    world.sync("a")
    world.sync("a")
    second = request.ceremony.slots[(ROUND_MESSAGE, 0, 1, 0)]
    assert second != first

    def replay(node_id: str, answer: Answers) -> None:
        if node_id == world.node_id("b"):
            entry: dict[str, Any] = {"session_id": request.ceremony.session_id, "round": 0}
            answer["messages"] = [{**entry, "envelopes": [b64encode(second).decode()]}]

    world.mailbox.tamper = replay
    world.sync("b")
    (pair,) = world.store("b").evidence.of_session(request.ceremony.session_id)
    assert (pair.kind, pair.first, pair.second) == ("equivocation", first, second)


def test_the_operator_can_lift_a_quarantine(world: World) -> None:
    roll_back_node(world)
    world.sync("a")
    assert world.store("a").shares.lift_quarantine(VAULT)
    assert world.store("a").shares.quarantine(VAULT) is None
    assert not world.store("a").shares.lift_quarantine(VAULT)


def test_a_rolled_back_node_cannot_deal_even_after_its_quarantine_is_lifted(world: World) -> None:
    """Without the later set there is nothing to deal from, whatever the operator says."""
    roll_back_node(world)
    world.sync("a")
    world.store("a").shares.lift_quarantine(VAULT)
    request = world.ask.refresh()
    world.approve(request)
    sync_until_ceremony_ends(world, request)
    assert request.refusals[world.node_id("a")][0] == "no_share"


@pytest.mark.parametrize("claimed", [1, 2])
def test_normal_refreshes_quarantine_no_node(keyed: World, claimed: int) -> None:
    for _ in range(claimed):
        keyed.run(keyed.ask.refresh())
    assert all(keyed.store(name).shares.quarantines() == [] for name in keyed.names)
