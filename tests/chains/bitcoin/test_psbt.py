"""Tests of PSBT decoding and signature hashes, against the BIPs' vectors and embit (R34)."""

import base64
from base64 import b64encode
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from embit import script
from embit.finalizer import finalize_psbt
from embit.psbt import PSBT
from embit.transaction import Transaction as TheirTransaction
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.addresses import TESTNET, bitcoin_script_address
from chains.bitcoin import psbt_finalizer
from chains.bitcoin.psbt import WITNESS_UTXO, Psbt
from chains.bitcoin.psbt_input import parse_psbt_input
from chains.bitcoin.psbt_updater import ADDRESS_SEARCH_LIMIT, add_key_paths, first_scheme
from chains.bitcoin.replace_by_fee import NotReplaceableError, build_replacement
from chains.bitcoin.script import p2tr, tap_tweak
from chains.bitcoin.serialization import encode_var_bytes
from chains.bitcoin.sighash import Sighashes
from chains.bitcoin.spend import BitcoinSpend, list_outputs
from chains.bitcoin.transaction import BitcoinTransaction, TxInput, TxOutput
from chains.decoders.effects import NETWORK, DecodeError, UnknownEffect
from chains.schemes import BIP340, ECDSA
from mpc.signing import Signature, Tweak
from tests.chains.bitcoin.psbt_samples import (
    BTC,
    CHANGE,
    LIES,
    PAYEE_TEXT,
    ROOT,
    SEEDS,
    _lie_about_the_amount,
    _lose_the_path,
    decode_spend,
    payment_psbt,
)
from tests.chains.psbt_builders import PATHS, PAYEE, Coin, payment
from tests.shared_files import load
from wire.intents.sign_batch import MAX_PSBT_BYTES
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.signing.fee_bump import fee_increase
from wire.summaries.effects import describe_effect

SIGNATURE = Signature(b"\x01" * 64, b"")
ELECTRUM = (
    "cHNidP8BAHECAAAAAe2c+nA7sqOyoDzvGWW4UtXnTXsXOHXbwKhY8hTOkAqWAAAAAAD+////AoCWmAAAAAAAFgAUwM681sPTyox1"
    "3F7GLr5VMw75EOL4Nl0FAAAAABYAFFAlykrgrXSrZVjfJTYK7f4dtPAOAAAAAAABAR8A4fUFAAAAABYAFLfEZklWEr7Abs0kZbY6"
    "PhvkvvOwAQBSAgAAAAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQAAAAAA/////wEA4fUFAAAAABYAFLfEZklWEr7A"
    "bs0kZbY6PhvkvvOwAAAAACIGAlCNlcBEGyD9IUOWzCHisg/xy7FE58wzhQlCuNsQXQn+DBQI0eUAAAAAAAAAAAAAIgID+SIOwbDj"
    "vQG8M+5mMuemYDSa+hc6ZycfuZi8vjbc1kwMFAjR5QEAAAAAAAAAAA=="
)
PAID, FEE = f"Pay 0.3 BTC to {PAYEE_TEXT} on Bitcoin.", "Pay a fee of at most 0.00005 BTC."


def psbt_sentences(psbt: PSBT, scheme: str = ECDSA) -> list[str]:
    return [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in decode_spend(psbt, scheme).effects]


# the BIPs


@pytest.mark.core
def test_valid_bip_psbt_vectors_round_trip_and_invalid_ones_are_refused() -> None:
    """BIP 174, 370 and 371."""
    cases = load("vectors/psbt/psbt.json")
    assert len(cases) == 73
    for case in cases:
        data = base64.b64decode(case["base64"])
        if case["kind"] == "invalid":
            with pytest.raises(DecodeError):
                Psbt.parse(data)
            continue
        assert Psbt.parse(data).encode() == data, case["says"]
        if case["kind"] == "a signer must refuse":
            with pytest.raises(DecodeError, match="includes a script that does not match"):
                BitcoinSpend.decode(data, ROOT, BIP340)


LOCK_TIMES = [0, 10000, 10000, 10000, 1657048460, 1657048460]


