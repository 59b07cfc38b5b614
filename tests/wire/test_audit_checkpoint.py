"""Tests of audit log checkpoints and the nodes' signed statements about them: every field is signed."""

from dataclasses import replace
from typing import Any

import pytest

from tests.wire.builders import COORDINATOR_KEY, WITNESS, checkpoint, witness
from wire.audit_checkpoint import (
    FORK,
    SEEN,
    Checkpoint,
    WitnessStatement,
    compare_checkpoints,
    extend_hash_chain,
    parse_checkpoint,
)
from wire.codec.canonical_json import CanonicalError, canonical_bytes
from wire.codec.fields import WireError


@pytest.mark.parametrize("made", [checkpoint(), checkpoint(8, bytes([1]) * 32)])
def test_a_checkpoint_round_trips_through_json(made: Checkpoint) -> None:
    assert Checkpoint.from_json(made.to_json()) == made
    assert parse_checkpoint(canonical_bytes(made.to_json())) == made


@pytest.mark.parametrize("word", [witness(), witness(FORK, checkpoint(5))])
def test_a_witness_statement_round_trips_and_yields_its_checkpoint(word: WitnessStatement) -> None:
    assert WitnessStatement.from_json(word.to_json()) == word
    assert word.verify(bytes(WITNESS.verify_key))
    assert not word.verify(bytes(COORDINATOR_KEY.verify_key))
    assert parse_checkpoint(canonical_bytes(word.to_json())) == checkpoint()


@pytest.mark.parametrize(
    "change",
    [
        {"verdict": "audit_went_back"},
        {"checkpoint": checkpoint(6)},
        {"earlier": checkpoint(4)},
        {"earlier": None},
        {"node_id": "quoOther"},
        {"time": 1},
    ],
)
def test_every_field_of_a_witness_statement_is_signed(change: dict[str, Any]) -> None:
    assert not replace(witness(FORK, checkpoint(5)), **change).verify(bytes(WITNESS.verify_key))


@pytest.mark.parametrize("extra", [{"v": 2}, {"v": True}, {"more": 1}, {"sequence": 0}, {"sequence": "7"}])
def test_unknown_versions_and_fields_are_refused(extra: dict[str, Any]) -> None:
    with pytest.raises(WireError):
        Checkpoint.from_json(checkpoint().to_json() | extra)


def test_a_file_that_is_too_large_is_refused_unread() -> None:
    with pytest.raises(CanonicalError, match="larger"):
        parse_checkpoint(b" " * 5000)


def test_a_checkpoint_is_a_fork_unless_the_digests_extend_the_earlier_hash_to_it() -> None:
    digests = [bytes([n]) * 32 for n in range(3)]
    end = extend_hash_chain(bytes(32), digests)
    assert compare_checkpoints(checkpoint(), checkpoint(10, end), digests) == SEEN
    assert compare_checkpoints(checkpoint(), checkpoint(10, end), reversed(digests)) == FORK
