"""Tests of signature receipts: who approved what, in readable text, and the validity of each signature (R3,
R9, R34).
"""

import copy
import json
from typing import Any

import pytest
from coincurve import PublicKey

from chains.bitcoin.transaction import BitcoinTransaction
from chains.decoders import rlp
from mpc.base58 import b58encode
from mpc.message_hash import hash_message
from mpc.signing import Signature, Tweak
from tests.chains import psbt_builders
from tests.chains.bitcoin import psbt_samples
from tests.chains.bitcoin.psbt_samples import BTC
from tests.chains.call_builders import ACCOUNT, batch_of, user_operation
from tests.chains.decoders.solana_samples import TRANSFER, TWO
from tests.chains.eip712_builders import encode_document, permit
from tests.chains.evm_builders import PAYEE_TEXT
from tests.chains.misdecoded_transactions import TIERS, UNDERSTATED
from tests.chains.psbt_builders import Coin, payment
from tests.shared_files import load
from tests.verifier.documents import PAYMENT, receipt, signature
from tests.verifier.sample_vault import Document, imported_vault, node_id
from tests.wire.builders import EXPECTED, VAULT, intent, policy
from verifier import quorate_read, quorate_verify
from verifier.quorate_read import ethereum_transaction_hash
from verifier.quorate_verify import (
    Fault,
    Signed,
    VerificationReport,
    addresses,
    check_signatures,
    extended_root,
    verify,
)
from wire.intents.payloads import complete_new_batch, decode_payloads
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload


def check(document: Document, **options: Any) -> tuple[VerificationReport, Fault | None]:
    return verify(json.dumps(document), imported_vault().anchor().encode().decode(), **options)


def receipt_text(document: Document) -> str:
    report, fault = check(document)
    assert fault is None, fault
    return "\n".join(report.receipt)


def fault_of(document: Document) -> Fault:
    report, fault = check(document)
    assert fault is not None
    assert not report.receipt
    return fault


TEXT = "I owe you\n5 ETH"
TWEAKS = (Tweak(bytes(31) + b"\2", True), Tweak(b"\7" * 32, False), Tweak(b"\x0b" * 32, True))
BATCHES = [
    SignBatch("ecdsa", "sha256", (BatchItem(b"\xff", (0, 7)),)),
    SignBatch("ecdsa", "sha256d", (BatchItem(b"\xff" * 100),)),
    SignBatch("bip340", "sha256", (BatchItem(b"pay", (0, 7), TWEAKS),)),
    SignBatch("ed25519", "none", (BatchItem(b"pay", (44, 501, 0)),)),
    SignBatch("ed25519-cobo", "none", (BatchItem(b"pay", (44, 501, 0)),)),
]


def test_r9_r34_a_receipt_says_what_was_signed_and_who_approved_it() -> None:
    document = receipt()
    # No name can pass for what was checked.
    document["names"][node_id("bob")] = 'x" (quoY)\nApproved'
    words = receipt_text(document)
    account = addresses(extended_root(EXPECTED[0].to_json()).descend((44, 60, 0, 0, 0)).key)["Ethereum"]
    assert (
        f"  Pay 1 ETH to {PAYEE_TEXT} on Ethereum.\n  Pay a fee of at most 0.004 ETH.\n  Transaction 0x"
        in words
    )
    assert f"    from {account}\n" in words
    assert "APPROVED BY: 2 of 3 holders (2 required)" in words
    assert f'"alice" ({node_id("alice")})\n    2023-11-14 22:13:20 UTC on their own signer node' in words
    assert f'"x\' (quoY) Approved" ({node_id("bob")})' in words
    assert f'of vault "Treasury" ({VAULT})' in words


@pytest.mark.core
def test_a_text_is_shown_as_it_was_signed() -> None:
    batch = SignBatch("ed25519", "none", (BatchItem(TEXT.encode()), BatchItem(TRANSFER)))
    document = receipt(batch)
    words = receipt_text(document)
    assert "  Sign a text message.\n  | I owe you\n  | 5 ETH\n  Signed with the key 5866" in words
    made = b58encode(bytes.fromhex(document["signatures"][1]["signature"]))
    assert (
        f"  Pay 1.5 SOL to {TWO} on Solana.\n  Pay a fee of at most 0.000005 SOL.\n  Transaction {made}\n"
        in words
    )
    swapped = document | {"signatures": document["signatures"][::-1]}
    assert fault_of(swapped).what == "signatures[0].signature"


