"""Each condition under which a node stores an entry, or lets a request follow its history (R38, R39)."""

from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from signers.checks.decision_facts import record_erased_group
from signers.checks.governance.acceptances import is_waived
from signers.checks.governance.freeze_checks import _list_holders
from signers.checks.history import proved_history
from signers.checks.history.proved_history import (
    CONFLICT,
    MISSING_ENTRIES,
    UNKNOWN_HISTORY,
    UNPROVED_REQUEST,
    ProvedHistory,
    check_kind,
    check_link,
    verify_for_vault,
)
from signers.checks.history.switch import SwitchChecks
from signers.checks.share_sets.source_and_target import check_new_group_id
from signers.errors import NodeError, RefusalError
from signers.store.tables import NEVER, vault_kinds
from signers.store.tables.anchors import first_anchor
from signers.store.tables.history import HistoryStatus
from signers.store.tables.notice_queue import EVENT
from signers.store.tables.requests import OPERATOR
from signers.store.tables.shares import ABANDONED, FINAL, PREPARED
from signers.workflow.repairs import describe_acceptance
from tests.signers.earlier_release import apply_change
from tests.signers.history_node import HistoryNode, documents
from tests.signers.holder_actions import record_acceptance
from tests.wire.builders import NOW, VAULT, card
from tests.wire.history.entry_builders import (
    build,
    change_policy,
    erase,
    first_key,
    keep,
    new_group,
    promote,
    recover,
    reshare,
    roster,
    switch,
)
from wire.holders.manifest import derive_group_id
from wire.intents.intent import MAX_LIFETIME_MS, HistoryLink

ROOT = first_key(history=HistoryLink())
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "de"), new_group(ROOT, ROOT, "spare", "fg", "recovery")
CHANGE, RIVAL = (change_policy(ROOT, ROOT, erase_grace=grace) for grace in (1, 2))
RECOVERY = recover(ROOT, SPARE, ROOT, "ax")
SIGN = build("Sign", None, ROOT, ROOT.manifest, ROOT.set_hash)
AGREED = HistoryStatus(VAULT, ROOT.digest.hex(), "", "", "")
DISPUTED = replace(AGREED, conflict="ab", usable=f"{ROOT.policy.hash().hex()}:{ROOT.set_hash.hex()}")


@pytest.fixture
def node(tmp_path):
    node = HistoryNode(tmp_path / "node", "a", ROOT)
    with closing(node.store):
        yield node


def refusal(function, *arguments) -> str:
    try:
        function(*arguments)
    except RefusalError as error:
        return error.code
    return ""


def settle(node, built) -> str:
    return refusal(node.checks.history.follow_settlement, node.anchor, built.intent)


def revoke(node, names) -> None:
    for name in names:
        node.anchors.revoke(VAULT, card(name).node_id)


def load_after_restart(node):
    return ProvedHistory(node.store, node.data_key).compute(node.anchor).entries


@pytest.mark.parametrize(
    ("built", "status", "code"),
    [
        (change_policy(None, ROOT), None, ""),
        (switch(ROOT), None, ""),
        (CHANGE, None, UNKNOWN_HISTORY),
        (CHANGE, AGREED, ""),
        (change_policy(None, ROOT), AGREED, UNPROVED_REQUEST),
        (change_policy(CHANGE, ROOT), AGREED, UNKNOWN_HISTORY),
        (CHANGE, DISPUTED, CONFLICT),
        (CHANGE.settling(), DISPUTED, ""),
        (SIGN, DISPUTED, ""),
        (SIGN.but(source=SIGNING.reference), DISPUTED, CONFLICT),
        (SIGN.but(policy_hash=bytes(32)), DISPUTED, CONFLICT),
    ],
)
def test_a_request_follows_the_latest_entry_and_is_allowed_by_every_side(built, status, code):
    assert refusal(check_link, built.intent, status) == code


