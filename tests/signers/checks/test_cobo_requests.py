"""Real nodes check an intent against the body that Cobo's SDK has signed (R35)."""

import itertools
from dataclasses import replace

import pytest

from signers.checks.rules.local_policy import LocalPolicy
from signers.errors import NodeError
from tests.chains.evm_builders import BOOK, ETH, GWEI, PAYEE, PAYEE_TEXT, USDC, abi_call
from tests.signers.checks.client_requests import (
    ASK,
    AUTO,
    CLIENT,
    NEXT_NONCE,
    PAYMENT,
    Transfers,
    unsigned_request,
)
from tests.signers.holder_actions import reject
from tests.signers.node_records import no_rule_message
from tests.signers.world import DAY, GROUP, VAULT, now_ms
from tests.wire.cobo_bodies import TEXT, contract, fee, group, output, source, typed
from tests.wire.signed_requests import ApiClient, forwarded
from wire.codec.fields import WireError
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.cobo_ids import derive_transaction_id, derive_wallet_id, find_token
from wire.signing.signed_request import verify

RULES = AUTO + "cobo_api = true\n"
WALLET, FOREIGN_WALLET = (derive_wallet_id(each, "0a1b2c3d") for each in (VAULT, "another vault"))
_retries = itertools.count()


class CoboClient(Transfers):
    def source(self, **changes):
        return source(WALLET, f"0x{self.sender.hex()}") | changes

    def post(self, path, age=0, **body):
        body = {"request_id": "inv-17", "source": self.source()} | body
        return CLIENT.call(f"/transactions/{path}", body, now_ms() - age + next(_retries))

    def transfer(self, **changes):
        return self.post("transfer", **{"token_id": "ETH", "destination": output(PAYEE_TEXT)} | changes)

    def rbf(self, action, of="inv-17", **changes):
        body = {"request_id": action, "fee": fee(40, 1)} | changes
        return self.post(f"{derive_transaction_id(VAULT, of)}/{action}", **body)

    def check(self, transaction, *calls):
        return find_mismatch(self.present(transaction, *calls))


def find_mismatch(request):
    try:
        verify(request.signed_request, request.intent, request.texts()["policy"])
    except WireError as error:
        return error.field
    return ""


@pytest.fixture
def cobo(keyed):
    return CoboClient(keyed, RULES)


def test_r35_only_a_rule_with_cobo_api_accepts_the_requester(cobo):
    assert cobo.verdict(cobo.present(PAYMENT, cobo.transfer())) == "auto"
    assert "target_group_id" in no_rule_message(
        cobo.world, cobo.present(PAYMENT, cobo.create(target_group_id=None))
    )
    for version in "27":
        (cobo.world.state("a") / "policy.toml").write_text(AUTO.replace("= 7", f"= {version}"))
        request = cobo.present(PAYMENT, cobo.transfer(source=cobo.source(**group(GROUP))))
        assert "cobo_api = true" in no_rule_message(cobo.world, request)


@pytest.mark.core
def test_r35_every_field_of_cobos_transfer_is_compared(cobo):
    cobo.world.ask.policy = replace(cobo.world.ask.policy, book=BOOK)
    for changes, field in [
        ({"fee": fee(40, 1, gas_limit="21000"), "source": cobo.source(**group(GROUP))}, ""),
        ({"source": cobo.source(wallet_id=FOREIGN_WALLET)}, "wallet_id"),
        ({"source": cobo.source(address=PAYEE_TEXT)}, "from"),
        ({"source": cobo.source(address=None)}, "from"),
        ({"source": cobo.source(**group("other"))}, "target_group_id"),
        ({"token_id": "BASE_ETH"}, "chain_id"),
        ({"token_id": "ETH_USDC"}, "to, asset or amount"),
        ({"token_id": "EVM1"}, "token_id"),
        ({"destination": output(PAYEE_TEXT, "1.1")}, "to, asset or amount"),
        ({"destination": output(f"0x{1:040}")}, "to, asset or amount"),
        ({"fee": fee(39, 1)}, "max_fee_per_gas"),
        ({"fee": fee(39)}, "max_fee_per_gas"),
        ({"fee": fee(40, 0)}, "max_priority_fee_per_gas"),
        ({"fee": fee(40, 1, gas_limit="21001")}, "gas"),
        ({"fee": fee(40, 1, token_id="MATIC")}, "fee.token_id"),
        ({"fee": fee(40, 1, gas_price="1")}, "fee.gas_price"),
        ({"transaction_process_type": "BuildOnly"}, "transaction_process_type"),
        ({"description": "Rent"}, "description"),
        ({"age": DAY}, "timestamp"),
    ]:
        assert cobo.check(PAYMENT, cobo.transfer(**changes)) == field, changes
    data = abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 10**6)
    assert not cobo.check(replace(PAYMENT, to=USDC, value=0, data=data), cobo.transfer(token_id="ETH_USDC"))
    assert cobo.check(PAYMENT, cobo.post("estimate_fee", token_id="ETH", destination=output(PAYEE_TEXT)))


