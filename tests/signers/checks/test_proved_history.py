"""In a proved vault, only entries with share proofs change a node's state (R38, R39)."""

from dataclasses import replace
from unittest.mock import patch
from uuid import UUID

import pytest

from signers.backups import tables
from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from signers.workflow import ceremony_runner
from tests.refusals import refusal_code
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.forgeries import as_completed, forge_change, invent_set, replace_holder
from tests.signers.holder_actions import change_policy, freeze
from tests.signers.node_records import code_after_sync, description_of, logged_codes, stored_record
from tests.signers.sign_requests import TEXT
from tests.signers.world import DAY, GROUP, VAULT, World, now_ms
from wire.holders.manifest import bind_group_id
from wire.intents import erase_proof
from wire.intents.intent import HistoryLink, LiftedFreeze, NamedSet, RetiredSets

pytestmark = pytest.mark.slow

SIGNING, SPARE, NEW, FRESH, OTHER, INVENTED, TWIN = (
    bind_group_id(VAULT, str(UUID(int=number << 96, version=4))) for number in range(7)
)


@pytest.fixture(scope="module")
def templates(tmp_path_factory) -> dict[bool, World]:
    """Return a proved and an unproved vault: Main is 2 of a to d, Signing is s, t, and Recovery is f, g."""
    made = {}
    for is_proved in (True, False):
        world = made[is_proved] = World(tmp_path_factory.mktemp("history") / "world", "abcdstfgxy")
        world.keygen("abcd", history=HistoryLink() if is_proved else None)
        world.run(world.ask.share_to(SIGNING, "st"))
        world.run(world.ask.share_to(SPARE, "fg", role="recovery"))
        world.announce()
        world.close()
    return made


@pytest.fixture
def world(templates, tmp_path):
    made = templates[True].copied(tmp_path / "proved")
    yield made
    made.close()


@pytest.fixture
def unproved(templates, tmp_path):
    made = templates[False].copied(tmp_path / "unproved")
    yield made
    made.close()


def announce(world, names):
    for name in names:
        world.nodes[name].policy_sync._paused_until = 0
    world.announce(*names)


def status(world, name="a"):
    return world.store(name).history.status(VAULT)


def policies(world, names):
    return {world.nodes[name].anchor(VAULT).policy_hash for name in names}


def main_group(world, name):
    return world.nodes[name].anchor(VAULT).main_group_id


def active_groups(world, name):
    return [each.group_id for each in world.store(name).shares.active()]


def ids(world, names):
    return tuple(map(world.node_id, names))


def with_intent(world, request, **changes):
    world.mailbox.requests[-1] = changed = replace(request, intent=replace(request.intent, **changes))
    return changed


def complete(world, change, names):
    world.approve(change, *names)
    assert change.state == SUCCEEDED
    world.ask.policy = change.new_policy or world.ask.policy
    return change


class Withholding:
    """A block whose results the coordinator hides from everybody else until `release` is called."""

    def __init__(self, world, names):
        self._world, self._names = world, names

    def __enter__(self):
        box = self._world.mailbox
        self._before = (
            dict(box.entries),
            list(box.decrees),
            box.tip,
            dict(box.groups),
            self._world.ask.policy,
        )
        self._everybody, self._world.names = self._world.names, list(self._names)
        return self

    def __exit__(self, *error):
        box = self._world.mailbox
        self._entries = box.entries
        box.entries, box.decrees, box.tip, box.groups, self._world.ask.policy = self._before
        self._world.names = self._everybody

    def release(self, names):
        self._world.mailbox.entries = self._entries | self._world.mailbox.entries
        announce(self._world, names)


def switch(world, groups=(GROUP, SIGNING, SPARE), **changes):
    held = [world.mailbox.groups[group] for group in groups]
    sets = tuple(NamedSet(x.manifest.group_id, x.manifest.epoch, x.certificate.hash()) for x in held)
    return with_intent(world, change_policy(world, **changes), history=HistoryLink(sets=sets))


def hide_rounds_from_x_and_y(world, after):
    def hide(node_id, answer):
        if node_id in ids(world, "xy"):
            answer["messages"] = [each for each in answer["messages"] if each["round"] <= after]
            answer["ended"], answer["certificates"] = [], []

    world.mailbox.tamper = hide


