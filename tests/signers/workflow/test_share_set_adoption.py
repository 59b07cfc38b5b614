"""Tests of share set adoption: a node that missed the end of a ceremony still becomes a holder, through
messages or the certificate (R26).
"""

from base64 import b64encode
from dataclasses import replace
from typing import Any

import pytest

from mpc.certificate import Certificate
from signers.store.tables.sessions import FINISHED, WAITING
from signers.store.tables.share_set_rules import ABANDONED, ACTIVATED, FINAL, PREPARED
from tests.signers.builders import by_kind
from tests.signers.fake_coordinator import FAILED, SUCCEEDED
from tests.signers.interruptions import approved_refresh, session_states, states, withhold
from tests.signers.node_records import logged_codes
from tests.signers.tampering import LAST, Answers, sync_until_round
from tests.signers.world import GROUP, VAULT, World

pytestmark = pytest.mark.usefixtures("without_backup_wait")


@pytest.fixture
def world(keyed: World) -> World:
    """Here everybody holds a share already."""
    return keyed


def run_with_missed_ending(world: World, round: int) -> Any:
    """Node a sees nothing from `round` on; b and c finish if they can."""
    request = approved_refresh(world)
    withhold(world, round, "a")
    sync_until_round(world, "a", round)
    for _ in range(3):
        world.sync()
    assert request.state == SUCCEEDED
    return request


def test_a_share_set_becomes_final_when_the_last_round_arrives_late(world: World) -> None:
    run_with_missed_ending(world, 3)
    assert states(world, "a") == [ACTIVATED]
    # Nothing is retired before the certificate is here.
    assert states(world, "a", epoch=1) == [FINAL]
    world.mailbox.tamper = None
    world.sync("a")
    assert states(world, "a") == [FINAL]


def test_a_certificate_finalizes_a_share_set_whose_last_round_was_missed(world: World) -> None:
    request = run_with_missed_ending(world, 3)
    request.ceremony.slots.clear()
    world.mailbox.tamper = None
    world.sync("a")
    assert states(world, "a") == [FINAL]
    world.sync("a")
    assert session_states(world, "a") == []
    assert states(world, "a", epoch=1) == ["erased"]


def test_an_unrequested_certificate_finalizes_the_share_set(world: World) -> None:
    """The coordinator has forgotten the ceremony, and shows the newest set of the group (R30)."""
    request = run_with_missed_ending(world, 3)

    def only_certificates(node_id: str, answer: Answers) -> None:
        answer["messages"], answer["ended"] = [], []
        answer["certificates"] = [b64encode(request.ceremony.certificate).decode()]

    world.mailbox.tamper = only_certificates
    world.restart("a")
    world.sync("a")
    assert states(world, "a") == [FINAL]
    assert session_states(world, "a") == [FINISHED]
    assert world.nodes["a"].keys()[0].root_keys == world.nodes["b"].keys()[0].root_keys


@pytest.mark.core
@pytest.mark.unproved
@pytest.mark.usefixtures("unsealed")
def test_r26_a_late_certificate_ends_only_the_sessions_that_conflict_with_it(world: World) -> None:
    """Node a is in another attempt for the same set, in one for a later set, and in one for another group."""
    known = world.mailbox.groups[GROUP].certificate.encode()
    request = run_with_missed_ending(world, 3)
    shown, store = [known, request.ceremony.certificate], world.store("a")
    held = store.shares.of_session(request.ceremony.session_id)
    first = store.sessions.get(request.ceremony.session_id)
    assert held is not None
    assert first is not None
    asked = request, world.ask.refresh(), world.ask.share_to(["a", "b"])
    world.sync("a")
    again, later, elsewhere = ids = [f"{number:064x}" for number in range(3)]
    for session_id, each in zip(ids, asked, strict=True):
        store.sessions.create(
            replace(first, session_id=session_id, digest=each.digest, attempt=2, state=WAITING)
        )
    store.shares.add(replace(held, session_id=again, attempt=2))
    # It went on to the other attempt and activated that: the first one must not become final too.
    assert not world.nodes["a"].runner.lifecycle.handle_certificates(shown)
    assert states(world, "a") == [ACTIVATED, ACTIVATED]
    # As a backup has them that is older than its signatures.
    store.database.execute("UPDATE share_sets SET state = ? WHERE state = ?", (PREPARED, ACTIVATED))
    assert world.nodes["a"].runner.lifecycle.handle_certificates(shown)
    assert states(world, "a") == [FINAL, ABANDONED]
    assert [each.session_id.hex() for each in store.statements.abandoned_in(GROUP)] == [again]
    now = {each.session_id: each.state for each in store.sessions.not_closed()}
    assert (again in now, now[later], now[elsewhere]) == (False, WAITING, WAITING)


