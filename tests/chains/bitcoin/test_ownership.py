"""Tests of which scripts in a PSBT belong to the vault, and which of them are change and not payments."""

import pytest

from chains.bitcoin import script
from chains.bitcoin.change_outputs import find_returned
from chains.bitcoin.key_finder import P2TR, P2WPKH, KeyFinder, ScriptKey
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders.effects import PaymentEffect, UnknownEffect
from chains.schemes import ECDSA
from mpc.xpub import HARDENED
from tests.chains.bitcoin.psbt_samples import BTC, ROOT
from tests.chains.psbt_builders import PAYEE, Coin, payment

MAIN_COIN, TEST_COIN = Coin(BTC), Coin(BTC, path="m/84/1/0/0/0")


def key_at(*path: int) -> ScriptKey:
    return ScriptKey(P2TR if path[0] == 86 else P2WPKH, path, b"")


def found_path(path: tuple[int, ...]) -> tuple[int, ...] | None:
    """Return the path that the finder reports for the vault's own script at `path`."""
    key = KeyFinder(ROOT).find_key(script.p2wpkh(ROOT.derive(path).key), [path])
    return key.path if key else None


def test_a_foreign_script_does_not_become_the_vaults_by_claiming_a_path() -> None:
    assert found_path((84, 0, 0, 1, 0)) == (84, 0, 0, 1, 0)
    assert KeyFinder(ROOT).find_key(PAYEE.data, [(84, 0, 0, 1, 0)]) is None


def test_no_key_is_found_at_a_hardened_path_or_one_longer_than_eight_steps() -> None:
    assert found_path((0,) * 8) == (0,) * 8
    assert found_path((0,) * 9) is None
    assert KeyFinder(ROOT).find_key(PAYEE.data, [(84, 0, HARDENED)]) is None


@pytest.mark.security
@pytest.mark.parametrize(
    ("path", "amount", "is_change"),
    [
        pytest.param((84, 0, 0, 1, 999), BTC, True, id="last watched index"),
        pytest.param((86, 0, 0, 1, 0), BTC, True, id="standard account without an input"),
        pytest.param((84, 0, 0, 1, 1000), BTC, False, id="unwatched index"),
        pytest.param((84, 0, 0, 2, 0), BTC, False, id="unwatched branch"),
        pytest.param((84, 1, 0, 1, 0), BTC, False, id="other network"),
        pytest.param((84, 0, 7, 1, 0), 600, True, id="what the account contributed"),
        pytest.param((84, 0, 7, 1, 0), 601, False, id="more than the account contributed"),
        pytest.param((84, 0, 8, 1, 0), 0, False, id="other account without an input"),
    ],
)
def test_an_output_is_change_only_at_a_path_that_wallets_scan(
    path: tuple[int, ...], amount: int, is_change: bool
) -> None:
    inputs = [(key_at(84, 0, 0, 0, 3), BTC), (key_at(84, 0, 7, 0, 0), 600)]
    key = key_at(*path)
    assert find_returned(inputs, [(key, amount)]) == (key if is_change else None,)


def test_a_transaction_without_a_fee_is_decoded() -> None:
    assert BitcoinSpend.decode(payment(ROOT, [MAIN_COIN], [(BTC, PAYEE)]).serialize(), ROOT, ECDSA).fee == 0


@pytest.mark.parametrize(("coin", "symbol"), [(MAIN_COIN, "BTC"), (TEST_COIN, "test BTC")])
def test_the_vaults_own_inputs_decide_the_network(coin: Coin, symbol: str) -> None:
    psbt = payment(ROOT, [MAIN_COIN, coin], [(BTC, PAYEE)])
    psbt.inputs[0].bip32_derivations.clear()
    spend = BitcoinSpend.decode(psbt.serialize(), ROOT, ECDSA)
    assert not spend.mixes_networks
    assert {each.asset.symbol for each in spend.effects if isinstance(each, PaymentEffect)} == {symbol}


def test_a_transaction_that_mixes_networks_has_an_unknown_effect() -> None:
    spend = BitcoinSpend.decode(payment(ROOT, [MAIN_COIN], [TEST_COIN]).serialize(), ROOT, ECDSA)
    assert spend.mixes_networks
    assert [type(each) for each in spend.effects] == [UnknownEffect, PaymentEffect, PaymentEffect]
