"""The switch of an older vault to a proved history, as its nodes check it (R39, R40)."""

import pytest

from signers.errors import RefusalError
from tests.refusals import refusal_code
from tests.signers.earlier_release import apply_change, learn_sets
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.forgeries import as_completed, forge_change, invent_set
from tests.signers.group_ids import fixed_group_id
from tests.signers.holder_actions import allow_returning_nodes, change_policy, record_old_acceptance
from tests.signers.node_records import code_after_sync, description_of, logged_codes
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    Withholding,
    active_groups,
    announce,
    complete,
    hide_rounds_from_x_and_y,
    ids,
    main_group,
    policies,
    status,
    switch,
    unproved,
    with_intent,
)
from tests.signers.sign_requests import TEXT
from tests.signers.world import GROUP, VAULT
from wire.intents.intent import HistoryLink, NamedSet, RetiredSets

__all__ = ["unproved"]

pytestmark = pytest.mark.unproved
# Only an unproved vault, or a collision, can give this id to other nodes.
OTHER = fixed_group_id(VAULT, "xy", "recovery")


def test_r39_the_switch_is_final_and_an_offline_recovery_group_still_recovers(unproved):
    world = unproved
    assert "history: not proved" in world.command("a", "changes", "list").output
    switching = switch(world)
    assert code_after_sync(world, switching) == ""
    shown = description_of(world, "a", switching)
    assert ("SWITCHES TO A PROVED HISTORY" in shown, "Switch to a proved history in" in shown) == (True, True)
    assert "Vault freeze" not in shown
    assert f"no other coordinator can restore {GROUP}." in " ".join(shown.split())
    complete(world, switching, "ab")
    announce(world, "abcdst")
    assert "history: proved" in world.command("a", "changes", "list").output
    forge_change(world, with_intent(world, change_policy(world, erase_grace=1), history=None), "abcd")
    announce(world, "s")
    assert policies(world, "s") == {switching.new_policy.hash()}
    world.mailbox.decrees.pop()
    world.names = list("fgxy")
    new_main = world.group_id("xy", "main")
    world.run(world.ask.recovery_into("xy", SPARE))
    announce(world, "s")
    assert world.nodes["s"].anchor(VAULT).main_group_id == new_main


def test_r39_a_switch_must_name_the_live_sets_and_the_holder_learns_what_it_omits(unproved):
    world, old = unproved, unproved.mailbox.groups[SIGNING]
    world.run(world.ask.refresh(SIGNING))
    learn_sets(world, "a", SIGNING)
    omitting = switch(world, (GROUP, SPARE))
    world.sync("a")
    assert f"This node also knows {SIGNING}" in description_of(world, "a", omitting)
    world.mailbox.groups[SIGNING] = old
    assert code_after_sync(world, switch(world)) == "target_mismatch"


def test_r39_a_withheld_switch_does_not_undo_later_changes(unproved):
    world = unproved
    with Withholding(world, "ab") as withheld:
        switching = complete(world, switch(world), "ab")
    later = complete(world, change_policy(world, erase_grace=1), "cd")
    withheld.release("s")
    assert (policies(world, "s"), status(world, "s")) == ({later.new_policy.hash()}, None)
    world.nodes["s"].accept_change(switching.digest)
    announce(world, "s")
    assert status(world, "s").tip == switching.digest


def test_r39_a_withheld_switch_does_not_bring_back_former_main_holders(unproved):
    world = unproved
    with Withholding(world, "ab") as withheld:
        complete(world, switch(world), "ab")
    world.run(world.ask.reshare("adx", eligible=ids(world, "cd")))
    learn_sets(world, "f", GROUP)
    withheld.release("f")
    assert (world.store("f").anchors.newest(GROUP).epoch, status(world, "f")) == (2, None)


@pytest.mark.parametrize("last_round", [0, 2], ids=["running", "activated"])
@pytest.mark.usefixtures("unsealed")
def test_r39_a_withheld_switch_undoes_nothing_on_a_node_that_waits_for_its_share(unproved, last_round):
    world = unproved
    with Withholding(world, "ab") as withheld:
        switching = complete(world, switch(world), "ab")
    later = complete(world, change_policy(world, erase_grace=1), "cd")
    world.names = list("cdxy")
    apply_change(world.store("x"), world.nodes["x"].data_key, later.intent)
    apply_change(world.store("y"), world.nodes["y"].data_key, later.intent)
    world.approve(world.ask.share_to("xy", eligible=ids(world, "cd")))
    hide_rounds_from_x_and_y(world, after=last_round)
    world.sync(*"cdxy" * 12)
    assert active_groups(world, "x") == []
    world.mailbox.decrees, world.ask.policy = [withheld._entries[switching.digest]], switching.new_policy
    assert code_after_sync(world, world.ask.share_to("xy"), "x") == "bad_decree"
    assert policies(world, "x") == {later.new_policy.hash()}


