"""Signed statements about retired shares are accepted only if a later share set replaced them (R26, R28)."""

import pytest

from foundation.audit.sequencer import current_rows
from tests.refusals import refusal_code
from tests.tss.simulation import SimulatedCoordinator
from tss.ceremonies import share_statements
from tss.errors import ItemRefused
from tss.models import Ceremony, SetStatement
from wire.codec.fields import WireError


@pytest.fixture
def superseded_key_gen(keyed: SimulatedCoordinator) -> Ceremony:
    """The KeyGen whose set a Refresh has superseded."""
    keyed.succeeded(type="Refresh")
    return Ceremony.objects.select_related("request").get(request__type="KeyGen")


def test_r28_erased_share_is_recorded_once(keyed: SimulatedCoordinator, superseded_key_gen: Ceremony) -> None:
    alice, bob, _ = keyed.signers
    for signer in (alice, alice, bob):
        signer.state(superseded_key_gen, "erased")
    rows = SetStatement.objects.filter(ceremony=superseded_key_gen, state="erased")
    assert {row.node_id for row in rows} == {alice.node_id, bob.node_id}
    assert current_rows().filter(act="share_set.erased").count() == 2


def test_second_erasure_statement_does_not_overwrite_the_first(
    keyed: SimulatedCoordinator, superseded_key_gen: Ceremony
) -> None:
    alice = keyed.signers[0]
    alice.state(superseded_key_gen, "erased", time=1)
    alice.state(superseded_key_gen, "erased", time=2)
    assert SetStatement.objects.get().signed["time"] == 1


def test_r26_erasure_statement_for_the_active_share_set_is_refused(
    keyed: SimulatedCoordinator, superseded_key_gen: Ceremony
) -> None:
    current = Ceremony.objects.select_related("request").get(request__type="Refresh")
    assert statement_refusal(keyed, current, "erased") == "not_superseded"
    assert statement_refusal(keyed, current, "abandoned") == "activated"


def statement_refusal(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, state: str, **changes: object
) -> str:
    alice = coordinator.signers[0]
    before = SetStatement.objects.count()
    code = refusal_code(ItemRefused, alice.state, ceremony, state, **changes)
    assert SetStatement.objects.count() == before
    return code


def test_r26_erasure_of_a_failed_attempts_share_is_accepted_only_after_a_later_success(
    keyed: SimulatedCoordinator,
) -> None:
    """Prepared, and then not: it is worth nothing once a set of its epoch has become final."""
    alice = keyed.signers[0]
    failed = keyed.started(type="Refresh")
    keyed.play(failed, rounds=1)
    alice.receive(failed)
    keyed.signers[1].abort(failed, 2, code="operator", message="stopped")
    assert statement_refusal(keyed, failed, "erased") == "not_superseded"
    keyed.succeeded(type="Refresh")
    alice.state(failed, "erased")
    assert SetStatement.objects.get().ceremony_id == failed.session_id


def test_erasure_statement_from_a_dealer_without_a_share_is_refused(keyed: SimulatedCoordinator) -> None:
    side = keyed.new_group(type="SigningGroup", signers=keyed.join("Desk", "Server"))
    keyed.succeeded(side, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    made = Ceremony.objects.select_related("request").get(request__target_group=side)
    keyed.succeeded(side, type="Refresh")
    dealer = keyed.signer(made.dealers[0])
    with pytest.raises(ItemRefused) as caught:
        dealer.state(made, "erased")
    assert caught.value.code == "no_share"


def test_forged_statement_or_one_for_another_node_or_share_set_is_refused(
    keyed: SimulatedCoordinator, superseded_key_gen: Ceremony
) -> None:
    alice, bob, _ = keyed.signers
    assert statement_refusal(keyed, superseded_key_gen, "erased", epoch=2) == "other_set"
    assert statement_refusal(keyed, superseded_key_gen, "erased", group_id=str(keyed.vault.id)) == "other_set"
    assert statement_refusal(keyed, superseded_key_gen, "erased", vault_id=str(keyed.group.id)) == "other_set"
    assert statement_refusal(keyed, superseded_key_gen, "erased", session_id=bytes(32)) == "unknown_session"
    assert statement_refusal(keyed, superseded_key_gen, "erased", node_id=bob.node_id) == "foreign_node"
    forged = {**alice.statement(superseded_key_gen, "erased"), "time": 7}
    with pytest.raises(ItemRefused) as caught:
        share_statements.accept_share_statement(node=alice.row, value=forged)
    assert caught.value.code == "bad_signature"
    with pytest.raises(WireError):
        share_statements.accept_share_statement(node=alice.row, value={**forged, "state": "lost"})
