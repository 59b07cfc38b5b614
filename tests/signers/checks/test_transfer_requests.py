"""Real nodes check a transaction against the signed transfer request, whatever the coordinator does (R35)."""

from dataclasses import replace

import pytest

from signers.checks.payments.requesters import check_signed_request
from tests.chains.evm_builders import BOOK, ETH, GWEI, PAYEE, USDC, abi_call
from tests.signers.checks.client_requests import (
    AUTO,
    CLIENT,
    PAYMENT,
    Transfers,
    load_requester,
    unsigned_request,
)
from tests.signers.checks.local_rules import rules
from tests.signers.node_records import no_rule_message, stored_record
from tests.signers.world import DAY, GROUP, VAULT
from tests.wire.signed_requests import forwarded
from wire.codec.fields import WireError
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.signed_request import verify


@pytest.fixture
def transfers(keyed):
    return Transfers(keyed, AUTO)


def mismatch(request):
    with pytest.raises(WireError) as caught:
        verify(request.signed_request, request.intent, request.texts()["policy"])
    return caught.value.field


def test_r35_only_the_requested_transfer_is_approved(transfers):
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create())) == "auto"
    stolen = transfers.present(replace(PAYMENT, to=USDC), transfers.create())
    assert "to, asset or amount: differs" in no_rule_message(transfers.world, stolen)
    assert "had expired" in no_rule_message(
        transfers.world, transfers.present(PAYMENT, transfers.create(age=DAY))
    )


def test_r35_every_signed_field_is_compared(transfers):
    named = {
        "nonce": 7,
        "gas": 21_000,
        "max_fee_per_gas": str(40 * GWEI),
        "max_priority_fee_per_gas": str(GWEI),
    }
    call = transfers.create(**named, description="Rent", target_group_id=GROUP)
    assert transfers.verdict(transfers.present(PAYMENT, call, description="Rent")) == "auto"
    for changes, field in [
        ({"chain_id": 10}, "chain_id"),
        ({"type": 0, "chain_id": None}, "chain_id"),
        ({"value": ETH + 1}, "to, asset or amount"),
        ({"data": b"\1"}, "to, asset or amount"),
        ({"to": transfers.sender, "value": 0}, "to, asset or amount"),
        ({"access_list": ([USDC, []],)}, "sign"),
        ({"type": 4, "authorizations": ((b"\1", USDC, b"", b"", b"\1", b"\1"),)}, "sign"),
        ({"nonce": 8}, "nonce"),
        ({"gas": 21_001}, "gas"),
        ({"gas_price": 41 * GWEI}, "max_fee_per_gas"),
        ({"tip": 2 * GWEI}, "max_priority_fee_per_gas"),
        ({"type": 0}, "max_priority_fee_per_gas"),
    ]:
        assert mismatch(transfers.present(replace(PAYMENT, **changes), call, description="Rent")) == field
    assert mismatch(transfers.present(PAYMENT, call)) == "description"
    assert (
        mismatch(transfers.present(PAYMENT, transfers.create(target_group_id="other"))) == "target_group_id"
    )
    assert mismatch(transfers.present(PAYMENT, call, vault_id=VAULT[:-1] + "f")) == "vault_id"

    item = BatchItem(PAYMENT.encode(), (0, 1))
    for items, field in [
        ((replace(item, path=(0, 2)),), "from"),
        ((item, replace(item, message=replace(PAYMENT, nonce=8).encode())), "sign"),
        ((item, replace(item, message=b"anything")), "sign"),
        ((replace(item, message=b"anything"),), "sign"),
    ]:
        request = unsigned_request(transfers.world, SignBatch("ecdsa", "keccak256", items))
        request.signed_request = forwarded(transfers.create())
        assert mismatch(request) == field


def test_r35_a_symbol_means_the_token_in_the_policy_that_the_intent_names(transfers):
    world, store = transfers.world, transfers.world.store("a")
    policy = world.ask.policy = replace(world.ask.policy, book=BOOK)
    forged = replace(policy, book=AddressBook((), (NamedToken("chain 1", f"0x{1:040}", "USDC", 6),)))
    data = abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 10**6)

    def verified(contract, shown):
        token_payment = replace(PAYMENT, to=contract, value=0, data=data)
        request = transfers.present(token_payment, transfers.create(asset="USDC"))
        check_signed_request(store, request.intent, request.signed_request, shown.encode().decode())
        return load_requester(store, request.intent)

    assert verified(USDC, policy).api_key == CLIENT.key
    assert "to, asset or amount" in verified((1).to_bytes(20), policy).problem
    assert "is not the vault policy that the intent names" in verified((1).to_bytes(20), forged).problem


def test_r35_an_eth_transfer_on_a_testnet_counts_against_the_test_coins_limit(transfers):
    limits = '{ testETH = "9" }\nfee = { testETH = "0.01" }'
    for name, text in (("b", AUTO.replace('{ ETH = "9" }', limits)), ("a", AUTO)):
        (transfers.world.state(name) / "policy.toml").write_text(text)
    call, on_sepolia = transfers.create(chain_id=11155111, target_group_id=GROUP), {"chain_id": 11155111}
    request = transfers.present(replace(PAYMENT, **on_sepolia), call)
    assert transfers.verdict(request, "b") == "auto"
    assert "the highest limit is 0 testETH" in no_rule_message(transfers.world, request)
    assert mismatch(transfers.present(PAYMENT, call)) == "chain_id"