def test_r40_a_switch_that_names_an_invented_set_takes_nothing_from_the_true_holders(unproved):
    world, first = unproved, unproved.mailbox.groups[SPARE].certificate
    with Withholding(world, "fgxy"):
        world.run(world.ask.reshare("xy", group_id=SPARE))
    for _ in range(2):
        invented = world.ask.reshare("fg", group_id=SPARE)
        shown = as_completed(world, invented, invent_set(world, invented, first, "fg"))
        world.mailbox.requests.remove(invented)
    complete(world, switch(world), "ab")
    announce(world, "xy")
    world.mailbox.entries[invented.digest] = shown
    announce(world, "xy")
    world.sync("x", "y")
    assert status(world, "x") is not None
    assert active_groups(world, "x") == [SPARE]
    assert world.store("x").anchors.newest(SPARE).epoch == 2


@pytest.mark.usefixtures("unsealed")
def test_r40_an_invented_set_gives_way_to_a_share_that_becomes_final_after_the_switch(unproved):
    world, first = unproved, unproved.mailbox.groups[SPARE].certificate
    with Withholding(world, "fgxy"):
        world.approve(world.ask.reshare("xy", group_id=SPARE))
        hide_rounds_from_x_and_y(world, after=2)
        world.sync(*"fgxy" * 12)
    for _ in range(2):
        invented = world.ask.reshare("fg", group_id=SPARE)
        invent_set(world, invented, first, "fg")
        world.mailbox.requests.remove(invented)
    complete(world, switch(world), "ab")
    carrier = world.ask.share_to("xy")
    world.sync("x", "y")
    world.mailbox.requests.remove(carrier)
    assert world.store("x").anchors.newest(SPARE).epoch == 3
    world.mailbox.tamper = None
    world.sync(*"xy" * 4)
    assert active_groups(world, "x") == [SPARE]
    assert world.store("x").anchors.newest(SPARE).epoch == 2


def test_r28_a_holder_that_slept_through_its_removal_and_the_switch_is_told_and_keeps_its_share(unproved):
    world = unproved
    world.names = list("abcdstxy")
    world.run(world.ask.reshare("stx", group_id=SIGNING))
    world.names.remove("t")
    missed = [world.run(world.ask.reshare("sx", group_id=SIGNING)), world.run(world.ask.refresh(SIGNING))]
    announce(world, "ab")
    complete(world, switch(world), "ab")
    world.mailbox.entries |= {each.digest: world.mailbox.entry_of(each) for each in missed}
    world.mailbox.tamper_policies = lambda _, news: news.update(certificates=[], groups=[])
    announce(world, "t")
    world.sync("t")
    assert status(world, "t") is not None
    assert active_groups(world, "t") == [SIGNING]
    announce(world, "st")
    assert [logged_codes(world, name).count("unnamed_share") for name in "st"] == [0, 1]


def test_r39_a_recovery_cannot_have_a_set_erased_that_no_entry_names(unproved):
    allow_returning_nodes(unproved)
    world = unproved
    with Withholding(world, "stxy"):
        world.run(world.ask.reshare("xy", group_id=SIGNING))
        retires = (RetiredSets(GROUP, 2, world.mailbox.groups[SIGNING].certificate.hash()),)
    complete(world, switch(world), "ab")
    world.names = list("fgcd")
    new_main = world.group_id("cd", "main")
    world.run(with_intent(world, world.ask.recovery_into("cd", SPARE), retires=retires))
    announce(world, "xy")
    world.sync("x", "y")
    assert main_group(world, "x") == new_main
    assert active_groups(world, "x") == [SIGNING]


def test_r26_a_ceremony_from_before_the_switch_keeps_its_shares_usable(unproved):
    world = unproved
    with Withholding(world, "st"):
        world.run(world.ask.refresh(SIGNING))
        refreshed = world.mailbox.groups[SIGNING]
    complete(world, switch(world), "ab")
    announce(world, "st")
    world.mailbox.groups[SIGNING] = refreshed
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED
    world.run(world.ask.refresh(SIGNING, history=HistoryLink(world.mailbox.tip, starts_line=True)))
    announce(world, "a")
    assert world.store("a").anchors.newest(SIGNING).epoch == 3


