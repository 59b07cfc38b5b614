"""Tests of the verifier's decoders against the nodes' decoders: the two independent implementations must
agree (R34).
"""

import base64
import copy
import re
from collections.abc import Callable, Iterable, Iterator
from random import Random
from typing import Any

import pytest
from embit.psbt import PSBT
from embit.script import Script
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.bitcoin.psbt import Psbt, PsbtMap
from chains.bitcoin.serialization import encode_var_bytes
from chains.decoders import rlp
from chains.decoders.effects import DecodeError
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.registry import decode_effects
from chains.decoders.solana import SolanaMessage
from mpc.message_hash import hash_message
from tests.chains.bitcoin.psbt_samples import BTC, LIES, ROOT, SEEDS, payment_psbt
from tests.chains.decoders.cosmos_samples import PAYMENT, UNKNOWN_PARTS, WITH_A_NOTE
from tests.chains.decoders.solana_samples import LASTING, NEWEST, TO_A_PERSON, TOKENS, TRANSFER, WITH_A_TABLE
from tests.chains.decoders.tron_samples import COINS
from tests.chains.decoders.tron_samples import TOKENS as TETHERS
from tests.chains.eip712_builders import (
    EVERYTHING,
    PERMIT,
    PERMIT2,
    permit,
    permit2,
    safe_message,
    safe_transaction,
    typed_document,
)
from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, USDC, abi_call, transaction, usdc_transfer
from tests.chains.library_transactions import MESSAGES
from tests.chains.misdecoded_transactions import amino
from tests.chains.psbt_builders import PATHS, Coin, payment
from tests.chains.psbt_builders import PAYEE as STRANGER
from tests.chains.safe_builders import EXECUTE, MULTI_SEND, OTHER, SAFE, TO, multi_send_entry, safe_exec_call
from tests.shared_files import load
from tests.verifier.both_decoders import (
    ETHEREUM,
    NAMES,
    RULES,
    SOLANA,
    _fast_hash,
    decode_psbt_with_both,
    decode_typed_data_with_both,
    decode_with_both,
)
from verifier import quorate_read as reader

__all__ = ["_fast_hash"]