def test_a_failed_ceremony_succeeds_when_its_last_messages_arrive(world: World) -> None:
    """Nobody's activated was delivered in time; the coordinator gave up, and hears them later."""
    request = approved_refresh(world)
    withhold(world, 2, *world.names)
    for name in world.names:
        sync_until_round(world, name, 2)
    world.sync()
    request.ceremony.state = FAILED
    assert request.ceremony.adoptable
    world.mailbox.tamper = None
    for _ in range(5):
        world.sync()
    assert request.state == SUCCEEDED
    assert all(states(world, name) == [FINAL] for name in world.names)


@pytest.mark.parametrize("change", ["epoch", "attempt", "manifest_hash"])
def test_a_certificate_of_another_set_is_not_adopted(world: World, change: str) -> None:
    request = run_with_missed_ending(world, 3)
    certificate = Certificate.parse(request.ceremony.certificate)
    context = certificate.statement.context
    value: Any = bytes(32) if change == "manifest_hash" else getattr(context, change) + 1
    other = replace(certificate.statement, context=replace(context, **{change: value}))
    forged = replace(certificate, statement=other).encode()

    def show(node_id: str, answer: Answers) -> None:
        answer["messages"], answer["certificates"] = [], [b64encode(forged).decode()]
        for ended in answer["ended"]:
            ended["certificate"] = b64encode(forged).decode()

    request.ceremony.slots.clear()
    world.mailbox.tamper = show
    for _ in range(3):
        world.sync("a")
    assert states(world, "a") == [ACTIVATED]
    assert session_states(world, "a") in (["running"], ["waiting"])
    # Nor is it believed that this node had signed for it, and lost the share.
    assert world.store("a").shares.quarantines() == []
    # Said once, however often it is shown.
    codes = [entry.code for entry in world.store("a").log_entries()]
    assert 1 <= codes.count("bad_certificate") <= 2
    world.mailbox.tamper = None
    world.sync("a")
    assert states(world, "a") == [FINAL]


@pytest.mark.usefixtures("both_kinds")
def test_a_pure_dealer_that_missed_the_last_round_stores_the_certificate_and_the_result(
    make_world: Any,
) -> None:
    world: World = make_world("a", "b", "c", "x", "y")
    world.keygen(["a", "b", "c"])
    signing_id = world.group_id(["x", "y"])
    request = world.ask.share_to(["x", "y"])
    world.approve(request)
    withhold(world, 3, "a")
    sync_until_round(world, "a", 3)
    for _ in range(4):
        world.sync()
    assert request.state == SUCCEEDED
    request.ceremony.slots.clear()
    world.mailbox.tamper = None
    world.sync("a")
    certificate = Certificate.parse(request.ceremony.certificate)
    node = world.nodes["a"]
    assert node.store.anchors.certificate(certificate.hash(), node.data_key) is not None
    assert node.store.shares.of_group(signing_id) == []
    record = node.store.requests.get(request.digest)
    assert record is not None
    assert record.result == "succeeded"
    assert by_kind(proved=certificate.hash().hex(), unproved=request.digest) in node.store.history.digests()
    # It was never to have a share.
    assert node.store.shares.quarantines() == []


def test_r25_a_certificate_that_one_member_has_not_signed_is_not_adopted(world: World) -> None:
    """Whoever has all `prepared` signatures could write the rest, and have the old shares erased."""
    request = run_with_missed_ending(world, 3)
    certificate = Certificate.parse(request.ceremony.certificate)
    activated = (*certificate.activated[:2], certificate.activated[1])
    forged = replace(certificate, activated=activated).encode()
    request.ceremony.slots.clear()
    request.ceremony.certificate = forged
    world.mailbox.tamper = None
    world.sync("a")
    world.sync("a")
    assert states(world, "a") == [ACTIVATED]
    assert states(world, "a", epoch=1) == [FINAL]


