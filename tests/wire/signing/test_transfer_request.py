"""The validation of an EVM transfer, and its comparison with the transaction that a node signs (R35)."""

from dataclasses import replace

import pytest

from tests.chains.evm_builders import BOOK, PAYEE, PAYEE_TEXT, USDC, USDC_TEXT, abi_call
from tests.wire.builders import policy
from tests.wire.signed_requests import evm_body, forwarded
from tests.wire.signing.request_samples import BATCH, CLIENT, CREATED, INTENT, NOW, PATH, REPLACE
from tests.wire.signing.transfer_samples import EMPTY, PAYMENT, SENDER
from wire.codec.fields import WireError
from wire.intents.sign_batch import BatchItem
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.fee_bump import build_replacement_batch
from wire.signing.signed_request import verify
from wire.signing.transfer_request import (
    MAX_UINT256,
    EvmCall,
    FeeChoice,
    TransferRequest,
    decode_token_transfer,
    find_asset,
    list_assets,
    parse_address,
    parse_amount,
)

BODY = {
    "chain_id": 1,
    "from": f"0x{SENDER.hex()}",
    "to": PAYEE_TEXT,
    "asset": "eth",
    "amount": "1.50",
    "external_id": "inv-17",
}
NAMED = {"nonce": 7, "gas": 21_000, "max_fee_per_gas": "40", "max_priority_fee_per_gas": "2"}
TOKEN_CALL = EvmCall(USDC, 0, abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 1_500_000))


def test_a_transfer_parses_with_nonce_and_fees_unset_unless_it_names_them():
    plain = TransferRequest(1, SENDER, EvmCall(PAYEE, 15 * 10**17, b""), "inv-17", "", "", None, FeeChoice())
    assert TransferRequest.parse(BODY, BOOK) == plain
    full = BODY | NAMED | {"asset": "USDC", "description": "Rent", "target_group_id": ""}
    assert TransferRequest.parse(full, BOOK) == replace(
        plain, call=TOKEN_CALL, description="Rent", nonce=7, fees=FeeChoice(21_000, 40, 2)
    )


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"amount": 1}, "amount: must be a decimal number in quotes"),
        ({"amount": "0.0"}, "amount: must be greater than zero"),
        ({"amount": "-1"}, 'amount: .* such as "12.5"'),
        ({"amount": "0.0000001", "asset": "USDC"}, "amount: must have at most 6 decimals"),
        ({"max_fee_per_gas": "1.5"}, "max_fee_per_gas: must be a whole number"),
        ({"max_fee_per_gas": "1e9"}, 'max_fee_per_gas: .* such as "12"'),
        ({"to": PAYEE_TEXT[:-1]}, "to: must be an address"),
        ({"to": USDC_TEXT.replace("A0b", "a0b")}, "to: has an invalid checksum"),
        ({"to": "0x" + "0" * 40}, "to: is the zero address"),
        ({"to": USDC_TEXT, "asset": "USDC"}, "to: is the contract of USDC itself"),
        ({"asset": "DAI"}, "asset: must be one of ETH, USDC on chain 1"),
        ({"asset": "USDC", "chain_id": 987654}, "asset: must be a named asset"),
        ({"value": "1"}, "value: "),
    ],
)
def test_an_invalid_transfer_names_its_fault(changes, message):
    with pytest.raises(WireError, match=message):
        TransferRequest.parse(BODY | changes, BOOK)


def test_an_amount_is_exact_up_to_256_bits():
    assert parse_amount("0.0000010", 6, "amount") == 1
    assert parse_amount(str(MAX_UINT256), 0, "amount") == MAX_UINT256
    with pytest.raises(WireError, match="too large"):
        parse_amount(str(MAX_UINT256 + 1), 0, "amount")


def test_a_lowercase_or_checksummed_address_parses_and_a_non_string_is_refused():
    assert {parse_address(each, "to") for each in (USDC_TEXT, USDC_TEXT.lower())} == {USDC}
    with pytest.raises(WireError):
        parse_address(7, "to")


def test_the_coin_of_a_chain_comes_before_its_tokens():
    token, coin = NamedToken("chain 987654", USDC_TEXT, "USDC", 6), NamedToken("chain 987654", "", "COIN", 18)
    book = AddressBook(tokens=(*BOOK.tokens, token, coin))
    assert list(list_assets(book, 987654)) == [coin, token]
    assert find_asset(book, 987654, "usdc", "asset") == token


def test_only_a_plain_token_transfer_is_decoded():
    data = TOKEN_CALL.data
    assert decode_token_transfer(TOKEN_CALL) == (PAYEE, 1_500_000)
    for changes in ({"to": b""}, {"value": 1}, {"data": data + b"\0"}, {"data": data[:4] + b"\1" + data[5:]}):
        assert decode_token_transfer(TOKEN_CALL._replace(**changes)) is None


SPEED_UP, CANCEL = ("/transfers/1/speed_up", {}), ("/transfers/1/cancel", {})


