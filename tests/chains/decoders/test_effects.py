"""Tests of decoding the effects of a signature from the bytes that are signed (R34)."""

from typing import Any

import pytest
from coincurve import PrivateKey, PublicKey
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.decoders import rlp, solidity_abi
from chains.decoders.abi_types import AbiFunction
from chains.decoders.effects import DecodeError, TextEffect, UnknownEffect
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.evm_lookalikes import GuessedTransaction, guess_transaction
from chains.decoders.registry import decode_effects
from mpc.message_hash import hash_message
from mpc.signing import Signature
from tests.chains.decoders.sentences import effect_sentences
from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, USDC, USDC_TEXT, abi_call, transaction, usdc_transfer
from tests.chains.safe_builders import (
    MULTI_SEND,
    OTHER,
    OTHER_TEXT,
    SAFE,
    SAFE_TEXT,
    TO,
    multi_send_entry,
    safe_exec_call,
)
from tests.shared_files import load
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.summaries.effects import summarize_effects

FEE = "Pay a fee of at most 0.004 ETH."

AUTHORIZED = (
    "d4e4e8971f0eba2757613f209f28ee58e7f0d5f68defd29f3fdebc84d1e4428c",
    "64d25e5d171feaeca11d9705051420f60d49a7d5812cdb596d6a44a533f61a69",
)


@pytest.mark.core
def test_every_ethers_transaction_vector_round_trips_and_gives_its_signed_form() -> None:
    forms = {"Legacy": 0, "Eip155": 0, "Berlin": 1, "London": 2, "Cancun": 3}
    number = 0
    for case in load("vectors/evm/transactions.json.gz"):
        key = PrivateKey(bytes.fromhex(case["privateKey"][2:])).public_key
        for form, type in forms.items():
            if not case[f"unsigned{form}"]:
                continue
            message = bytes.fromhex(case[f"unsigned{form}"][2:])
            parsed = EvmTransaction.parse(message)
            assert (parsed.type, parsed.encode()) == (type, message)
            assert _fields(parsed) == _fields_of_vector(case["transaction"], form), case["name"]
            signature = case[f"signature{form}"]
            r, s, v = (int(signature[name], 16) for name in "rsv")
            # EIP-155 and, before it, the yellow paper: parity is in v's last bit, turned around.
            parity = v if type else (v + 1) % 2
            recoverable = r.to_bytes(32) + s.to_bytes(32) + bytes([parity])
            digest = hash_message("keccak256", parsed.encode())
            assert PublicKey.from_signature_and_message(recoverable, digest, hasher=None) == key
            signed = parsed.signed(Signature(recoverable[:64], b"", parity))
            assert signed.hex() == case[f"signed{form}"][2:]
            number += 1
    assert number == 2120


def _fields(parsed: EvmTransaction) -> dict[str, Any]:
    return {
        "chain": parsed.chain_id,
        "nonce": parsed.nonce,
        "gas": parsed.gas,
        "price": parsed.gas_price,
        "to": parsed.to.hex(),
        "value": parsed.value,
        "data": parsed.data.hex(),
        "blobs": [each.hex() for each in parsed.blobs],
    }


def _fields_of_vector(case: dict[str, Any], form: str) -> dict[str, Any]:
    def number(name: str) -> int:
        return int(str(case.get(name) or 0), 0)

    return {
        "chain": None if form == "Legacy" else number("chainId"),
        "nonce": number("nonce"),
        "gas": number("gasLimit"),
        "price": number("maxFeePerGas" if form in ("London", "Cancun") else "gasPrice"),
        "to": (case.get("to") or "0x")[2:].lower(),
        "value": number("value"),
        "data": (case.get("data") or "0x")[2:].lower(),
        "blobs": [each[2:] for each in case.get("blobVersionedHashes", ())] if form == "Cancun" else [],
    }