def test_an_entry_must_be_well_formed_and_of_the_anchors_vault_and_key():
    anchor, change = first_anchor(ROOT.intent, ROOT.certificate), documents(CHANGE)
    for invalid in (documents(first_key()), replace(change, intent="{"), replace(change, decisions=())):
        assert refusal(verify_for_vault, invalid, anchor) == "bad_decree"
    for other in ({"root_keys": ()}, {"vault_id": "other"}, {"organisation_id": "other"}):
        assert refusal(verify_for_vault, change, replace(anchor, **other)) == "bad_decree"


def test_an_invalid_entry_is_refused_and_the_others_are_stored(node):
    assert refusal(node.add, first_key(), ROOT) == "bad_decree"
    assert (node.has(ROOT), node.is_filed(ROOT)) == (True, True)


def test_a_stored_entry_is_neither_verified_nor_enforced_again(node):
    node.add(ROOT)
    node.checks.history.enforce = enforce = Mock()
    node.checks.history.add(node.anchor, [replace(documents(ROOT), decisions=())])
    enforce.assert_not_called()


def test_an_entry_without_its_root_is_stored_and_changes_nothing(node):
    node.hold(ROOT)
    node.add(later := change_policy(CHANGE, ROOT))
    assert (node.has(later), node.store.history.status(VAULT)) == (True, None)


@pytest.mark.parametrize("is_accepted", [False, True])
def test_r6_a_change_by_revoked_holders_needs_acceptance_or_a_later_entry_that_is_no_refresh(
    node, is_accepted
):
    # Without a share, the node would forget the revocations when it stores the root.
    node.hold(ROOT)
    revoke(node, "bc")
    assert refusal(node.add, CHANGE, ROOT, reshare(CHANGE, SIGNING)) == "bad_decree"
    assert (node.has(CHANGE), node.has(ROOT)) == (False, True)
    assert refusal(node.add, CHANGE) == "bad_decree"
    if is_accepted:
        record_acceptance(node.store, CHANGE.digest.hex())
    else:
        node.add(reshare(CHANGE, SPARE, "gh"))
    assert refusal(node.add, CHANGE) == ""


def test_a_recovery_is_stored_even_if_a_dealer_was_revoked(node):
    revoke(node, "f")
    assert refusal(node.add, RECOVERY) == ""


@pytest.mark.unproved
def test_only_a_governance_entry_by_an_erased_recovery_group_needs_the_holders_consent(node):
    for group in (SPARE, ROOT):
        record_erased_group(node.store, erase(None, ROOT, group).intent)
    assert refusal(node.add, CHANGE, reshare(ROOT, SPARE)) == ""
    assert refusal(node.add, RECOVERY) == "bad_decree"
    node.store.requests.add_decision(RECOVERY.vote("a"), OPERATOR)
    assert refusal(node.add, RECOVERY) == ""


@pytest.mark.parametrize(
    ("take_part", "code"),
    [(HistoryNode.hold, "bad_decree"), (HistoryNode.join, "bad_decree"), (HistoryNode.file, "")],
)
@pytest.mark.unproved
def test_a_switch_from_another_policy_is_refused_by_a_node_that_has_or_receives_a_share(
    node, take_part, code
):
    take_part(node, ROOT)
    apply_change(node.store, node.data_key, CHANGE.intent)
    outdated = switch(ROOT)
    assert refusal(node.add, outdated) == code
    record_acceptance(node.store, outdated.digest.hex())
    assert refusal(node.add, outdated) == ""


@pytest.mark.parametrize(
    ("holders", "source", "code"),
    [("abx", ROOT, "bad_decree"), ("abc", ROOT, ""), ("abx", reshare(None, ROOT), "")],
)
@pytest.mark.unproved
def test_a_switch_is_refused_if_a_later_main_set_has_other_holders(node, holders, source, code):
    node.hold(reshare(None, ROOT, holders))
    assert refusal(node.add, switch(source)) == code


@pytest.mark.parametrize(("first", "second"), [(CHANGE, RIVAL), (RIVAL, CHANGE)])
def test_in_a_conflict_a_node_stays_on_its_side_until_a_settlement_follows_another(node, first, second):
    node.add(ROOT, first)
    node.add(second)
    assert node.anchor.policy_hash == first.new_policy.hash()
    assert settle(node, change_policy(second, ROOT).settling(first)) == ""
    assert node.anchor.policy_hash == second.new_policy.hash()


