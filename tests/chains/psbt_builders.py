"""PSBTs built with an independent library, as wallets build them from a vault's descriptors."""

from collections.abc import Sequence
from functools import cache
from hashlib import sha256
from typing import NamedTuple

from embit import bip32, script
from embit.psbt import PSBT, DerivationPath, InputScope, OutputScope
from embit.transaction import Transaction, TransactionInput, TransactionOutput

from mpc.xpub import ExtendedPublicKey

PATHS = {"p2pkh": "m/44/0/0", "p2sh-p2wpkh": "m/49/0/0", "p2wpkh": "m/84/0/0", "p2tr": "m/86/0/0"}
SCRIPTS = {
    "p2pkh": script.p2pkh,
    "p2sh-p2wpkh": lambda key: script.p2sh(script.p2wpkh(key)),
    "p2wpkh": script.p2wpkh,
    "p2tr": script.p2tr,
}
# Somebody else's.
PAYEE = script.p2wpkh(bip32.HDKey.from_seed(b"payee"))


class Coin(NamedTuple):
    """A UTXO or change output. `kind` is a key of `PATHS`. Without `path`, it is at `place` below the kind's
    account.
    """

    amount: int
    kind: str = "p2wpkh"
    place: str = "0/3"
    path: str = ""

    @property
    def steps(self) -> list[int]:
        return bip32.parse_path(self.path or f"{PATHS[self.kind]}/{self.place}")


def payment(
    root: ExtendedPublicKey, coins: Sequence[Coin], outputs: Sequence[Coin | tuple[int, script.Script]]
) -> PSBT:
    """Return a PSBT that spends `coins`, each from its own transaction. A `Coin` among `outputs` is
    change.
    """
    vault = root.encode()
    previous = [_previous(vault, coin, at) for at, coin in enumerate(coins)]
    inputs = [TransactionInput(each.txid(), 1, sequence=0xFFFFFFFD) for each in previous]
    paid = [TransactionOutput(each[0], _script(vault, each)) for each in outputs]
    psbt = PSBT(Transaction(vin=inputs, vout=paid, locktime=800_000))
    # By default, embit gives all of its objects the same dictionary.
    for scope in (psbt, *psbt.inputs, *psbt.outputs):
        scope.unknown = {}
    for scope, transaction, coin in zip(psbt.inputs, previous, coins, strict=True):
        scope.non_witness_utxo = transaction
        if coin.kind != "p2pkh":
            scope.witness_utxo = transaction.vout[1]
        _describe(scope, vault, coin)
    for scope, output in zip(psbt.outputs, outputs, strict=True):
        if isinstance(output, Coin):
            _describe(scope, vault, output)
    return psbt


@cache
def _key(vault: str, *steps: int) -> bip32.HDKey:
    return bip32.HDKey.from_string(vault).derive(list(steps))


def _script(vault: str, output: Coin | tuple[int, script.Script]) -> script.Script:
    return SCRIPTS[output.kind](_key(vault, *output.steps)) if isinstance(output, Coin) else output[1]


def _previous(vault: str, coin: Coin, at: int) -> Transaction:
    """With a witness, as most have one today."""
    spent = TransactionInput(sha256(bytes([at])).digest(), at, witness=script.Witness([b"signature", b"key"]))
    outputs = [TransactionOutput(7, PAYEE), TransactionOutput(coin.amount, _script(vault, coin))]
    return Transaction(vin=[spent], vout=outputs)


def _describe(scope: InputScope | OutputScope, vault: str, coin: Coin) -> None:
    key = _key(vault, *coin.steps).key
    origin = DerivationPath(_key(vault).my_fingerprint, coin.steps)
    if coin.kind == "p2tr":
        scope.taproot_internal_key = key
        scope.taproot_bip32_derivations[key] = ([], origin)
    else:
        scope.bip32_derivations[key] = origin
    if coin.kind == "p2sh-p2wpkh":
        scope.redeem_script = script.p2wpkh(key)
