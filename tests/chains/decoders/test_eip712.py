"""Tests of EIP-712 typed data: its digest and its decoded effects (R34)."""

import json
import re
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.addresses import evm_checksum_address
from chains.decoders import eip712_effects, registry
from chains.decoders.effects import UNLIMITED, DecodeError, Effect, UnknownEffect
from chains.decoders.eip712 import TypedData
from chains.decoders.ethereum import EvmTransaction
from mpc.message_hash import hash_message
from tests.chains.eip712_builders import (
    EVERYTHING,
    OWNER_TEXT,
    PERMIT,
    PERMIT2,
    encode_document,
    permit,
    permit2,
    safe_message,
    safe_transaction,
    typed_document,
)
from tests.chains.evm_builders import PAYEE_TEXT, USDC_TEXT, abi_call
from tests.shared_files import load
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook, NamedToken
from wire.summaries.effects import describe_effect, is_fully_decoded


def effects(document: dict[str, Any], signer: str = OWNER_TEXT) -> list[Effect]:
    return list(eip712_effects.decode_effects(TypedData.parse(encode_document(document)), signer))


def parse_error(document: Any) -> str:
    with pytest.raises(DecodeError) as refused:
        TypedData.parse(document if isinstance(document, bytes) else encode_document(document))
    return str(refused.value)


def digest(document: dict[str, Any]) -> str:
    return hash_message("keccak256", TypedData.parse(encode_document(document)).signed).hex()


# what is signed


@pytest.mark.core
def test_the_eip_712_example_is_displayed_and_gives_the_published_digest() -> None:
    person = [{"name": "name", "type": "string"}, {"name": "wallet", "type": "address"}]
    mail = [{"name": name, "type": "Person"} for name in ("from", "to")]
    document = {
        "types": {"Person": person, "Mail": [*mail, {"name": "contents", "type": "string"}]},
        "domain": {
            "name": "Ether Mail",
            "version": "1",
            "chainId": 1,
            "verifyingContract": "0xCcCCccccCCCCcCCCCCCcCcCccCcCCCcCcccccccC",
        },
        "primaryType": "Mail",
        "message": {
            "from": {"name": "Cow", "wallet": "0xCD2a3d9F938E13CD947Ec05AbC7FE734Df8DD826"},
            "to": {"name": "Bob", "wallet": "0xbBbBBBBbbBBBbbbBbbBbbbbBBbBbbbbBbBbbBBbB"},
            "contents": "Hello, \u200bBöb!\n",
        },
    }
    shown = TypedData.parse(encode_document(document)).lines
    assert shown[-1] == '  contents: "Hello, \\u200bBöb!\\n"'
    assert shown[5:8] == ("Mail:", "  from:", '    name: "Cow"')
    document["message"]["contents"] = "Hello, Bob!"  # type: ignore[index]
    assert digest(document) == "be609aee343fb3c4b28e1df9e632fca64fcfaede20f02e86244efddf30957bd2"


def test_every_value_type_is_displayed_and_the_digest_matches_eth_account() -> None:
    """The digest is eth-account's."""
    assert TypedData.parse(encode_document(EVERYTHING)).lines[5:] == (
        "All:",
        "  permits:",
        "    1:",
        f"      owner: {OWNER_TEXT}",
        f"      spender: {PAYEE_TEXT}",
        "      value: 255",
        "      nonce: 0",
        "      deadline: 1800000000",
        "  sizes:",
        "    1: none",
        "    2:",
        "      1: 1",
        "      2: -2",
        '  said: "a\\u202eb\\n\\"\\u3164"',
        "  mark: 0x01020304",
        "  data: 0x",
        "  done: true",
    )
    assert digest(EVERYTHING) == "5e17ef890b32d106550345e4c9659c966e8f8541efe9895836b91b5efa491ab2"


