"""A dealer that has missed a removal must not give the former holder a new share (R38)."""

from dataclasses import replace

import pytest

from signers.store.tables.requests import ASK, AUTO
from signers.workflow.ceremonies.hello_round import HelloRound
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import allow_returning_nodes
from tests.signers.node_records import code_after_sync, description_of
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    active_groups,
    announce,
    ids,
    world,
)
from tests.signers.world import ASK_POLICY, GROUP, VAULT
from wire.ceremonies.ceremony_handshake import HandshakeNotes
from wire.intents.intent import HistoryLink

__all__ = ["world"]

pytestmark = pytest.mark.security

AUTO_REFRESH = '[[rule]]\ntypes = ["Refresh"]\nvaults = ["*"]\naction = "auto"\n[[rule]]'
DEALINGS = {
    "Refresh": lambda ask: ask.refresh(),
    "Reshare": lambda ask: ask.reshare("abd"),
    "Recovery": lambda ask: ask.recovery({"c": "x"}, SPARE),
}


def erase_share(world, name):
    shares = world.store(name).shares
    shares.erase(shares.active()[0].session_id)


def attempt(world, request):
    world.approve(request)
    world.sync(*world.names * 4)
    return request.ceremonies[0].reason


@pytest.mark.parametrize(
    ("type", "fault"), [*((each, "no proof") for each in DEALINGS), ("Refresh", "other session keys")]
)
def test_identity_keys_alone_get_no_new_share(world, monkeypatch, type, fault):
    def prove(hello, ceremony, keys):
        if hello._identity.node_id != world.node_id("d"):
            return honest(hello, ceremony, keys)
        return b"" if fault == "no proof" else honest(hello, ceremony, keys[::-1])

    honest = HelloRound._prove_staying
    monkeypatch.setattr(HelloRound, "_prove_staying", prove)
    assert attempt(world, DEALINGS[type](world.ask)) == "bad_share_proof"
    assert [each.epoch for each in world.store("d").shares.of_group(GROUP)] == [1]


def test_a_node_without_its_share_asks_for_a_repair(world):
    erase_share(world, "d")
    assert attempt(world, world.ask.refresh()) == "needs_repair"


def test_no_rule_approves_a_repair_and_the_holder_is_warned(world):
    erase_share(world, "d")
    for name in "ad":
        (world.state(name) / "policy.toml").write_text(ASK_POLICY.replace("[[rule]]", AUTO_REFRESH, 1))
    link = HistoryLink(world.mailbox.tip, repairs=(world.node_id("d"),))
    repair = world.ask.refresh(history=link)
    world.sync("a", "d")
    assert [world.store(name).requests.get(repair.digest).verdict for name in "ad"] == [ASK, AUTO]
    assert "HOLDER WITHOUT A SHARE" in description_of(world, "a", repair)
    world.approve(repair, *"abc")
    world.finish(repair)
    assert (repair.state, active_groups(world, "d")) == (SUCCEEDED, [GROUP])
    assert code_after_sync(world, world.ask.share_to("xy", history=link)) == "bad_intent"


@pytest.mark.parametrize(("minutes", "reason"), [(30, ""), (61, "stale_hello"), (-90, "stale_hello")])
def test_a_dealer_does_not_answer_an_old_hello(world, monkeypatch, minutes, reason):
    def build_earlier(hello, ceremony, keys):
        notes = HandshakeNotes.parse(honest(hello, ceremony, keys))
        age = minutes * 60_000 if hello._identity.node_id == world.node_id("x") else 0
        return replace(notes, time=notes.time - age).encode()

    honest = HelloRound.build_notes
    monkeypatch.setattr(HelloRound, "build_notes", build_earlier)
    signing_id = world.group_id("xy")
    assert attempt(world, world.ask.share_to("xy")) == reason
    assert bool(world.store("y").shares.of_group(signing_id)) == (not reason)