@pytest.mark.core
def test_r34_typed_data_is_shown_and_must_match_the_signed_items() -> None:
    payloads = (
        SignPayload("evm-typed", encode_document(permit()), (0, 7)),
        SignPayload("evm", PAYMENT, (0, 8)),
    )
    document = receipt(complete_new_batch(SignBatch("ecdsa", "", (), payloads), EXPECTED[0].extended()))
    words = receipt_text(document)
    assert "  | Permit:\n  |   owner: 0x1111111111111111111111111111111111111111\n" in words
    assert words.index("deadline") < words.index("at m/0/7") < words.index("Pay 1 ETH")
    corrupted = copy.deepcopy(document["intent"])
    corrupted["sign"]["payloads"][0]["data"] = encode_document(permit(value=1)).hex()
    with pytest.raises(Fault, match="items: do not match the payloads"):
        quorate_read.readings(corrupted)
    corrupted["sign"]["payloads"][1]["data"] = b"text".hex()
    with pytest.raises(Fault, match="cannot be decoded as evm"):
        quorate_read.readings(corrupted)


def test_r34_a_user_operation_is_shown_and_must_match_the_signed_items() -> None:
    document = receipt(batch_of(user_operation()))
    assert f"  Pay 1 ETH to {PAYEE_TEXT} on Ethereum from {ACCOUNT}.\n" in receipt_text(document)
    corrupted = copy.deepcopy(document["intent"])
    corrupted["sign"]["payloads"][0]["data"] = json.dumps(user_operation(nonce=8)).encode().hex()
    with pytest.raises(Fault, match="items: do not match the payloads"):
        quorate_read.readings(corrupted)


@pytest.mark.core
def test_r34_a_bitcoin_receipt_shows_the_recipient_and_the_transaction_id() -> None:
    root = EXPECTED[0].extended()
    coins = payment(
        root, [Coin(BTC, kind) for kind in ("p2pkh", "p2sh-p2wpkh", "p2wpkh")], [(BTC, psbt_builders.PAYEE)]
    )
    batch = complete_new_batch(SignBatch("ecdsa", "", (), (SignPayload("psbt", coins.serialize()),)), root)
    made = [Signature(signature(batch, item), b"") for item in batch.items]
    (reading,) = decode_payloads(batch, root)
    transaction = BitcoinTransaction.parse(bytes.fromhex(reading.signed(made)["transaction"]))
    words = receipt_text(receipt(batch))
    assert (
        f"  Pay 1 BTC to {psbt_samples.PAYEE_TEXT} on Bitcoin.\n  Pay a fee of at most 2 BTC.\n  | Input 0: "
        in words
    )
    assert f"  Transaction {transaction.txid[::-1].hex()}\n\nAPPROVED BY" in words


@pytest.mark.core
@pytest.mark.parametrize("batch", BATCHES, ids=lambda batch: f"{batch.scheme} {batch.hash}")
def test_signatures_of_every_scheme_are_verified(batch: SignBatch) -> None:
    document = receipt(batch)
    (signed,) = check_signatures(document["signatures"], document["intent"])
    assert signed.message == batch.items[0].message
    made = bytearray(signed.signature)
    made[40] ^= 1
    for corrupted in ([{"signature": made.hex()}], [], [{}], [None], None):
        with pytest.raises(Fault, match="signatures"):
            check_signatures(corrupted, document["intent"])
    with pytest.raises(Fault, match=r"expected: has no (secp256k1|ed25519) key"):
        check_signatures(document["signatures"], document["intent"] | {"expected": []})