def test_every_message_of_ethers_gives_its_encoding_and_digest() -> None:
    cases = load("vectors/evm/typed-data.json.gz")
    for case in cases:
        document = {name: case[name] for name in ("types", "domain", "primaryType")}
        parsed = TypedData.parse(encode_document(document | {"message": case["data"]}))
        assert f"0x{parsed.encoded.hex()}" == case["encoded"]
        assert f"0x{hash_message('keccak256', parsed.signed).hex()}" == case["digest"]
    assert len(cases) == 65


@pytest.mark.parametrize("value", [12_500_000_000, "12500000000", "0x2e90edd00", "0x02E90EDD00"])
def test_integer_decimal_and_hex_forms_of_a_number_give_the_same_digest(value: Any) -> None:
    assert digest(permit(value=value)) == digest(permit())


def test_unused_type_definitions_do_not_change_the_digest() -> None:
    more = {f"T{number}": [] for number in range(31)}
    assert digest(permit() | {"types": {"Permit": PERMIT, **more}}) == digest(permit())


def test_a_256_bit_number_gives_the_same_digest_as_a_json_number_or_a_string() -> None:
    """As Python writes it."""
    assert digest(permit(value=UNLIMITED)) == digest(permit(value=str(UNLIMITED)))


def test_the_domain_is_hashed_and_validated_by_its_declared_type() -> None:
    """Wallets make up the type where there is none; Safe before 1.3.0 has no chain in it."""
    fields = [
        {"name": "name", "type": "string"},
        {"name": "version", "type": "string"},
        {"name": "chainId", "type": "uint256"},
        {"name": "verifyingContract", "type": "address"},
    ]
    document = permit()
    assert digest(permit() | {"types": {"EIP712Domain": fields, "Permit": PERMIT}}) == digest(document)
    # Another order is another domain.
    turned = document | {"types": {"EIP712Domain": fields[::-1], "Permit": PERMIT}}
    assert digest(turned) != digest(document)
    shorter = {"types": {"EIP712Domain": fields[:2], "Permit": PERMIT}}
    assert "field 'chainId', which its types do not declare" in parse_error(document | shorter)


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"value": -1}, "value of the typed data is not a valid uint256"),
        ({"value": 2**256}, "value of the typed data is not a valid uint256"),
        ({"value": True}, "value of the typed data is not a valid uint256"),
        ({"value": 1.5}, "not an integer"),
        ({"value": "1 "}, "value of the typed data is not a valid uint256"),
        ({"value": None}, "value of the typed data is not a valid uint256"),
        ({"spender": PAYEE_TEXT[2:]}, "spender of the typed data is not a valid address"),
        ({"spender": PAYEE_TEXT + "00"}, "spender of the typed data is not a valid address"),
        # It would be shown and not signed.
        ({"to": PAYEE_TEXT}, "field 'to', which its types do not declare"),
        ({"dataGas": 0}, "field 'dataGas', which its types do not declare"),
    ],
    ids=str,
)
def test_an_ambiguous_or_out_of_range_value_is_refused(changes: dict[str, Any], why: str) -> None:
    assert why in parse_error(permit(**changes))


@pytest.mark.parametrize(
    ("document", "why"),
    [
        (b"", "not valid JSON"),
        (b"\xff", "not valid JSON"),
        (b"[" * 50_000, "not valid JSON"),
        (b'{"types":{},"types":{}}', "a duplicate key"),
        (b'{"types":NaN}', "not an integer"),
        (b"[]", "another value where an object is required"),
        ({}, "lacks the field domain"),
        (permit() | {"extra": 1}, "field 'extra', which its types do not declare"),
        (permit() | {"primaryType": "EIP712Domain"}, "not one of its message types"),
        (permit() | {"primaryType": ["Permit"]}, "not one of its message types"),
        (
            permit() | {"types": {"Permit": [{"name": "owner", "type": "adress"}]}},
            "does not define the type adress",
        ),
        (permit() | {"types": {"Permit": [*PERMIT, PERMIT[0]]}}, "has an invalid or duplicate field"),
        # With the same text as another type, people would see other fields than those that are signed.
        (
            permit() | {"types": {"Permit": [{"name": "owner,address spender", "type": "address"}]}},
            "has an invalid or duplicate field",
        ),
        (permit() | {"types": {"uint256": [], "Permit": PERMIT}}, "not a valid struct"),
        (permit() | {"types": {"A()B": [], "Permit": PERMIT}}, "not a valid struct"),
        (permit() | {"types": {f"T{number}": [] for number in range(33)}}, "at most 32 types"),
        (permit() | {"domain": {"chain": 1}}, "field 'chain', which its types do not declare"),
        (
            permit() | {"types": {"EIP712Domain": [{"name": "chainId", "type": "string"}], "Permit": PERMIT}},
            "that EIP-712 does not define",
        ),
    ],
    ids=lambda value: str(value)[:40],
)
def test_malformed_typed_data_is_refused_with_the_reason(document: Any, why: str) -> None:
    assert why in parse_error(document)


