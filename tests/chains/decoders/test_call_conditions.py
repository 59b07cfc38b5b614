"""The limits of decoding contract calls and Safe transactions, beyond which a call stays unknown."""

import pytest

from chains.decoders.effects import ContractCallEffect, DetailEffect, UnknownEffect
from chains.decoders.evm_contracts import MAX_SUFFIX, ContractCaller, _decodes, format_address, is_built_in
from tests.chains.evm_builders import abi_call

CALLER = ContractCaller("chain 1")
SAFE, TOKEN, PAYEE = 0x5AFE, 0x70, 0xBEEF
MULTI_SEND_141 = 0x38869BF66A61CF6BDB996A6AE40D5853FD43B526
MULTI_SEND_150 = 0x218543288004CD07832472D464648173C77D7EB7
CALL, DELEGATECALL = 0, 1
TRANSFER, UNWRAP = abi_call("transfer(address,uint256)", PAYEE, 5), abi_call("withdraw(uint256)", 5)


def decode(data, caller=CALLER):
    return list(caller.decode_call(SAFE, 0, data))


def kinds(data, caller=CALLER):
    return [type(each) for each in decode(data, caller)]


def execute(to, data=b"", operation=CALL, *, value=0, gas_price=0):
    signature = "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
    return abi_call(signature, to, value, data, operation, 0, 0, gas_price, 0, PAYEE, b"")


def batch(*recipients, function="multiSend(bytes)"):
    """Return a batch that pays 1 wei to each recipient."""
    entries = (bytes([CALL]) + each.to_bytes(20) + (1).to_bytes(32) + bytes(32) for each in recipients)
    return abi_call(function, b"".join(entries))


@pytest.mark.parametrize("data", [TRANSFER, UNWRAP], ids=["transfer", "unwrap"])
def test_a_suffix_is_shown_up_to_its_limit_and_a_longer_suffix_makes_the_call_unknown(data):
    assert kinds(data + bytes(MAX_SUFFIX)) == [*kinds(data), DetailEffect]
    assert kinds(data + bytes(MAX_SUFFIX + 1)) == [ContractCallEffect]


def test_an_empty_batch_is_unknown():
    no_nfts = abi_call("safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)", 1, 2, [], [], b"")
    for empty in (execute(MULTI_SEND_141, batch(), DELEGATECALL), no_nfts):
        assert kinds(empty) == [UnknownEffect]


def test_only_a_token_effect_gets_call_data_and_it_is_that_of_the_innermost_call():
    coins, tokens = decode(execute(SAFE, execute(TOKEN, TRANSFER, value=1)))
    assert (coins.data, tokens.data) == (b"", TRANSFER)
    assert kinds(execute(TOKEN, abi_call("unknown()"))) == [ContractCallEffect]


def test_a_transaction_that_is_nested_too_deeply_to_decode_is_forbidden():
    data = TRANSFER
    for _ in range(4):
        data = execute(SAFE, data)
    assert decode(data)[0].amount == 5
    assert decode(execute(SAFE, data))[0].forbidden


def test_a_gas_refund_names_its_recipient_and_is_no_takeover():
    data = execute(TOKEN, TRANSFER, gas_price=1)
    assert f"pays {format_address(PAYEE)} an unknown amount" in str(decode(data)[-1])
    assert not list(CALLER.find_safe_takeovers(format_address(SAFE), data))


def test_only_a_delegatecall_of_the_function_multi_send_is_a_batch():
    assert kinds(execute(MULTI_SEND_141, batch(PAYEE), CALL)) == [ContractCallEffect]
    assert decode(execute(MULTI_SEND_141, batch(PAYEE, function="other(bytes)"), DELEGATECALL))[0].forbidden


@pytest.mark.parametrize(("contract", "recipient"), [(MULTI_SEND_141, 0), (MULTI_SEND_150, SAFE)])
def test_the_zero_address_stands_for_the_safe_only_since_version_1_5_0(contract, recipient):
    assert decode(execute(contract, batch(0), DELEGATECALL))[0].to == format_address(recipient)


def test_decoded_and_guarded_functions_are_built_in():
    calls = TRANSFER, abi_call("setGuard(address)"), abi_call("unknown()")
    assert [is_built_in(each[:4]) for each in calls] == [True, True, False]


def test_approve_may_mean_an_amount_or_an_nft():
    assert decode(abi_call("approve(address,uint256)", PAYEE, 5))[0].asset.unsure


@pytest.mark.parametrize(("approved", "amount"), [(1, None), (0, 0)])
def test_an_approval_for_a_collection_is_unlimited_or_a_revocation(approved, amount):
    assert decode(abi_call("setApprovalForAll(address,bool)", PAYEE, approved))[0].amount == amount


def test_a_decoder_is_registered_under_its_selector_in_every_table():
    tables = [{}, {}]
    _decodes("transfer(address,uint256)", tables)(decode)
    assert tables == [{bytes.fromhex("a9059cbb"): (("address", "uint256"), decode)}] * 2