def test_a_new_set_needs_its_line_and_starts_a_line_only_if_its_predecessor_has_no_entry(node):
    refresh = reshare(ROOT, SIGNING)
    intents = refresh.intent, refresh.but(history=HistoryLink(ROOT.digest, starts_line=True)).intent
    for entry, codes in ((ROOT, [MISSING_ENTRIES, ""]), (SIGNING, ["", UNKNOWN_HISTORY])):
        node.add(entry)
        assert [refusal(node.checks.history.check_line, node.anchor, each) for each in intents] == codes


def test_a_settlement_follows_a_side_and_overrules_exactly_the_others_with_enough_approvals(node):
    node.add(ROOT, SIGNING, CHANGE, RIVAL)
    change = change_policy(CHANGE, ROOT)
    assert settle(node, change_policy(ROOT, ROOT).settling(CHANGE, RIVAL)) == UNKNOWN_HISTORY
    assert settle(node, change.settling(RIVAL, SIGNING)) == UNKNOWN_HISTORY
    assert settle(node, change.settling()) == CONFLICT
    assert settle(node, change.settling(RIVAL, approvals=1)) == CONFLICT
    assert settle(node, change.settling(CHANGE, RIVAL)) == ""


def test_only_a_mere_receiver_of_shares_follows_a_settlement_of_an_unknown_conflict(node):
    own = new_group(ROOT, ROOT, "own", "af", "recovery")
    node.add(ROOT, SIGNING, SPARE, own)
    for built in (CHANGE, promote(ROOT, SPARE, SIGNING), recover(ROOT, own, ROOT, "ax")):
        assert settle(node, built.settling()) == UNKNOWN_HISTORY
    node.hold(ROOT)
    node.store.shares.retire([node.share(ROOT)], 1)
    assert settle(node, RECOVERY.settling()) == ""
    assert node.share(ROOT).erase_at == 1


def test_a_settlement_keeps_only_a_known_set_of_a_group_that_has_rivals(node):
    rivals = [reshare(ROOT, SIGNING) for _ in range(2)]
    node.add(ROOT, SIGNING, SPARE, *rivals)
    assert settle(node, keep(ROOT, ROOT, SPARE)) == UNKNOWN_HISTORY
    assert settle(node, keep(ROOT, ROOT, reshare(ROOT, SIGNING))) == UNKNOWN_HISTORY
    assert settle(node, keep(ROOT, ROOT, rivals[0])) == ""


def test_a_settlement_must_not_create_a_rival_set(node):
    node.add(ROOT, SPARE, CHANGE, RIVAL, second := reshare(ROOT, ROOT))
    assert settle(node, recover(CHANGE, SPARE, ROOT, "ax").settling(RIVAL)) == CONFLICT
    assert settle(node, recover(CHANGE, SPARE, second, "ax").settling(RIVAL)) == ""
    assert settle(node, change_policy(CHANGE, ROOT).settling(RIVAL)) == ""


def test_following_a_settlement_does_not_hide_a_side_that_was_stored_meanwhile(node):
    node.add(ROOT, CHANGE, RIVAL)
    history = node.checks.history
    before = history.compute(node.anchor)
    node.add(third := change_policy(ROOT, ROOT))
    history.compute = Mock(side_effect=[before, history.compute(node.anchor)])
    assert settle(node, change_policy(CHANGE, ROOT).settling(RIVAL)) == ""
    assert third.digest.hex() in node.store.history.status(VAULT).conflict


def test_a_stored_entry_is_verified_again_only_if_it_has_no_mac(node, monkeypatch):
    monkeypatch.setattr(proved_history, "verify_for_vault", verify := Mock(wraps=verify_for_vault))
    node.add(ROOT)
    node.store.history.save(documents(CHANGE), proved=True)
    for _ in range(2):
        assert load_after_restart(node) == {each.digest: each.entry for each in (ROOT, CHANGE)}
        assert verify.call_count == 2