@pytest.mark.parametrize(
    ("signature", "arguments", "words"),
    [
        (
            "transfer(address,uint256)",
            (TO, 12_500_000_000),
            f"Pay 12,500,000,000 base units of token {USDC_TEXT} to {PAYEE_TEXT} on Ethereum.",
        ),
        (
            "transferFrom(address,address,uint256)",
            (OTHER, TO, 1000),
            f"Pay 1,000 base units of token {USDC_TEXT} (or NFT 1000, if the contract is an NFT collection)"
            f" to {PAYEE_TEXT} on Ethereum from {OTHER_TEXT}.",
        ),
        (
            "approve(address,uint256)",
            (TO, 2**256 - 1),
            f"Allow {PAYEE_TEXT} to spend an unlimited amount of token {USDC_TEXT} on Ethereum,"
            " with no expiry.",
        ),
        (
            "increaseAllowance(address,uint256)",
            (TO, 5),
            f"Allow {PAYEE_TEXT} to spend an additional 5 base units of token {USDC_TEXT} on Ethereum,"
            " with no expiry.",
        ),
        (
            "setApprovalForAll(address,bool)",
            (TO, 1),
            f"Allow {PAYEE_TEXT} to spend all tokens of contract {USDC_TEXT} on Ethereum, with no expiry.",
        ),
        (
            "safeTransferFrom(address,address,uint256)",
            (OTHER, TO, 17),
            f"Pay 1 of NFT 17 in collection {USDC_TEXT} to {PAYEE_TEXT} on Ethereum from {OTHER_TEXT}.",
        ),
        (
            "safeTransferFrom(address,address,uint256,uint256,bytes)",
            (OTHER, TO, 17, 4, b""),
            f"Pay 4 of NFT 17 in collection {USDC_TEXT} to {PAYEE_TEXT} on Ethereum from {OTHER_TEXT}.",
        ),
    ],
)
def test_token_and_nft_calls_are_decoded_unless_their_data_is_truncated(
    signature: str, arguments: tuple[int | bytes, ...], words: str
) -> None:
    data = abi_call(signature, *arguments)
    assert effect_sentences(transaction(USDC, data)) == [words, FEE]
    suffix = "Include the call data suffix 00."
    assert effect_sentences(transaction(USDC, data + b"\0")) == [words, suffix, FEE]
    # One byte less, and it is not what the standard says.
    assert effect_sentences(transaction(USDC, data[:-1]))[0].startswith(
        f"Call contract {USDC_TEXT} on Ethereum (function 0x"
    )


def test_an_nft_batch_transfer_lists_each_item_and_flags_attached_data() -> None:
    batch = "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)"
    first, second, data, _ = effect_sentences(
        transaction(USDC, abi_call(batch, OTHER, TO, [7, 8], [1, 2], b"sell"))
    )
    assert ("1 of NFT 7" in first, "2 of NFT 8" in second) == (True, True)
    assert (
        data
        == f"Sign data that cannot be fully decoded: 4 bytes of data that are passed to {PAYEE_TEXT} with"
        " the transfer."
    )
    assert (
        "cannot be fully decoded"
        in effect_sentences(transaction(USDC, abi_call(batch, OTHER, TO, [7, 8], [1], b"")))[0]
    )


def test_native_amounts_are_shown_exactly_with_the_symbol_of_their_chain() -> None:
    assert effect_sentences(transaction(PAYEE, value=1_500_000_000_000_000_001)) == [
        f"Pay 1.500000000000000001 ETH to {PAYEE_TEXT} on Ethereum.",
        FEE,
    ]
    assert effect_sentences(transaction(PAYEE, value=10**21, chain=137)) == [
        f"Pay 1,000 POL to {PAYEE_TEXT} on Polygon.",
        "Pay a fee of at most 0.004 POL.",
    ]
    assert effect_sentences(transaction(PAYEE, value=10**21, chain=777)) == [
        f"Pay 1,000 native coins to {PAYEE_TEXT} on chain 777.",
        "Pay a fee of at most 0.004 native coins.",
    ]