def settlement(world, after, *settles, approvals=2, **changes):
    link = HistoryLink(after, settles=settles, approvals=approvals)
    return with_intent(world, change_policy(world, **changes), history=link)


# Authority


def test_r38_every_holder_follows_a_change_that_the_main_group_has_proved(world):
    change = complete(world, change_policy(world, erase_grace=1), "ab")
    announce(world, "abcdstfg")
    assert policies(world, "abcdstfg") == {change.new_policy.hash()}
    assert {status(world, name).tip for name in "abcdstfg"} == {change.digest}
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED


@pytest.mark.parametrize("proved_by", ["", "a"])
def test_r38_identity_keys_of_current_holders_change_no_policy(world, proved_by):
    change = change_policy(world, erase_grace=1)
    for name in proved_by:
        world.approve(change, name)
    forge_change(world, change, "bcd")
    assert code_after_sync(world, world.ask.sign(TEXT, SIGNING), "s") == "bad_decree"
    assert policies(world, "s") == {world.ask.policy.hash()}


def test_r38_a_proof_counts_only_for_its_own_request(world):
    real, forged = change_policy(world, erase_grace=1), change_policy(world, erase_grace=2)
    world.mailbox.requests.remove(forged)
    world.approve(real, "a", "b")
    world.mailbox.decrees.clear()
    forge_change(world, forged, "ab")
    for vote in world.mailbox.decrees[0]["decisions"]:
        vote["proof"] = real.decisions[vote["node_id"]].proof.hex()
    assert code_after_sync(world, world.ask.sign(TEXT, SIGNING), "s") == "bad_decree"


@pytest.mark.parametrize("link", ["with a link", "without a link"])
def test_r38_a_node_that_slept_is_not_deceived_by_former_holders(world, link):
    first, world.names = world.mailbox.groups[GROUP], list("abcdxy")
    with Withholding(world, "abcdxy"):
        replace_holder(world, "b", "x", "axcd")
        replace_holder(world, "c", "y", "axyd")
    world.mailbox.tip = world.mailbox.tip if link == "with a link" else b""
    dealing = world.ask.share_to(INVENTED, "xy", role="recovery")
    world.mailbox.entries[dealing.digest] = as_completed(
        world, dealing, invent_set(world, dealing, first.certificate, "bc")
    )
    recovery = world.ask.recovery_into(NEW, "xy", INVENTED)
    completed = as_completed(world, recovery, invent_set(world, recovery, first.certificate, "xy"))
    world.mailbox.entries[recovery.digest] = completed
    world.mailbox.decrees.append(completed)
    announce(world, "s")
    assert world.nodes["s"].anchor(VAULT).main_group_id == GROUP
    assert INVENTED not in world.store("s").anchors.groups(VAULT)


def test_r38_a_node_that_joins_forgets_the_groups_that_it_was_shown_before(world):
    box = world.mailbox
    with Withholding(world, "x"):
        box.tip, box.decrees, box.entries = b"", [], {}
        invent_set(world, world.ask.share_to(INVENTED, "bc"), box.groups[GROUP].certificate, "bc")
        invented = box.groups[INVENTED]
        assert code_after_sync(world, world.ask.reshare("bcx", group_id=INVENTED), "x") == ""
        del box.requests[-2:]
    world.names = list("abcdx")
    world.run(world.ask.reshare("abdx"))
    box.groups[INVENTED] = invented
    assert code_after_sync(world, world.ask.role_change(INVENTED), "x") == "target_not_certified"


def test_r38_nobody_activates_a_set_whose_dealer_gave_no_valid_proof(world):
    request = world.ask.refresh(SIGNING)
    world.approve(request)
    with patch.object(ceremony_runner, "prove_dealing", lambda share, statement: bytes(65)):
        world.sync(*"st" * 6)
    assert request.ceremony.reason == "bad_share_proof"
    assert world.epochs(SIGNING) == {"s": 1, "t": 1}


def test_r38_a_holder_without_its_share_cannot_vote_on_a_change(world):
    shares = world.store("a").shares
    shares.erase(shares.active()[0].session_id)
    assert code_after_sync(world, change_policy(world, erase_grace=1)) == "no_share"


@pytest.mark.parametrize("group_id", [bind_group_id(VAULT, "x" * 36), bind_group_id("another vault", NEW)])
def test_r36_a_new_group_needs_an_id_that_the_next_coordinator_can_store(world, group_id):
    assert code_after_sync(world, world.ask.share_to(group_id, "xy")) == "target_mismatch"