@pytest.mark.parametrize(("built", "field"), [(SIGNING, "policy"), (CHANGE, "new_policy")])
def test_an_entry_whose_policy_was_changed_in_the_database_does_not_count(node, built, field):
    node.add(ROOT, built)
    changed = replace(documents(built), **{field: documents(RIVAL).new_policy})
    sql = "UPDATE history SET documents = ? WHERE digest = ?"
    node.store.database.execute(sql, (changed.encode().decode(), changed.entry_id))
    assert load_after_restart(node).keys() == {ROOT.digest}


@pytest.mark.parametrize(("other_vaults", "reads"), [(15, 0), (16, 1)])
def test_the_entries_of_the_last_sixteen_vaults_stay_in_memory(node, other_vaults, reads):
    node.add(ROOT)
    node.store.history.get = read = Mock(wraps=node.store.history.get)
    for vault_id in (*map(str, range(other_vaults)), VAULT):
        node.checks.history.compute(replace(node.anchor, vault_id=vault_id))
    assert read.call_count == reads


def test_a_settlement_must_keep_the_sets_that_it_uses(node):
    lost, own = reshare(ROOT, ROOT), reshare(ROOT, ROOT)
    node.add(ROOT, SIGNING, SPARE, lost, own, newest := reshare(ROOT, own))
    for built in (
        change_policy(ROOT, newest),
        promote(ROOT, newest, SIGNING),
        recover(ROOT, SPARE, newest, "ax"),
    ):
        outcomes = [
            settle(node, built.settling(keeps=(each.entry.created_set,))) for each in (lost, own, newest)
        ]
        assert outcomes == [CONFLICT, CONFLICT, ""]


def test_a_settlement_must_not_continue_a_side_that_has_dropped_its_source(node):
    lost, own = reshare(ROOT, ROOT), reshare(ROOT, ROOT)
    other_side, own_side = keep(ROOT, lost, lost), keep(ROOT, own, own)
    node.add(ROOT, lost, own, other_side, own_side)
    assert settle(node, change_policy(other_side, own).settling(own_side)) == CONFLICT
    assert settle(node, change_policy(own_side, own).settling(other_side)) == ""


@pytest.mark.parametrize(
    ("change", "is_told"),
    [
        (reshare(ROOT, ROOT, "xy"), True),
        (recover(ROOT, SPARE, ROOT, "xy", "new"), True),
        (reshare(ROOT, ROOT), False),
    ],
)
def test_a_departing_holder_is_told_to_keep_its_node(node, change, is_told):
    node.hold(ROOT, *[] if is_told else [change])
    node.add(ROOT, SPARE, change)
    assert node.share(ROOT).erase_at
    assert node.store.notices.has(f"{EVENT} replaced {node.share(ROOT).session_id}") == is_told


def test_a_dropped_set_is_not_recovered_while_the_kept_set_is_withheld(node):
    kept, dropped = reshare(ROOT, ROOT), reshare(ROOT, ROOT)
    node.add(ROOT, SPARE, dropped, settlement := keep(ROOT, kept, kept))
    recovery = recover(settlement, SPARE, dropped, "ax").intent
    assert refusal(node.checks.history.check_line, node.anchor, recovery) == "target_superseded"


def test_a_recovery_that_settles_a_conflict_may_replace_a_set_that_a_side_has_dropped(node):
    rivals = [reshare(ROOT, ROOT) for _ in range(2)]
    sides = [keep(ROOT, each, each) for each in rivals]
    node.add(ROOT, SPARE, *rivals, *sides)
    for kept, own, other in zip(rivals, sides, reversed(sides), strict=True):
        recovery = recover(own, SPARE, kept, "ax").settling(other)
        assert refusal(node.checks.history.check_line, node.anchor, recovery.intent) == ""


def test_r6_a_change_by_revoked_holders_is_stored_only_as_a_side_of_a_conflict(node):
    node.add(ROOT, RIVAL)
    revoke(node, "bc")
    assert refusal(node.add, change_policy(RIVAL, ROOT)) == "bad_decree"
    node.add(CHANGE)
    assert CHANGE.digest.hex() in node.store.history.status(VAULT).conflict


