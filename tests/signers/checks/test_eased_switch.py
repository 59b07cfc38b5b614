"""The switch with the approvals of a Reshare, the voter's waiver, and the Recovery group's switch (R40)."""

import re
from dataclasses import replace

import pytest

from signers.checks.history.proved_history import verify_for_vault
from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.forgeries import invent_set, sign_approvals
from tests.signers.holder_actions import change_policy, freeze, write_policies
from tests.signers.node_records import code_after_sync, description_of, stored_record
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    Withholding,
    active_groups,
    announce,
    complete,
    main_group,
    plain_switch,
    policies,
    status,
    switch,
    unproved,
    with_intent,
)
from tests.signers.sign_requests import TEXT
from tests.signers.world import GROUP, VAULT
from wire.codec.fields import WireError
from wire.intents.intent import HistoryLink, Intent, LiftedFreeze
from wire.policy.required_approvals import required_votes
from wire.summaries.documents import short_id

__all__ = ["unproved"]
pytestmark = [pytest.mark.unproved, pytest.mark.security]

RULES = 'version = 7\n[[rule]]\ntypes = ["PolicyChange"]\nvaults = ["*"]\naction = "ask"\n'


def change(world, names="abcdstfg", **changes):
    """Let an earlier release change the policy on these nodes."""
    everybody, world.names = world.names, list(names)
    complete(world, change_policy(world, **changes), "abcd"[: world.ask.policy.export_approvals])
    announce(world, names)
    world.names, world.mailbox.decrees = everybody, []


def needed(request):
    return required_votes(request.intent, request.manifest, request.policy)[0].needed


def test_only_a_switch_that_changes_nothing_needs_just_the_approvals_of_a_reshare(unproved):
    world = unproved
    change(world, export_approvals=4)
    freeze(world)
    lifts = tuple(each.reference() for each in world.store("a").freezes.active(VAULT))
    assert needed(plain_switch(world, erase_grace=1)) == 4
    assert needed(with_intent(world, plain_switch(world), lifts=lifts)) == 4
    assert needed(with_intent(world, plain_switch(world), min_software="0.7.0")) == 4
    switching = complete(world, plain_switch(world), "ab")
    announce(world, "as")
    assert (status(world, "s").tip, len(world.store("a").freezes.active(VAULT))) == (switching.digest, 1)


def test_a_holder_without_a_share_adds_an_approval_but_never_replaces_a_proof(unproved):
    world = unproved
    change(world, required_approvals=3)
    world.store("c").database.execute("DELETE FROM share_sets")
    assert code_after_sync(world, plain_switch(world), "c") == "no_share"
    assert code_after_sync(world, plain_switch(world, repairs="c", erase_grace=1)) == "source_not_main"
    forged = sign_approvals(world, plain_switch(world, repairs="bcd"), "bcd")
    with pytest.raises(RefusalError, match="enough valid approvals"):
        verify_for_vault(
            HistoryDocuments.from_json(world.mailbox.entry_of(forged), "entry"),
            world.nodes["s"].anchor(VAULT),
        )
    switching = complete(world, plain_switch(world, repairs="c"), "abc")
    assert "HOLDER WITHOUT A SHARE: the approval of c" in description_of(world, "a", switching)
    announce(world, "s")
    assert status(world, "s").tip == switching.digest


def test_a_policy_that_can_never_change_still_allows_the_switch(unproved):
    world = unproved
    creators = {type: who for type, who in world.ask.policy.creators.items() if type != "PolicyChange"}
    world.ask.policy = replace(world.ask.policy, creators=creators)
    assert code_after_sync(world, plain_switch(world, erase_grace=1)) == "type_not_in_policy"
    switching = plain_switch(world)
    assert code_after_sync(world, switching) == "bad_decree"
    world.nodes["a"].accept_change(switching.digest)
    assert code_after_sync(world, switching) == ""


def test_a_voter_who_missed_a_change_waives_that_for_a_plain_switch_and_sees_the_whole_policy(unproved):
    world = unproved
    change(world, "ab", erase_grace=1)
    assert code_after_sync(world, plain_switch(world, erase_grace=2), "c") == "unknown_policy"
    switching = plain_switch(world)
    assert code_after_sync(world, switching, "c") == "bad_decree"
    assert world.command("c", "changes", "accept", switching.digest, "--yes").exit_code == 0
    complete(world, switching, "ac")
    assert ["Who may create" in description_of(world, name, switching) for name in "ac"] == [False, True]
    announce(world, "cd")
    assert (status(world, "c").tip, status(world, "d")) == (switching.digest, None)


def test_a_switch_to_an_older_policy_shows_what_it_weakens(unproved):
    world, older = unproved, unproved.ask.policy
    change(world, required_approvals=3)
    world.ask.policy = older
    switching = plain_switch(world)
    assert code_after_sync(world, switching) == "bad_decree"
    named = f"{switching.intent.policy_hash.hex()[:16]}, which may be older and weaker"
    assert named in stored_record(world, switching).message
    world.nodes["a"].accept_change(switching.digest)
    assert code_after_sync(world, switching) == ""
    shown = description_of(world, "a", switching)
    assert "differs from the one that your node knows" in shown
    assert "Compared with your node's policy" in shown


