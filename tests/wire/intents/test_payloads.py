"""Tests of payloads: the intent contains exactly the messages that must be signed for them."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from mpc.message_hash import hash_message
from mpc.signing import Signature
from tests.chains.call_builders import ACCOUNT, STRANGER, batch_of, user_operation
from tests.chains.decoders.solana_samples import TRANSFER
from tests.chains.eip712_builders import encode_document, permit
from tests.chains.evm_builders import SIGNED_TRANSACTION, usdc_transfer
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.wire.builders import EXPECTED, intent
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.intents.payloads import complete_new_batch, is_repeated
from wire.intents.sign_batch import MAX_MESSAGE_BYTES, BatchItem, SignBatch, SignPayload
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.signing.batch_input import resolve_batch
from wire.summaries.effects import describe_effect

ROOT = EXPECTED[0].extended()
PATH = (44, 60, 0, 0, 0)
PERMIT = SignPayload("evm-typed", encode_document(permit()), PATH)
SIGNED = bytes.fromhex(SIGNED_TRANSACTION)
PAYMENT = SignPayload("evm", usdc_transfer(), (44, 60, 0, 0, 1))


def batch(*payloads: SignPayload, scheme: str = "ecdsa", hash: str = "") -> SignBatch:
    return complete_new_batch(SignBatch(scheme, hash, (), payloads), ROOT)


def make_sign_intent(batch: SignBatch) -> Intent:
    return intent("Sign", sign=batch)


def test_a_self_describing_payload_is_stored_only_as_a_batch_item() -> None:
    """So that nodes of 0.1.0 sign it."""
    assert batch(PAYMENT) == SignBatch("ecdsa", "keccak256", (BatchItem(PAYMENT.data, PAYMENT.path),))
    solana = SignPayload("solana", TRANSFER, (44, 501))
    assert batch(solana, scheme="ed25519").hash == "none"
    assert batch(SignPayload("raw", b"pay 1"), hash="sha256").items == (BatchItem(b"pay 1"),)
    (reading,) = make_sign_intent(batch(SignPayload("raw", b"pay 1"), hash="sha256")).decoded_payloads
    assert (reading.text, reading.data) == ("pay 1", b"pay 1")
    assert make_sign_intent(batch(PAYMENT)).decoded_payloads[0].text is None


def test_typed_data_payloads_are_kept_next_to_their_signing_items() -> None:
    made = batch(PERMIT, PAYMENT)
    assert made.payloads == (PERMIT, PAYMENT)
    assert [len(item.message) for item in made.items] == [66, len(PAYMENT.data)]
    assert [item.path for item in made.items] == [PERMIT.path, PAYMENT.path]
    # The one form that people read is the one that everybody approves (R8).
    parsed = Intent.parse(make_sign_intent(made).encode())
    assert parsed.sign == made
    assert [each.items for each in parsed.decoded_payloads] == [(item,) for item in made.items]
    assert "value: 12500000000" in (parsed.decoded_payloads[0].text or "")
    assert made.blind_signing_reasons == ()


@pytest.mark.parametrize(
    ("field", "changed"),
    [
        ("sign.items", lambda made: replace(made, items=made.items[::-1])),
        ("sign.items", lambda made: replace(made, items=made.items[:1])),
        ("sign.items", lambda made: replace(made, items=(made.items[0], made.items[0]))),
        ("sign.items", lambda made: replace(made, payloads=(replace(PERMIT, path=(0,)), PAYMENT))),
        ("sign.items", lambda made: replace(made, payloads=(PERMIT,))),
        # It would be a second form of a request without payloads.
        ("sign.items", lambda made: replace(made, items=made.items[1:], payloads=(PAYMENT,))),
        ("sign.hash", lambda made: replace(made, hash="sha256")),
        ("sign.payloads[0].as", lambda made: replace(made, scheme="bip340")),
        (
            "sign.payloads[0].data",
            lambda made: replace(made, payloads=(replace(PERMIT, data=b"{}"), PAYMENT)),
        ),
    ],
)
def test_r34_a_batch_whose_items_do_not_match_its_payloads_is_refused(
    field: str, changed: Callable[[SignBatch], SignBatch]
) -> None:
    corrupted = changed(batch(PERMIT, PAYMENT))
    with pytest.raises(WireError) as refused:
        Intent.parse(make_sign_intent(corrupted).encode())
    assert refused.value.field == f"intent.{field}"


@pytest.mark.core
def test_changing_a_typed_data_value_changes_the_digest_and_invalidates_the_batch() -> None:
    made = batch(PERMIT)
    payee = encode_document(permit(spender="0x" + "66" * 20))
    with pytest.raises(WireError, match="do not match the payloads"):
        Intent.parse(make_sign_intent(replace(made, payloads=(replace(PERMIT, data=payee),))).encode())
    assert hash_message("keccak256", batch(replace(PERMIT, data=payee)).items[0].message) != hash_message(
        "keccak256", made.items[0].message
    )


def test_a_psbt_is_signed_for_each_of_its_inputs() -> None:
    psbt = payment(ROOT, [Coin(10**8), Coin(10**8, "p2pkh")], [(10**8, PAYEE)])
    made = batch(SignPayload("psbt", psbt.serialize()))
    assert [item.path[0] for item in made.items] == [84, 44]
    assert (made.hash, made.blind_signing_reasons) == ("none", ())
    parsed = Intent.parse(make_sign_intent(made).encode())
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in parsed.decoded_payloads[0].effects][
        1
    ] == "Pay a fee of at most 1 BTC."
    psbt.outputs[0].value += 1
    changed = replace(made, payloads=(SignPayload("psbt", psbt.serialize()),))
    with pytest.raises(WireError, match="do not match the payloads"):
        Intent.parse(make_sign_intent(changed).encode())


@pytest.mark.core
def test_payloads_above_the_total_size_limit_are_refused() -> None:
    """What is signed for them may be short."""
    long = replace(PERMIT, data=PERMIT.data + b" " * (MAX_MESSAGE_BYTES // 2))
    with pytest.raises(WireError, match="payloads: must not exceed"):
        Intent.parse(make_sign_intent(batch(long, long)).encode())


@pytest.mark.core
@pytest.mark.parametrize(
    ("payloads", "hash", "field"),
    [
        ((SignPayload("raw", b"x"),), "", "hash: is missing"),
        ((PAYMENT,), "sha256", "hash: must be the hash function that all"),
        ((SignPayload("solana", b"x"),), "", "payloads[0].as"),
        ((PAYMENT, SignPayload("evm-typed", b"[]")), "", "payloads[1].data"),
        # A text, or a transaction that is signed already.
        ((SignPayload("evm", b"Hello"),), "", "payloads[0].data"),
        ((SignPayload("evm", SIGNED),), "", "payloads[0].data"),
        ((SignPayload("psbt", b"psbt\xff"),), "", "payloads[0].data"),
        ((SignPayload("psbt", payment(ROOT, [Coin(9)], []).serialize(), (84,)),), "", "payloads[0].data"),
    ],
)
def test_an_invalid_payload_is_refused_with_the_name_of_the_field(
    payloads: tuple[SignPayload, ...], hash: str, field: str
) -> None:
    with pytest.raises(WireError) as refused:
        batch(*payloads, hash=hash)
    assert str(refused.value).startswith(field)


@pytest.mark.core
def test_payloads_under_a_root_key_that_is_not_on_the_curve_are_refused() -> None:
    expected = replace(EXPECTED[0], root_key=b"\2" + b"\xff" * 32), EXPECTED[1]
    with pytest.raises(WireError) as refused:
        Intent.parse(intent("Sign", sign=batch(PERMIT), expected=expected).encode())
    assert refused.value.field == "intent.sign.payloads"


@pytest.mark.core
def test_a_scheme_for_whose_curve_the_vault_has_no_key_is_refused() -> None:
    with pytest.raises(WireError, match=r"sign\.scheme: the vault has no secp256k1 key"):
        resolve_batch(batch(PAYMENT), EXPECTED[1:])


@pytest.mark.core
@pytest.mark.parametrize("content", [permit(), user_operation()], ids=["typed data", "user operation"])
@pytest.mark.parametrize(("recovery_id", "v"), [(0, "1b"), (1, "1c")])
def test_the_output_for_a_signed_document_is_r_s_and_v(content, recovery_id, v) -> None:
    (payload,) = make_sign_intent(batch_of(content)).decoded_payloads
    signature = bytes(range(64))
    assert payload.signed([Signature(signature, b"", recovery_id)]) == {"signature": signature.hex() + v}


@pytest.mark.core
def test_the_text_of_a_user_operation_has_every_field_as_erc_4337_packs_it() -> None:
    operation = user_operation(b"\xab", factory=STRANGER, factoryData="0x1234")
    (payload,) = make_sign_intent(batch_of(operation)).decoded_payloads
    assert payload.text.splitlines() == [
        "User operation (ERC-4337 v0.7):",
        "  chainId: 1",
        f"  entryPoint: {operation['entryPoint']}",
        f"  sender: {ACCOUNT}",
        "  nonce: 7",
        f"  initCode: {STRANGER.lower()}1234",
        "  callData: 0xab",
        f"  accountGasLimits: 0x{250_000:032x}{100_000:032x}",
        "  preVerificationGas: 50000",
        f"  gasFees: 0x{10**9:032x}{10**10:032x}",
        "  paymasterAndData: 0x",
    ]


@pytest.mark.parametrize("data", ["0x123", "1234", "0x12  34", 18])
def test_a_user_operation_whose_bytes_are_not_plain_hex_is_refused(data) -> None:
    with pytest.raises(WireError, match="callData must be bytes in hex"):
        batch_of(user_operation(callData=data))


@pytest.mark.parametrize(
    ("name", "empty"),
    [
        ("factoryData", "0x"),
        ("paymasterData", "0x"),
        ("paymasterVerificationGasLimit", "0x0"),
        ("paymasterPostOpGasLimit", 0),
    ],
)
def test_a_field_of_an_absent_factory_or_paymaster_is_accepted_only_if_it_is_empty(name, empty) -> None:
    assert batch_of(user_operation(**{name: empty})).items == batch_of(user_operation()).items
    with pytest.raises(WireError, match=f"'{name}', which would not be signed"):
        batch_of(user_operation(**{name: "0x01"}))


def test_an_evm_transaction_that_two_keys_sign_is_two_payments() -> None:
    items = tuple(BatchItem(usdc_transfer(), (*PATH[:-1], index)) for index in (0, 1))
    payloads = make_sign_intent(SignBatch("ecdsa", "keccak256", items)).decoded_payloads
    assert list(map(is_repeated, payloads)) == [False, False]