BATCH = "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)"
NUMBERS = [*map(rlp.encode_integer, (1, 7, 10**9, 40 * 10**9, 100_000))]
LEGACY = [*map(rlp.encode_integer, (7, 40 * 10**9, 21000)), PAYEE, rlp.encode_integer(10**18), b""]
MANY = abi_call(
    "multiSend(bytes)", multi_send_entry(0, TO, 10**18, b"") + multi_send_entry(1, OTHER, 0, b"x")
)
CALLS = [
    abi_call("transfer(address,uint256)", TO, 5),
    abi_call("transferFrom(address,address,uint256)", OTHER, TO, 1000),
    abi_call("approve(address,uint256)", TO, 2**256 - 1),
    abi_call("increaseAllowance(address,uint256)", TO, 5),
    abi_call("enableModule(address)", TO),
    abi_call("setApprovalForAll(address,bool)", TO, 1),
    abi_call("setApprovalForAll(address,bool)", TO, 0),
    abi_call("safeTransferFrom(address,address,uint256)", OTHER, TO, 17),
    abi_call("safeTransferFrom(address,address,uint256,bytes)", OTHER, TO, 17, b"sell"),
    abi_call("safeTransferFrom(address,address,uint256,uint256,bytes)", OTHER, TO, 17, 4, b""),
    abi_call("safeTransferFrom(address,address,uint256,uint256,bytes)", OTHER, TO, 17, 0, b"sell"),
    abi_call(BATCH, OTHER, TO, [7, 8], [1, 2], b"sell"),
    abi_call(BATCH, OTHER, TO, [7, 8], [1], b""),
    safe_exec_call(int.from_bytes(USDC), abi_call("transfer(address,uint256)", TO, 5), gas_price=1),
    safe_exec_call(OTHER, b"\x12\x34\x56\x78", operation=1),
    safe_exec_call(MULTI_SEND, MANY, operation=1),
    safe_exec_call(MULTI_SEND, MANY[:-1], operation=1),
    b"\x12\x34",
]
HANDED = [b"\1", SAFE, b"\3", b"", b"r", b"s"]
EVM = [
    *(transaction(USDC, data, value=at % 2) for at, data in enumerate(CALLS)),
    transaction(PAYEE, value=1_500_000_000_000_000_001),
    transaction(PAYEE, value=10**21, chain=137),
    transaction(b"", b"code", value=1),
    rlp.encode(LEGACY),
    rlp.encode([*LEGACY, b"\1", b"", b""]),
    rlp.encode([*LEGACY, b"\1", b"r", b"s"]),
    b"\x01" + rlp.encode([*NUMBERS[:2], *NUMBERS[3:], PAYEE, b"", b"", [[PAYEE, [b"k" * 32]]]]),
    b"\x03"
    + rlp.encode([*NUMBERS, PAYEE, b"", b"", [], rlp.encode_integer(10**9), [b"\1" * 32, b"\2" * 32]]),
    b"\x04" + rlp.encode([*NUMBERS, PAYEE, b"\1", b"", [], [HANDED]]),
]
SOL = [TRANSFER, TOKENS, LASTING, WITH_A_TABLE, TO_A_PERSON, NEWEST]
OTHERS = [
    COINS,
    TETHERS,
    PAYMENT,
    WITH_A_NOTE,
    *UNKNOWN_PARTS,
    b"",
    b"\xff",
    b"hello\nworld",
    "hidden\u202e".encode(),
    "a\u3164b \ufe0f".encode(),
    b"d" * 32,
    b"\x19\x01" + bytes(64),
    b"\x19\0" + bytes(52),
    b"\x05" + usdc_transfer()[1:],
    b"\x19Ethereum Signed Message:\n5hello",
    b"\x19Ethereum Signed Message:\n5hello!",
    b"\x19Ethereum Signed Message:\n32" + b"d" * 32,
    b"\x19Klaytn Signed Message:\n32" + b"d" * 32,
    bytes(104) + b"\x19" + bytes(25 + 52),
    bytes(104) + b"\xfd\x00\x01" + bytes(256 + 52),
    2 * bytes.fromhex("f40a48df4b2a70c8b4924bf2654661ed3d95fd66a313eb87237597c628e4a031") + bytes(175),
]


@pytest.mark.core
@pytest.mark.parametrize("hash", ["keccak256", "sha256", "sha256d", "none"])
@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519"])
def test_r34_both_decoders_agree_on_all_sample_messages(scheme: str, hash: str) -> None:
    for message in (*EVM, *SOL, *OTHERS):
        decode_with_both(message, scheme, hash)


def test_r35_both_decoders_use_the_address_book_and_require_the_same_approvals() -> None:
    said = [reader.say(each, NAMES) for each in reader.decode_message(*ETHEREUM, usdc_transfer())]
    assert said[0] == f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum."
    wanted = []
    for message in (usdc_transfer(), usdc_transfer(12_500_000_001), *EVM, *OTHERS):
        found = [reader.DecodedPayload([], reader.decode_message(*ETHEREUM, message))]
        wanted.append(reader.approvals_to_pay(RULES.to_json(), found))
        tiers = RULES.list_exceeded_tiers(decode_effects(*ETHEREUM, message))
        assert wanted[-1] == max((tier.approvals for tier in tiers), default=0), message.hex()
    assert wanted[:2] == [0, 3]


@pytest.mark.core
def test_the_sample_transactions_decode_to_more_than_unknown_effects() -> None:
    """Else two readers that read nothing would agree."""
    said = [" ".join(decode_with_both(message, *ETHEREUM)) for message in EVM]
    said += [" ".join(decode_with_both(message, *SOLANA)) for message in SOL]
    assert sum("Pay a fee of at most" in words for words in said) == len(said) - 1