def test_the_verifier_determines_the_recovery_bit_of_an_ecdsa_signature() -> None:
    """The id of a transaction depends on it."""
    document = receipt(SignBatch("ecdsa", "sha256", tuple(BatchItem(bytes([each])) for each in range(8))))
    found = check_signatures(document["signatures"], document["intent"])
    assert {each.odd for each in found} == {False, True}
    for each in found:
        recoverable = each.signature + bytes([each.odd])
        assert PublicKey.from_signature_and_message(recoverable, each.message).format() == each.key


def test_the_messages_of_a_request_without_signatures_are_still_described() -> None:
    document = receipt(SignBatch("ecdsa", "keccak256", (BatchItem(PAYMENT), BatchItem(PAYMENT))))
    del document["signatures"]
    report, fault = check(document)
    assert fault is None, fault
    words = dict(report.passed)
    assert words["message 1 of 2"] == words["message 2 of 2"]
    assert words["message 1 of 2"].startswith(f"Pay 1 ETH to {PAYEE_TEXT} on Ethereum.")


@pytest.mark.core
@pytest.mark.parametrize(("software", "is_explained"), [("0.2.0", True), ("0.6.0", False)])
def test_a_receipt_whose_tier_old_nodes_counted_too_low_fails_with_that_reason(software, is_explained):
    asked = intent("Sign", sign=UNDERSTATED["amino"], min_software=software).to_json()
    votes = quorate_verify.required_votes(asked, (), policy(**TIERS).to_json())
    decisions = dict.fromkeys(asked["eligible"][:2], "approve")
    with pytest.raises(quorate_verify.Fault, match="3 required") as caught:
        quorate_verify.check_votes(votes, decisions, False, VerificationReport())
    assert ("decoded some transactions wrongly" in caught.value.message) == is_explained


@pytest.mark.core
def test_a_missing_decoder_file_gives_a_fault_or_a_not_decoded_note(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quorate_verify, "load_reader", lambda: None)
    document = receipt()
    assert fault_of(document).what == "quorate_read.py"
    del document["signatures"]
    report, fault = check(document)
    assert (fault, report.notes) == (
        None,
        [
            "NOT DECODED: the signed messages are not shown. Copy quorate_read.py into the same folder as"
            " this program."
        ],
    )
    # What the holders approved are payloads, and nothing else ties the messages to them.
    payload = SignPayload("evm-typed", encode_document(permit()), (0, 7))
    document = receipt(complete_new_batch(SignBatch("ecdsa", "", (), (payload,)), EXPECTED[0].extended()))
    del document["signatures"]
    assert fault_of(document).what == "quorate_read.py"


@pytest.mark.core
def test_the_transaction_hash_matches_the_eip_155_example() -> None:
    """The example of EIP-155."""
    numbers = [*map(rlp.encode_integer, (9, 20 * 10**9, 21000)), b"5" * 20, rlp.encode_integer(10**18), b""]
    signed = Signed(
        message=rlp.encode([*numbers, b"\1", b"", b""]),
        path="m",
        key=b"",
        signature=bytes.fromhex(
            "28ef61340bd939bc2195fe537567866003e1a15d3c71ff63e1590620aa636276"
            "67cbe9d8997f761aecb703304b3800ccf555c9f3dc64214b297fb1966a3b6d83"
        ),
    )
    assert (
        ethereum_transaction_hash(signed)
        == "33469b22e9f636356c4160a87eb19df52b7412e8eac32a4a55ffe88ea8350788"
    )


def test_transaction_hashes_match_the_ethers_vectors() -> None:
    forms, number = ("Legacy", "Eip155", "Berlin", "London", "Cancun"), 0
    for case in load("vectors/evm/transactions.json.gz")[::100]:
        for form in forms:
            if case[f"unsigned{form}"]:
                message, whole = (bytes.fromhex(case[each + form][2:]) for each in ("unsigned", "signed"))
                r, s, v = (int(case[f"signature{form}"][name], 16) for name in "rsv")
                odd = (v if form not in forms[:2] else v + 1) % 2 == 1
                signed = Signed(message, "m", b"", r.to_bytes(32) + s.to_bytes(32), odd)
                assert ethereum_transaction_hash(signed) == hash_message("keccak256", whole).hex()
                number += 1
    assert number > 20