@pytest.mark.parametrize(
    ("type", "value"),
    [
        ("bytes4", "0x123456"),
        ("bytes4", "0x1234567890"),
        ("bytes", "0x123"),
        ("bytes", "1234"),
        ("bool", "true"),
        ("string", 5),
        ("string", "\ud800"),
        ("int8", 128),
        ("int8", -129),
    ],
)
def test_a_value_with_the_wrong_size_or_form_for_its_type_is_refused(type: str, value: Any) -> None:
    document = typed_document("T", [{"name": "value", "type": type}], {"value": value})
    assert parse_error(document) == f"the field value of the typed data is not a valid {type}"


def test_an_array_without_its_declared_length_is_refused() -> None:
    fields = [{"name": "pairs", "type": "uint8[2][]"}]
    assert TypedData.parse(
        encode_document(typed_document("Pairs", fields, {"pairs": [[1, 2], [3, 4]]}))
    ).lines[-6:-3] == (
        "    1:",
        "      1: 1",
        "      2: 2",
    )
    assert parse_error(typed_document("T", [{"name": "list", "type": "uint8[]"}], {"list": "12"}))
    assert "2 of the typed data is not a list of the declared length" in parse_error(
        typed_document("Pairs", fields, {"pairs": [[1, 2], [3]]})
    )


@pytest.mark.core
def test_typed_data_nested_deeper_than_16_levels_is_refused() -> None:
    """A type may have lists of itself."""
    fields = [{"name": "of", "type": "Node[]"}, {"name": "sizes", "type": "uint8[]"}]

    def nested(depth: int) -> dict[str, Any]:
        message: dict[str, Any] = {"of": [], "sizes": [1]}
        for _ in range(depth):
            message = {"of": [message], "sizes": []}
        return typed_document("Node", fields, message)

    assert TypedData.parse(encode_document(nested(7)))
    assert "nested deeper than 16 levels" in parse_error(nested(8))


# what it does


def test_r34_a_permit_is_described_with_its_spender_amount_and_deadline() -> None:
    (allowed,) = effects(permit())
    assert describe_effect(allowed) == (
        f"Allow {PAYEE_TEXT} to spend 12,500,000,000 base units of token {USDC_TEXT} on Ethereum, with no"
        " expiry (if submitted by 2027-01-15 08:00:00 UTC)."
    )
    # Of another account, which may count this key among its owners.
    assert f" from {OWNER_TEXT}, " in describe_effect(effects(permit(), PAYEE_TEXT)[0])
    assert describe_effect(effects(permit(deadline=UNLIMITED, value=UNLIMITED))[0]) == (
        f"Allow {PAYEE_TEXT} to spend an unlimited amount of token {USDC_TEXT} on Ethereum, with no expiry."
    )