@pytest.mark.core
def test_the_lock_time_of_a_psbt_matches_the_bip370_vectors() -> None:
    """The six cases of BIP 370, "Determining Lock Time"."""
    cases = load("vectors/psbt/psbt.json")
    first = next(at for at, case in enumerate(cases) if case["says"] == "Case: Fallback locktime of 0")
    parsed = [Psbt.parse(base64.b64decode(case["base64"])) for case in cases[first : first + 6]]
    assert [each.transaction.lock_time for each in parsed] == LOCK_TIMES


def test_taproot_output_scripts_and_sighashes_match_the_bip341_vectors() -> None:
    vectors = load("vectors/bip341/wallet-test-vectors.json")
    keys = [each for each in vectors["scriptPubKey"] if each["given"]["scriptTree"] is None]
    for case in keys:
        key = b"\x02" + bytes.fromhex(case["given"]["internalPubkey"])
        assert tap_tweak(key).hex() == case["intermediary"]["tweak"]
        assert p2tr(key).hex() == case["expected"]["scriptPubKey"]
    (spending,) = vectors["keyPathSpending"]
    transaction = BitcoinTransaction.parse(bytes.fromhex(spending["given"]["rawUnsignedTx"]))
    spent = [
        TxOutput(each["amountSats"], bytes.fromhex(each["scriptPubKey"]))
        for each in spending["given"]["utxosSpent"]
    ]
    sighashes = Sighashes(transaction, tuple(spent))
    whole = [each for each in spending["inputSpending"] if each["given"]["hashType"] in (0, 1)]
    for case in whole:
        digest = sighashes.taproot(case["given"]["txinIndex"], case["given"]["hashType"])
        assert digest.hex() == case["intermediary"]["sigHash"]
    assert (len(keys), len(whole)) == (1, 2)


# payments


@pytest.mark.parametrize("version", [None, 2])
@pytest.mark.parametrize("kind", PATHS)
def test_a_payments_sighash_and_final_transaction_match_an_independent_library(
    kind: str, version: int | None
) -> None:
    psbt, scheme = payment_psbt(kind), BIP340 if kind == "p2tr" else ECDSA
    psbt.version = version
    spend = decode_spend(psbt, scheme)
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in spend.effects] == [PAID, FEE]
    (item,) = spend.signing_items
    assert item.path == tuple(Coin(0, kind).steps)
    assert item.message == psbt.sighash(0, 0 if kind == "p2tr" else 1)
    tweak = Tweak(tap_tweak(ROOT.derive(item.path).key), x_only=True)
    assert item.tweaks == ((tweak,) if kind == "p2tr" else ())

    finished = spend.signed([SIGNATURE])
    theirs = PSBT.from_base64(finished["psbt"])
    assert (theirs.version, theirs.inputs[0].bip32_derivations) == (version, {})
    assert finalize_psbt(theirs).serialize().hex() == finished["transaction"]


@pytest.mark.parametrize("sighash_type", [None, 1])
def test_every_sighash_of_a_mixed_payment_matches_an_independent_library(sighash_type: int | None) -> None:
    """Legacy, BIP 143 and BIP 341 digests, with other amounts and sequences at each position."""
    coins = [Coin(BTC + at, kind, f"0/{at}") for at, kind in enumerate([*PATHS, *PATHS])]
    psbt = payment(ROOT, coins, [(7 * BTC, PAYEE), Coin(BTC - 5000, place="1/9")])
    for at, scope in enumerate(psbt.inputs):
        scope.sequence, scope.sighash_type = 0xFFFFFFFD - at, sighash_type
    for scheme, positions, default in ((ECDSA, (0, 1, 2, 4, 5, 6), 1), (BIP340, (3, 7), 0)):
        digests = [item.message for item in decode_spend(psbt, scheme).signing_items]
        assert digests == [psbt.sighash(at, sighash_type or default) for at in positions]