@pytest.mark.parametrize(
    ("built", "codes"),
    [
        pytest.param(change_policy(CHANGE, ROOT), [CONFLICT, ""], id="same rules"),
        pytest.param(change_policy(CHANGE, ROOT, erase_grace=3), [CONFLICT, CONFLICT], id="changed rule"),
        pytest.param(recover(CHANGE, SPARE, ROOT, "ax"), ["", ""], id="mere receiver"),
    ],
)
def test_a_voter_can_accept_too_few_approvals_only_for_a_settlement_that_changes_no_rule(node, built, codes):
    node.add(ROOT, SPARE, CHANGE, RIVAL)
    built = built.but(min_software="0.5.0")
    assert settle(node, built.settling(RIVAL)) == ""
    before = settle(node, short := built.settling(RIVAL, approvals=1))
    record_acceptance(node.store, short.digest.hex())
    assert [before, settle(node, short)] == codes


KEPT, DROPPED = reshare(ROOT, SPARE, "fg"), reshare(ROOT, SPARE, "af")
LEGACY = new_group(None, ROOT, "legacy", "af", "recovery")


def test_a_recovery_may_drop_its_own_source(node):
    node.add(ROOT, SPARE, KEPT, DROPPED)
    assert settle(node, recover(ROOT, DROPPED, ROOT, "ax").settling(keeps=(KEPT.entry.created_set,))) == ""


@pytest.mark.unproved
def test_a_set_of_a_switch_is_hearsay_unless_it_is_main_or_held_or_has_an_entry(node):
    node.hold(own := new_group(None, ROOT, "own", "ad"))
    node.add(switch(ROOT, own, LEGACY, SPARE), SPARE)
    assert SwitchChecks(node.store, node.data_key).find_hearsay(
        node.checks.history.list_entries(node.anchor)
    ) == {LEGACY.set_hash}


@pytest.mark.unproved
def test_a_known_set_is_hearsay_only_if_the_node_has_kept_it_in_place_of_an_unknown_one(node):
    kept, invented = (new_group(None, ROOT, "kept", names) for names in ("de", "xy"))
    node.file(kept, LEGACY, reshare(None, LEGACY))
    node.add(switch(ROOT, invented, LEGACY, unknown := new_group(None, ROOT, "unknown", "gh")))
    node.anchors.unfile([unknown.set_hash], VAULT, node.data_key)
    entries = node.checks.history.list_entries(node.anchor)
    hearsay = SwitchChecks(node.store, node.data_key).find_hearsay(entries)
    assert hearsay == {each.set_hash for each in (kept, invented, LEGACY, unknown)}


@pytest.mark.unproved
@pytest.mark.parametrize("evidence", ["none", "an entry", "an own share", "an own approval"])
def test_a_node_disputes_a_named_set_only_if_nothing_but_the_switch_speaks_for_it(node, evidence):
    known, named = (new_group(None, ROOT, "signing", names) for names in ("ad", "xy"))
    entries = [root := switch(ROOT, named)]
    (node.hold if evidence == "an own share" else node.file)(known)
    if evidence == "an entry":
        entries.append(reshare(root, named))
    if evidence == "an own approval":
        node.store.requests.add_decision(root.vote("a"), OPERATOR)
    keeps = SwitchChecks(node.store, node.data_key).keeps_known_set(
        [each.entry for each in entries], root.intent, named.reference.named_set, named.certificate
    )
    assert keeps == (evidence == "none")


@pytest.mark.unproved
def test_the_set_that_has_approved_a_switch_is_proved_on_a_node_without_a_share(node):
    unproved = SwitchChecks(node.store, node.data_key).find_unproved([switch(ROOT, LEGACY).entry])
    assert unproved == {LEGACY.set_hash}


def may_freeze(node, name) -> bool:
    return card(name).node_id in _list_holders(node.store, node.data_key, node.anchor)


