"""A share set that only a switch names replaces no set that a node knows, and proves nothing (R40, R42).

The Main group was reshared from a, b, c and d to a and b, which the signers s and t know. The Recovery
holders f and g do not, and approve a switch that names a set which c and d have invented for x and y.
"""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from signers.checks.governance import acceptances
from signers.checks.governance.freeze_checks import verify_and_store_freeze
from signers.checks.history.main_set import load_main_set
from signers.errors import RefusalError
from signers.store.tables import NEVER
from tests.signers.earlier_release import learn_sets
from tests.signers.forgeries import invent_set
from tests.signers.holder_actions import change_policy_and_no_freeze, freeze, relay_not_frozen, write_policies
from tests.signers.node_records import code_after_sync, logged_codes
from tests.signers.proved_vaults import SPARE, announce, complete, ids, plain_switch, status, unproved
from tests.signers.world import GROUP, VAULT, now_ms
from wire.votes.freeze import SignedFreeze

__all__ = ["unproved"]
pytestmark = [pytest.mark.security, pytest.mark.unproved]


def reshare_main(world, informed="st"):
    """Remove c and d from the Main group, and return its first and its second share set."""
    first, world.names = world.mailbox.groups[GROUP], list("abcd")
    world.run(world.ask.reshare("ab"))
    learn_sets(world, informed, GROUP)
    return first, world.mailbox.groups[GROUP]


def switch_by_recovery_group(world, shown_to="abst"):
    world.names = list("fg")
    switch = complete(world, plain_switch(world, by=SPARE), "fg")
    announce(world, shown_to)
    return switch


def switch_to_invented_set(world, informed="st", shown_to="abst"):
    """Return the switch, and the real and the invented share set."""
    groups = world.mailbox.groups
    groups[GROUP], real = reshare_main(world, informed)
    first = groups[GROUP].certificate
    for dealers in ("cd", "xy"):
        invent_set(world, request := world.ask.reshare("xy"), first, dealers)
        world.mailbox.requests.remove(request)
    switch, invented = switch_by_recovery_group(world, shown_to), groups[GROUP]
    groups[GROUP] = real
    return switch, real, invented


def known_main(world, name="s"):
    return world.store(name).anchors.newest(GROUP).certificate_hash


def main_set(world, name="s"):
    node = world.nodes[name]
    return load_main_set(node.store, node.data_key, node.checks.history, VAULT)


def test_a_signer_follows_the_switch_but_keeps_the_main_holders_that_it_knows(unproved):
    switch, real, _ = switch_to_invented_set(unproved)
    assert (status(unproved, "s").tip, known_main(unproved)) == (switch.digest, real.certificate.hash())
    freeze(unproved, "a")
    (frozen,) = unproved.store("a").freezes.active(VAULT)
    assert verify_and_store_freeze(unproved.store("s"), unproved.nodes["s"].data_key, frozen)
    assert unproved.node_id("x") not in unproved.store("s").anchors.holders(
        VAULT, unproved.nodes["s"].data_key
    )
    unproved.nodes["s"].checks.history.enforce(unproved.nodes["s"].anchor(VAULT))
    assert logged_codes(unproved, "s").count("disputed_set") == 1
    assert "disputed_set" not in logged_codes(unproved, "a") + logged_codes(unproved, "f")


def test_the_holder_can_accept_the_named_set_at_any_later_time(unproved):
    switch, _, named = switch_to_invented_set(unproved)
    store = unproved.store("s")
    assert [each.keep_until for each in store.facts.about(f"refusal of {switch.digest}")] == [NEVER]
    shown = unproved.command("s", "changes", "accept", switch.digest, input="n\n").output
    assert f"Its holders are {unproved.node_id('x')}" in " ".join(shown.split())
    assert known_main(unproved) != named.certificate.hash()
    assert unproved.command("s", "changes", "accept", switch.digest, "--yes").exit_code == 0
    assert known_main(unproved) == named.certificate.hash()
    assert "already_applied" in unproved.command("s", "changes", "accept", switch.digest).output


def test_one_acceptance_covers_a_refused_switch_and_its_sets(unproved):
    anchors, node = unproved.store("s").anchors, unproved.nodes["s"]
    anchors._write(
        replace(
            stored := anchors.get(VAULT, node.data_key), anchor=replace(stored.anchor, policy_hash=bytes(32))
        ),
        node.data_key,
    )
    switch, _, named = switch_to_invented_set(unproved)
    assert (status(unproved, "s"), len(acceptances.list_open_refusals(node.store, switch.digest))) == (
        None,
        2,
    )
    node.accept_change(switch.digest)
    unproved.restart("s")
    announce(unproved, "s")
    assert known_main(unproved) == named.certificate.hash()