@pytest.mark.core
def test_a_dai_permit_is_described_as_an_unlimited_or_zero_allowance() -> None:
    fields = {
        "holder": "address",
        "spender": "address",
        "nonce": "uint256",
        "expiry": "uint256",
        "allowed": "bool",
    }

    def said(allowed: bool, expiry: int = 0) -> str:
        values = {
            "holder": OWNER_TEXT,
            "spender": PAYEE_TEXT,
            "nonce": 0,
            "expiry": expiry,
            "allowed": allowed,
        }
        types = [{"name": name, "type": type} for name, type in fields.items()]
        return describe_effect(effects(typed_document("Permit", types, values))[0])

    # 0: it does not expire.
    assert (
        said(True) == f"Allow {PAYEE_TEXT} to spend an unlimited amount of token {USDC_TEXT} on Ethereum,"
        " with no expiry."
    )
    assert "to spend 0 base units" in said(False)
    assert said(True, 1).endswith("(if submitted by 1970-01-01 00:00:01 UTC).")


@pytest.mark.core
def test_the_largest_160_bit_amount_in_permit2_is_described_as_unlimited() -> None:
    (allowed,) = effects(permit2(2**160 - 1, 1_800_000_000))
    assert describe_effect(allowed) == (
        f"Allow {PAYEE_TEXT} to spend an unlimited amount of token {USDC_TEXT} on Ethereum,"
        " until 2027-01-15 08:00:00 UTC."
    )
    (allowed,) = effects(permit2(5, 1_800_000_000))
    assert describe_effect(allowed).startswith(
        f"Allow {PAYEE_TEXT} to spend 5 base units of token {USDC_TEXT} on Ethereum"
    )


def test_an_empty_permit_batch_still_has_an_effect_that_names_its_type() -> None:
    """Whoever approves always reads something."""
    types = permit2(1, 1)["types"]
    details, *others = types["PermitSingle"]
    types["PermitBatch"] = [details | {"type": "PermitDetails[]"}, *others]
    message = {"details": [], "spender": PAYEE_TEXT, "sigDeadline": 1}
    (unknown,) = effects(permit2(1, 1, types=types, primaryType="PermitBatch", message=message))
    assert "(PermitBatch)" in describe_effect(unknown)


@pytest.mark.core
@pytest.mark.parametrize("witness", [False, True])
def test_a_permit2_transfer_is_a_one_time_allowance_and_its_witness_is_flagged(witness: bool) -> None:
    fields = {
        "permitted": "TokenPermissions",
        "spender": "address",
        "nonce": "uint256",
        "deadline": "uint256",
    }
    fields |= {"witness": "uint8"} if witness else {}
    name = f"Permit{'Witness' * witness}TransferFrom"
    tokens = [{"name": "token", "type": "address"}, {"name": "amount", "type": "uint256"}]
    types = {"TokenPermissions": tokens, name: [{"name": key, "type": type} for key, type in fields.items()]}
    values = {
        "permitted": {"token": USDC_TEXT, "amount": 7},
        "spender": PAYEE_TEXT,
        "nonce": 0,
        "deadline": 1,
    }
    message = values | ({"witness": 5} if witness else {})
    allowed, *more = effects(permit2(1, 1, types=types, primaryType=name, message=message))
    words = (
        f"Allow {PAYEE_TEXT} to spend 7 base units of token {USDC_TEXT} on Ethereum,"
        " until 1970-01-01 00:00:01 UTC."
    )
    assert describe_effect(allowed) == words
    assert [describe_effect(each) for each in more] == [
        f"Sign data that cannot be fully decoded: the conditions that {PAYEE_TEXT} must meet in return"
        " (witness)."
    ] * witness


@pytest.mark.core
def test_a_permit_is_recognized_by_its_contract_and_not_by_its_domain_name() -> None:
    """Its name is free text."""
    for domain in ({"name": "Permit2", "chainId": 1, "verifyingContract": PAYEE_TEXT}, {"name": "Permit2"}):
        (unknown,) = effects(permit2(1, 1, domain=domain))
        assert isinstance(unknown, UnknownEffect)
    order = typed_document(
        "Order", [{"name": "salt", "type": "uint8"}], {"salt": 7}, domain=permit2(1, 1)["domain"]
    )
    assert f"typed data (Order) for {PERMIT2}" in describe_effect(*effects(order))
    assert "(Permit) for any contract on any chain" in describe_effect(*effects(permit() | {"domain": {}}))
    lasting = permit() | {"domain": {"name": "USD Coin", "verifyingContract": USDC_TEXT}}
    unknown, allowed = effects(lasting)
    assert "has no chain id" in describe_effect(unknown)
    assert "on any chain" in describe_effect(allowed)