def test_in_a_conflict_the_holders_of_a_set_that_replaces_the_nodes_own_can_freeze(node):
    node.hold(ROOT)
    node.add(ROOT, SPARE, RECOVERY, recover(ROOT, SPARE, ROOT, "ay"))
    assert [may_freeze(node, name) for name in "xy"] == [True, True]


@pytest.mark.unproved
def test_only_in_a_conflict_can_the_holders_of_a_named_set_freeze_against_the_nodes_own_share(node):
    own, named = (new_group(None, ROOT, "signing", names) for names in ("ad", "xy"))
    node.hold(own)
    node.add(root := switch(ROOT, named))
    assert not may_freeze(node, "x")
    node.add(*(change_policy(root, ROOT, erase_grace=grace) for grace in (1, 2)))
    assert may_freeze(node, "x")


def test_the_holders_of_an_unverified_set_that_a_settlement_keeps_cannot_freeze(node):
    node.know(SPARE)
    node.add(ROOT, keep(ROOT, ROOT, SPARE))
    assert not may_freeze(node, "f")


@pytest.mark.unproved
def test_the_holders_of_an_erased_group_that_a_switch_names_cannot_freeze(node):
    assert not may_freeze(node, "f")
    node.add(root := switch(ROOT, LEGACY))
    assert may_freeze(node, "f")
    node.add(erase(root, ROOT, LEGACY))
    assert not may_freeze(node, "f")


def test_a_refusal_expires_unless_its_entry_is_stored_and_then_only_a_switch_can_be_accepted(node):
    def refuse():
        node.now += 1
        is_waived(node.store, CHANGE.intent, "a refusal")
        return [each.keep_until for each in node.store.facts.about(f"refusal of {CHANGE.digest.hex()}")]

    assert refuse() == refuse() == [NOW + 1 + 4 * MAX_LIFETIME_MS]
    node.add(ROOT, CHANGE)
    assert refuse() == [NEVER]
    with pytest.raises(NodeError, match="already applied"):
        describe_acceptance(node.store, CHANGE.digest.hex())


def reinstate(node, source, *, is_accepted=True) -> bool:
    recovery = recover(ROOT, source, ROOT, "ax")
    arguments = node.anchor, recovery.intent, source.entry.created_set
    assert not node.checks.history.reinstate(*arguments, has_ended=True)
    if is_accepted:
        record_acceptance(node.store, recovery.digest.hex())
    return node.checks.history.reinstate(*arguments, has_ended=True)


@pytest.mark.unproved
def test_a_set_without_an_entry_is_reinstated_unless_the_nodes_share_of_it_is_retired(node):
    node.hold(LEGACY, second := reshare(None, LEGACY))
    node.hold(reshare(None, second), state=PREPARED)
    node.store.shares.retire([node.share(LEGACY)], 1)
    assert (reinstate(node, LEGACY), reinstate(node, second)) == (False, True)


@pytest.mark.parametrize(("is_accepted", "state"), [(False, ABANDONED), (True, FINAL)])
def test_a_dropped_set_is_reinstated_only_after_acceptance(node, is_accepted, state):
    node.hold(DROPPED)
    node.add(ROOT, SPARE, KEPT, DROPPED, keep(ROOT, ROOT, KEPT))
    assert [reinstate(node, each, is_accepted=is_accepted) for each in (KEPT, DROPPED)] == [
        False,
        is_accepted,
    ]
    assert node.share(DROPPED).state == state


@pytest.mark.unproved
def test_an_acceptance_revives_no_share_unless_the_entries_show_that_it_was_dropped(node):
    node.hold(LEGACY)
    node.store.shares.set_dropped(node.share(LEGACY).session_id, True)
    assert reinstate(node, LEGACY, is_accepted=True)
    assert node.share(LEGACY).state == ABANDONED


SWITCH, OMITTED = switch(ROOT, LEGACY), new_group(None, ROOT, "omitted", "ad")
REFRESHED = reshare(SWITCH, LEGACY)
RENAMED = build("Reshare", None, LEGACY, roster("other", "af", "recovery", epoch=2))