def test_a_call_with_a_value_is_described_as_a_payment_and_a_call() -> None:
    paid, called, _ = effect_sentences(transaction(PAYEE, b"\x12\x34\x56\x78more", value=10**18))
    assert paid == f"Pay 1 ETH to {PAYEE_TEXT} on Ethereum."
    assert (
        called
        == f"Call contract {PAYEE_TEXT} on Ethereum (function 0x12345678) with data that cannot be decoded."
    )


def test_a_legacy_transaction_without_a_chain_id_is_flagged() -> None:
    fields = [*map(rlp.encode_integer, (7, 40 * 10**9, 21000)), PAYEE, rlp.encode_integer(10**18), b""]
    assert "the transaction has no chain id" in effect_sentences(rlp.encode(fields))[0]
    assert (
        effect_sentences(rlp.encode([*fields, b"\1", b"", b""]))[0]
        == f"Pay 1 ETH to {PAYEE_TEXT} on Ethereum."
    )
    # Already signed: nobody has to sign that again.
    assert isinstance(
        decode_effects("ecdsa", "keccak256", rlp.encode([*fields, b"\1", b"r", b"s"]))[0], UnknownEffect
    )


def test_an_account_delegation_and_a_contract_creation_are_flagged() -> None:
    numbers = [*map(rlp.encode_integer, (1, 7, 10**9, 40 * 10**9, 100_000))]
    signature = map(bytes.fromhex, AUTHORIZED)
    handed = [b"\1", SAFE, b"\3", b"", *signature]
    message = b"\x04" + rlp.encode([*numbers, PAYEE, rlp.encode_integer(10**18), b"", [], [handed]])
    # By eth-account 0.14.
    assert hash_message("keccak256", message).hex().startswith("d2d2f274a59d26f8c8e1624566c433f8eb48eef0a37a")
    assert (
        f"an account on Ethereum comes under the control of contract {SAFE_TEXT}"
        in effect_sentences(message)[1]
    )
    assert (
        "a new contract on Ethereum, with 4 bytes of code" in effect_sentences(transaction(b"", b"code"))[0]
    )


def test_blobs_are_reported_and_their_gas_is_included_in_the_fee() -> None:
    numbers = [*map(rlp.encode_integer, (1, 7, 10**9, 40 * 10**9, 100_000))]
    blobs = [rlp.encode_integer(10**9), [b"\1" * 32, b"\2" * 32]]
    unknown, paid, fee = effect_sentences(b"\x03" + rlp.encode([*numbers, PAYEE, b"", b"", [], *blobs]))
    assert "2 data blobs" in paid + unknown
    assert fee == "Pay a fee of at most 0.004262144 ETH."


@pytest.mark.core
@pytest.mark.parametrize(
    "corrupted",
    [
        (32).to_bytes(32) + (1).to_bytes(32) + b"a" + bytes(30) + b"!",  # hidden behind the argument
        (64).to_bytes(32) + (32).to_bytes(32) + bytes(32),  # a contract reads another one
        (32).to_bytes(32) + (2**200).to_bytes(32) + b"a" + bytes(31),
    ],
)
def test_abi_arguments_with_hidden_bytes_are_refused(corrupted: bytes) -> None:
    assert solidity_abi.decode_arguments(["bytes"], abi_call("", b"a")[4:]) == [b"a"]
    with pytest.raises(DecodeError):
        solidity_abi.decode_arguments(["bytes"], corrupted)


# Safe


def test_a_safe_payment_names_the_safe_as_payer_and_reports_a_gas_refund() -> None:
    inner = abi_call("transfer(address,uint256)", TO, 5)
    assert effect_sentences(transaction(SAFE, safe_exec_call(int.from_bytes(USDC), inner))) == [
        f"Pay 5 base units of token {USDC_TEXT} to {PAYEE_TEXT} on Ethereum from {SAFE_TEXT}.",
        FEE,
    ]
    refund = effect_sentences(transaction(SAFE, safe_exec_call(TO, value=1, gas_price=1)))[1]
    assert (
        f"Safe {SAFE_TEXT} pays whoever submits the transaction an unknown amount as a gas refund" in refund
    )