def test_a_pure_dealer_refuses_the_certificate_of_another_ceremony(make_world: Any) -> None:
    """It has no share to compare it with."""
    world: World = make_world("a", "b", "x", "y")
    keygen = world.keygen("ab").ceremony.certificate
    request = world.ask.share_to(["x", "y"])
    world.approve(request)
    sync_until_round(world, "a", 1)
    request.ceremony.slots.clear()
    request.ceremony.state, request.ceremony.certificate = SUCCEEDED, keygen
    world.sync("a")
    assert "bad_certificate" in [entry.code for entry in world.store("a").log_entries()]


def test_a_pure_dealer_that_rejects_before_activated_submits_a_set_statement(make_world: Any) -> None:
    """It says `abandoned` when it leaves before activated, so that the receivers need not wait for it."""
    world: World = make_world("a", "b", "c", "x", "y")
    world.keygen(["a", "b", "c"])
    signing_id = world.group_id(["x", "y"])
    request = world.ask.share_to(["x", "y"])
    world.approve(request)
    withhold(world, 2, "a")
    sync_until_round(world, "a", 2)
    for _ in range(3):
        world.sync()
    assert [each.state for each in world.store("x").shares.of_group(signing_id)] == [ACTIVATED]
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    world.nodes["a"].reject(record, "changed my mind")
    world.sync("a")
    assert [each.node_id for each in world.mailbox.statements] == [world.node_id("a")]


@pytest.mark.usefixtures("both_kinds")
def test_a_pure_dealer_abandons_the_first_attempt_so_that_the_second_succeeds(make_world: Any) -> None:
    world: World = make_world("a", "b", "c", "x", "y")
    world.keygen(["a", "b", "c"])
    signing_id = world.group_id(["x", "y"])
    request = world.ask.share_to(["x", "y"])
    world.approve(request)
    withhold(world, 2, "a")
    sync_until_round(world, "a", 2)
    for _ in range(3):
        world.sync()
    assert [each.state for each in world.store("y").shares.of_group(signing_id)] == [ACTIVATED]
    request.ceremony.state = FAILED
    world.mailbox.tamper = None
    # The coordinator tries again, though the first attempt could have ended well.
    request.ceremony.slots.clear()
    if request.intent.history:
        # A second certificate of one request would be a conflict, so a proved vault needs a new request.
        world.approve(request := world.ask.share_to(["x", "y"]))
    else:
        world.mailbox.attempt(request)
    world.finish(request)
    assert request.ceremony.state == SUCCEEDED
    assert world.node_id("a") in [each.node_id for each in world.mailbox.statements]
    assert world.epochs(signing_id) == {"x": 1, "y": 1}


def test_a_node_reports_the_epoch_of_its_final_share_set_to_the_coordinator(world: World) -> None:
    run_with_missed_ending(world, 3)
    assert world.mailbox.epochs == {
        world.node_id("a"): {GROUP: 1},
        world.node_id("b"): {GROUP: 2},
        world.node_id("c"): {GROUP: 2},
    }
    assert PREPARED not in states(world, "a")


def test_r39_a_proved_set_is_not_adopted_after_a_later_set_of_its_group(make_world) -> None:
    world = make_world("a", "b")
    world.keygen()
    shares = world.store("a").shares
    (old,) = shares.final()
    approved_refresh(world)
    sync_until_round(world, "a", LAST)
    shares.add(replace(old, session_id="ab" * 32, epoch=3))
    world.sync("b", "b", "a")
    assert states(world, "a") == [ACTIVATED]
    assert "set_superseded" in logged_codes(world)


def test_r38_a_proved_set_becomes_final_with_the_proofs_of_its_last_round(make_world) -> None:
    world = make_world("a", "b")
    world.keygen()
    world.mailbox.tamper_policies = lambda _, news: news.pop("history")
    world.run(world.ask.refresh())
    assert world.epochs() == {"a": 2, "b": 2}


def test_a_certificate_is_ignored_if_the_anchor_has_its_root_key_with_another_chain_code(
    world: World, make_world
) -> None:
    anchor, other = world.nodes["a"].anchor(VAULT), make_world("x")
    keys = tuple(replace(each, chain_code=bytes(32)) for each in anchor.root_keys)
    node = other.nodes["x"]
    node.pin_anchor(replace(anchor, root_keys=keys), checked_how="telephone", pinned_by="tester")
    assert not node.runner.lifecycle.handle_certificates(world.mailbox.certificates)
    assert logged_codes(other, "x") == []
    assert not node.store.anchors.certified_sets(VAULT)