@pytest.mark.parametrize(
    ("built", "code"),
    [
        pytest.param(reshare(SWITCH, LEGACY), "", id="named source"),
        pytest.param(reshare(SWITCH, reshare(None, LEGACY)), "", id="its successor"),
        pytest.param(reshare(SWITCH, RENAMED), "disputed_source", id="its successor in another group"),
        pytest.param(reshare(SWITCH, SIGNING), "", id="source with an entry"),
        pytest.param(reshare(SWITCH, OMITTED), "disputed_source", id="omitted source"),
        pytest.param(reshare(None, OMITTED), "", id="unproved request"),
        pytest.param(promote(SWITCH, ROOT, LEGACY), "target_not_certified", id="promotion of a named set"),
        pytest.param(promote(SWITCH, ROOT, REFRESHED), "", id="promotion after a Refresh"),
    ],
)
@pytest.mark.unproved
def test_a_set_without_an_entry_is_never_promoted_and_deals_only_if_named_or_accepted(node, built, code):
    node.add(SWITCH, REFRESHED, SIGNING)
    check = (
        SwitchChecks(node.store, node.data_key).check_sets,
        node.checks.history.list_entries(node.anchor),
        built.intent,
        built.source.certificate,
    )
    assert refusal(*check) == code
    record_acceptance(node.store, built.digest.hex())
    assert refusal(*check) == ("" if code == "disputed_source" else code)


@pytest.mark.parametrize(
    ("salt", "code"), [("abc", ""), ("ABC", "target_mismatch"), ("xyz", "target_mismatch")]
)
def test_r36_a_derived_group_id_must_be_a_uuid_in_lower_case(store, salt, code):
    built = new_group(ROOT, ROOT, derive_group_id(VAULT, "signing", SIGNING.manifest.node_ids, salt), "de")
    assert refusal(check_new_group_id, store, built.intent, built.manifest) == code


@pytest.mark.parametrize(
    ("kind", "codes"),
    [
        (vault_kinds.UNPROVED, ["", ""]),
        (vault_kinds.UNKNOWN, [UNPROVED_REQUEST, ""]),
    ],
)
def test_r40_a_switch_waits_until_the_kind_of_the_vault_is_known(kind, codes):
    changes = SWITCH, CHANGE
    assert [refusal(check_kind, each.intent, kind) for each in changes] == codes


@pytest.mark.unproved
def test_a_recovery_that_arrives_before_its_switch_is_not_checked_as_a_switch(node):
    node.hold(ROOT)
    node.add(recovery := recover(SWITCH, SPARE, ROOT, "ax"))
    assert node.has(recovery)


def test_an_entry_that_was_stored_since_its_verification_is_not_judged_again(node):
    node.add(ROOT, CHANGE)
    revoke(node, "bc")
    verified = verify_for_vault(documents(CHANGE), node.anchor)
    assert node.checks.history.add_verified(node.anchor, [verified]) == {}


def test_only_a_recovery_reinstates_a_set_and_only_if_that_set_has_ended(node):
    source = new_group(None, ROOT, "legacy", "fg", "recovery")
    recovery = recover(ROOT, source, ROOT, "ax")
    assert [
        node.checks.history.reinstate(
            node.anchor, built.intent, source.entry.created_set, has_ended=has_ended
        )
        for built, has_ended in ((recovery, True), (recovery, False), (reshare(ROOT, source), True))
    ] == [True, False, False]


def test_a_recovery_that_other_nodes_deal_from_a_dropped_set_does_not_revive_the_nodes_share(node):
    node.hold(dropped := reshare(ROOT, SPARE, "fga"))
    node.add(ROOT, SPARE, KEPT, dropped, keep(ROOT, ROOT, KEPT))
    recovery = recover(ROOT, dropped, ROOT, "ax").but(eligible=SPARE.manifest.node_ids)
    assert node.checks.history.reinstate(
        node.anchor, recovery.intent, dropped.entry.created_set, has_ended=False
    )
    assert node.share(dropped).state == ABANDONED