def test_a_delegatecall_that_looks_like_a_transfer_is_described_as_a_possible_takeover() -> None:
    """The theft of February 2025: data that reads like a transfer, for code that takes the account."""
    inner = abi_call("transfer(address,uint256)", TO, 0)
    alarm = f"DELEGATECALL: the code of {OTHER_TEXT} may take over Safe {SAFE_TEXT} and all its assets"
    alarm += " (function 0xa9059cbb, on Ethereum)."
    message = transaction(SAFE, safe_exec_call(OTHER, inner, operation=1))
    assert effect_sentences(message) == [f"Sign data that cannot be fully decoded: {alarm}", FEE]


@pytest.mark.core
def test_only_a_well_formed_call_to_the_known_multisend_contract_is_split_into_its_calls() -> None:
    many = multi_send_entry(0, TO, 10**18, b"") + multi_send_entry(1, OTHER, 0, b"x")
    data = abi_call("multiSend(bytes)", many)
    paid, alarm, fee = effect_sentences(transaction(SAFE, safe_exec_call(MULTI_SEND, data, operation=1)))
    assert paid == f"Pay 1 ETH to {PAYEE_TEXT} on Ethereum from {SAFE_TEXT}."
    assert f"DELEGATECALL: the code of {OTHER_TEXT}" in alarm
    assert fee == FEE
    for corrupted in (abi_call("multiSend(bytes)", many[:-1]), data + b"\0"):
        assert (
            "DELEGATECALL"
            in effect_sentences(transaction(SAFE, safe_exec_call(MULTI_SEND, corrupted, operation=1)))[0]
        )
    assert "DELEGATECALL" in effect_sentences(transaction(SAFE, safe_exec_call(OTHER, data, operation=1)))[0]


def test_deeply_nested_safe_calls_are_reported_as_nested_too_deeply() -> None:
    data = b""
    for _ in range(200):
        data = safe_exec_call(int.from_bytes(SAFE), data)
    assert "nested too deeply in other transactions" in effect_sentences(transaction(SAFE, data))[0]


# texts, and what is none of this


def test_a_signed_text_message_is_decoded_as_text() -> None:
    text = "Pay 5 ETH\nto me, \u00fcber"
    signed = b"\x19Ethereum Signed Message:\n" + str(len(text.encode())).encode() + text.encode()
    assert decode_effects("ecdsa", "keccak256", signed) == (TextEffect(text),)
    assert decode_effects("ed25519", "none", text.encode()) == (TextEffect(text),)
    assert (
        summarize_effects([decode_effects("ecdsa", "keccak256", signed)], EMPTY_ADDRESS_BOOK)
        == "Sign a text message."
    )
    # The length is another one.
    assert isinstance(decode_effects("ecdsa", "keccak256", signed + b"!")[0], UnknownEffect)


@pytest.mark.parametrize(
    ("scheme", "hash", "message"),
    [
        ("ecdsa", "sha256", usdc_transfer()),
        ("bip340", "keccak256", usdc_transfer()),
        ("ecdsa", "keccak256", usdc_transfer() + b"\0"),
        ("ecdsa", "keccak256", b"\x05" + usdc_transfer()[1:]),
        ("ecdsa", "keccak256", b"\x19\x01" + bytes(64)),
        ("ed25519", "none", b"\xff"),
        ("ed25519", "none", "hidden\u202e".encode()),
    ],
)
def test_an_undecodable_message_has_a_single_unknown_effect(scheme: str, hash: str, message: bytes) -> None:
    (effect,) = decode_effects(scheme, hash, message)
    assert isinstance(effect, UnknownEffect)


