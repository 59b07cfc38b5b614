"""Sample PSBTs of one vault: valid payments, and the changes that make a PSBT lie."""

from embit import script
from embit.psbt import PSBT
from embit.transaction import TransactionOutput

from chains.bitcoin.spend import BitcoinSpend
from chains.schemes import ECDSA
from mpc.curves import SECP256K1
from mpc.xpub import ExtendedPublicKey
from tests.chains.psbt_builders import PATHS, PAYEE, Coin, payment

ROOT = ExtendedPublicKey("secp256k1", SECP256K1.base_multiply(b"\x07" * 32).encoded, b"\x11" * 32)
BTC = 10**8
PAYEE_TEXT = "bc1qzc728t9cuy8sxthye5lnyrpn26mf5sdpwjlywh"
# 30 to the payee, and a fee of 5,000 satoshis.
CHANGE = Coin(BTC * 7 // 10 - 5000, place="1/9")


def payment_psbt(kind: str = "p2wpkh", change: Coin | None = None) -> PSBT:
    """One coin of this kind, and change."""
    return payment(ROOT, [Coin(BTC, kind)], [(BTC * 3 // 10, PAYEE), change or CHANGE._replace(kind=kind)])


def decode_spend(psbt: PSBT, scheme: str = ECDSA) -> BitcoinSpend:
    return BitcoinSpend.decode(psbt.serialize(), ROOT, scheme)


def _lie_about_the_amount(psbt: PSBT) -> None:
    psbt.inputs[0].witness_utxo = TransactionOutput(BTC // 2, psbt.inputs[0].witness_utxo.script_pubkey)


def _show_another_transaction(psbt: PSBT) -> None:
    """With a smaller amount, so that the fee looks small."""
    psbt.inputs[0].witness_utxo = None
    psbt.inputs[0].non_witness_utxo.vout[1].value = BTC - 5000


def _show_none(psbt: PSBT) -> None:
    psbt.inputs[0].non_witness_utxo = None


def _spend_what_is_not_there(psbt: PSBT) -> None:
    psbt.inputs[0].vout = 2


def _pay_too_much(psbt: PSBT) -> None:
    psbt.outputs[0].value = BTC


def _sign_for_one_output(psbt: PSBT) -> None:
    psbt.inputs[0].sighash_type = 3


def _let_others_pay_in(psbt: PSBT) -> None:
    psbt.inputs[0].sighash_type = 0x81


def _show_another_script(psbt: PSBT) -> None:
    psbt.inputs[0].redeem_script = PAYEE


def _show_another_witness_script(psbt: PSBT) -> None:
    """Of coins that scripts lock, spent beside the vault's."""
    right = script.Script(b"\x51")
    for place, nested in (("0/4", False), ("0/5", True)):
        (other,) = payment(ROOT, [Coin(BTC, place=place)], []).inputs
        locked = script.p2wsh(right)
        other.redeem_script = locked if nested else None
        other.non_witness_utxo.vout[1].script_pubkey = script.p2sh(locked) if nested else locked
        other.txid, other.witness_script = other.non_witness_utxo.txid(), right
        psbt.inputs.append(other)
    assert decode_spend(psbt)
    psbt.inputs[1].witness_script = script.Script(b"\x52")


def _name_a_hardened_path(psbt: PSBT) -> None:
    next(iter(psbt.inputs[0].bip32_derivations.values())).derivation[-1] = 2**31


def _name_a_long_path(psbt: PSBT) -> None:
    psbt.inputs = payment(ROOT, [Coin(BTC, path="m" + "/0" * 9)], []).inputs


def _spend_twice(psbt: PSBT) -> None:
    psbt.inputs.append(psbt.inputs[0])


def _lose_the_path(psbt: PSBT) -> None:
    psbt.inputs[0].bip32_derivations.clear()


LIES = [
    (_lie_about_the_amount, "witness_utxo in input 0 of the PSBT differs from the output"),
    (_show_another_transaction, "input 0 of the PSBT includes a previous transaction that is not"),
    (_show_none, "input 0 of the PSBT lacks the previous transaction"),
    (_spend_what_is_not_there, "input 0 of the PSBT includes a previous transaction that is not"),
    (_pay_too_much, "pays more than its inputs contain"),
    (_sign_for_one_output, "lets others change"),
    (_let_others_pay_in, "lets others change"),
    (_show_another_script, "input 0 of the PSBT includes a script that does not match"),
    (_spend_twice, "spends the same output twice"),
    (_show_another_witness_script, "input 1 of the PSBT includes a script that does not match"),
    (_lose_the_path, "has 0 inputs that this key signs with ecdsa"),
    (_name_a_hardened_path, "has 0 inputs"),
    (_name_a_long_path, "has 0 inputs"),
]
SEEDS = [payment_psbt(kind).serialize() for kind in PATHS]