def test_r38_a_request_must_follow_the_latest_change(world):
    refresh = world.ask.refresh(SIGNING)
    assert code_after_sync(world, with_intent(world, refresh, history=None), "s") == "unproved_request"
    unknown = with_intent(world, world.ask.refresh(SIGNING), history=HistoryLink(bytes(32)))
    assert code_after_sync(world, unknown, "s") == "unknown_history"


def test_r13_a_change_that_needs_a_withdrawn_approval_waits_for_the_holder_or_a_later_change(world):
    change = change_policy(world, erase_grace=1)
    with Withholding(world, "ab") as withheld:
        complete(world, change, "ab")
    world.nodes["a"].withdraw(stored_record(world, change), "it was reported as failed")
    withheld.release("abcd")
    assert policies(world, "a") != policies(world, "bcd") == {change.new_policy.hash()}
    world.mailbox.tip, world.ask.policy = change.intent.digest(), change.new_policy
    later = complete(world, change_policy(world, erase_grace=2), "cd")
    announce(world, "aa")
    assert policies(world, "a") == {later.new_policy.hash()}


def test_a_change_lifts_its_freeze_and_its_pending_restriction(world):
    freeze(world)
    (frozen,) = world.store("a").freezes.active(VAULT)
    change = change_policy(world)
    dated = {"not_before": frozen.time, "expires": frozen.time + DAY, "min_software": "0.5.0"}
    complete(
        world,
        with_intent(world, change, lifts=(LiftedFreeze(world.node_id("a"), frozen.time),), **dated),
        "ab",
    )
    announce(world, "a")
    assert (world.store("a").freezes.active(VAULT), world.store("a").pending_changes.all()) == ([], [])


def test_a_stored_entry_that_somebody_edited_does_not_count(world):
    change = forge_change(world, change_policy(world, erase_grace=1), "ab")
    node = world.nodes["s"]
    node.store.history.save(HistoryDocuments.from_json(world.mailbox.decrees.pop()), proved=True)
    assert change.intent.digest() not in node.checks.history.compute(node.anchor(VAULT)).entries


# Recovery and erasure


def test_r39_the_date_of_a_recovery_does_not_matter(world):
    dated = world.nodes["a"].anchor(VAULT).main_since - 1
    world.run(world.ask.recovery_into(NEW, "xy", SPARE, not_before=dated, expires=dated + DAY))
    announce(world, "abcds")
    world.sync()
    assert {world.nodes[name].anchor(VAULT).main_group_id for name in "abcdsxy"} == {NEW}
    assert [active_groups(world, name) for name in "abcd"] == [[]] * 4
    complete(world, change_policy(world, group_id=NEW, erase_grace=1), "xy")


def test_r38_a_recovery_takes_no_holders_from_an_invented_set_of_the_main_group(world):
    first = world.mailbox.groups[GROUP].certificate
    invented = world.ask.reshare("bcx")
    invent_set(world, invented, first, "bc")
    world.mailbox.requests.remove(invented)
    assert code_after_sync(world, world.ask.recovery({"x": "y"}, SPARE), "f") == "target_not_certified"


def test_r39_a_recovery_cannot_have_the_live_set_of_another_group_erased(world):
    with Withholding(world, "st") as withheld:
        world.run(world.ask.refresh(SIGNING))
        retires = (RetiredSets(GROUP, 2, world.mailbox.groups[SIGNING].certificate.hash()),)
    world.names = list("fgxy")
    world.run(with_intent(world, world.ask.recovery_into(NEW, "xy", SPARE), retires=retires))
    withheld.release("st")
    assert main_group(world, "s") == NEW
    assert active_groups(world, "s") == [SIGNING]


def test_r39_a_node_that_has_activated_a_set_refuses_another_attempt_of_the_request(make_world):
    world = make_world(*"abc")
    world.keygen("abc", history=HistoryLink())
    refresh = world.ask.refresh()
    world.approve(refresh)

    def hide_prepared_from_c(node_id, answer):
        if node_id == world.node_id("c"):
            answer["messages"] = [each for each in answer["messages"] if each["round"] < 2]

    world.mailbox.tamper = hide_prepared_from_c
    world.sync(*"abc" * 10)
    # Node c could now complete the certificate in secret, and also claim to have abandoned the set.
    assert sorted(refresh.ceremony.transcript()[3]) == [1, 2]
    refresh.ceremony.state, world.mailbox.tamper = "failed", None
    second = world.mailbox.attempt(refresh)
    world.sync(*"cab" * 10)
    assert not second.certificate
    assert "set_undecided" in logged_codes(world, "a")


