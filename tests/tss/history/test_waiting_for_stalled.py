"""A change waits for a stalled ceremony that it could contradict, until the holders give up on a node."""

from contextlib import contextmanager
from itertools import product

import pytest
from django.db import transaction

from tests.tss.consistency import assert_records_agree
from tests.tss.history.sides import BATCH, allow, change_policy, has_conflict, recover_into_new_group, stall
from tests.tss.request_helpers import from_main, intent, replace_holder, request_error
from tests.tss.simulation import SYSTEM, drive_ceremony, reload_request
from tss import history, services
from tss.errors import ItemRefused
from tss.models import TssRequest
from tss.reports.explanation import explain_request
from tss.requests.stalled import contradicts
from tss.services.guarded_group_changes import delete_group
from tss.services.node_retirement import retire_node
from vaults.selectors import retired_nodes
from vaults.services import HolderChoice
from wire.history.state import Entry, compute_state

POLICY = {"type": "PolicyChange", "policy": {"erase_grace": 1000}}
PROMOTION = {"type": "RoleChange", "original_main": "retired"}


def reshare(group, *joining):
    ids = [*group.holders.values_list("node", flat=True), *(each.node_id for each in joining)]
    return {"group": group, "type": "Reshare", "holders": list(map(HolderChoice, ids)), "threshold": 2}


def stalled_on(keyed, sleeper, **params):
    ceremony = keyed.started(**params)
    stall(keyed, ceremony, sleeper)
    return ceremony


def try_start(keyed, request):
    keyed.start_job(request)
    return reload_request(request).state


def waits_for(request):
    reasons = explain_request(reload_request(request))["waiting_for"]
    return [(each["request_id"], *each["node_ids"]) for each in reasons if each["code"] == "stalled_ceremony"]


def assert_closed(keyed, ceremony, sleeper):
    with pytest.raises(ItemRefused) as caught:
        sleeper.receive(ceremony)
    assert (caught.value.code, has_conflict(keyed)) == ("closed", False)
    assert f"without waiting for {sleeper.name}" in reload_request(ceremony.request).state_reason
    assert not reload_request(ceremony.request).retryable
    assert_records_agree(ceremony.request)


@contextmanager
def undone():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


@pytest.fixture
def carol(keyed):
    return keyed.signers[2]


@pytest.fixture
def ceremony(keyed, carol):
    """A Reshare of the Main group that adds Dave, and that waits for Holder C."""
    return stalled_on(keyed, carol, **reshare(keyed.group, *keyed.join("Dave")))


def test_the_rule_covers_every_pair_in_which_the_nodes_see_a_conflict(keyed, recovery_group, signing_group):
    change_policy(keyed, **allow("Erase", "Reshare", "Recovery", "RoleChange", "KeyGenFromKeyGroup"))
    [dave], by_recovery = keyed.join("Dave"), {"source_group_id": str(recovery_group.id)}
    kinds = {
        "policy": POLICY,
        "promote": {"group": signing_group, **PROMOTION},
        "promote by recovery": {"group": signing_group, **PROMOTION, **by_recovery},
        "recover": recover_into_new_group(keyed, recovery_group),
        "recover in place": {"type": "Recovery", **by_recovery},
        "add group": {"group": keyed.new_group(type="SigningGroup"), **from_main(keyed)},
    }
    for name, group in (("main", keyed.group), ("recovery", recovery_group), ("signing", signing_group)):
        kinds[f"refresh {name}"] = {"group": group, "type": "Refresh"}
        kinds[f"reshare {name}"] = reshare(group, dave)
        kinds[f"erase {name}"] = {"group": group, "type": "Erase"}
    del kinds["erase main"]

    def build_entry(name):
        with undone():
            if name == "recover in place":
                replace_holder(keyed, keyed.signers[1], dave)
            made = intent(keyed.request(**kinds[name]))
        return name, Entry(made, made.nonce if made.makes_shares else b"")

    known, conflicts, waiting = history.load_state(keyed.vault.pk).entries.values(), set(), set()
    for (first, dealing), (second, change) in product(map(build_entry, kinds), map(build_entry, kinds)):
        if dealing.set_hash and compute_state([*known, dealing, change]).conflict:
            conflicts.add((first, second))
        if dealing.set_hash and contradicts(dealing.intent, change.intent):
            waiting.add((first, second))
    assert conflicts <= waiting
    # The coordinator could not publish a Recovery that retires a set which has been replaced.
    others = {("recover", "refresh main"), ("recover", "reshare main")}
    assert waiting - conflicts == others | {pair[::-1] for pair in others}