def test_each_function_selector_matches_the_hash_of_its_signature() -> None:
    for selector, name in {
        **reader.FUNCTIONS,
        **reader.DANGEROUS_FUNCTIONS,
        **reader.OPERATIONS,
        **reader.ACCOUNT_FUNCTIONS,
        reader.MULTI_SEND: "multiSend(bytes)",
    }.items():
        assert hash_message("keccak256", name.encode())[:4].hex() == selector
    assert EXECUTE in reader.FUNCTIONS.values()


def single_byte_mutations(message: bytes, places: Iterable[int]) -> Iterator[bytes]:
    """Yield the message with a byte inserted, removed or replaced at each place, using bytes that RLP and
    Solana treat specially.
    """
    for at in places:
        yield message[:at] + message[at + 1 :]
        for byte in (b"\0", b"\x80", b"\x81", b"\xb8", b"\xc0", b"\xf8"):
            yield message[:at] + byte + message[at + 1 :]
            yield message[:at] + byte + message[at:]


def long_list(size: bytes, *items: rlp.RlpItem) -> bytes:
    """With its length written so."""
    return bytes([0xF7 + len(size)]) + size + b"".join(map(rlp.encode, items))


LONG = transaction(USDC, bytes(60))
FORMS = [
    long_list(bytes([len(rlp.encode(LEGACY)) - 1]), *LEGACY),
    b"\x02\xf9\0" + LONG[2:],
    # A small number with a length; the list's own fits.
    bytes([rlp.encode(LEGACY)[0] + 1]) + b"\x81" + rlp.encode(LEGACY)[1:],
    rlp.encode([b"\1" * 33, *LEGACY[1:]]),
    # An account with its places, but as one text instead of a list.
    b"\x02" + rlp.encode([*NUMBERS, PAYEE, b"", b"", [rlp.encode([PAYEE, []])[1:]]]),
]


def is_known_call(data: bytes) -> bool:
    """Return whether both decoders read the call data without any unknown part."""
    said = " ".join(decode_with_both(transaction(USDC, data), *ETHEREUM))
    return not re.search("cannot be (fully )?decoded", said)


def is_transaction(message: bytes, form: tuple[str, str] = ETHEREUM) -> bool:
    return decode_with_both(message, *form)[-1].startswith("Pay a fee")


def test_r34_both_decoders_refuse_noncanonical_transactions() -> None:
    for message in (rlp.encode(LEGACY), LONG, rlp.encode([b"\1" * 32, *LEGACY[1:]])):
        assert is_transaction(message), message.hex()
    for message in FORMS:
        assert not is_transaction(message), message.hex()
    for message in (rlp.encode(LEGACY), EVM[-1], EVM[-3]):
        for each in single_byte_mutations(message, range(16)):
            # A mutation can be another valid transaction, but only in its canonical encoding.
            assert not is_transaction(each) or EvmTransaction.parse(each).encode() == each, each.hex()
    # A text that reads like a message of Solana with too many signatures.
    assert not is_transaction(b"! !C" + b"a" * 32 * 67 + b"b" * 32 + b"\0", SOLANA)
    for message in (TRANSFER, TOKENS):
        for each in single_byte_mutations(message, [*range(8), *range(len(message) - 20, len(message))]):
            assert not is_transaction(each, SOLANA) or SolanaMessage.parse(each).encode() == each, each.hex()


