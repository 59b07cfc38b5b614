"""Tests of key import: an existing private key becomes an ordinary share set, and no other key can be
substituted.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest
from embit import bip32 as independent

from mpc import dealing, dealing_secrets, import_rules
from mpc.curves import CURVE_NAMES, ED25519, SECP256K1, Curve, curve_named
from mpc.dealing_rules import Source
from mpc.errors import EncodingError, FaultyParticipant, InvalidParameters, ProtocolAbort
from mpc.import_rules import AnnouncedKey
from mpc.polynomial import commit
from mpc.reconstruct import reconstruct
from mpc.session import IMPORT, Dealer, SessionContext
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import ExtendedPublicKey
from tests.mpc.ceremony import Ceremony, make_context, reshare, roster, run_keygen
from tests.mpc.cheating import change_deal, coefficients_of, deal_instead, reseal

PRIVATE_KEYS = (b"\x05" * 32, b"\x06" * 32)
CHAIN_CODE = b"\x07" * 32
ANNOUNCED = tuple(
    AnnouncedKey(name, curve_named(name).base_multiply(secret).encoded, CHAIN_CODE)
    for name, secret in zip(CURVE_NAMES, PRIVATE_KEYS, strict=True)
)
# Node 4 has the keys and will hold no share.
DEALER = 4


def import_context(dealer: int = DEALER, curves: tuple[str, ...] = CURVE_NAMES) -> SessionContext:
    return replace(
        make_context(2, 3, curves=curves),
        protocol=IMPORT,
        participants=roster(max(dealer, 3)),
        dealers=(Dealer(dealer, 0),),
        pure_dealers=int(dealer > 3),
    )


def import_ceremony(
    source: Source = ANNOUNCED, dealer: int = DEALER, private_keys: tuple[bytes, ...] = PRIVATE_KEYS
) -> Ceremony:
    return Ceremony(import_context(dealer), source, private_keys=private_keys)


@pytest.mark.core
@pytest.mark.parametrize("dealer", [2, 4], ids=["a holder deals", "somebody else deals"])
@pytest.mark.parametrize("source", [ANNOUNCED, None], ids=["announced", "not announced"])
def test_the_holders_share_the_imported_keys(dealer: int, source: Source) -> None:
    ceremony = import_ceremony(source, dealer)
    for number in range(4):
        ceremony.run_until(number)
        for index in ceremony.context.indices:
            ceremony.restart(index)
    statement = ceremony.run_until(4).statement
    ceremony.certificate.verify()
    assert set(ceremony.shares) == {1, 2, 3}
    for name, private_key in zip(CURVE_NAMES, PRIVATE_KEYS, strict=True):
        shares = {index: ceremony.shares[index].secret_share(name) for index in (1, 3)}
        assert reconstruct(statement, name, shares) == private_key
        assert (statement.result(name).chain_code == CHAIN_CODE) == (source is not None)


def test_an_imported_xprv_keeps_its_addresses() -> None:
    wallet = independent.HDKey.from_seed(b"\x01" * 32).derive("m/84h/0h/0h")
    key = ExtendedPrivateKey.parse(wallet.to_base58(), "secp256k1")
    announced = (AnnouncedKey("secp256k1", key.public.key, key.public.chain_code),)
    context = import_context(curves=("secp256k1",))
    result = (
        Ceremony(context, announced, private_keys=(key.secret,)).run_until(4).statement.result("secp256k1")
    )
    root = ExtendedPublicKey("secp256k1", result.root_key, result.chain_code)
    for path in ((0, 0), (1, 5)):
        assert root.derive(path).key == wallet.to_public().derive(list(path)).key.sec()


@pytest.mark.core
@pytest.mark.parametrize("curve", CURVE_NAMES)
def test_texts_that_are_no_private_key_are_refused(curve: str) -> None:
    key = ExtendedPrivateKey(
        ExtendedPublicKey(curve, ANNOUNCED[CURVE_NAMES.index(curve)].root_key, CHAIN_CODE),
        PRIVATE_KEYS[CURVE_NAMES.index(curve)],
    )
    assert ExtendedPrivateKey.parse(key.encode(), curve) == key
    (other,) = set(CURVE_NAMES) - {curve}
    for text, name in ((key.public.encode(), curve), (key.encode()[:-1] + "1", curve), (key.encode(), other)):
        with pytest.raises(EncodingError) as caught:
            ExtendedPrivateKey.parse(text, name)
        assert key.secret.hex() not in str(caught.value)


@pytest.mark.parametrize("position", [0, 1], ids=CURVE_NAMES)
@pytest.mark.parametrize("which", ["zero", "order", "order + 1", "another", "short"])
def test_a_wrong_private_key_is_refused_before_any_message_is_sent(position: int, which: str) -> None:
    curve = (SECP256K1, ED25519)[position]
    wrong = {
        "zero": bytes(32),
        "order": curve.order.to_bytes(32, curve.byte_order),
        "order + 1": (curve.order + 1).to_bytes(32, curve.byte_order),
        "another": b"\x09" * 32,
        "short": b"\x01",
    }[which]
    private_keys = (*PRIVATE_KEYS[:position], wrong, *PRIVATE_KEYS[position + 1 :])
    with pytest.raises(InvalidParameters, match=f"imported: {curve.name}") as caught:
        import_ceremony(private_keys=private_keys).start()
    assert wrong.hex() not in str(caught.value)


@pytest.mark.parametrize("position", [0, 1], ids=CURVE_NAMES)
def test_a_dealer_of_another_key_is_blamed(position: int) -> None:
    private_keys = (*PRIVATE_KEYS[:position], b"\x09" * 32, *PRIVATE_KEYS[position + 1 :])
    # It lies to itself about what was announced.
    cheat = import_ceremony(None, private_keys=private_keys).start()
    ceremony = import_ceremony().start()
    ceremony.machines[DEALER], ceremony.sent[0][DEALER] = cheat.machines[DEALER], cheat.sent[0][DEALER]
    ceremony.run_until(1)
    expect_blame(ceremony, 1, "foreign_constant")


@pytest.mark.core
def test_a_dealer_that_does_not_know_the_announced_key_is_blamed() -> None:
    ceremony = import_ceremony().start()
    coefficients = coefficients_of(ceremony, DEALER)
    commitments = [
        list(commit(curve_named(name), each)) for name, each in zip(CURVE_NAMES, coefficients, strict=True)
    ]
    deal_instead(ceremony, DEALER, commitments, [b"\x09" * 32, b"\x09" * 32])
    expect_blame(ceremony, 1, "proof_of_possession")


@pytest.mark.core
def test_inconsistent_shares_are_blamed_and_nothing_is_certified() -> None:
    ceremony = import_ceremony().run_until(1)
    reseal(ceremony, DEALER, 2, b"\x01" * 64)
    ceremony.run_round(1)
    assert 2 not in ceremony.shares
    expect_blame(ceremony, 2, "bad_share")


Higher = Callable[[int], tuple[int, int]]
# Coefficients of a polynomial through the key: f(1) = f(3), f(1) = the key itself, f(1) = 0.
DEGENERATE: dict[str, Higher] = {
    "two equal shares": lambda key: (-4 * 123456789, 123456789),
    "a share is the key": lambda key: (-123456789, 123456789),
    "a share is nothing": lambda key: (-key - 123456789, 123456789),
}


def import_with_polynomial(monkeypatch: pytest.MonkeyPatch, higher: Higher) -> Ceremony:
    """An import whose dealer follows the protocol with a polynomial of its choice."""
    honest = dealing.draw_coefficients

    def draw(context: SessionContext, seed: bytes, constants: tuple[bytes, ...] = ()) -> Any:
        if context.protocol != IMPORT:
            return honest(context, seed, constants)
        curves = map(curve_named, context.curves)
        return tuple(
            (own, *map(curve.encode_int, higher(curve.decode_int(own))))
            for own, curve in zip(constants, curves, strict=True)
        )

    def value(curve: Curve, coefficients: Sequence[bytes], index: int) -> bytes:
        # The product's own evaluation refuses to pass through 0, as an honest one never does.
        numbers = (int.from_bytes(each, curve.byte_order) for each in coefficients)
        return curve.encode_int(sum(each * index**power for power, each in enumerate(numbers)))

    monkeypatch.setattr(dealing, "draw_coefficients", draw)
    monkeypatch.setattr(dealing_secrets, "evaluate", value)
    context = replace(import_context(), threshold=3)
    return Ceremony(context, ANNOUNCED, private_keys=PRIVATE_KEYS)


@pytest.mark.core
@pytest.mark.parametrize("higher", DEGENERATE.values(), ids=DEGENERATE)
def test_a_dealer_of_a_degenerate_sharing_is_blamed(higher: Higher, monkeypatch: pytest.MonkeyPatch) -> None:
    expect_blame(import_with_polynomial(monkeypatch, higher).run_until(1), 1, "degenerate_sharing")


def test_an_import_to_a_single_holder_succeeds_with_allow_single() -> None:
    """Its share is the key, which says no more than it should."""
    context = replace(make_context(1, 1, allow_single=True), protocol=IMPORT, dealers=(Dealer(1, 0),))
    ceremony = Ceremony(context, ANNOUNCED, private_keys=PRIVATE_KEYS).run_until(4)
    assert ceremony.shares[1].secret_shares == PRIVATE_KEYS
    assert ceremony.culprit() is None


def test_a_refresh_of_an_old_set_with_equal_shares_gives_distinct_shares(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The released version certified such sets; their holders are honest."""
    monkeypatch.setattr(import_rules, "_is_degenerate_sharing", lambda *_: False)
    base = import_with_polynomial(monkeypatch, DEGENERATE["two equal shares"]).run_until(4)
    result = base.statement.result("secp256k1")
    assert result.public_shares[0] == result.public_shares[2]
    fresh = reshare(base, 3, (1, 2, 3), (1, 2, 3)).run_until(4).statement.result("secp256k1")
    assert fresh.root_key == result.root_key
    assert len(set(fresh.public_shares)) == 3