def test_a_policy_change_waits_for_a_sleeping_holder_and_signing_continues(keyed, ceremony, carol):
    change = keyed.request(**POLICY)
    assert waits_for(change) == [(ceremony.request_id, carol.node_id)]
    assert try_start(keyed, keyed.approve(change)) == "Approved"
    explanation = explain_request(reload_request(change))
    assert "waiting for Holder C" in explanation["summary"]
    assert "name its replacement" in explanation["next"]
    assert try_start(keyed, keyed.approved(type="Sign", batch=BATCH)) == "Running"
    carol.receive(ceremony)
    drive_ceremony(ceremony)
    assert [reload_request(x).state for x in (ceremony.request, change)] == ["Succeeded", "Unsatisfiable"]
    assert not has_conflict(keyed)


def test_naming_the_replacement_of_the_missing_node_closes_the_ceremony(keyed, ceremony, carol):
    change, [spare] = keyed.approved(**POLICY), keyed.join("Spare")
    replace_holder(keyed, carol, spare)
    assert (waits_for(change), try_start(keyed, change)) == ([], "Succeeded")
    assert_closed(keyed, ceremony, carol)


def test_naming_the_replacement_of_another_node_is_no_way_out(keyed, carol):
    dave, spare = keyed.join("Dave", "Spare")
    stalled_on(keyed, dave, **reshare(keyed.group, dave))
    replace_holder(keyed, carol, spare)
    assert try_start(keyed, keyed.approved(**POLICY)) == "Approved"


def test_a_ceremony_with_all_its_messages_is_never_closed(keyed, ceremony, carol):
    change = keyed.approved(**POLICY)
    replace_holder(keyed, carol, *keyed.join("Spare"))
    carol.receive(ceremony)
    assert try_start(keyed, change) == "Approved"
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Succeeded"


@pytest.mark.core
def test_a_late_invalid_message_does_not_block_the_way_out(keyed, ceremony, carol):
    carol.send(ceremony, 3, b"nonsense")
    drive_ceremony(ceremony)
    change = keyed.approved(**POLICY)
    assert try_start(keyed, change) == "Approved"
    replace_holder(keyed, carol, *keyed.join("Spare"))
    assert try_start(keyed, change) == "Succeeded"


def test_expiry_does_not_end_the_wait_but_abandoning_the_share_does(keyed, ceremony, carol):
    TssRequest.objects.filter(pk=ceremony.request_id).update(expires_at=ceremony.started_at)
    services.expire_overdue()
    change = keyed.approved(**POLICY)
    assert try_start(keyed, change) == "Approved"
    carol.state(ceremony, "abandoned")
    assert try_start(keyed, change) == "Succeeded"


def test_a_promotion_goes_ahead_only_if_it_leaves_the_missing_node_out(keyed, signing_group, recovery_group):
    alice = keyed.signers[0]
    ceremony = stalled_on(keyed, alice, **reshare(keyed.group, *keyed.join("Dave")))
    assert try_start(keyed, keyed.approved(signing_group, **PROMOTION)) == "Approved"
    group = keyed.new_group(type="SigningGroup", signers=keyed.signers[1:])
    keyed.succeeded(group, **from_main(keyed), source_node_ids=[x.node_id for x in keyed.signers[1:]])
    assert try_start(keyed, keyed.approved(group, **PROMOTION)) == "Succeeded"
    assert_closed(keyed, ceremony, alice)