def test_r34_both_decoders_refuse_truncated_and_out_of_range_call_arguments() -> None:
    assert sum(map(is_known_call, CALLS)) == 8
    for data in CALLS:
        is_known = is_known_call(data)
        types = reader.FUNCTIONS.get(data[:4].hex(), "").partition("(")[2].rstrip(")").split(",")
        for word, at in enumerate(range(4, len(data), 32)):
            for place in (at, min(at + 31, len(data) - 1)):
                changed = data[:place] + bytes([data[place] ^ 1]) + data[place + 1 :]
                stays_known = is_known_call(changed)
                if is_known and place == at and word < len(types):
                    # The first byte of an address, a flag or an offset must be zero.
                    assert stays_known == (types[word] == "uint256"), changed.hex()
            assert not is_known_call(data[:at]), data[:at].hex()
        for end in (b"\0", bytes(32)):
            said = decode_with_both(transaction(USDC, data + end), *ETHEREUM)
            assert not is_known or f"Include the call data suffix {end.hex()}." in said, said
        assert not is_known_call(data + bytes(257))


def test_both_decoders_agree_on_the_ethers_transaction_vectors() -> None:
    cases = load("vectors/evm/transactions.json.gz")
    forms = ("unsignedLegacy", "unsignedEip155", "unsignedBerlin", "unsignedLondon", "unsignedCancun")
    # Each form of every fifth: Keccak is slow in Python.
    messages = [case[form] for case in cases[::5] for form in forms if case[form]]
    assert len(messages) > 400
    for message in messages:
        assert "Pay a fee of at most" in decode_with_both(bytes.fromhex(message[2:]), *ETHEREUM)[-1]


def random_mutation(messages: list[bytes]) -> Any:
    """Return a strategy for these messages with a few bytes inserted, removed or replaced."""

    def change(message: bytes, at: int, gone: int, new: bytes) -> bytes:
        at %= len(message) + 1
        return message[:at] + new + message[at + gone :]

    place, size = st.integers(0, 2000), st.integers(0, 4)
    return st.builds(change, st.sampled_from(messages), place, size, st.binary(max_size=4))


@settings(max_examples=80)
@given(random_mutation(EVM))
def test_r34_both_decoders_agree_on_mutated_evm_transactions(message: bytes) -> None:
    decode_with_both(message, *ETHEREUM)


@settings(max_examples=80)
@given(random_mutation(SOL))
def test_r34_both_decoders_agree_on_mutated_solana_messages(message: bytes) -> None:
    decode_with_both(message, *SOLANA)


@settings(max_examples=80)
@given(random_mutation([COINS, TETHERS, PAYMENT, WITH_A_NOTE, amino()]))
def test_r34_both_decoders_agree_on_mutated_tron_and_cosmos_transactions(message: bytes) -> None:
    decode_with_both(message, "ecdsa", "sha256")


@pytest.mark.parametrize("chain", ["tron", "cosmos", "amino"])
def test_r34_both_decoders_agree_on_mutated_library_transactions(chain: str) -> None:
    for name, message in MESSAGES.items():
        random = Random(name)
        for at in random.sample(range(len(message)), 25) if name.startswith(chain) else ():
            decode_with_both(
                message[:at] + random.choice(b"\0\1\x12 1x{").to_bytes() + message[at + 1 :],
                "ecdsa",
                "sha256",
            )


LETTERS = st.text("ab \n\t\u00fc\u202e\u3164", max_size=60).map(str.encode)


@settings(max_examples=60)
@given(st.binary(max_size=200) | LETTERS, st.sampled_from([ETHEREUM, SOLANA]))
def test_r34_both_decoders_agree_on_arbitrary_bytes(message: bytes, form: tuple[str, str]) -> None:
    decode_with_both(message, *form)


# typed data


@pytest.mark.core
def test_both_decoders_agree_on_the_ethers_typed_data_vectors() -> None:
    for case in load("vectors/evm/typed-data.json.gz")[::8]:
        members = {name: case[name] for name in ("types", "domain", "primaryType")}
        assert decode_typed_data_with_both({**members, "message": case["data"]})


def parts(value: Any) -> Iterator[tuple[Any, Any]]:
    """Each place in a document, as what holds it and its name there."""
    for name in list(value) if isinstance(value, dict) else range(len(value)):
        yield value, name
        if isinstance(value[name], dict | list):
            yield from parts(value[name])


