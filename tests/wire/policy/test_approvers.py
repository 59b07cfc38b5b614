"""A policy's approvers and outside approvals: their form, who counts, and the alarms of a change (R42)."""

from dataclasses import replace

import pytest

from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import card, intent, main_group, node_ids, policy, signing_group
from tests.wire.outside_builders import approver, tier
from tests.wire.passkey_builders import authenticator, with_passkeys
from wire.codec.fields import WireError
from wire.policy.required_approvals import outside_approvals_needed, required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.summaries.documents import ParsedDocuments, VaultContext
from wire.summaries.policy_changes import policy_changes
from wire.votes.outside_votes import OutsideVoters

pytestmark = pytest.mark.security
OLGA, OMAR = approver("Olga", "Olga", "Olga's phone"), approver("Omar")
POLICY = policy(spending=(tier(1, approvals=3), tier(10, 2), tier(100, 3)), approvers=(OLGA, OMAR))
OLGAS_KEY = OLGA.credentials[1]


def test_a_policy_keeps_its_approvers():
    assert VaultPolicy.parse(POLICY.encode()) == POLICY
    assert [OLGA.find_credential(each) for each in (OLGAS_KEY.id, b"other")] == [OLGAS_KEY, None]


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"id": card("alice").node_id}, r"\[1\].id: must be a UUID"),
        ({"id": OMAR.id.upper()}, r"\[1\].id: must be a UUID"),
        ({"name": " "}, r"\[1\].name"),
        ({"credentials": ()}, "must list at least one passkey"),
        ({"id": OLGA.id}, "has the id, the name or a passkey of Olga"),
        ({"name": "OLGA"}, "a passkey of Olga"),
        ({"credentials": (replace(OMAR.credentials[0], id=OLGAS_KEY.id),)}, "a passkey of Olga"),
        ({"credentials": (replace(OLGAS_KEY, id=b"another id of 16 bytes"),)}, "a passkey of Olga"),
    ],
)
def test_an_approver_is_well_formed_and_differs_from_the_others(changes, problem):
    with pytest.raises(WireError, match=problem):
        VaultPolicy.parse(policy(approvers=(OLGA, replace(OMAR, **changes))).encode())


@pytest.mark.parametrize(
    ("amounts", "needed"), [((5,), 0), ((11,), 2), ((6, 6), 2), ((101,), 3), ((0,), 0)], ids=str
)
def test_a_payment_needs_the_highest_number_of_the_tiers_that_it_exceeds(amounts, needed):
    batch = evm_batch(*(transaction(PAYEE, value=x * ETH, nonce=at) for at, x in enumerate(amounts)))
    payment = intent("Sign", sign=batch)
    assert outside_approvals_needed(payment, POLICY) == needed
    assert required_votes(payment, signing_group(), POLICY)[0].needed == (3 if any(amounts) else 2)


def test_an_undecoded_payment_exceeds_every_tier_and_another_request_none():
    call = intent("Sign", sign=evm_batch(transaction(PAYEE, b"\x12\x34\x56\x78")))
    assert [outside_approvals_needed(each, POLICY) for each in (call, intent("Reshare"))] == [3, 0]


@pytest.mark.parametrize(("outside", "needed"), [(1, 2), (4, 4), (9, 5)])
def test_a_policy_change_needs_as_many_holders_as_a_tier_needs_people(outside, needed):
    assert policy(spending=(tier(10, outside),)).approvals_for("PolicyChange", 5) == needed


def voters(main=(), paying=()):
    """Return the voters if these cards join the Main group and the group that pays."""
    groups = ((signing_group(), paying), (main_group(), main))
    return OutsideVoters.of(POLICY, *(replace(x, holders=(*x.holders, *more)) for x, more in groups))


def test_main_holders_and_approvers_vote_but_no_service_signer_and_nobody_who_signs():
    everybody = [*node_ids("alice", "bob", "carol"), OLGA.id, OMAR.id]
    assert [*voters(main=(card("dave"), card("judy", kind="service"))).everybody] == everybody
    assert [*OutsideVoters.of(POLICY, signing_group(), None).everybody] == [OLGA.id, OMAR.id]
    assert [*OutsideVoters.of(POLICY, main_group(), main_group()).everybody] == [OLGA.id, OMAR.id]


def test_a_passkey_on_a_signers_card_excludes_its_other_owners():
    own = authenticator("judy").credential()
    found = voters(main=(with_passkeys("judy", own),), paying=(with_passkeys("frank", own, OLGAS_KEY),))
    assert [*found.everybody] == [*node_ids("alice", "bob", "carol"), OMAR.id]


def test_a_holder_and_an_approver_who_share_a_passkey_count_once():
    found, judy, bob = voters(main=(with_passkeys("judy", OLGAS_KEY),)), *node_ids("judy", "bob")
    assert found.count({judy, OLGA.id, OMAR.id, "a stranger"}) == (judy, OMAR.id)
    assert found.count({bob, OLGA.id}) == (bob, OLGA.id)


def list_rows(**changes):
    new = replace(POLICY, predecessor=POLICY.hash(), **changes)
    documents = ParsedDocuments(
        intent("PolicyChange"), main_group(), main_group(), POLICY, new, VaultContext()
    )
    return list(policy_changes(documents))


@pytest.mark.parametrize(
    ("tiers", "alarm"),
    [
        ((tier(1, approvals=3), tier(10, 1), tier(100, 3)), True),
        ((tier(1, approvals=3), tier(10), tier(100, 3)), True),
        ((tier(1, approvals=3), tier(11, 2), tier(100, 3)), True),
        ((tier(1, approvals=3), tier(10, 2)), True),
        ((tier(1, 3),), True),
        ((tier(1, approvals=3), tier(10, 3)), False),
        ((tier(1, approvals=3), tier(9, 2), tier(100, 3)), False),
    ],
)
def test_a_change_that_lowers_either_number_for_any_amount_has_an_alarm(tiers, alarm):
    (row,) = list_rows(spending=tiers)
    assert row.alarm == alarm
    assert (
        "3 for amounts above 1 ETH; 2, and 2 by people outside the group, for amounts above 10" in row.before
    )


def test_only_a_new_approver_or_a_changed_entry_has_an_alarm():
    def rows(*approvers):
        return [(x.what.split()[-1], x.alarm, bool(x.to_verify)) for x in list_rows(approvers=approvers)]

    assert rows(OLGA, OMAR) == []
    assert len(list_rows(required_approvals=3)) == 1
    assert rows(OLGA) == [("Omar", False, False)]
    assert rows(OLGA, OMAR, approver("Eve")) == [("Eve", True, True)]
    assert rows(OLGA, approver("Omar", "Eve")) == [("Omar", False, False), ("Omar", True, True)]