def test_a_recovery_into_a_new_group_asks_its_dealers_to_check_the_roster(world):
    requests = world.ask.recovery_into("dx", SPARE), world.ask.recovery({"c": "x"}, SPARE)
    world.sync("f")
    assert ["CHECK THE NEW HOLDERS" in description_of(world, "f", each) for each in requests] == [True, False]


@pytest.mark.parametrize("removal", ["Reshare", "Erase"])
def test_an_approval_gives_no_share_to_a_node_that_was_removed_afterwards(world, removal):
    world.approve(waiting := world.ask.share_to("tx", eligible=ids(world, "ab")), "a")
    world.mailbox.requests.remove(waiting)
    world.run(world.ask.erase(SIGNING) if removal == "Erase" else world.ask.reshare("sy", group_id=SIGNING))
    announce(world, "ab")
    world.mailbox.requests.append(waiting)
    world.approve(waiting, *"btx")
    world.sync(*"abtx" * 2)
    assert waiting.ceremonies[0].reason == "receiver_removed"
    assert world.run(world.ask.share_to("tx")).state == SUCCEEDED


def hide_history_from_a_and_b(world):
    def hide(node_id, news):
        if node_id in ids(world, "ab"):
            news.update(history=[], groups=[], certificates=[])

    world.mailbox.tamper_policies = hide


def test_a_removal_that_arrives_before_the_entry_of_its_group_stops_the_dealing(world):
    allow_returning_nodes(world)
    box, world.names = world.mailbox, list("cdxy")
    signing_id = world.group_id("xy")
    world.run(world.ask.share_to("xy", eligible=ids(world, "cd")))
    hide_history_from_a_and_b(world)
    world.approve(waiting := world.ask.share_to("xy", eligible=ids(world, "ab")), *"ab")
    box.requests.remove(waiting)
    world.run(world.ask.erase(signing_id))
    box.requests.clear()
    box.tamper_policies = lambda _, news: news.update(
        history=news["history"][::-1], groups=[], certificates=[]
    )
    announce(world, "ab")
    box.requests.append(waiting)
    world.approve(waiting, *"xy")
    world.sync(*"abxy" * 2)
    assert waiting.ceremonies[0].reason == "receiver_removed"


def test_a_removal_that_arrives_after_the_start_stops_the_dealing(world):
    allow_returning_nodes(world)
    box, world.names = world.mailbox, list("cdst")
    hide_history_from_a_and_b(world)
    world.approve(waiting := world.ask.share_to("st", eligible=ids(world, "ab")), *"ab")
    box.requests.remove(waiting)
    world.run(world.ask.erase(SIGNING))
    box.requests[:] = [waiting]
    world.approve(waiting, *"st")
    world.sync(*"abab")
    assert world.store("a").sessions.running_in_vault(VAULT).round == 0
    box.tamper_policies = None
    announce(world, "ab")
    world.sync(*"stab" * 3)
    assert waiting.ceremonies[0].reason == "receiver_removed"


def test_a_removal_that_arrives_before_the_approval_is_shown_as_a_warning(world):
    waiting = world.ask.share_to("st")
    world.sync("a")
    assert "FORMER HOLDER" not in description_of(world, "a", waiting)
    world.run(world.ask.erase(SIGNING))
    announce(world, "a")
    assert "FORMER HOLDER" in description_of(world, "a", waiting)


def test_a_node_that_loses_the_replaced_certificate_before_its_hello_refuses(world, monkeypatch):
    def lose_certificate(hello, ceremony, keys):
        replaced = ceremony.intent.target.certificate_hash
        hello._store.database.execute("DELETE FROM certificates WHERE hash = ?", (replaced,))
        return honest(hello, ceremony, keys)

    honest = HelloRound.build_notes
    monkeypatch.setattr(HelloRound, "build_notes", lose_certificate)
    assert attempt(world, world.ask.refresh()) == "target_not_certified"