def test_a_noncanonical_transaction_encoding_is_refused() -> None:
    """Two encodings of one transaction would show A and sign B."""
    parsed = EvmTransaction.parse(usdc_transfer())
    numbers = [*map(rlp.encode_integer, (1, 7, 10**9, 40 * 10**9, 100_000))]
    assert b"\x02" + rlp.encode([*numbers, USDC, b"", parsed.data, []]) == usdc_transfer()
    corrupted = [
        rlp.encode([*numbers[:4], b"\0" + numbers[4], USDC, b"", parsed.data, []]),  # a zero in front
        rlp.encode([*numbers, USDC, b"\0", parsed.data, []]),  # zero is empty
        usdc_transfer()[1:].replace(b"\x07", b"\x81\x07", 1),  # a small number with a length
        b"\xf9\x00" + usdc_transfer()[2:],  # a length with a zero in front
    ]
    for each in corrupted:
        with pytest.raises(DecodeError):
            EvmTransaction.parse(b"\x02" + each)


def test_a_long_summary_puts_unknown_effects_first_and_counts_repeats_and_the_remainder() -> None:
    payments = [decode_effects("ecdsa", "keccak256", usdc_transfer(amount)) for amount in range(20)]
    words = summarize_effects(
        [*payments, payments[0], decode_effects("ed25519", "none", b"\xff")], EMPTY_ADDRESS_BOOK
    )
    assert words.startswith("Sign data that cannot be fully decoded: 1 bytes")
    assert (
        f"Pay 0 base units of token {USDC_TEXT} to {PAYEE_TEXT} on Ethereum (2 times)".lower()
        in words.lower()
    )
    assert words.endswith("and 14 MORE ACTIONS, which are listed with the messages.")


# whatever comes

ITEMS = st.lists(st.binary(max_size=70) | st.lists(st.lists(st.binary(max_size=70), max_size=2), max_size=2))


@settings(max_examples=50)
@given(ITEMS)
def test_rlp_encoding_round_trips(item: Any) -> None:
    assert rlp.decode(rlp.encode(item)) == item


@settings(max_examples=50)
@given(st.sampled_from([b"", b"\1", b"\2", b"\3", b"\4"]), st.binary(max_size=200) | ITEMS.map(rlp.encode))
def test_arbitrary_bytes_are_refused_or_round_trip_as_a_transaction(type: bytes, content: bytes) -> None:
    try:
        parsed = EvmTransaction.parse(type + content)
    except DecodeError:
        return
    assert parsed.encode() == type + content


@given(
    st.sampled_from([usdc_transfer(), transaction(SAFE, safe_exec_call(TO, usdc_transfer(), 1))]), st.data()
)
def test_a_transaction_with_a_changed_byte_still_gets_a_summary(message: bytes, data: st.DataObject) -> None:
    at = data.draw(st.integers(0, len(message) - 1))
    changed = message[:at] + bytes([data.draw(st.integers(0, 255))]) + message[at + 1 :]
    assert summarize_effects([decode_effects("ecdsa", "keccak256", changed)], EMPTY_ADDRESS_BOOK)


TYPES = st.lists(st.sampled_from(["address", "bool", "uint8", "uint256", "bytes", "uint256[]"]), max_size=4)
WORDS = st.lists(st.integers(0, 200) | st.integers(0, 2**256 - 1), max_size=12)


@given(TYPES, WORDS, st.binary(max_size=40))
def test_abi_arguments_are_accepted_only_in_their_canonical_encoding(
    types: list[str], words: list[int], rest: bytes
) -> None:
    data = b"".join(word.to_bytes(32) for word in words) + rest
    try:
        found = solidity_abi.decode_arguments(types, data)
    except DecodeError:
        return
    assert abi_call("", *found)[4:] == data