def test_r35_a_replacement_must_match_the_last_request_that_the_client_signed(transfers):
    created, speed_up, cancel = transfers.create(), transfers.replace("speed_up"), transfers.replace("cancel")
    assert mismatch(transfers.present(PAYMENT, created, cancel)) == "sign"
    assert mismatch(transfers.present(replace(transfers.empty, to=PAYEE), created, cancel)) == "sign"
    assert mismatch(transfers.present(transfers.empty, created, cancel, speed_up)) == "to, asset or amount"
    assert mismatch(transfers.present(PAYMENT, created, transfers.create())) == "path"
    assert mismatch(transfers.present(PAYMENT, speed_up)) == "path"
    other = transfers.replace("cancel", external_id="inv-18")
    assert mismatch(transfers.present(transfers.empty, created, other)) == "external_id"


def test_r35_a_named_gas_limit_binds_a_speed_up_but_not_a_cancellation(transfers):
    created = transfers.create(gas=50_000, nonce=7)
    assert mismatch(transfers.present(PAYMENT, created, transfers.replace("speed_up"))) == "gas"

    def cancellation(**changes):
        return transfers.present(replace(transfers.empty, **changes), created, transfers.replace("cancel"))

    # This node has not signed the transfer, so only the listed client sets the request apart from a filler.
    assert transfers.verdict(cancellation()) == "auto"
    assert mismatch(cancellation(nonce=8)) == "nonce"
    assert "a fee of up to 0.04 ETH" in no_rule_message(transfers.world, cancellation(gas=10**6))


@pytest.mark.paired
def test_r35_spare_retries_and_speed_ups_cannot_move_a_transfer_to_another_nonce(transfers):
    world, created = transfers.world, transfers.create(max_fee_per_gas=str(40 * GWEI))
    assert transfers.sign_by("ab", transfers.present(PAYMENT, created))
    for name in "abc":
        world.restart(name)
    moved = replace(PAYMENT, nonce=8)
    assert "already used for another intent" in no_rule_message(world, transfers.present(moved, created))
    for request in (
        transfers.present(moved, transfers.create()),
        transfers.present(moved, created, transfers.replace("speed_up")),
        transfers.present(replace(transfers.empty, nonce=8), created, transfers.replace("cancel")),
    ):
        assert not transfers.is_signed(request)
        assert "different payments or nonces" in no_rule_message(world, request)

    calls = [created, transfers.replace("speed_up")]
    assert transfers.is_signed(transfers.present(replace(PAYMENT, gas_price=90 * GWEI), *calls))
    assert transfers.is_signed(transfers.present(transfers.empty, *calls, transfers.replace("cancel")))


@pytest.mark.paired
def test_r35_two_retries_that_are_approved_at_once_are_not_both_signed(transfers):
    both = [transfers.present(replace(PAYMENT, nonce=nonce), transfers.create()) for nonce in (7, 8)]
    assert [transfers.verdict(each) for each in both] == ["auto", "auto"]
    assert sorted(transfers.is_signed(each) for each in both) == [False, True]


@pytest.mark.parametrize("veto", ["reject", "withdraw"])
def test_r35_a_vetoed_transfer_does_not_return_with_another_nonce(transfers, veto):
    world, first = transfers.world, transfers.present(PAYMENT, transfers.create())
    world.sync("a")
    getattr(world.nodes["a"], veto)(stored_record(world, first), "not this one")
    moved = replace(PAYMENT, nonce=8)
    for calls in ([transfers.create()], [transfers.create(), transfers.replace("speed_up")]):
        assert "a holder rejected the same payments" in no_rule_message(
            world, transfers.present(moved, *calls)
        )
    assert transfers.verdict(transfers.present(moved, transfers.create(external_id="inv-18"))) == "auto"


@pytest.mark.paired
def test_r35_the_cancellation_of_one_transfer_cannot_cancel_another(transfers):
    assert transfers.sign_by("ab", transfers.present(PAYMENT, transfers.create(external_id="inv-16")))
    aimed = transfers.present(transfers.empty, transfers.create(), transfers.replace("cancel"))
    assert not transfers.is_signed(aimed)
    assert "with a nonce for which it signed another payment" in no_rule_message(transfers.world, aimed)


def test_r35_a_fee_that_the_client_did_not_sign_is_limited(transfers):
    costly = transfers.present(replace(PAYMENT, gas=10**6), transfers.create())
    assert "a fee of up to 0.04 ETH in one transaction" in no_rule_message(transfers.world, costly)
    # A version 2 rule may consist of `requesters` alone.
    rule = rules({"requesters": [CLIENT.key]}).rules[0]
    assert rule.fee_limit == rules({"to": ["*"]}).rules[0].fee_limit is not None
    assert rules({"requesters": [CLIENT.key], "texts_only": True}).rules[0].fee_limit is None