OTHER_VALUES = (None, True, -1, 256, 1.5, "", "1", "0x11", "uint7", "Permit", [], {}, "\ud800")


def test_r34_both_decoders_refuse_the_same_typed_data() -> None:
    """Each part of the document is replaced by other values in turn."""
    assert decode_typed_data_with_both(EVERYTHING)
    for known in (
        permit(),
        permit2(5, 1_800_000_000),
        safe_transaction(PAYEE_TEXT, CALLS[0], gasPrice=1),
        safe_message(b"d" * 32),
    ):
        assert decode_typed_data_with_both(known)
        assert decode_typed_data_with_both(known | {"domain": {"verifyingContract": PERMIT2}})
    document = copy.deepcopy(EVERYTHING)
    for holder, name in list(parts(document)):
        right = holder[name]
        for other in OTHER_VALUES:
            holder[name] = other
            decode_typed_data_with_both(document)
        holder[name] = right
        if isinstance(holder, dict):
            for more in ("baseGas", "dataGas", "salt"):
                extended = {**holder, more: right}
                before = dict(holder)
                holder.clear()
                holder.update(extended)
                decode_typed_data_with_both(document)
                holder.clear()
                holder.update(before)
    assert not decode_typed_data_with_both(["types", "domain", "primaryType", "message"])
    assert not decode_typed_data_with_both(
        permit() | {"primaryType": "EIP712Domain", "message": permit()["domain"]}
    )
    assert not decode_typed_data_with_both(permit() | {"primaryType": "string", "message": "x"})
    deep: dict[str, Any] = {"a": []}
    for _ in range(9):
        deep = {"a": [deep]}
    assert not decode_typed_data_with_both(typed_document("A", [{"name": "a", "type": "A[]"}], deep))


@pytest.mark.core
@pytest.mark.parametrize(
    "types",
    [
        {f"T{number}": [] for number in range(32)},
        {"a b": []},
        {"bytes7": []},
        {"Permit": [*PERMIT, PERMIT[0]]},
        {"Permit": [*PERMIT[:4], {"name": "deadline", "type": "uint256[ 1]"}]},
        {"EIP712Domain": [{"name": "chainId", "type": "string"}]},
        {"SafeTx": [*PERMIT, *({"name": f"{each}Gas", "type": "uint256"} for each in ("data", "base"))]},
    ],
    ids=str,
)
def test_r34_both_decoders_refuse_invalid_eip712_type_definitions(types: dict[str, Any]) -> None:
    document = permit(deadline=[1]) if "[ 1]" in str(types) else permit()
    if "SafeTx" in types:
        document = permit(dataGas=1, baseGas=1) | {"primaryType": "SafeTx"}
    document["types"] = document["types"] | types
    if "EIP712Domain" in types:
        document["domain"] = {"chainId": "1"}
    assert not decode_typed_data_with_both(document)


# PSBTs


@pytest.mark.core
def test_valid_bip_psbt_vectors_parse_and_invalid_ones_are_refused() -> None:
    cases = load("vectors/psbt/psbt.json")
    for case in cases:
        data = base64.b64decode(case["base64"])
        if case["kind"] == "invalid":
            with pytest.raises(reader.DecodeError):
                reader.read_psbt(data)
        else:
            reader.read_psbt(data)
        decode_psbt_with_both(data, "ecdsa")


def make_psbt(common: PsbtMap, *parts: PsbtMap) -> bytes:
    """A PSBT with these fields."""
    encoded = (
        b"".join(encode_var_bytes(key) + encode_var_bytes(value) for key, value in each.items())
        for each in (common, *parts)
    )
    return b"psbt\xff" + b"\0".join(encoded) + b"\0"


