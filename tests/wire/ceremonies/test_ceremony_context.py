"""Tests of deriving a ceremony's context from an approved intent: everybody gets the same roster and session
id (R20, R21).
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import permutations

import pytest

from mpc.session import SessionContext
from tests.wire.builders import BATCH, intent, main_group, manifest, node_ids, reference, rosters
from wire.ceremonies.ceremony_context import (
    IMPORT_PROTOCOL,
    KEYGEN_PROTOCOL,
    RESHARE_PROTOCOL,
    choose_dealers,
    early_signer_sets,
    protocol_for,
    session_context,
    signing_context,
)
from wire.codec.fields import WireError
from wire.intents.intent import SHARING_TYPES
from wire.intents.key_import_export import Importer

MAIN = node_ids("alice", "bob", "carol")


def context_of(type: str, dealers: Sequence[str] = (), attempt: int = 1) -> SessionContext:
    target, source = rosters(type)
    return session_context(intent(type), target, source, attempt, dealers)


def test_the_protocol_follows_from_the_type() -> None:
    assert {type: protocol_for(type) for type in SHARING_TYPES} == {
        "KeyGen": KEYGEN_PROTOCOL,
        "KeyGenFromKeyGroup": RESHARE_PROTOCOL,
        "Recovery": RESHARE_PROTOCOL,
        "Refresh": RESHARE_PROTOCOL,
        "Reshare": RESHARE_PROTOCOL,
        "Import": IMPORT_PROTOCOL,
    }


def test_a_keygen_context_has_all_holders_and_no_separate_dealers() -> None:
    context = context_of("KeyGen")
    assert [member.node_id for member in context.participants] == list(MAIN)
    assert (context.dealers, context.pure_dealers, context.previous_certificate_hash) == ((), 0, b"")


def test_pure_dealers_come_after_the_receivers_in_the_order_of_their_shares() -> None:
    context = context_of("KeyGenFromKeyGroup", (MAIN[2], MAIN[0]))
    assert [member.node_id for member in context.participants] == [
        *node_ids("dave", "erin"),
        MAIN[0],
        MAIN[2],
    ]
    assert [(dealer.index, dealer.source_index) for dealer in context.dealers] == [(3, 1), (4, 3)]
    assert (context.receivers, context.pure_dealers) == (2, 2)


def test_a_dealer_that_also_receives_is_listed_as_one_participant() -> None:
    context = context_of("Reshare", (MAIN[1], MAIN[2]))
    # alice, bob, judy and mallory receive; carol only deals.
    assert [(dealer.index, dealer.source_index) for dealer in context.dealers] == [(2, 2), (5, 3)]
    assert (context.size, context.receivers) == (5, 4)
    assert context.participants[4].node_id == MAIN[2]


@pytest.mark.parametrize("type", ["KeyGenFromKeyGroup", "Recovery", "Refresh", "Reshare"])
def test_r20_the_order_in_which_dealers_are_named_does_not_matter(type: str) -> None:
    _, source = rosters(type)
    assert source is not None
    ids = {context_of(type, order).session_id() for order in permutations(source.node_ids[:2])}
    assert len(ids) == 1


def test_r20_the_session_id_covers_attempt_dealers_and_request() -> None:
    target, source = rosters("Refresh")
    contexts = [
        context_of("Refresh", MAIN[:2]),
        context_of("Refresh", MAIN[:2], attempt=2),
        context_of("Refresh", MAIN[1:]),
        session_context(intent("Refresh", nonce=bytes(32)), target, source, 1, MAIN[:2]),
    ]
    assert len({context.session_id() for context in contexts}) == len(contexts)


def test_a_dealer_outside_the_source_group_is_refused() -> None:
    (mallory,) = node_ids("mallory")
    with pytest.raises(WireError, match="not a holder of the source group"):
        context_of("Refresh", (MAIN[0], mallory))
    with pytest.raises(WireError, match="not a holder of the source group"):
        context_of("KeyGen", (MAIN[0],))


def test_r21_dealers_are_the_first_available_holders_in_the_intents_eligible_order() -> None:
    preferring = intent("Refresh", eligible=(MAIN[2], MAIN[0], MAIN[1]))
    assert choose_dealers(preferring, set(MAIN)) == (MAIN[2], MAIN[0])
    assert choose_dealers(preferring, {MAIN[0], MAIN[1]}) == (MAIN[0], MAIN[1])
    assert choose_dealers(preferring, {MAIN[1]}) == (MAIN[1],)
    assert choose_dealers(intent("KeyGen"), set(MAIN)) == ()


def test_the_importer_alone_deals_and_is_a_holder() -> None:
    context = context_of("Import")
    assert [(dealer.index, dealer.source_index) for dealer in context.dealers] == [(1, 0)]
    assert (context.receivers, context.pure_dealers) == (3, 0)
    target, _ = rosters("Import")
    stranger = intent("Import", importer=Importer(*node_ids("mallory")))
    with pytest.raises(WireError, match=r"import\.node_id"):
        session_context(stranger, target, None, 1)


@pytest.mark.parametrize("type", ["KeyGen", "Refresh", "Export", "Erase"])
def test_only_a_sign_request_sends_its_first_round_early(type: str) -> None:
    assert early_signer_sets(intent(type)) == ()


@pytest.mark.parametrize(("items", "threshold", "sets"), [(4, 3, 4), (5, 3, 0), (4, 4, 0)])
def test_the_first_round_is_sent_early_for_at_most_four_items_and_three_signers(
    items, threshold, sets
) -> None:
    group, batch = manifest(*"abcde", threshold=threshold), replace(BATCH, items=BATCH.items[:1] * items)
    asked = intent("Sign", source=reference(group), eligible=group.node_ids, sign=batch)
    assert len(early_signer_sets(asked)) == sets


@pytest.mark.parametrize(("type", "field"), [("KeyGen", "source"), ("Refresh", "sign")])
def test_a_request_that_signs_nothing_has_no_signing_context(type: str, field: str) -> None:
    with pytest.raises(WireError, match=rf"intent\.{field}: is missing"):
        signing_context(intent(type), main_group(), 1, MAIN[:2])