def test_r28_a_removed_holder_that_slept_erases_its_share(world):
    world.names.remove("d")
    world.run(world.ask.reshare("abc", eligible=ids(world, "ab")))
    world.run(world.ask.refresh())
    announce(world, "d")
    world.sync("d")
    assert "share_erased" in logged_codes(world, "d")


def test_r30_a_restored_node_keeps_its_old_share_when_it_learns_of_the_new_set(world):
    backup = world.back_up("s")
    world.run(world.ask.refresh(SIGNING))
    world.restore("s", backup)
    announce(world, "s")
    world.sync("s")
    assert world.epochs(SIGNING)["s"] == 1


def test_r16_an_erase_ends_a_group_on_every_node_and_erases_its_shares(world):
    erase = world.run(world.ask.erase(SIGNING))
    announce(world, "sf")
    assert world.store("f").anchors.is_out_of_use(VAULT, SIGNING)
    shown = {
        "documents": world.mailbox.documents(erase),
        "proof": world.mailbox.entries[erase.digest]["certificate"],
    }
    world.mailbox.tamper = lambda _, answer: answer.update(erasures=[shown])
    world.sync(*"stst")
    assert all("share_erased" in logged_codes(world, name) for name in "st")


def test_r16_an_erase_that_was_withheld_until_its_proof_expired_ends_no_group(world, monkeypatch):
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SPARE))
    monkeypatch.setattr(world.store("f"), "now", lambda: erase.intent.expires + 30 * DAY)
    withheld.release("f")
    assert not world.store("f").anchors.is_out_of_use(VAULT, SPARE)


def test_r16_an_erase_needs_the_entry_of_its_target(world):
    with Withholding(world, "fgxy"):
        world.run(world.ask.recovery_into(NEW, "xy", SPARE))
        new = world.mailbox.groups[NEW]
    world.mailbox.groups[NEW] = new
    assert code_after_sync(world, world.ask.erase(NEW)) == "target_not_certified"


def test_a_backup_has_the_entries_and_the_status(world):
    rows = [table for table, _ in tables.read_rows(world.store("s").database)]
    assert (rows.count("history"), rows.count("history_status")) == (3, 1)


# Conflicts


def two_policy_changes(world, **stricter):
    with Withholding(world, "ab") as withheld:
        first = complete(world, change_policy(world, erase_grace=1, **stricter), "ab")
    second = complete(world, change_policy(world, erase_grace=2), "cd")
    withheld.release("abcdst")
    return first.intent.digest(), second.intent.digest()


def test_r39_all_nodes_report_the_same_conflict_and_a_settlement_ends_it(world):
    first, second = two_policy_changes(world)
    assert {status(world, name).conflict for name in "abcdst"} == {
        " ".join(sorted((first.hex(), second.hex())))
    }
    assert "history_conflict" in logged_codes(world, "s")
    listed = world.command("s", "changes", "list").output
    assert all(
        text in listed for text in ("CONFLICT", f"side {first.hex()[:16]}", f"side {second.hex()[:16]}")
    )
    assert code_after_sync(world, world.ask.sign(TEXT, SIGNING), "s") in (
        "history_conflict",
        "unknown_policy",
    )
    assert code_after_sync(world, world.ask.refresh(SIGNING), "s") == "history_conflict"
    settling = settlement(world, second, first)
    assert code_after_sync(world, settling) == ""
    assert "SETTLES A CONFLICT" in description_of(world, "a", settling)
    complete(world, settling, "ac")
    announce(world, "abcdst")
    assert policies(world, "abcdst") == {settling.new_policy.hash()}
    assert world.store("a").pending_changes.all() == []
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED


def test_r39_a_settlement_must_end_the_known_conflict_and_satisfy_every_side(world):
    root = world.mailbox.tip
    first, second = two_policy_changes(world, export_approvals=3)
    codes = {
        "leaves a side": code_after_sync(world, settlement(world, second, second, approvals=3)),
        "names more": code_after_sync(world, settlement(world, second, first, bytes(32), approvals=3)),
        "too few": code_after_sync(world, settlement(world, second, first)),
        "goes back": code_after_sync(world, settlement(world, root, first, second, approvals=3)),
    }
    assert codes == {
        "leaves a side": "history_conflict",
        "names more": "unknown_history",
        "too few": "history_conflict",
        "goes back": "unknown_history",
    }
    settling = settlement(world, second, first, approvals=3)
    world.approve(settling, "c", "d")
    assert settling.state != SUCCEEDED
    complete(world, settling, "a")


def test_r39_a_conflict_stops_a_pending_erasure_and_the_old_main_group_can_keep_its_shares(world):
    complete(world, change_policy(world, erase_grace=DAY), "ab")
    with Withholding(world, "ab") as withheld:
        change = complete(world, change_policy(world, request_lifetime=2 * DAY), "ab")
    recovery = world.run(world.ask.recovery_into(NEW, "xy", SPARE))
    announce(world, "c")
    assert active_groups(world, "c") == []
    withheld.release("abcd")
    store = world.store("c")
    assert store.shares.due_for_erasure(store.now() + 2 * DAY) == []
    world.ask.policy = change.new_policy
    complete(world, settlement(world, change.intent.digest(), recovery.intent.digest()), "ac")
    announce(world, "abcdx")
    assert [active_groups(world, name) for name in "abcd"] == [[GROUP]] * 4
    assert code_after_sync(world, world.ask.sign(TEXT, NEW), "x") == "source_not_main"
    assert world.run(world.ask.sign(TEXT)).state == SUCCEEDED


def test_r39_a_change_by_holders_who_were_replaced_meanwhile_is_a_conflict(world):
    with Withholding(world, "cd") as withheld:
        stale = complete(world, change_policy(world, erase_grace=1), "cd")
    world.names = list("abxy")
    world.run(world.ask.reshare("abxy", eligible=ids(world, "ab")))
    withheld.release("abs")
    assert {status(world, name).conflict for name in "abs"} == {stale.digest}
    settling = complete(world, settlement(world, world.mailbox.tip, stale.intent.digest()), "ab")
    announce(world, "s")
    assert policies(world, "s") == {settling.new_policy.hash()}


def test_r39_an_erase_that_arrives_after_its_proof_expired_is_the_same_conflict_everywhere(
    world, monkeypatch
):
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SIGNING))
    dates = {"not_before": now_ms(), "expires": erase.intent.expires}
    complete(world, with_intent(world, world.ask.role_change(SIGNING), **dates), "abst")
    withheld.release("s")
    monkeypatch.setattr(world.store("t"), "now", lambda: erase.intent.expires + 30 * DAY)
    announce(world, "t")
    assert status(world, "s").conflict
    assert status(world, "t").conflict == status(world, "s").conflict


def test_r39_a_recovery_group_settles_although_a_withheld_erase_of_it_has_lapsed(world, monkeypatch):
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SPARE))
    first, second = two_policy_changes(world)
    monkeypatch.setattr(erase_proof, "valid_until", lambda intent: 0)
    withheld.release("fg")
    link = HistoryLink(second, settles=(first, erase.intent.digest()), approvals=2)
    assert code_after_sync(world, world.ask.recovery_into(NEW, "xy", SPARE, history=link), "f") == ""


def test_r39_a_second_group_with_the_same_id_is_a_conflict_in_which_other_groups_still_sign(world):
    with Withholding(world, "abfg") as withheld:
        world.run(world.ask.share_to(TWIN, "fg", role="recovery", eligible=ids(world, "ab")))
    world.names = list("cdxy")
    world.run(world.ask.share_to(TWIN, "xy", eligible=ids(world, "cd")))
    twin = world.mailbox.groups[TWIN].certificate.hash()
    world.names = list("abcdstfgxy")
    withheld.release("abcdstfx")
    assert code_after_sync(world, world.ask.sign(TEXT, TWIN), "x") in (
        "history_conflict",
        "source_superseded",
    )
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED
    complete(world, settlement(world, world.mailbox.tip, twin), "ab")
    announce(world, "fx")
    held = world.store("f").shares.final_of_group(TWIN)[0]
    assert (status(world, "f").conflict, held.erase_at) == ("", 0)
    assert world.store("x").anchors.newest_certificate(TWIN).encode() == held.certificate


# The switch of an older vault