def verified(messages, *replacements, body=BODY | NAMED, vault_policy=None):
    """Verify an intent for these transactions or messages against a transfer and its replacements."""
    calls = [(f"/vaults/{INTENT.vault_id}/transfers", body), *replacements]
    signed = (CLIENT.call(path, {"external_id": "inv-17"} | each, NOW) for path, each in calls)
    items = (BatchItem(each if isinstance(each, bytes) else each.encode(), (0, 1)) for each in messages)
    asked = replace(INTENT, sign=replace(BATCH, items=tuple(items)))
    return verify(forwarded(*signed), asked, (vault_policy or policy()).encode().decode())


def fault(*arguments, **options) -> str:
    try:
        verified(*arguments, **options)
    except WireError as error:
        return error.field
    return ""


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({}, ""),
        ({"chain_id": 10}, "chain_id"),
        ({"access_list": ([PAYEE, []],)}, "sign"),
        ({"value": 1}, "to, asset or amount"),
        ({"nonce": 8}, "nonce"),
        ({"gas": 21_001}, "gas"),
        ({"gas_price": 41}, "max_fee_per_gas"),
        ({"tip": 3}, "max_priority_fee_per_gas"),
        ({"type": 1, "tip": 0}, "max_priority_fee_per_gas"),
    ],
)
def test_a_transaction_must_equal_every_field_that_the_client_signed(changes, field):
    assert fault([replace(PAYMENT, **changes)]) == field


def test_a_transfer_is_one_transaction_of_the_named_sender_under_the_named_policy():
    assert fault([PAYMENT, PAYMENT]) == fault([b"no transaction"]) == "sign"
    assert fault([PAYMENT], body=BODY | {"from": PAYEE_TEXT}) == "from"
    assert fault([PAYMENT], vault_policy=policy(book=BOOK)) == "policy"
    assert not fault(
        [replace(PAYMENT, type=1, tip=0, gas_price=2)], body=BODY | NAMED | {"max_fee_per_gas": "2"}
    )


def test_the_payments_hash_of_a_transfer_has_its_nonce_and_the_transfer_hash_has_not():
    first, second = (verified([replace(PAYMENT, nonce=nonce)], body=BODY) for nonce in (1, 2))
    assert first.payments_hash != second.payments_hash
    assert first.transfer_hash == second.transfer_hash != ""


@pytest.mark.parametrize(
    ("replacements", "cancels"),
    [
        ([SPEED_UP], False),
        ([CANCEL], True),
        ([CANCEL, SPEED_UP], False),
        ([(REPLACE, {"call_off": False})], False),
        ([(REPLACE, {"call_off": True})], True),
        ([CANCEL, (REPLACE, {})], True),
    ],
)
def test_the_replacements_decide_whether_the_payment_or_its_cancellation_is_signed(replacements, cancels):
    faults = [fault([replace(each, gas_price=99, tip=9)], *replacements) for each in (PAYMENT, EMPTY)]
    assert faults == (["sign", ""] if cancels else ["", "to, asset or amount"])


def test_only_a_cancellation_may_change_the_gas_limit_and_no_other_path_replaces_a_transfer():
    assert fault([replace(PAYMENT, gas=30_000)], SPEED_UP) == "gas"
    assert not fault([replace(EMPTY, gas=30_000)], CANCEL)
    assert fault([PAYMENT], ("/transfers/1/retry", {})) == "path"


def test_a_signed_request_is_complete_with_its_group_and_the_hash_of_what_it_replaces():
    body = BODY | {"target_group_id": INTENT.target.group_id}
    replaced = CLIENT.call(f"/vaults/{INTENT.vault_id}/transfers", {"external_id": "inv-17"} | body, NOW)
    assert not verified([PAYMENT]).is_complete
    assert not verified([PAYMENT], body=BODY | {"target_group_id": ""}).is_complete
    assert verified([PAYMENT], SPEED_UP, body=body).is_complete
    assert not verified([PAYMENT], (REPLACE, {}), body=body).is_complete
    assert verified([PAYMENT], (REPLACE, {"replaces_hash": replaced.content_hash}), body=body).is_complete
    assert fault([PAYMENT], (REPLACE, {"replaces_hash": "00" * 32}), body=body) == "replaces_hash"


def test_only_the_query_parameter_for_the_group_names_a_group():
    body = evm_body(BATCH.items[0].message)
    call = CLIENT.call(PATH, body, NOW, query=f"trace=1&expected_group_id={INTENT.target.group_id}")
    assert verify(forwarded(call), INTENT).is_complete


def test_the_holders_and_the_overlap_that_a_client_named_do_not_bind_a_fee_bump():
    body = evm_body(BATCH.items[0].message, source_node_ids=["another"], accept_overlap=True)
    calls = CLIENT.call(PATH, body, NOW), CLIENT.call(REPLACE, {"external_id": "inv-17"}, NOW)
    bump = replace(INTENT, sign=build_replacement_batch(INTENT, None, call_off=False))
    assert verify(forwarded(*calls), bump).external_id == "inv-17"


def test_a_signed_message_with_invalid_base64_is_refused():
    with pytest.raises(WireError, match="must be Base64"):
        verify(forwarded(CREATED).replace('"message":"', '"message":"!'), INTENT)