def test_a_named_set_that_descends_from_the_known_one_needs_no_acceptance(unproved):
    _, real = reshare_main(unproved, informed="")
    switch_by_recovery_group(unproved)
    assert known_main(unproved) == real.certificate.hash()
    assert "disputed_set" not in logged_codes(unproved, "s")


def test_a_set_that_only_a_switch_names_needs_the_proofs_of_t_holders(unproved):
    """Whoever invents a set can choose t - 1 of its public shares, and prove those."""
    reshare_main(unproved)
    switch_by_recovery_group(unproved)
    assert [main_set(unproved).accepts(holders) for holders in ("a", "ab")] == [False, True]
    unproved.names = list("ab")
    complete(unproved, change_policy_and_no_freeze(unproved, erase_grace=60_000), "ab")
    announce(unproved, "s")
    assert main_set(unproved).accepts("a")


def test_the_real_holders_count_again_once_they_have_proved_their_set(unproved):
    _, real, _ = switch_to_invented_set(unproved)
    assert main_set(unproved) is None
    unproved.names = list("ab")
    change = change_policy_and_no_freeze(unproved, erase_grace=60_000)
    for name in "ab":
        assert code_after_sync(unproved, change, name) == "disputed_source"
        unproved.nodes[name].accept_change(change.digest)
    complete(unproved, change, "ab")
    announce(unproved, "s")
    assert (main_set(unproved).roster, main_set(unproved).accepts("a")) == (real.manifest, True)


def miss_two_refreshes(world, name, group_id):
    """Let a node know an old set of a group, and none of the certificates that lead to the current one."""
    learn_sets(world, name, group_id)
    holders = [
        each
        for each in world.nodes
        if world.node_id(each) in world.mailbox.groups[group_id].manifest.node_ids
    ]
    world.names = holders
    for _ in range(2):
        world.run(world.ask.refresh(group_id))


def test_the_holders_of_a_disputed_set_can_deal_and_thereby_prove_it(unproved):
    miss_two_refreshes(unproved, "s", SPARE)
    unproved.names = list("abcd")
    complete(unproved, plain_switch(unproved), "ab")
    announce(unproved, "abcdsfg")
    assert "disputed_set" in logged_codes(unproved, "s")
    unproved.names = list("fg")
    unproved.run(unproved.ask.refresh(SPARE))
    announce(unproved, "s")
    assert unproved.store("s").anchors.newest(SPARE).epoch == 4


def test_a_disputed_set_is_followed_once_an_entry_has_its_proofs(unproved):
    miss_two_refreshes(unproved, "s", GROUP)
    switch_by_recovery_group(unproved, "abcds")
    assert unproved.store("s").anchors.newest(GROUP).epoch == 1
    unproved.names = list("abcd")
    complete(unproved, change_policy_and_no_freeze(unproved, erase_grace=60_000), "ab")
    announce(unproved, "s")
    assert unproved.store("s").anchors.newest(GROUP).epoch == 3


@pytest.mark.parametrize(("name", "is_accepted"), [("s", True), ("a", False)])
def test_the_holders_of_a_disputed_set_can_freeze_unless_the_node_has_a_share_of_that_group(
    unproved, name, is_accepted
):
    switch_to_invented_set(unproved)
    unsigned = SignedFreeze(VAULT, unproved.card("x"), now_ms(), "")
    frozen = replace(unsigned, signature=unproved.nodes["x"].identity.sign(unsigned.digest()))
    with nullcontext() if is_accepted else pytest.raises(RefusalError, match="holds no share"):
        verify_and_store_freeze(unproved.store(name), unproved.nodes[name].data_key, frozen)
    assert bool(unproved.store(name).freezes.active(VAULT)) == is_accepted


def test_a_set_that_only_a_switch_names_vouches_for_no_statement(unproved):
    def is_vouched_for(holder):
        rule = f'types = ["Sign"]\nvaults = ["*"]\naction = "ask"\nnot_frozen_by = {[*ids(unproved, holder)]}'
        write_policies(unproved, f"version = 7\n[[rule]]\n{rule}\n", "s")
        unproved.restart("s")
        answers = relay_not_frozen(unproved, holder, relay_not_frozen(unproved, "s"))
        relay_not_frozen(unproved, "s", answers)
        return bool(unproved.store("s").freezes.not_frozen_at(VAULT, unproved.node_id(holder)))

    switch_by_recovery_group(unproved, "abcdstfg")
    assert [is_vouched_for(each) for each in "aft"] == [False, True, True]
    unproved.names = list("abcd")
    unproved.run(unproved.ask.refresh())
    announce(unproved, "s")
    assert is_vouched_for("a")