def test_r39_a_recovery_group_that_was_erased_before_the_switch_needs_the_holders_consent(unproved):
    world = unproved
    world.run(world.ask.erase(SPARE))
    complete(world, switch(world, (GROUP, SIGNING)), "ab")
    world.names = list("fgxy")
    recovery = world.ask.recovery_into("xy", SPARE)
    for name in "fg":
        assert code_after_sync(world, recovery, name) == "disputed_source"
        world.nodes[name].accept_change(recovery.digest)
    world.run(recovery)
    node = world.nodes["a"]
    entries = world.mailbox.entries_by_id().values()
    assert (
        refusal_code(RefusalError, lambda: node.checks.history.add(node.anchor(VAULT), entries))
        == "bad_decree"
    )
    assert active_groups(world, "a") == [GROUP]
    node.accept_change(recovery.digest)
    node.checks.history.add(node.anchor(VAULT), entries)
    assert active_groups(world, "a") == []


def test_r39_a_rival_of_the_switched_main_set_neither_deals_nor_votes(unproved):
    world, mailbox = unproved, unproved.mailbox
    with Withholding(world, "cd"):
        world.run(world.ask.reshare("cd", eligible=ids(world, "cd")))
        rival = mailbox.groups[GROUP]
    world.names = list("ab")
    world.run(world.ask.reshare("ab", eligible=ids(world, "ab")))
    complete(world, switch(world), "ab")
    mailbox.groups[GROUP] = rival
    announce(world, "c")
    refresh = world.ask.refresh(GROUP, history=HistoryLink(mailbox.tip, starts_line=True))
    for request in (refresh, change_policy(world)):
        assert code_after_sync(world, request, "c") == "disputed_source"
    assert world.command("c", "changes", "accept", refresh.digest, "--yes").exit_code == 0


def test_r39_holders_whose_removal_before_the_switch_is_withheld_need_to_accept_a_recovery(unproved):
    world, mailbox = unproved, unproved.mailbox
    world.run(world.ask.reshare("fgst", group_id=SPARE))
    old, seen, world.names = mailbox.groups[SPARE], len(mailbox.certificates), list("abst")
    hidden = [world.run(world.ask.reshare("st", group_id=SPARE, eligible=ids(world, "st")))]
    hidden.append(world.run(world.ask.refresh(SPARE)))
    complete(world, switch(world), "ab")
    del mailbox.certificates[seen:]
    for each in hidden:
        mailbox.entries.pop(each.digest, None)
        mailbox.requests.remove(each)
    mailbox.groups[SPARE] = old
    announce(world, "f")
    recovery = world.ask.recovery_into("fg", SPARE, eligible=ids(world, "fg"))
    assert code_after_sync(world, recovery, "f") == "disputed_source"
    assert world.command("f", "changes", "accept", recovery.digest, "--yes").exit_code == 0
    assert code_after_sync(world, recovery, "f") == ""


def test_r40_a_set_that_descends_through_another_group_erases_no_recovery_share(unproved):
    world, mailbox = unproved, unproved.mailbox
    world.run(world.ask.recovery({"a": "s"}, SPARE))
    former, reshared = mailbox.groups[GROUP], world.run(world.ask.reshare("xy"))
    mailbox.entries[reshared.digest] = mailbox.entry_of(reshared)
    announce(world, "f")
    true, mailbox.groups[GROUP] = mailbox.groups[GROUP], former
    del mailbox.groups[SPARE]
    certificate, invented = former.certificate, {}
    for ask in (
        lambda: world.ask.share_to("bc", role="recovery", group_id=SPARE),
        lambda: world.ask.refresh(SPARE),
    ):
        certificate = invent_set(world, request := ask(), certificate, "bc")
        invented[request.digest] = as_completed(world, request, certificate)
        mailbox.requests.remove(request)
    mailbox.groups[GROUP] = true
    complete(world, switch(world), "xy")
    announce(world, "f")
    mailbox.entries |= invented
    announce(world, "f")
    world.sync("f")
    assert active_groups(world, "f") == [SPARE]