OLD = {b"\0": bytes(4) + b"\1" + bytes(36) + b"\0" + bytes(4) + b"\1" + bytes(13)}
NEW = {b"\2": bytes(4), b"\4": b"\2", b"\5": b"\0", b"\xfb": b"\2\0\0\0"}
COIN = {b"\x0e": bytes(32), b"\x0f": bytes(4)}
KEY = b"\2" * 33
HEIGHT, TIME = {b"\x12": b"\1\0\0\0"}, {b"\x11": b"\xff" * 4}


@pytest.mark.parametrize(
    ("psbt", "is_good"),
    [
        (make_psbt(OLD, {}, {}), True),
        (make_psbt({}, {}, {}), False),
        (make_psbt(OLD | {b"\xfb": b"\1\0\0\0"}, {}, {}), False),
        (make_psbt(OLD, {}, {b"\2" + KEY: bytes(4)}), True),
        (make_psbt(OLD, {}, {b"\2" + KEY: b""}), False),
        (make_psbt(OLD, {}, {b"\2" + KEY: bytes(3)}), False),
        (make_psbt(OLD, {}, {b"\2" + KEY: bytes(6)}), False),
        (make_psbt(OLD | {b"\1" + bytes(78): bytes(3)}, {}, {}), False),
        (make_psbt(OLD | {b"\1" + bytes(78): bytes(6)}, {}, {}), False),
        (make_psbt(OLD, {}, {}).replace(b"\1\0", b"\xfd\1\0\0", 1), False),
        (make_psbt(NEW, COIN | HEIGHT, COIN | HEIGHT | TIME), True),
        (make_psbt(NEW, COIN | HEIGHT, COIN | TIME), False),
    ],
)
def test_r34_both_decoders_accept_and_refuse_the_same_psbts(psbt: bytes, is_good: bool) -> None:
    if is_good:
        assert Psbt.parse(psbt).transaction.lock_time == reader.read_psbt(psbt)[0].lock_time
        return
    with pytest.raises(DecodeError):
        Psbt.parse(psbt)
    with pytest.raises(reader.DecodeError):
        reader.read_psbt(psbt)


def test_r34_both_decoders_refuse_a_witness_script_that_does_not_match_its_input() -> None:
    psbt = payment_psbt()
    psbt.inputs[0].witness_script = Script(b"\x51")
    assert not decode_psbt_with_both(psbt.serialize(), "ecdsa")


@pytest.mark.core
def test_r34_both_decoders_agree_on_psbts_with_every_input_type() -> None:
    """With change, others' inputs, data, and coins of a test network among the others."""
    strange = [(0, Script(b"\x6a\4data")), (7, Script(b"\x51")), (BTC, STRANGER)]
    coins = [*(Coin(BTC, kind) for kind in PATHS), Coin(BTC, path="m/84/1/0/0/0")]
    psbt = payment(ROOT, coins, [*strange, Coin(BTC, "p2tr", "1/9"), Coin(BTC, "p2pkh", "2/9")])
    psbt.inputs[2].bip32_derivations.clear()
    assert decode_psbt_with_both(psbt.serialize(), "ecdsa")
    psbt.version = 2
    assert decode_psbt_with_both(psbt.serialize(), "bip340")
    test = payment(ROOT, coins[-1:], [(BTC, STRANGER)])
    assert decode_psbt_with_both(test.serialize(), "ecdsa")


@pytest.mark.core
@pytest.mark.parametrize(("corrupt", "why"), LIES)
def test_r34_both_decoders_refuse_psbts_with_false_data(corrupt: Callable[[PSBT], None], why: str) -> None:
    psbt = payment_psbt()
    corrupt(psbt)
    assert not decode_psbt_with_both(psbt.serialize(), "ecdsa"), why


@settings(max_examples=60)
@given(random_mutation(SEEDS), st.sampled_from(["ecdsa", "bip340"]))
def test_r34_both_decoders_agree_on_mutated_psbts(data: bytes, scheme: str) -> None:
    decode_psbt_with_both(data, scheme)