def test_unknown_typed_data_is_described_with_its_type_and_contract() -> None:
    order = typed_document("Order", [{"name": "salt", "type": "uint256"}], {"salt": 7})
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in effects(order)] == [
        f"Sign data that cannot be fully decoded: typed data (Order) for {USDC_TEXT} on Ethereum."
    ]


def test_r34_a_safe_transaction_is_decoded_and_a_delegatecall_is_forbidden() -> None:
    transfer = abi_call("transfer(address,uint256)", int(PAYEE_TEXT, 16), 5)
    assert [
        describe_effect(each, EMPTY_ADDRESS_BOOK) for each in effects(safe_transaction(USDC_TEXT, transfer))
    ] == [f"Pay 5 base units of token {USDC_TEXT} to {PAYEE_TEXT} on Ethereum from {OWNER_TEXT}."]
    (taken,) = effects(safe_transaction(PAYEE_TEXT, transfer, operation=1))
    assert isinstance(taken, UnknownEffect)
    assert taken.forbidden
    assert f"DELEGATECALL: the code of {PAYEE_TEXT} may take over Safe {OWNER_TEXT}" in taken.why


def test_a_safes_legacy_data_gas_field_is_accepted_only_if_it_equals_base_gas() -> None:
    """safe-eth-py does; what it says of it has to be the same."""
    assert digest(safe_transaction(PAYEE_TEXT, dataGas=0)) == digest(safe_transaction(PAYEE_TEXT))
    assert "field 'dataGas', which its types do not declare" in parse_error(
        safe_transaction(PAYEE_TEXT, dataGas=1)
    )
    other = typed_document("Gas", [{"name": "baseGas", "type": "uint8"}], {"baseGas": 0, "dataGas": 0})
    assert "field 'dataGas', which its types do not declare" in parse_error(other)
    for message in ([], "baseGas", {"dataGas": 0}):
        assert parse_error(safe_transaction(PAYEE_TEXT) | {"message": message})


@pytest.mark.core
def test_a_safe_message_that_may_be_a_digest_is_forbidden() -> None:
    (digest,), (text,) = (effects(safe_message(content)) for content in (b"d" * 32, b"hello"))
    assert isinstance(digest, UnknownEffect)
    assert isinstance(text, UnknownEffect)
    assert (digest.forbidden, text.forbidden) == (True, False)
    assert digest.why == f"{text.why}, with a 32-byte value that may be a digest"


# The registry of ERC-7730 says what people should read. These files get less here, and say so: a call of a
# contract that is named in full, or fields that are shown one by one.
ONLY_A_CALL = {
    "1inch/testsv2/calldata-AggregationRouterV3": "a swap",
    "1inch/testsv2/calldata-AggregationRouterV5": "a swap",
    "1inch/testsv2/calldata-NativeOrderFactory": "an order",
    "1inch/testsv2/eip712-AggregationRouterV6": "an order",
    "lido/testsv2/calldata-stETH": "one of three: staking",
    "lido/testsv2/calldata-wstETH": "three of eight: wrapping, unwrapping, a lower allowance",
    "safe/testsv2/calldata-Safe-1.4.1": "a new Safe",
    "safe/testsv2/calldata-SafeProxyFactory-1.3.0": "a new Safe",
    "uniswap/testsv2/eip712-UniswapX-DutchOrder": "what the spender gives for it",
    "uniswap/testsv2/eip712-UniswapX-LimitOrder": "what the spender gives for it",
}
# Its domain lacks a field of its own type, and no wallet could sign it.
NOT_COMPLETE = "permit/testsv2/eip712-permit-avalanche_c_chain-yetiswap"


