"""Tests of key export: one recipient gets the private keys, and only if every share is the certified
share.
"""

import secrets
from dataclasses import replace
from typing import Any

import pytest

from mpc.curves import CURVE_NAMES
from mpc.errors import FaultyParticipant, InvalidCertificate, InvalidParameters, InvalidPoint
from mpc.export import ExportContext, open_export, seal_shares
from mpc.sealing import public_key, seal
from mpc.signing import EXPORT, SigningItem
from tests.mpc.ceremony import Ceremony, run_keygen
from tests.mpc.signing import SigningSession, signing_context

PRIVATE_KEY = b"\x01" * 32


@pytest.fixture(scope="module")
def base() -> Ceremony:
    return run_keygen(2, 3)


def context_of(base: Ceremony, **changes: Any) -> ExportContext:
    context = ExportContext(
        domain="vault",
        digest=bytes(32),
        certificate_hash=base.statement.certificate_hash(),
        recipient=public_key(PRIVATE_KEY),
        curves=CURVE_NAMES,
    )
    return replace(context, **changes)


def sealed_by(base: Ceremony, context: ExportContext, *indices: int) -> dict[int, bytes]:
    return {index: seal_shares(context, base.shares[index], secrets.token_bytes(32)) for index in indices}


@pytest.mark.core
@pytest.mark.parametrize("curves", [CURVE_NAMES, ("secp256k1",), ("ed25519",)])
def test_the_recipient_gets_the_root_private_keys(base: Ceremony, curves: tuple[str, ...]) -> None:
    context = context_of(base, curves=curves)
    for quorum in ((1, 2), (1, 3), (2, 3), (1, 2, 3)):
        keys = open_export(context, base.statement, PRIVATE_KEY, sealed_by(base, context, *quorum))
        assert [key.public.encode() for key in keys] == [
            base.statement.root_extended_public_keys()[name] for name in curves
        ]


@pytest.mark.core
def test_an_export_session_produces_sealed_shares_that_the_recipient_can_open(base: Ceremony) -> None:
    context = signing_context(base, EXPORT, (1, 3), [SigningItem(public_key(PRIVATE_KEY))])
    session = SigningSession(context, base.shares).start()
    sealed = {index: slots[0] for index, slots in session.sent[0].items()}
    for index in (1, 3):
        session.deliver(index, 0)
        assert session.machines[index].finished
    assert session.combined() == ()
    export = ExportContext.of(context, CURVE_NAMES)
    keys = open_export(export, base.statement, PRIVATE_KEY, sealed)
    assert [key.public.curve for key in keys] == list(CURVE_NAMES)
    with pytest.raises(InvalidParameters, match=r"items\.message"):
        replace(context, items=(SigningItem(b"short"),))


def test_an_export_does_not_open_with_another_key_or_context(base: Ceremony) -> None:
    """Neither another key, nor the same recipient for another request, set or curve."""
    context = context_of(base)
    sealed = sealed_by(base, context, 1, 2)
    with pytest.raises(FaultyParticipant):
        open_export(context, base.statement, b"\x02" * 32, sealed)
    for changes in ({"digest": b"\x01" * 32}, {"curves": ("ed25519",)}):
        with pytest.raises(FaultyParticipant):
            open_export(context_of(base, **changes), base.statement, PRIVATE_KEY, sealed)
    with pytest.raises(FaultyParticipant):
        open_export(context, base.statement, PRIVATE_KEY, {2: sealed[1], 1: sealed[2]})


@pytest.mark.core
def test_a_wrong_share_fails_the_export_and_blames_its_holder(base: Ceremony) -> None:
    context = context_of(base)
    sealed = sealed_by(base, context, 1, 2)
    for wrong in (b"\x01" * 64, bytes(64), b"\x01" * 63, b""):
        forged = seal(wrong, context.recipient, context.sealing_context(2), b"\x05" * 32)
        with pytest.raises(FaultyParticipant) as caught:
            open_export(context, base.statement, PRIVATE_KEY, {**sealed, 2: forged})
        assert (caught.value.index, caught.value.code) == (2, "bad_share")


@pytest.mark.core
def test_shares_that_do_not_match_the_root_key_are_refused(base: Ceremony) -> None:
    """A statement whose public shares are no sharing of its root key, with shares that fit them."""
    other = run_keygen(2, 3)
    results = tuple(
        replace(mine, public_shares=theirs.public_shares)
        for mine, theirs in zip(base.statement.curves, other.statement.curves, strict=True)
    )
    forged = replace(base.statement, curves=results)
    context = context_of(base, certificate_hash=forged.certificate_hash())
    sealed = {
        index: seal_shares(context, replace(other.shares[index], statement=forged), b"\x05" * 32)
        for index in (1, 2)
    }
    with pytest.raises(InvalidCertificate, match="root_key"):
        open_export(context, forged, PRIVATE_KEY, sealed)


@pytest.mark.core
def test_an_export_with_an_invalid_context_or_too_few_shares_is_refused(base: Ceremony) -> None:
    for changes in (
        {"certificate_hash": bytes(32)},
        {"domain": "local"},
        {"curves": ()},
        {"curves": CURVE_NAMES[::-1]},
    ):
        with pytest.raises(InvalidParameters):
            sealed_by(base, context_of(base, **changes), 1)
    with pytest.raises(InvalidPoint):
        sealed_by(base, context_of(base, recipient=bytes(32)), 1)
    context = context_of(base)
    sealed = sealed_by(base, context, 3)
    with pytest.raises(InvalidParameters, match="2 shares are needed, but 1 were given"):
        open_export(context, base.statement, PRIVATE_KEY, sealed)