def test_r39_the_switch_is_final_and_an_offline_recovery_group_still_recovers(unproved):
    world = unproved
    assert "history: not proved" in world.command("a", "changes", "list").output
    switching = switch(world)
    assert code_after_sync(world, switching) == ""
    shown = description_of(world, "a", switching)
    assert ("SWITCHES TO A PROVED HISTORY" in shown, "Switch to a proved history in" in shown) == (True, True)
    assert "Vault freeze" not in shown
    complete(world, switching, "ab")
    announce(world, "abcdst")
    assert "history: proved" in world.command("a", "changes", "list").output
    forge_change(world, with_intent(world, change_policy(world, erase_grace=1), history=None), "abcd")
    announce(world, "s")
    assert policies(world, "s") == {switching.new_policy.hash()}
    world.mailbox.decrees.pop()
    world.names = list("fgxy")
    world.run(world.ask.recovery_into(NEW, "xy", SPARE))
    announce(world, "s")
    assert world.nodes["s"].anchor(VAULT).main_group_id == NEW


def test_r39_a_switch_must_name_the_live_sets_and_the_holder_learns_what_it_omits(unproved):
    world, old = unproved, unproved.mailbox.groups[SIGNING]
    world.run(world.ask.refresh(SIGNING))
    world.announce("a")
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


@pytest.mark.parametrize("last_round", [0, 2], ids=["running", "activated"])
def test_r39_a_withheld_switch_undoes_nothing_on_a_node_that_waits_for_its_share(unproved, last_round):
    world = unproved
    with Withholding(world, "ab") as withheld:
        switching = complete(world, switch(world), "ab")
    later = complete(world, change_policy(world, erase_grace=1), "cd")
    world.names = list("cdxy")
    world.approve(world.ask.share_to(FRESH, "xy", eligible=ids(world, "cd")))
    hide_rounds_from_x_and_y(world, after=last_round)
    world.sync(*"cdxy" * 12)
    assert active_groups(world, "x") == []
    world.mailbox.decrees, world.ask.policy = [withheld._entries[switching.digest]], switching.new_policy
    assert code_after_sync(world, world.ask.share_to(OTHER, "xy"), "x") == "bad_decree"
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
    carrier = world.ask.share_to(OTHER, "xy")
    world.sync("x", "y")
    world.mailbox.requests.remove(carrier)
    assert world.store("x").anchors.newest(SPARE).epoch == 3
    world.mailbox.tamper = None
    world.sync(*"xy" * 4)
    assert active_groups(world, "x") == [SPARE]
    assert world.store("x").anchors.newest(SPARE).epoch == 2


def test_r28_a_holder_that_slept_through_its_removal_and_the_switch_erases_its_share(unproved):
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
    assert active_groups(world, "t") == []


def test_r39_a_recovery_cannot_have_a_set_erased_that_no_entry_names(unproved):
    world = unproved
    with Withholding(world, "stxy"):
        world.run(world.ask.reshare("xy", group_id=SIGNING))
        retires = (RetiredSets(GROUP, 2, world.mailbox.groups[SIGNING].certificate.hash()),)
    complete(world, switch(world), "ab")
    world.names = list("fgcd")
    world.run(with_intent(world, world.ask.recovery_into(NEW, "cd", SPARE), retires=retires))
    announce(world, "xy")
    world.sync("x", "y")
    assert main_group(world, "x") == NEW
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
    world.run(world.ask.refresh(SIGNING))
    announce(world, "a")
    assert world.store("a").anchors.newest(SIGNING).epoch == 3


def test_r39_a_recovery_group_that_was_erased_before_the_switch_needs_the_holders_consent(unproved):
    world = unproved
    world.run(world.ask.erase(SPARE))
    complete(world, switch(world, (GROUP, SIGNING)), "ab")
    world.names = list("fgxy")
    recovery = world.run(world.ask.recovery_into(NEW, "xy", SPARE))
    node = world.nodes["a"]
    entries = node.transport.fetch_entries(VAULT, list(world.mailbox.entries))
    assert (
        refusal_code(RefusalError, lambda: node.checks.history.add(node.anchor(VAULT), entries))
        == "bad_decree"
    )
    assert active_groups(world, "a") == [GROUP]
    node.accept_change(recovery.digest)
    node.checks.history.add(node.anchor(VAULT), entries)
    assert active_groups(world, "a") == []