def test_r35_a_speed_up_or_drop_names_its_transfer_and_its_fee(cobo):
    first, faster, drop = cobo.transfer(fee=fee(9, 0)), cobo.rbf("speedup"), cobo.rbf("drop")
    roomy = fee(40, 1, gas_limit="50000")
    for transaction, calls, field in [
        (PAYMENT, [first, faster], ""),
        (cobo.empty, [first, faster, drop], ""),
        (cobo.empty, [first, cobo.replace("cancel")], ""),
        (cobo.empty, [cobo.transfer(fee=roomy), drop], ""),
        (PAYMENT, [first, drop], "sign"),
        (cobo.empty, [first, faster], "to, asset or amount"),
        (cobo.empty, [first, cobo.rbf("drop", of="inv-18")], "transaction_id"),
        (cobo.empty, [first, cobo.rbf("drop", fee=roomy)], "gas"),
        (replace(PAYMENT, gas_price=41 * GWEI), [first, faster], "max_fee_per_gas"),
        (PAYMENT, [first, cobo.rbf("speedup", fee=roomy), faster], "gas"),
        (PAYMENT, [first, cobo.rbf("speedup", source=cobo.source(**group("other")))], "target_group_id"),
        # This would let a rule without `cobo_api` accept one of Cobo's bodies.
        (PAYMENT, [cobo.create(), faster], "external_id"),
    ]:
        assert cobo.check(transaction, *calls) == field


def test_r35_a_contract_call_is_compared(cobo):
    def call(to=PAYEE_TEXT, calldata="0x1234"):
        return cobo.post("contract_call", chain_id="ETH", destination=contract(to, calldata, value="1"))

    wanted = replace(PAYMENT, data=b"\x12\x34")
    assert not cobo.check(wanted, call())
    for changes in ({"data": b"\x12"}, {"value": 2 * ETH}, {"to": USDC}, {"chain_id": 10}):
        assert cobo.check(replace(wanted, **changes), call())
    assert not cobo.check(replace(wanted, to=b""), call(f"0x{0:040}"))
    assert cobo.check(replace(PAYMENT, to=b""), call(f"0x{0:040}", "")) == "destination.calldata"


@pytest.mark.core
def test_r35_a_message_and_its_signer_are_compared(cobo):
    def check(*items, then=(), destination=TEXT):
        request = unsigned_request(cobo.world, SignBatch("ecdsa", "keccak256", items))
        call = cobo.post("message_sign", chain_id="ETH", destination=destination)
        request.signed_request = forwarded(call, *then)
        return find_mismatch(request)

    item = BatchItem(b"\x19Ethereum Signed Message:\n5Hello", (0, 1))
    payment = replace(item, message=PAYMENT.encode())
    assert not check(item)
    assert check(payment) == check(item, payment) == check(item, destination=typed()) == "destination"
    assert check(item, destination=typed() | TEXT) == "destination"
    assert check(replace(item, path=(0, 2))) == "from"
    assert check(item, then=[cobo.rbf("drop")]) == "path"
    assert check(item, destination=typed(chain_id=10)) == "chain_id"
    assert check(item, destination=TEXT | {"message": "not Base64"}) == "destination.message"
    assert check(item, destination=typed() | {"structured_data": {}}) == "destination.structured_data"


