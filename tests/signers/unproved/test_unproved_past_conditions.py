"""Each condition of the rules that apply only to a vault whose first key is unproved (R40)."""

from contextlib import closing
from dataclasses import replace

import pytest

from signers.checks.holders.roster import TrustedPeers
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.checks.unproved.governance_changes import NOT_VOUCHED, apply_change
from signers.checks.unproved.unproved_past import UnprovedPast
from signers.errors import RefusalError
from signers.store.tables.requests import ASK, COMPACTED_ATTEMPT, OPERATOR, REFUSED, RequestRecord
from signers.store.tables.shares import FINAL, PREPARED
from tests.signers.history_node import HistoryNode, documents
from tests.wire.builders import NOW, VAULT, node_ids
from tests.wire.history.entry_builders import (
    change_policy,
    first_key,
    new_group,
    promote,
    recover,
    reshare,
    switch,
)
from wire.intents.intent import CONVERTED

pytestmark = pytest.mark.unproved

FIRST = first_key()
SIGNING, SPARE = new_group(None, FIRST, "signing", "gh"), new_group(None, FIRST, "spare", "fg", "recovery")
PROMOTION = promote(None, FIRST, SIGNING, not_before=NOW + 1)
REFRESHED = reshare(None, SIGNING)
before_and_after_the_switch = pytest.mark.parametrize("has_switched", [False, True])


@pytest.fixture
def node(tmp_path):
    node = HistoryNode(tmp_path / "node", "z", FIRST)
    with closing(node.store):
        node.file(FIRST)
        yield node


def past(node, has_switched=False):
    return UnprovedPast(node.store, node.data_key, VAULT, has_switched=has_switched)


def verifier(node):
    return CertificateVerifier(node.anchors, node.data_key, node.anchor, ())


def show(node, built):
    peers = TrustedPeers(node.store.card(), node.store.pins, node.store.cards, node.data_key)
    return peers, verifier(node), [documents(built)]


def store_request(node, built, **changes):
    texts = built.intent.encode().decode(), "", "", "", "", ""
    record = RequestRecord(built.digest.hex(), "request", VAULT, built.group_id, *texts, ASK, "", "")
    node.store.requests.save(replace(record, **changes))


@before_and_after_the_switch
def test_a_change_without_share_proofs_applies_only_before_the_switch(node, has_switched):
    change = change_policy(None, FIRST)
    past(node, has_switched).apply_changes(*show(node, change))
    assert node.anchor.policy_hash == (change.policy if has_switched else change.new_policy).hash()


@before_and_after_the_switch
def test_a_stored_promotion_retires_a_former_main_group_only_before_the_switch(node, has_switched):
    apply_change(node.store, node.data_key, PROMOTION.but(original_main=CONVERTED).intent)
    past(node, has_switched).record_former_mains([PROMOTION.intent])
    assert node.anchors.is_out_of_use(VAULT, "main") != has_switched


def test_a_vault_without_a_trust_anchor_has_no_former_main_group(node):
    unknown = UnprovedPast(node.store, node.data_key, "other", has_switched=False)
    unknown.record_former_mains([PROMOTION.but(vault_id="other").intent])
    assert not node.anchors.is_retired("other", "main", 1)


@before_and_after_the_switch
def test_a_shown_promotion_keeps_a_former_main_group_only_before_the_switch(node, has_switched):
    node.file(SIGNING)
    promotion = PROMOTION.but(original_main=CONVERTED)
    apply_change(node.store, node.data_key, promotion.intent)
    assert past(node, has_switched).was_kept_for_signing(*show(node, promotion), "main") != has_switched


@pytest.mark.parametrize(
    ("chain", "has_switched", "holders"),
    [([SIGNING], False, "gh"), ([SIGNING], True, ""), ([FIRST], False, ""), ([], False, "")],
)
def test_a_chain_shows_only_the_holders_of_a_set_that_the_node_may_have_missed(
    node, chain, has_switched, holders
):
    shown = past(node, has_switched).list_shown_holders([each.certificate for each in chain])
    assert set(shown) == set(node_ids(*holders))