@pytest.mark.core
def test_a_psbt_with_ecdsa_and_taproot_inputs_is_fully_signed_after_two_requests() -> None:
    """No scheme signs both; what the first one made is in the PSBT that the second one gets."""
    psbt = payment(ROOT, [Coin(BTC, kind) for kind in PATHS], [(4 * BTC - 5000, PAYEE)])
    first = decode_spend(psbt)
    assert [each.path[0] for each in first.signing_items] == [44, 49, 84]
    assert first.text.splitlines()[-1] == "Needs a separate request with another signature scheme: input 3"
    half = first.signed([SIGNATURE] * 3)
    assert "transaction" not in half
    asked = [first_scheme(base64.b64decode(each), ROOT) for each in (psbt.to_base64(), half["psbt"])]
    assert (asked, half["next_scheme"]) == ([ECDSA, BIP340], BIP340)
    second = BitcoinSpend.decode(base64.b64decode(half["psbt"]), ROOT, BIP340)
    assert second.effects == first.effects
    whole = second.signed([SIGNATURE])
    inputs = BitcoinTransaction.parse(bytes.fromhex(whole["transaction"])).inputs
    assert [bool(each.script) for each in inputs] == [True, True, False, False]
    assert [len(each.witness) for each in inputs] == [0, 2, 2, 1]
    assert inputs[3].witness == (SIGNATURE.signature,)
    with pytest.raises(DecodeError, match="it is already signed"):
        first_scheme(base64.b64decode(whole["psbt"]), ROOT)


@pytest.mark.core
def test_a_psbt_built_by_electrum_is_decoded_with_its_key_paths_and_finalized() -> None:
    """By Electrum 4.3.4, which watches the vault by an extended key alone."""
    spend = BitcoinSpend.decode(parse_psbt_input(ELECTRUM.encode(), MAX_PSBT_BYTES), ROOT, ECDSA)
    assert [each.path for each in (*spend.keys, *spend.change) if each] == [
        (84, 0, 0, 0, 0),
        (84, 0, 0, 1, 0),
    ]
    signed = Psbt.parse(base64.b64decode(spend.signed([SIGNATURE])["psbt"]))
    # Otherwise it counts the input as unsigned.
    assert signed.inputs[0][b"\x07"] == b""