@pytest.mark.paired
def test_r35_one_id_pays_once_across_both_apis(cobo):
    first = cobo.transfer()
    assert cobo.sign_by("ab", cobo.present(PAYMENT, first))
    assert "already used for another intent" in no_rule_message(cobo.world, cobo.present(NEXT_NONCE, first))
    for calls in ([cobo.transfer()], [cobo.create(target_group_id=GROUP)], [first, cobo.rbf("speedup")]):
        assert "different payments or nonces" in no_rule_message(cobo.world, cobo.present(NEXT_NONCE, *calls))


@pytest.mark.core
def test_cobo_api_needs_listed_keys_and_is_not_shadowed_by_a_native_rule():
    with pytest.raises(NodeError, match="cobo_api"):
        LocalPolicy.from_toml(RULES.replace(CLIENT.key.upper(), "*"), "policy.toml")
    native = f'{ASK}requesters = ["{CLIENT.key}"]\n'
    policy = LocalPolicy.from_toml(f"version = 7\n{native}{native}cobo_api = true\n{native}", "policy.toml")
    assert list(policy.find_unreachable_rules("")) == [2]
    assert "Cobo's API" in policy.rules[1].description


def test_a_token_id_names_exactly_one_asset():
    listed = (84532, "SETH"), (42161, "USDC"), (137, "USDC"), (137, "USDC2"), (31337, "dai")
    tokens = [NamedToken(f"chain {id}", f"0x{n:040}", name, 6) for n, (id, name) in enumerate(listed, 1)]
    book = AddressBook((), tuple(tokens))
    assert find_token(book, "TBASE_SETH")[1].contract == ""
    assert find_token(book, "ARBITRUM_USDCOIN") == (42161, tokens[1])
    assert find_token(book, "EVM31337_DAI") == (31337, tokens[4])
    for name in ("MATIC_USDC2", "ARBITRUM_USDC", "ETH_USDC", "BTC"):
        with pytest.raises(WireError, match=name):
            find_token(book, name)


@pytest.mark.paired
@pytest.mark.parametrize("is_rejected", [False, True])
def test_r35_the_keys_of_a_rule_with_cobo_api_share_their_ids(keyed, is_rejected):
    def retry(client, id="inv-17", amount=1):
        body = {
            "request_id": id,
            "source": cobo.source(),
            "token_id": "ETH",
            "destination": output(PAYEE_TEXT, str(amount)),
        }
        call = client.call("/transactions/transfer", body, now_ms())
        return cobo.present(replace(NEXT_NONCE, value=amount * ETH), call, client=client)

    new, unrelated = ApiClient(2), ApiClient(3)
    separate = RULES.removeprefix("version = 7").replace(CLIENT.key.upper(), unrelated.key)
    cobo = CoboClient(keyed, RULES.replace("requesters = [", f'requesters = ["{new.key}", ') + separate)
    first = cobo.present(PAYMENT, cobo.create(target_group_id=GROUP))
    if is_rejected:
        assert cobo.verdict(first) == "auto"
        reject(keyed, first)
    else:
        assert cobo.sign_by("ab", first)
    assert ("a holder rejected" if is_rejected else "different payments") in no_rule_message(
        keyed, retry(new)
    )
    assert cobo.verdict(retry(new, "inv-18", 2)) == cobo.verdict(retry(unrelated, amount=3)) == "auto"


@pytest.mark.core
def test_r35_a_native_fee_bump_of_a_drop_cannot_speed_up_the_payment(cobo):
    first, drop = cobo.transfer(), cobo.rbf("drop")
    unnamed, named = (
        cobo.call("/requests/1/replace", body) for body in ({}, {"replaces_hash": drop.content_hash})
    )
    assert cobo.check(PAYMENT, first, unnamed) == cobo.check(PAYMENT, first, named) == "replaces_hash"
    assert not cobo.check(cobo.empty, first, drop, named)