@pytest.mark.core
def test_a_dealer_cannot_change_the_threshold() -> None:
    ceremony = import_ceremony().run_until(1)
    change_deal(
        ceremony,
        DEALER,
        lambda deal: replace(
            deal, curves=tuple(replace(each, commitment=each.commitment * 2) for each in deal.curves)
        ),
    )
    expect_blame(ceremony, 1, "commitment_length")


def expect_blame(ceremony: Ceremony, number: int, code: str) -> None:
    for receiver in (1, 2, 3):
        with pytest.raises(ProtocolAbort) as caught:
            ceremony.deliver(receiver, number)
        assert (type(caught.value), caught.value.index, caught.value.code) == (
            FaultyParticipant,
            DEALER,
            code,
        )
    assert ceremony.culprit() == (DEALER, code)
    assert not ceremony.certificates


@pytest.mark.parametrize(
    ("field", "changes"),
    [
        ("dealers", {"dealers": ()}),
        ("dealers", {"dealers": (Dealer(4, 1),)}),
        ("dealers", {"dealers": (Dealer(3, 0), Dealer(4, 1))}),
        ("previous_certificate_hash", {"previous_certificate_hash": bytes(32)}),
    ],
)
def test_an_import_has_one_dealer_and_no_source(field: str, changes: dict[str, Any]) -> None:
    with pytest.raises(InvalidParameters, match=field):
        replace(import_context(), **changes)


@pytest.mark.core
def test_an_import_with_missing_private_keys_or_a_wrong_source_is_refused() -> None:
    for private_keys in ((), PRIVATE_KEYS[:1]):
        with pytest.raises(InvalidParameters, match="imported"):
            import_ceremony(private_keys=private_keys).start()
    others: tuple[Source, ...] = (ANNOUNCED[:1], run_keygen(2, 3).statement)
    for source in others:
        with pytest.raises(InvalidParameters, match="source"):
            import_ceremony(source).start()