def test_r38_a_group_is_promoted_only_after_an_entry_has_proved_its_shares(unproved):
    world = unproved
    complete(world, switch(world), "ab")
    assert code_after_sync(world, world.ask.role_change(SIGNING), "a") == "target_not_certified"
    world.run(world.ask.refresh(SIGNING))
    announce(world, "a")
    assert code_after_sync(world, world.ask.role_change(SIGNING), "a") == ""


@pytest.mark.usefixtures("unsealed")
def test_r36_a_switch_cannot_file_the_next_main_set_under_another_group(unproved):
    def hide_last_round(node_id, answer):
        answer["messages"] = [each for each in answer["messages"] if each["round"] <= 2 or node_id in last]
        answer["ended"], answer["certificates"] = [], []

    world, mailbox, last = unproved, unproved.mailbox, ids(unproved, "d")
    old, world.names, mailbox.tamper = mailbox.groups[GROUP], list("abcd"), hide_last_round
    mailbox.tamper_policies = lambda _, news: news.update(certificates=[], groups=[])
    world.approve(world.ask.refresh(GROUP))
    world.sync(*"abcd" * 8)
    late, mailbox.groups[GROUP] = mailbox.groups[GROUP], old
    switching = switch(world)
    sets = (*switching.intent.history.sets, NamedSet(OTHER, 2, late.certificate.hash()))
    complete(world, with_intent(world, switching, history=HistoryLink(sets=sets)), "ab")
    mailbox.groups[GROUP], mailbox.tamper, mailbox.tamper_policies = late, None, None
    world.sync(*"a" * 3)
    announce(world, "a")
    assert code_after_sync(world, change_policy(world), "a") == ""
    announce(world, "f")
    assert code_after_sync(world, world.ask.recovery_into("xy", SPARE), "f") == ""


def test_r40_an_invented_set_of_a_switch_does_not_keep_new_nodes_from_the_true_group(unproved):
    world, mailbox = unproved, unproved.mailbox
    first, world.names = mailbox.groups[SPARE].certificate, list("abstfg")
    with Withholding(world, "fgst"):
        world.run(world.ask.reshare("st", group_id=SPARE))
        true = mailbox.groups[SPARE]
    for _ in range(3):
        invent_set(world, invented := world.ask.reshare("fg", group_id=SPARE), first, "fg")
        mailbox.requests.remove(invented)
    complete(world, switch(world), "ab")
    mailbox.groups[SPARE], link = true, HistoryLink(mailbox.tip, starts_line=True)
    assert code_after_sync(world, world.ask.recovery_into("xy", SPARE), "x") == ""
    assert code_after_sync(world, world.ask.reshare("sy", group_id=SPARE, history=link), "y") == ""


def test_r40_only_an_entry_confirms_that_a_recovery_group_remains_after_an_erase(unproved):
    recovery_id = unproved.group_id("xy", "recovery")

    def is_unconfirmed():
        erase = world.ask.erase(SPARE)
        erase = with_intent(
            world, erase, remaining_recovery=world.mailbox.groups[recovery_id].certificate.hash()
        )
        announce(world, "a")
        assert code_after_sync(world, erase, "a") == ""
        return "UNCONFIRMED GROUP" in description_of(world, "a", erase)

    world = unproved
    world.run(world.ask.share_to("xy", role="recovery"))
    complete(world, switch(world, (GROUP, SIGNING, SPARE, recovery_id)), "ab")
    assert is_unconfirmed()
    world.run(world.ask.refresh(recovery_id))
    assert not is_unconfirmed()
    announce(world, "cd")
    world.names = list("cd")
    world.run(world.ask.erase(recovery_id))
    assert is_unconfirmed()


def test_r36_a_set_that_a_switch_names_under_another_group_can_still_be_reshared(unproved):
    world, mailbox = unproved, unproved.mailbox
    with Withholding(world, "fg"):
        world.run(world.ask.refresh(SPARE))
        true = mailbox.groups[SPARE]
    switching = switch(world)
    sets = (*switching.intent.history.sets, NamedSet(OTHER, 2, true.certificate.hash()))
    complete(world, with_intent(world, switching, history=HistoryLink(sets=sets)), "ab")
    mailbox.groups[SPARE], link = true, HistoryLink(mailbox.tip, starts_line=True)
    assert code_after_sync(world, world.ask.reshare("fy", group_id=SPARE, history=link), "y") == ""