def test_descriptions_show_the_facts_that_the_erc7730_registry_expects_with_known_exceptions() -> None:
    """Who, how much, to whom, until when."""
    files = load("vectors/erc7730/tests.json")
    less = set()
    for path, file in files.items():
        name = path.removeprefix("registry/").removesuffix(".tests.json")
        if name == NOT_COMPLETE:
            assert parse_error(file["tests"][0]["data"]) == "the typed data lacks the field version"
        elif any(missing(test, file.get("dataProvider", {}).get("tokens", {})) for test in file["tests"]):
            less.add(name)
    assert len(files) == 39
    assert less == set(ONLY_A_CALL)


def missing(test: dict[str, Any], tokens: dict[str, dict[str, Any]]) -> list[str]:
    """What our words call unknown, with the contract, and the registry's facts that they lack.

    tokens: what a vault's book would have.
    """
    if "data" in test:
        chain, read = test["data"]["domain"]["chainId"], effects(test["data"])
    else:
        message = bytes.fromhex(test["rawTx"][2:])
        chain, read = (
            EvmTransaction.parse(message).chain_id,
            [*registry.decode_effects("ecdsa", "keccak256", message)],
        )
    book = AddressBook(
        tokens=tuple(
            NamedToken(
                f"chain {chain}",
                evm_checksum_address(bytes.fromhex(each[2:])),
                token["symbol"],
                token["decimals"],
            )
            for each, token in tokens.items()
        )
    )
    words = " ".join(describe_effect(each, book) for each in read).replace(",", "")
    unclear = [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in read if not is_fully_decoded(each)]
    assert all(re.search("0x[0-9a-fA-F]{40}", each) for each in unclear)
    return unclear + [fact for fact in map(fact_of, test["expected"]["fields"]) if fact not in words]


def fact_of(field: dict[str, Any]) -> str:
    """As our words have it."""
    value = "" if field["label"] in HOW else str(field["value"])
    for theirs, ours in SAME.items():
        value = re.sub(theirs, ours, value)
    return value


# How a Safe does it, which its effects follow from; and nothing: no gas paid, no limit on its beginning.
HOW = ("Operation type", "Transaction", "Gas amount", "Gas price", "Gas token", "Gas receiver", "Valid after")
SAME = {
    "^(Unlimited|Any amount) ": "an unlimited amount of ",
    "^true$": "an unlimited amount of ",
    "Z$": " UTC",
    # Its code does what a Safe is to do at once; that is said, one by one.
    "^(0x38869bf66a61cF6bDB996A6aE40D5853Fd43B526|0 ETH)$": "",
}


# whatever comes

ANYTHING = [
    None,
    True,
    -1,
    2**300,
    1.5,
    "",
    "0x",
    "0x0",
    "1",
    "uint8[2]",
    "Permit",
    "\ud800",
    [],
    [[]],
    {},
    {"": 0},
]


@settings(max_examples=80)
@given(st.data())
def test_a_replaced_json_value_never_crashes_the_typed_data_decoder(choice: st.DataObject) -> None:
    """Any part of a good document may be anything."""
    document = json.loads(
        encode_document(choice.draw(st.sampled_from([permit(), safe_transaction(PAYEE_TEXT), permit2(1, 2)])))
    )
    where, key = document, choice.draw(st.sampled_from([*document]))
    while where[key] and isinstance(where[key], dict | list) and choice.draw(st.booleans()):
        where = where[key]
        key = choice.draw(st.sampled_from([*where] if isinstance(where, dict) else range(len(where))))
    where[key] = choice.draw(st.sampled_from(ANYTHING))
    try:
        assert all(map(describe_effect, effects(document)))
    except DecodeError:
        return


@settings(max_examples=50)
@given(st.binary(max_size=60), st.integers(0, 700), st.integers(0, 60))
def test_mutated_bytes_never_crash_the_typed_data_parser(content: bytes, start: int, size: int) -> None:
    good = encode_document(permit())
    try:
        TypedData.parse(good[:start] + content + good[start + size :])
    except DecodeError:
        return