@pytest.mark.parametrize("kind", ["p2wpkh", "p2sh-p2wpkh", "p2tr"])
@pytest.mark.parametrize("assumed_purpose", [None, 44])
def test_a_wallets_default_hardened_path_is_corrected(kind, assumed_purpose):
    """The addresses are beyond those that are searched for a PSBT without paths."""
    psbt = payment(ROOT, [Coin(BTC, kind, "0/150")], [(BTC // 2, PAYEE), Coin(BTC // 4, kind, "1/170")])
    scheme = first_scheme(psbt.serialize(), ROOT)
    honest = BitcoinSpend.decode(psbt.serialize(), ROOT, scheme)
    for scope in (*psbt.inputs, *psbt.outputs):
        taproot = [origin for _, origin in scope.taproot_bip32_derivations.values()]
        for origin in (*scope.bip32_derivations.values(), *taproot):
            purpose, *rest = origin.derivation
            origin.derivation = [(assumed_purpose or purpose) + 2**31, 2**31, 2**31, *rest[2:]]
    corrected = add_key_paths(psbt.serialize(), ROOT)
    spend = BitcoinSpend.decode(corrected, ROOT, scheme)
    assert (spend.effects, spend.signing_items) == (honest.effects, honest.signing_items)
    assert spend.change[1].path[-2:] == (1, 170)
    assert add_key_paths(corrected, ROOT) == corrected


@pytest.mark.security
def test_a_hardened_path_does_not_turn_a_payment_into_change():
    psbt = payment(ROOT, [Coin(BTC)], [Coin(BTC // 2, place="1/0")])
    psbt.outputs[0].script_pubkey = PAYEE
    next(iter(psbt.outputs[0].bip32_derivations.values())).derivation[0] += 2**31
    assert BitcoinSpend.decode(add_key_paths(psbt.serialize(), ROOT), ROOT, ECDSA).change == (None,)


def test_foreign_inputs_are_skipped_and_leave_the_psbt_without_a_final_transaction() -> None:
    psbt = payment(ROOT, [Coin(BTC), Coin(BTC, "p2tr")], [(BTC, PAYEE)])
    _lose_the_path(psbt)
    assert first_scheme(psbt.serialize(), ROOT) == BIP340
    psbt.inputs[1].taproot_bip32_derivations.clear()
    with pytest.raises(DecodeError, match="nothing for this vault to sign"):
        first_scheme(psbt.serialize(), ROOT)
    both = payment(ROOT, [Coin(BTC), Coin(BTC, "p2tr")], [(BTC, PAYEE)])
    both.inputs[1].taproot_bip32_derivations.clear()
    assert decode_spend(both).signed([SIGNATURE]).keys() == {"psbt"}


@pytest.mark.parametrize(
    "saved",
    [
        lambda psbt: psbt,
        b64encode,
        lambda psbt: b64encode(psbt).rstrip(b"="),
        lambda psbt: b'\xef\xbb\xbf"' + b64encode(psbt) + b'"\r\n',
        lambda psbt: base64.encodebytes(psbt),
        lambda psbt: f"\u201c{b64encode(psbt).decode()}\u201d\u00a0".encode(),
        lambda psbt: psbt.hex().encode(),
        lambda psbt: f" 0x{psbt.hex().upper()}\n".encode(),
    ],
    ids=["binary", "base64", "cut", "quoted", "wrapped", "from a chat", "hex", "shouted"],
)
def test_a_psbt_parses_the_same_in_every_supported_file_encoding(saved: Callable[[bytes], bytes]) -> None:
    for psbt in (payment_psbt(), payment_psbt("p2tr")):
        assert (
            parse_psbt_input(saved(psbt.serialize()), MAX_PSBT_BYTES)
            == Psbt.parse(psbt.serialize()).minimized().encode()
        )


@pytest.mark.parametrize("text", [b"", b"cHNid", b"0x1234", "bitc\u00f6in".encode(), b"\xff"])
def test_input_that_is_not_a_psbt_is_refused(text: bytes) -> None:
    with pytest.raises(DecodeError, match="is not a PSBT"):
        parse_psbt_input(text, MAX_PSBT_BYTES)


@pytest.mark.parametrize(
    ("encoding", "stray", "cause"),
    [("utf-16", "", "as UTF-8"), ("utf-16-le", "", "as UTF-8"), ("utf-8", "\u2026", "Base64 or hex$")],
)
def test_no_part_of_a_psbt_file_is_dropped(encoding, stray, cause):
    text = payment_psbt().to_base64()
    with pytest.raises(DecodeError, match=cause):
        parse_psbt_input(f"{text[:40]}{stray}{text[40:]}".encode(encoding), MAX_PSBT_BYTES)


@pytest.mark.core
def test_signing_clears_the_flags_that_allow_adding_inputs_and_outputs() -> None:
    """PSBT_GLOBAL_TX_MODIFIABLE of BIP 370."""
    psbt = payment_psbt()
    psbt.version = 2
    open_ = Psbt.parse(psbt.serialize())
    open_ = replace(open_, common={**open_.common, b"\x06": b"\x07"})
    finished = BitcoinSpend.decode(open_.encode(), ROOT, ECDSA).signed([SIGNATURE])
    assert Psbt.parse(base64.b64decode(finished["psbt"])).common[b"\x06"] == b"\x04"


@pytest.mark.core
def test_a_taproot_signature_ends_in_sighash_all_if_the_input_requests_it() -> None:
    psbt = payment_psbt("p2tr")
    psbt.inputs[0].sighash_type = 1
    spend = decode_spend(psbt, BIP340)
    assert spend.signing_items[0].message == psbt.sighash(0, 1)
    sent = BitcoinTransaction.parse(bytes.fromhex(spend.signed([SIGNATURE])["transaction"]))
    assert sent.inputs[0].witness == (SIGNATURE.signature + b"\x01",)


def test_the_decoded_text_lists_every_input_and_output() -> None:
    assert decode_spend(payment_psbt()).text.splitlines() == [
        "Input 0: 1.00000000 BTC, bc1qpy0mkvcc0259t03azp8lt8nwrrm9hujcwq7hqp"
        " (belongs to this vault, m/84/0/0/0/3)",
        f"Output 0: 0.30000000 BTC, {PAYEE_TEXT}",
        "Output 1: 0.69995000 BTC, bc1qlsc94rmpft77kv33xq22w8v820cr97zhk2tf07"
        " (belongs to this vault, m/84/0/0/1/9)",
    ]


@pytest.mark.parametrize(
    ("fingerprint", "steps"),
    [(bytes(4), None), (b"\xff" * 4, None), (b"acct", 2)],
    ids=["none", "another", "the account's"],
)
@pytest.mark.parametrize("kind", PATHS)
def test_vault_keys_are_recognized_with_other_fingerprints_and_shortened_paths(
    kind: str, fingerprint: bytes, steps: int | None
) -> None:
    psbt = payment_psbt(kind)
    for scope in (*psbt.inputs, psbt.outputs[1]):
        for each in scope.bip32_derivations.values():
            each.fingerprint, each.derivation = fingerprint, each.derivation[-(steps or 9) :]
        for _, each in scope.taproot_bip32_derivations.values():
            each.fingerprint, each.derivation = fingerprint, each.derivation[-(steps or 9) :]
    assert psbt_sentences(psbt, BIP340 if kind == "p2tr" else ECDSA) == [PAID, FEE]


@pytest.mark.parametrize("kind", PATHS)
def test_missing_key_paths_are_added_for_addresses_within_the_search_limit(kind: str) -> None:
    last = ADDRESS_SEARCH_LIMIT - 1
    for place, found in ((f"0/{last}", True), (f"1/{last}", True), (f"0/{last + 1}", False)):
        coins = [Coin(BTC, kind, place), Coin(BTC, "p2wpkh" if kind == "p2tr" else "p2tr", place)]
        told = payment(ROOT, coins, [(BTC, PAYEE), Coin(BTC // 2, kind, "1/9")])
        silent = PSBT.parse(told.serialize())
        for scope in (*silent.inputs, *silent.outputs):
            scope.bip32_derivations.clear()
            scope.taproot_bip32_derivations.clear()
        scheme = BIP340 if kind == "p2tr" else ECDSA
        asked = add_key_paths(silent.serialize(), ROOT)
        if not found:
            assert Psbt.parse(asked).inputs == Psbt.parse(silent.serialize()).inputs
            continue
        known, other = (BitcoinSpend.decode(each, ROOT, scheme) for each in (asked, told.serialize()))
        assert (known.keys, known.change) == (other.keys, other.change)
        assert add_key_paths(asked, ROOT) == asked


def test_an_input_with_a_path_of_eight_steps_is_accepted() -> None:
    assert decode_spend(payment(ROOT, [Coin(BTC, path="m" + "/0" * 8)], [(BTC, PAYEE)])).signing_items


def test_a_testnet_payment_is_described_as_test_btc() -> None:
    psbt = payment(ROOT, [Coin(BTC, path="m/84/1/0/0/0")], [(BTC, PAYEE)])
    paid, _ = psbt_sentences(psbt)
    assert paid.startswith(
        f"Pay 1 test BTC to {bitcoin_script_address(PAYEE.data, TESTNET)} on Bitcoin's test networks"
    )


# once more


def decode_replacement(
    psbt: PSBT, scheme: str = ECDSA, *, rise: int = 25, call_off: bool = False
) -> BitcoinSpend:
    stuck = decode_spend(psbt, scheme)
    return BitcoinSpend.decode(
        build_replacement(stuck, fee_increase(stuck.fee, rise), call_off=call_off).encode(), ROOT, scheme
    )


@pytest.mark.parametrize("version", [None, 2])
@pytest.mark.parametrize("kind", PATHS)
def test_a_speed_up_takes_the_higher_fee_from_the_change_output(kind: str, version: int | None) -> None:
    psbt, scheme = payment_psbt(kind), BIP340 if kind == "p2tr" else ECDSA
    psbt.version = version
    psbt.inputs[0].unknown = {b"\x13": b"s" * 64}  # a signature that is there already
    made = decode_replacement(psbt, scheme)
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in made.effects] == [
        PAID,
        "Pay a fee of at most 0.0000625 BTC.",
    ]
    assert made.psbt.transaction.inputs == Psbt.parse(psbt.serialize()).transaction.inputs
    assert (made.psbt.version, made.psbt.transaction.lock_time) == (0, 800_000)
    assert b"\x13" not in made.psbt.inputs[0]
    # A satoshi for each byte at least.
    signed = made.signed([SIGNATURE])["transaction"]
    assert decode_replacement(psbt, scheme, rise=1).fee - 5000 >= len(signed) // 2 - 30


@pytest.mark.parametrize("kind", PATHS)
def test_a_cancellation_returns_the_coins_to_the_vault(kind: str) -> None:
    scheme = BIP340 if kind == "p2tr" else ECDSA
    made = decode_replacement(payment_psbt(kind), scheme, call_off=True)
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in made.effects] == [
        "Pay a fee of at most 0.0000625 BTC."
    ]
    assert [key and key.path[3:] for key in made.change] == [(1, 9)]
    without_change = payment(ROOT, [Coin(BTC, kind)], [(BTC - 5000, PAYEE)])
    assert [
        key and key.path[3:] for key in decode_replacement(without_change, scheme, call_off=True).change
    ] == [(0, 3)]


@pytest.mark.core
def test_a_payment_with_foreign_inputs_or_too_little_change_cannot_be_sped_up() -> None:
    others = payment(ROOT, [Coin(BTC), Coin(BTC, place="0/4")], [(BTC, PAYEE), CHANGE])
    _lose_the_path(others)
    for psbt, why in (
        (others, "also spends other people's coins"),
        (payment(ROOT, [Coin(BTC)], [(BTC, PAYEE)]), "has no change output"),
        (
            payment(ROOT, [Coin(BTC)], [(BTC - 600, PAYEE), Coin(600, place="1/0")]),
            "too little of the transaction's amount",
        ),
    ):
        with pytest.raises(NotReplaceableError, match=why):
            decode_replacement(psbt)


# what is not change


@pytest.mark.parametrize(
    "output",
    [
        CHANGE._replace(kind="p2tr", path="m/84/0/0/1/9"),
        CHANGE._replace(path="m/84/0/1/1/9"),
        CHANGE._replace(place="2/9"),
        CHANGE._replace(place="1/1000"),
        CHANGE._replace(path="m/84/0/0/1/9/0"),
    ],
    ids=["another kind", "another account", "another branch", "out of sight", "below"],
)
def test_an_output_at_a_path_that_wallets_do_not_scan_counts_as_a_payment(output: Coin) -> None:
    first, second, fee = psbt_sentences(payment_psbt(change=output))
    assert (first, fee) == (PAID, FEE)
    assert second.startswith("Pay 0.69995 BTC to bc1")


@pytest.mark.parametrize("kind", PATHS)
def test_an_output_to_any_standard_account_of_the_vault_counts_as_change(kind: str) -> None:
    """Bitcoin Core gives change the address type of the recipient."""
    assert psbt_sentences(payment_psbt(change=CHANGE._replace(kind=kind, place="1/999"))) == [PAID, FEE]


def test_outputs_to_a_nonstandard_account_are_change_only_up_to_its_inputs() -> None:
    def payments(*amounts: int) -> list[int]:
        coins = [Coin(BTC), Coin(600, path="m/84/0/7/0/0"), Coin(400, path="m/84/0/7/1/5")]
        psbt = payment(ROOT, coins, [Coin(each, path="m/84/0/7/1/6") for each in amounts])
        return [each.amount for each in decode_spend(psbt).effects if each.to != NETWORK]

    assert payments(1000) == payments(700, 300) == []
    assert payments(1001) == [1001]
    assert payments(700, 301) == [301]
    assert payments(BTC) == [BTC]


@pytest.mark.core
def test_a_cancelled_payment_returns_to_a_usual_account() -> None:
    coins = [Coin(1000, path="m/84/0/7/0/0"), Coin(BTC)]
    psbt = payment(ROOT, coins, [(BTC - 5000, PAYEE), Coin(1000, path="m/84/0/7/1/0")])
    assert [key.path for key in decode_replacement(psbt, call_off=True).change] == [(84, 0, 0, 0, 3)]


def test_an_output_whose_script_does_not_match_its_path_counts_as_a_payment() -> None:
    """Its script has to be what the path gives."""
    psbt = payment_psbt()
    psbt.outputs[1].script_pubkey = PAYEE
    assert psbt_sentences(psbt) == [PAID, f"Pay 0.69995 BTC to {PAYEE_TEXT} on Bitcoin.", FEE]
    psbt = payment_psbt()
    (origin,) = psbt.outputs[1].bip32_derivations.values()
    origin.derivation[-1] += 1
    assert psbt_sentences(psbt)[1].startswith("Pay 0.69995 BTC to bc1")


# lies, and what cannot be decoded


@pytest.mark.parametrize(("corrupt", "why"), LIES)
def test_a_psbt_with_false_or_inconsistent_data_is_refused(corrupt: Any, why: str) -> None:
    psbt = payment_psbt()
    corrupt(psbt)
    with pytest.raises(DecodeError, match=why):
        decode_spend(psbt)


def test_a_taproot_sighash_covers_the_amount_and_needs_no_previous_transaction() -> None:
    """So a lie makes a signature that is good for nothing."""
    psbt = payment_psbt("p2tr")
    honest = decode_spend(psbt, BIP340).signing_items
    psbt.inputs[0].non_witness_utxo = None
    assert decode_spend(psbt, BIP340).signing_items == honest
    _lie_about_the_amount(psbt)
    psbt.outputs[1].value = BTC // 10
    assert decode_spend(psbt, BIP340).signing_items != honest
    psbt.inputs[0].witness_utxo = None
    with pytest.raises(DecodeError, match="lacks the previous transaction"):
        decode_spend(psbt, BIP340)


@pytest.mark.core
def test_foreign_inputs_and_outputs_without_an_address_are_unknown_effects() -> None:
    scripts = map(script.Script, (b"\x6a\x04data", b"\x51", b"\x51", b"\x6a\x01a"))
    outputs = [*zip((0, 7, 0, 1), scripts, strict=True), (BTC, PAYEE)]
    psbt = payment(ROOT, [Coin(BTC), Coin(BTC, place="0/4")], outputs)
    _lose_the_path(psbt)
    others, data, *odd, paid, fee = decode_spend(psbt).effects
    assert others == UnknownEffect(
        "the transaction also spends coins that are not known to belong to this vault (input 0)"
    )
    assert data == UnknownEffect("the transaction publishes the data 0x6a0464617461 (OP_RETURN)")
    assert odd == [
        UnknownEffect(f"the transaction pays {amount} BTC to script 0x{data}, which has no address")
        for amount, data in (("0.00000007", "51"), ("0.00000000", "51"), ("0.00000001", "6a0161"))
    ]
    assert (paid.amount, fee.amount, fee.to) == (BTC, BTC - 8, NETWORK)
    assert "Output 1: 0.00000007 BTC, script 0x51" in decode_spend(psbt).text
    assert "separate request" not in decode_spend(psbt).text
    assert "transaction" not in decode_spend(psbt).signed([SIGNATURE])


@pytest.mark.parametrize("form", ["script", "witness"])
def test_signing_returns_the_final_transaction_if_foreign_inputs_are_already_signed(form: str) -> None:
    psbt = payment(ROOT, [Coin(BTC), Coin(BTC, place="0/4")], [(BTC, PAYEE)])
    _lose_the_path(psbt)
    if form == "script":
        psbt.inputs[0].final_scriptsig = script.Script(b"\x51")
    else:
        psbt.inputs[0].final_scriptwitness = script.Witness([b"theirs"])
    theirs, ours = BitcoinTransaction.parse(
        bytes.fromhex(decode_spend(psbt).signed([SIGNATURE])["transaction"])
    ).inputs
    assert (theirs.script, theirs.witness) == ((b"\x51", ()) if form == "script" else (b"", (b"theirs",)))
    assert len(ours.witness) == 2


def test_65_inputs_are_too_many_for_one_request() -> None:
    assert len(decode_spend(payment(ROOT, [Coin(1000)] * 64, [(1000, PAYEE)])).signing_items) == 64
    with pytest.raises(DecodeError, match="has 65 inputs"):
        decode_spend(payment(ROOT, [Coin(1000)] * 65, [(1000, PAYEE)]))


def test_minimizing_a_psbt_drops_unneeded_data_without_changing_what_is_signed() -> None:
    psbt = Psbt.parse(payment_psbt().serialize())
    lean = psbt.minimized()
    assert len(lean.encode()) == len(psbt.encode()) - len("\0\1\2\x09signature\3key")
    assert (
        BitcoinSpend.decode(lean.encode(), ROOT, ECDSA).signing_items
        == BitcoinSpend.decode(psbt.encode(), ROOT, ECDSA).signing_items
    )
    taproot = Psbt.parse(payment_psbt("p2tr").serialize()).minimized()
    assert b"\0" not in taproot.inputs[0]
    assert psbt_sentences(PSBT.parse(taproot.encode()), BIP340) == [PAID, FEE]


# whatever comes

AMOUNTS = st.integers(0, 21 * 10**14)
NUMBERS, BYTES = st.integers(0, 2**32 - 1), st.binary(max_size=300)
INPUTS = st.builds(TxInput, st.binary(min_size=32, max_size=32), NUMBERS, NUMBERS, BYTES)
TRANSACTIONS = st.builds(
    BitcoinTransaction,
    NUMBERS,
    st.lists(INPUTS, min_size=1, max_size=4).map(tuple),
    st.lists(st.builds(TxOutput, AMOUNTS, BYTES), min_size=1, max_size=4).map(tuple),
    NUMBERS,
)


@settings(max_examples=50)
@given(TRANSACTIONS, st.lists(st.binary(max_size=80), min_size=1, max_size=3))
def test_a_transaction_round_trips_and_its_txid_matches_an_independent_library(
    transaction: BitcoinTransaction, witness: list[bytes]
) -> None:
    signed = replace(
        transaction, inputs=(replace(transaction.inputs[0], witness=tuple(witness)), *transaction.inputs[1:])
    )
    for each in (transaction, signed):
        assert BitcoinTransaction.parse(each.encode()) == each
        assert TheirTransaction.parse(each.encode()).txid() == each.txid[::-1]
    assert signed.without_witnesses() == transaction


@settings(max_examples=100)
@given(st.sampled_from(SEEDS), st.data())
def test_a_mutated_psbt_is_decoded_or_refused_without_a_crash(psbt: bytes, data: st.DataObject) -> None:
    at = data.draw(st.integers(0, len(psbt)))
    changed = psbt[:at] + data.draw(st.binary(max_size=9)) + psbt[at + data.draw(st.integers(0, 9)) :]
    try:
        assert Psbt.parse(changed).encode() == changed
        spend = BitcoinSpend.decode(changed, ROOT, ECDSA)
    except DecodeError:
        return
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in spend.effects]
    assert spend.signing_items


@pytest.mark.parametrize("size", [b"\xfe\xff\xff\xff\xff", b"\xff" * 9, b"\xfd\x01\x00"])
def test_an_oversized_or_noncanonical_length_prefix_is_refused(size: bytes) -> None:
    bare = bytes(4) + size
    for each in (bare, bare + bytes(100), b"psbt\xff\x01\x00" + size):
        with pytest.raises(DecodeError):
            (Psbt if each.startswith(b"psbt") else BitcoinTransaction).parse(each)


@pytest.mark.core
def test_a_field_with_bytes_after_its_value_is_refused() -> None:
    psbt = payment_psbt("p2tr")
    key, value = encode_var_bytes(WITNESS_UTXO), psbt.inputs[0].witness_utxo.serialize()
    padded = psbt.serialize().replace(key + encode_var_bytes(value), key + encode_var_bytes(value + b"\0"))
    with pytest.raises(DecodeError, match="has trailing bytes"):
        Psbt.parse(padded)


def test_a_signature_is_never_added_to_a_foreign_input() -> None:
    unsigned = Psbt.parse(payment_psbt().serialize())
    signed, transaction = psbt_finalizer.finalize_psbt(unsigned, [None], {0: SIGNATURE.signature})
    assert (signed.inputs, transaction) == (unsigned.inputs, None)


@pytest.mark.core
def test_a_reader_without_keys_is_told_that_the_fee_is_unknown_if_an_input_has_no_amount() -> None:
    psbt = payment_psbt()
    psbt.inputs[0].witness_utxo = psbt.inputs[0].non_witness_utxo = None
    paid, _, fee = list_outputs(psbt.serialize())
    assert describe_effect(paid, EMPTY_ADDRESS_BOOK) == PAID
    assert fee.why.startswith("the fee is unknown, because input 0 of the PSBT lacks")


@pytest.mark.core
def test_a_reader_without_keys_refuses_outputs_that_exceed_the_inputs_by_one_satoshi() -> None:
    psbt = payment_psbt()
    psbt.outputs[0].value += 5000
    assert list_outputs(psbt.serialize())[-1].amount == 0
    psbt.outputs[0].value += 1
    with pytest.raises(DecodeError, match="pays more than its inputs contain"):
        list_outputs(psbt.serialize())


@pytest.mark.core
def test_a_psbt_without_previous_transactions_is_already_minimal() -> None:
    psbt = payment_psbt("p2tr")
    psbt.inputs[0].non_witness_utxo = None
    assert Psbt.parse(parse_psbt_input(psbt.serialize(), MAX_PSBT_BYTES)) == Psbt.parse(psbt.serialize())