def reuse_id_of_recovery_group(world):
    """Give a Signing group of s and t the id of a Recovery group of x and y, and return the latter."""
    mailbox, seen = world.mailbox, len(world.mailbox.certificates)
    with Withholding(world, "abxy"):
        made = world.run(world.ask.share_to("xy", role="recovery", eligible=ids(world, "ab"), group_id=OTHER))
        true, hidden = mailbox.groups[OTHER], mailbox.certificates[seen:]
    del mailbox.certificates[seen:]
    mailbox.requests.remove(made)
    world.names = list("cdst")
    complete(world, switch(world), "cd")
    world.run(world.ask.share_to("st", eligible=ids(world, "cd"), group_id=OTHER))
    mailbox.certificates += hidden
    return true


@pytest.mark.usefixtures("colliding_group_ids")
def test_r36_a_recovery_holder_does_not_join_another_group_with_the_same_id(unproved):
    world = unproved
    reuse_id_of_recovery_group(world)
    world.run(world.ask.refresh(OTHER))
    announce(world, "xf")
    joining = world.ask.reshare("stxf", group_id=OTHER)
    assert [code_after_sync(world, joining, name) for name in "xf"] == ["target_mismatch", ""]


@pytest.mark.usefixtures("colliding_group_ids")
def test_r40_a_recovery_group_whose_id_was_reused_can_settle_a_conflict(unproved):
    allow_returning_nodes(unproved)
    world, true = unproved, reuse_id_of_recovery_group(unproved)
    world.run(world.ask.reshare("sc", group_id=OTHER))
    with Withholding(world, "ab") as withheld:
        losing = complete(world, change_policy(world, erase_grace=1), "ab")
    complete(world, change_policy(world, erase_grace=2), "cd")
    world.mailbox.groups[OTHER] = true
    withheld.release("x")
    link = HistoryLink(world.mailbox.tip, settles=(losing.intent.digest(),), approvals=2)
    recovery = with_intent(world, world.ask.recovery_into("fg", OTHER), history=link)
    for code in ("source_superseded", "disputed_source"):
        assert code_after_sync(world, recovery, "x") == code
        world.nodes["x"].accept_change(recovery.digest)
    assert code_after_sync(world, recovery, "x") == ""


@pytest.mark.parametrize("is_erased", [False, True], ids=["reused", "reused and erased"])
@pytest.mark.usefixtures("colliding_group_ids")
def test_r40_a_recovery_group_whose_id_was_reused_recovers_once_its_holders_accept(unproved, is_erased):
    allow_returning_nodes(unproved)
    world, true = unproved, reuse_id_of_recovery_group(unproved)
    world.run(world.ask.erase(OTHER) if is_erased else world.ask.refresh(OTHER))
    world.mailbox.groups[OTHER], world.names = true, list("xyfg")
    announce(world, "xyfg")
    new_main = world.group_id("fg", "main")
    recovery = world.ask.recovery_into("fg", OTHER)
    for name in "xy":
        assert code_after_sync(world, recovery, name) == (
            "source_retired" if is_erased else "source_superseded"
        )
        assert world.command(name, "changes", "accept", recovery.digest, "--yes").exit_code == 0
        assert code_after_sync(world, recovery, name) == "disputed_source"
        world.nodes[name].accept_change(recovery.digest)
    assert world.run(recovery).state == SUCCEEDED
    assert new_main in active_groups(world, "f")


@pytest.mark.parametrize(("ending", "code"), [("erase", "source_retired"), ("refresh", "source_superseded")])
def test_r40_no_acceptance_revives_a_set_that_an_entry_has_ended(unproved, ending, code):
    world, old = unproved, unproved.mailbox.groups[SPARE]
    complete(world, switch(world), "ab")
    world.run(getattr(world.ask, ending)(SPARE))
    announce(world, "fs")
    world.mailbox.groups[SPARE] = old
    recovery = world.ask.recovery_into("st", SPARE)
    record_old_acceptance(world.store("f"), recovery.digest)
    assert [code_after_sync(world, recovery, name) for name in "fs"] == [code, code]


def test_r40_no_acceptance_revives_a_share_that_was_replaced_before_the_switch(unproved):
    world, old = unproved, unproved.mailbox.groups[SPARE]
    complete(world, change_policy(world, erase_grace=3_600_000), "ab")
    world.run(world.ask.refresh(SPARE))
    complete(world, switch(world), "ab")
    world.mailbox.groups[SPARE] = old
    recovery = world.ask.recovery_into("st", SPARE)
    record_old_acceptance(world.store("f"), recovery.digest)
    assert code_after_sync(world, recovery, "f") == "source_superseded"