@pytest.mark.parametrize(
    ("filed", "named", "changes"),
    [
        pytest.param([], SIGNING, {"epoch": 2}, id="another epoch"),
        pytest.param([SIGNING], REFRESHED, {"epoch": 3}, id="a successor with another epoch"),
        pytest.param([SIGNING], SIGNING, {"group_id": "other"}, id="another group"),
        pytest.param([SIGNING, REFRESHED], SIGNING, {}, id="a replaced set"),
    ],
)
def test_a_switch_that_names_a_set_wrongly_is_refused_and_files_nothing(node, filed, named, changes):
    node.file(*filed)
    node.know(named)
    with pytest.raises(RefusalError, match="does not name the live share set"):
        past(node).check_named_set(replace(named.reference.named_set, **changes), verifier(node))
    assert node.is_filed(named) == (named in filed)


def test_a_switch_may_name_a_missed_successor_unless_its_group_has_retired(node):
    node.file(SIGNING)
    node.know(REFRESHED)
    past(node).check_named_set(REFRESHED.reference.named_set, verifier(node))
    node.anchors.retire_group(VAULT, "signing")
    with pytest.raises(RefusalError, match="does not name the live share set"):
        past(node).check_named_set(REFRESHED.reference.named_set, verifier(node))


@pytest.mark.parametrize(
    ("built", "state", "stays"),
    [
        pytest.param(REFRESHED, PREPARED, False, id="first share"),
        pytest.param(REFRESHED, FINAL, True, id="later share"),
        pytest.param(reshare(switch(FIRST), SIGNING), PREPARED, True, id="proved request"),
        pytest.param(FIRST, PREPARED, True, id="first key"),
    ],
)
def test_a_joining_node_forgets_the_groups_that_have_no_part_in_its_dealing(node, built, state, stays):
    node.file(SIGNING, SPARE)
    node.hold(SIGNING, state=state)
    past(node).distrust_earlier_claims(built.intent)
    assert [node.is_filed(each) for each in (FIRST, SIGNING, SPARE)] == [True, True, stays]


@pytest.mark.parametrize(
    ("into", "time", "has_switched", "expected"),
    [
        ("new", NOW + 1, False, (True, "new")),
        ("new", NOW + 1, True, (False, "main")),
        ("new", NOW - 1, False, (False, "main")),
        ("", NOW + 1, True, (False, "main")),
    ],
)
def test_a_recovery_that_is_too_late_installs_no_main_group_and_retires_none(
    node, into, time, has_switched, expected
):
    built = recover(None, SPARE, FIRST, "xz", into).but(not_before=time)
    node.store.history.save(replace(documents(built), certificate=b""), proved=False)
    may_retire = past(node, has_switched).apply_dealing(built.intent, built.certificate)
    assert (may_retire, node.anchor.main_group_id) == expected
    assert node.has(built)


@pytest.mark.parametrize("built", [FIRST, SIGNING])
def test_a_certificate_leads_to_its_checked_request_only_before_the_switch(node, built):
    store_request(node, built)
    assert past(node).find_checked_intent(built.certificate) == built.intent
    assert past(node, has_switched=True).find_checked_intent(built.certificate) is None


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param({"verdict": REFUSED}, id="refused"),
        pytest.param({"attempt": COMPACTED_ATTEMPT}, id="compacted"),
        pytest.param({"intent": SPARE.intent.encode().decode()}, id="another set"),
        pytest.param({"intent": SIGNING.but(vault_id="other").intent.encode().decode()}, id="another vault"),
    ],
)
def test_r26_a_certificate_leads_to_no_request_whose_checks_did_not_pass_its_set(node, changes):
    store_request(node, SIGNING, **changes)
    assert past(node).find_checked_intent(SIGNING.certificate) is None


def test_a_checked_request_by_former_holders_counts_only_if_the_node_has_approved_it(node):
    node.file(reshare(None, FIRST, "de"))
    store_request(node, SIGNING)
    with pytest.raises(RefusalError, match=NOT_VOUCHED):
        past(node).find_checked_intent(SIGNING.certificate)
    node.store.requests.add_decision(SIGNING.vote("z"), OPERATOR)
    assert past(node).find_checked_intent(SIGNING.certificate) == SIGNING.intent