def test_a_switch_that_makes_another_group_main_says_so(unproved):
    world = unproved
    switching = plain_switch(world, by=SIGNING, main=SIGNING)
    assert code_after_sync(world, switching, "s") == "bad_decree"
    assert f"makes group {SIGNING} Main" in stored_record(world, switching, "s").message
    world.nodes["s"].accept_change(switching.digest)
    assert code_after_sync(world, switching, "s") == ""
    shown = description_of(world, "s", switching)
    assert re.search(f"Main group.*{short_id(GROUP)}.*{short_id(SIGNING)}", shown)


def test_a_recovery_group_rescues_a_vault_although_it_knows_a_newer_main_set_than_the_coordinator(unproved):
    world, known = unproved, unproved.mailbox.groups[GROUP]
    world.run(world.ask.refresh(GROUP))
    newer, world.mailbox.groups[GROUP] = world.mailbox.groups[GROUP].certificate, known
    world.names = list("fgxy")
    switching = plain_switch(world, by=SPARE)
    for name in "fg":
        world.store(name).anchors.trust(newer, VAULT, world.nodes[name].data_key, group_id=GROUP)
        assert code_after_sync(world, switching, name) == "target_mismatch"
        world.nodes[name].accept_change(switching.digest)
    complete(world, switching, "fg")
    assert world.run(world.ask.recovery_into("xy", SPARE)).state == SUCCEEDED


def test_a_recovery_group_switches_and_recovers_and_other_nodes_follow(unproved):
    world = unproved
    world.names = list("fgxy")
    switching = complete(world, plain_switch(world, by=SPARE), "fg")
    shown = description_of(world, "f", switching)
    assert "A Recovery group decides this" in shown
    assert "Who may create" in shown
    new_main = world.group_id("xy", "main")
    assert world.run(world.ask.recovery_into("xy", SPARE)).state == SUCCEEDED
    announce(world, "st")
    assert (main_group(world, "s"), policies(world, "s")) == (new_main, {switching.new_policy.hash()})
    world.names = list("st")
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED


def test_a_recovery_groups_switch_obeys_the_rule_and_the_delay_of_a_recovery_and_is_reported(unproved):
    world = unproved
    write_policies(world, RULES, "f")
    write_policies(world, RULES.replace("PolicyChange", "Recovery") + "delay = 86400\n", "g")
    switching = plain_switch(world, by=SPARE)
    assert [code_after_sync(world, switching, name) for name in "fg"] == ["no_rule", "delayed"]
    world.nodes["a"].decisions.handle_presented(world.mailbox.shown(switching), world.nodes["a"].policy())
    assert stored_record(world, switching).verdict == "notice"
    assert all(world.store(name).notices.has(f"takeover {switching.digest}") for name in "ag")


def test_a_recovery_group_decides_nothing_but_a_plain_switch(unproved):
    world = unproved
    lifts = (LiftedFreeze(world.node_id("a"), 1),)
    for request, code in (
        (plain_switch(world, by=SPARE, erase_grace=1), "source_not_main"),
        (with_intent(world, plain_switch(world, by=SPARE), lifts=lifts), "source_not_main"),
        (with_intent(world, plain_switch(world, by=SPARE), min_software="0.3.0"), "source_not_main"),
    ):
        assert code_after_sync(world, request, "f") == code
    assert code_after_sync(world, plain_switch(world, by=SIGNING), "s") == "source_not_main"
    own = plain_switch(world, by=SPARE, main=SPARE)
    assert code_after_sync(world, own, "f") == "bad_decree"
    world.nodes["f"].accept_change(own.digest)
    assert code_after_sync(world, own, "f") == "same_group"
    with pytest.raises(WireError, match="history"):
        Intent.parse(plain_switch(world, (SPARE,), by=SPARE).intent.encode())


def test_a_recovery_group_changes_no_policy_after_the_switch(unproved):
    world = unproved
    complete(world, switch(world), "ab")
    announce(world, "f")
    assert code_after_sync(world, plain_switch(world, by=SPARE), "f") == "unknown_history"
    later = with_intent(world, plain_switch(world, by=SPARE), history=HistoryLink(world.mailbox.tip))
    assert code_after_sync(world, later, "f") == "source_not_main"


def test_a_recovery_groups_switch_does_not_prove_the_main_set_that_it_names(unproved):
    world, first = unproved, unproved.mailbox.groups[GROUP].certificate
    with Withholding(world, "abcd"):
        world.run(world.ask.refresh(GROUP))
    for dealers in ("cd", "xy"):
        invent_set(world, invented := world.ask.reshare("xy"), first, dealers)
        world.mailbox.requests.remove(invented)
    world.names = list("fg")
    complete(world, plain_switch(world, by=SPARE), "fg")
    announce(world, "a")
    assert (status(world) is not None, active_groups(world, "a")) == (True, [GROUP])
    assert world.store("a").anchors.newest(GROUP).epoch == 2


def test_a_set_that_does_not_descend_from_the_known_one_needs_a_waiver(unproved):
    world, groups = unproved, unproved.mailbox.groups
    groups[other := world.group_id("xy")] = groups[SIGNING]
    switching = plain_switch(world, (GROUP, other, SPARE))
    world.store("a").anchors.trust(
        groups[SIGNING].certificate, VAULT, world.nodes["a"].data_key, group_id=SIGNING
    )
    assert code_after_sync(world, switching) == "target_mismatch"
    world.nodes["a"].accept_change(switching.digest)
    assert code_after_sync(world, switching) == ""