@pytest.mark.core
def test_deeply_nested_rlp_and_huge_integers_are_not_decoded() -> None:
    deep = b""
    for _ in range(3000):
        deep = b"\xf9" + len(deep).to_bytes(2) + deep
    with pytest.raises(DecodeError, match="lists are nested too deeply"):
        rlp.decode(deep)
    # A number of 90,000 bytes would be no number that Python prints.
    huge = rlp.encode([b"\1" * 90_000, *[b"\1"] * 4, PAYEE, b"\1", b"", []])
    assert isinstance(decode_effects("ecdsa", "keccak256", b"\x02" + huge)[0], UnknownEffect)


@pytest.mark.core
def test_the_keyword_tuple_is_not_part_of_the_canonical_signature() -> None:
    assert str(AbiFunction.parse("f(tuple(address to,uint value)[] calls)")) == "f((address,uint256)[])"


@pytest.mark.core
@pytest.mark.parametrize(
    ("signature", "reason"),
    [
        pytest.param("f()".ljust(8193), "longer than 8192 characters", id="too long"),
        *((each, "must be a name, followed by parameters") for each in ("", "f", "(bool)", "1f()")),
        ("f() returns (bool)", "continues after its parameters"),
        ("f()[]", "continues after its parameters"),
    ],
)
def test_a_malformed_function_signature_is_refused_with_the_reason(signature, reason) -> None:
    with pytest.raises(DecodeError, match=reason):
        AbiFunction.parse(signature)


@pytest.mark.core
@pytest.mark.parametrize(
    ("parameter", "reason"),
    [
        ({"type": "bool", "name": "a,address b"}, "an invalid name"),
        ({"type": "bool", "name": 1}, "an invalid name"),
        ({"type": "bool,address"}, "without a valid type"),
        ("bool", "without a valid type"),
        ({"type": "tuple"}, "an invalid list of parameters"),
    ],
)
def test_a_malformed_parameter_in_a_json_abi_is_refused_with_the_reason(parameter, reason) -> None:
    with pytest.raises(DecodeError, match=reason):
        AbiFunction.from_json({"name": "f", "inputs": [parameter]})


def decode_argument(kind: str, *words: int) -> Any:
    data = b"".join(word.to_bytes(32, signed=word < 0) for word in words)
    return solidity_abi.decode_parameters(AbiFunction.parse(f"f({kind} x)").parameters, data)[0]["x"]


@pytest.mark.parametrize(
    ("kind", "valid", "value", "invalid"),
    [("int8", 127, 127, 128), ("int8", -128, -128, -129), ("bytes1", 1 << 248, b"\1", 1 << 247)],
)
def test_an_argument_just_outside_its_type_is_refused(kind, valid, value, invalid) -> None:
    assert decode_argument(kind, valid) == value
    with pytest.raises(DecodeError, match=f"not a valid {kind}"):
        decode_argument(kind, invalid)


@pytest.mark.core
def test_a_string_argument_that_is_not_utf8_keeps_its_bytes() -> None:
    assert decode_argument("string", 32, 1, 0xFF << 248) == b"\xff"


@pytest.mark.parametrize(
    ("rest", "chain_id"),
    [
        ([], None),
        ([[]], None),
        ([b"\x89", b"", b""], 137),
        ([b"\x1b", b"r", b"s"], None),
        ([b"\x26", b"r", b"s"], 1),
    ],
)
def test_the_chain_of_a_guessed_legacy_transaction_follows_eip_155(rest, chain_id) -> None:
    message = rlp.encode([b"\1", b"\2", b"\3", PAYEE, b"\5", b"data", *rest])
    assert guess_transaction(message) == GuessedTransaction(chain_id, PAYEE, 5, b"data", 6)


@pytest.mark.core
@pytest.mark.parametrize(
    "rest",
    [[PAYEE, b""], [PAYEE, [], b""], [PAYEE, b"\1" * 33, b""], [PAYEE[1:], b"", b""]],
    ids=["no data", "a list as value", "a long value", "a short address"],
)
def test_no_transaction_is_guessed_from_fields_that_do_not_fit(rest) -> None:
    assert guess_transaction(rlp.encode([b"\1", b"\2", b"\3", *rest])) is None