def test_a_recovery_closes_the_ceremony_when_it_starts_and_ends_its_retry(keyed, recovery_group):
    bob = keyed.signers[1]
    ceremony = stalled_on(keyed, bob, type="Refresh")
    services.retry_request(actor=SYSTEM, request=ceremony.request)
    recovery = keyed.started(**recover_into_new_group(keyed, recovery_group))
    assert reload_request(ceremony.request).state == "Unsatisfiable"
    assert_closed(keyed, ceremony, bob)
    assert keyed.finish(recovery).state == "Succeeded"


def test_a_repeated_recovery_does_not_give_up_a_sleeping_dealer(keyed, recovery_group, carol):
    dealers = {*recovery_group.holders.values_list("node", flat=True)}
    dealer = next(each for each in keyed.others if each.node_id in dealers)
    replace_holder(keyed, carol, *keyed.join("Dave"))
    params = {"type": "Recovery", "source_group_id": str(recovery_group.id)}
    stalled_on(keyed, dealer, **params)
    assert try_start(keyed, keyed.approved(**params)) == "Approved"


def test_a_lost_replacement_is_given_up_by_naming_another(keyed, recovery_group, carol):
    dave, spare = keyed.join("Dave", "Spare")
    replace_holder(keyed, carol, dave)
    ceremony = stalled_on(keyed, dave, type="Recovery", source_group_id=str(recovery_group.id))
    change = keyed.approved(**POLICY)
    assert try_start(keyed, change) == "Approved"
    replace_holder(keyed, carol, spare)
    assert try_start(keyed, change) == "Succeeded"
    assert_closed(keyed, ceremony, dave)


def test_a_retry_waits_too_and_deleting_the_new_group_is_a_way_out(keyed, recovery_group):
    change_policy(keyed, **allow("Erase", "Recovery"))
    failed = keyed.started(type="Refresh")
    keyed.signers[0].abort(failed, 0, code="operator", message="stopped")
    params = recover_into_new_group(keyed, recovery_group)
    ceremony = stalled_on(keyed, hugo := keyed.others[-1], **params)
    assert "waiting for Hugo" in request_error(keyed, group=recovery_group, type="Erase").message
    retry = services.retry_request(actor=SYSTEM, request=failed.request)
    assert try_start(keyed, retry) == "Approved"
    delete_group(actor=SYSTEM, group=params["group"])
    # The deletion does not show the nodes that the Recovery has ended.
    assert "any PolicyChange" in request_error(keyed, group=recovery_group, type="Erase").message
    assert try_start(keyed, retry) == "Running"
    assert_closed(keyed, ceremony, hugo)
    keyed.finish(retry.ceremonies.latest("attempt"))
    change_policy(keyed, erase_grace=1000)
    assert keyed.request(recovery_group, type="Erase").state == "AwaitingApproval"


def test_another_first_key_closes_a_stalled_first_key(coordinator):
    ceremony = stalled_on(coordinator, carol := coordinator.signers[2])
    coordinator.started(coordinator.new_group(signers=coordinator.signers[:2]))
    assert_closed(coordinator, ceremony, carol)


def test_a_joining_node_is_given_up_by_retiring_it(keyed):
    [dave] = keyed.join("Dave")
    ceremony = stalled_on(keyed, dave, **reshare(keyed.group, dave))
    retire_node(actor=SYSTEM, node=dave.row)
    assert try_start(keyed, keyed.approved(**POLICY)) == "Succeeded"
    assert_closed(keyed, ceremony, dave)


def test_a_retired_node_that_completes_its_ceremony_is_an_ordinary_holder(keyed):
    [dave] = keyed.join("Dave")
    ceremony = stalled_on(keyed, dave, **reshare(keyed.group, dave))
    retire_node(actor=SYSTEM, node=dave.row)
    dave.receive(ceremony)
    drive_ceremony(ceremony)
    assert (keyed.group.holders.count(), list(retired_nodes())) == (4, [])
