"""Gas limits and fees on today's chains: headroom, the gas cap, the L1 fee, and the nodes' fee limit."""

import pytest
from django.conf import settings

from chains.decoders.registry import decode_effects
from quorate.evm import accounts
from quorate.evm.transfers import replacement, services
from quorate.evm.transfers.preparation import TransferOrder, prepare_transfers
from quorate.payments.models import Attempt, Transfer
from signers.checks.rules.spending_limits import SpendingLimits
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, GWEI, RpcFailure
from tests.quorate.payments.provider_answers import (
    L1_FEE,
    OPERATOR_FEE,
    ORACLE,
    RESERVE,
    need_gas,
    run_op_stack,
)
from tss.documents import parse_intent
from tss.models import TssRequest
from tss.services import replace_request
from vaults import policies
from vaults.errors import ServiceError
from wire.policy.fee_limits import maximum_fee
from wire.signing.signed_request import verify
from wire.signing.transfer_request import EvmCall, format_amount

pytestmark = pytest.mark.paired

CAP = 16_777_216
# These are the least gas of payments under EIP-8037, as measured on @ethereumjs/vm 10.1.3.
TOKEN_TO_HOLDER, TOKEN_TO_EMPTY_BALANCE, COIN_TO_NEW_ACCOUNT = 47_284, 145_204, 204_600


def newest(transfer):
    return transfer.attempts.latest("id").transaction


def speed_up(pipeline, transfer, **body):
    reply = pipeline.api.post(
        f"/transfers/{transfer.pk}/speed_up", {"external_id": transfer.external_id} | body
    )
    assert reply.status == 201, reply.body
    # Nodes must still find that the client asked for this transaction.
    request = pipeline.newest_request(transfer)
    policy = policies.current_policy(transfer.vault).encode().decode()
    assert not request.signed_request or verify(request.signed_request, parse_intent(request.intent), policy)
    return reply.json


def is_within_default_limit(transfer):
    """Return a node's own verdict on the fee of the transfer's newest transaction."""
    effects = decode_effects("ecdsa", "keccak256", newest(transfer).encode())
    fee = maximum_fee(effects, policies.current_policy(transfer.vault).book)
    return SpendingLimits(fee={}).allows_fee(fee)


def all_but(wei):
    """Return the body of a payment that leaves this much, apart from its maximum fee for gas."""
    amount = 100 * ETHER - 21_000 * 3 * GWEI - wei
    return {"amount": format_amount(amount, 18), "max_fee_per_gas": str(3 * GWEI)}


def test_the_gas_limit_covers_a_token_balance_that_is_emptied_before_the_block(pipeline):
    need_gas(pipeline, TOKEN_TO_HOLDER)
    assert newest(pipeline.create(asset="USDC")).gas >= TOKEN_TO_EMPTY_BALANCE


def test_without_a_provider_the_gas_limit_covers_a_new_account(pipeline):
    offline = {"chain_id": 10, "nonce": 0, "max_fee_per_gas": str(2 * GWEI)}
    assert newest(pipeline.create(**offline)).gas >= COIN_TO_NEW_ACCOUNT
    assert pipeline.post(**offline | {"nonce": 1, "gas": 20_999}).error == (400, 2006, "gas")
    (warning,) = pipeline.post(**offline | {"nonce": 1, "max_fee_per_gas": str(200 * GWEI)}).json["warnings"]
    assert "0.05 ETH is above 0.03 ETH" in warning


def test_a_named_gas_limit_below_21000_is_accepted_only_where_it_suffices(pipeline):
    assert pipeline.post(gas=15_000).error == (400, 2006, "gas")
    need_gas(pipeline, 15_000)
    assert pipeline.post(gas=14_999).error == (400, 2006, "gas")
    assert newest(pipeline.create(gas=15_000)).gas == 15_000


def test_a_gas_estimate_of_zero_is_treated_as_a_provider_outage(pipeline):
    transfer = pipeline.broadcast()
    need_gas(pipeline, 0)
    assert (pipeline.post().status, pipeline.api.post(f"/transfers/{transfer.pk}/cancel").status) == (
        503,
        503,
    )


def test_no_gas_limit_exceeds_the_cap_of_osaka(pipeline):
    need_gas(pipeline, 21_000, osaka=True)
    reply = pipeline.post(gas=CAP + 1)
    assert (reply.error, "EIP-7825" in reply.json["error_message"]) == ((400, 2006, "gas"), True)
    assert newest(pipeline.create(gas=CAP)).gas == CAP
    need_gas(pipeline, 15_000_000, osaka=True)
    assert newest(pipeline.create()).gas == CAP
    need_gas(pipeline, CAP + 1, osaka=True)
    assert "needs 16777217 gas" in pipeline.post().json["error_message"]


@pytest.mark.parametrize("amsterdam", [False, True], ids=["before Osaka", "Amsterdam"])
def test_forks_other_than_osaka_cap_gas_only_at_the_block_gas_limit(pipeline, amsterdam):
    need_gas(pipeline, 29_000_000, amsterdam=amsterdam)
    assert newest(pipeline.create(gas=29_500_000)).gas == 29_500_000
    assert newest(pipeline.create()).gas == 30_000_000


@pytest.mark.parametrize("is_capped", [True, False])
def test_on_an_unlisted_chain_with_osaka_the_providers_estimate_shows_the_cap(pipeline, is_capped):
    need_gas(pipeline, 21_000, osaka=True)
    pipeline.chain.chain_id, others = 137, pipeline.chain.intercept

    def intercept(method, parameters):
        if is_capped and method == "eth_estimateGas" and parameters[0]["data"].startswith("0x6301000000"):
            raise RpcFailure("execution reverted", 3)
        return others(method, parameters)

    pipeline.chain.intercept = intercept
    settings.QUORATE["ETHEREUM_NODES"][137] = "https://polygon.example"
    assert pipeline.post(chain_id=137, asset="POL", gas=CAP + 1).status == (400 if is_capped else 201)


@pytest.mark.parametrize(("chain_id", "asset", "status"), [(1, "ETH", 400), (137, "POL", 201)])
def test_if_the_fork_is_unknown_the_cap_applies_to_listed_chains(pipeline, chain_id, asset, status):
    def intercept(method, parameters):
        if method == "eth_call" and "to" not in parameters[0]:
            raise RpcFailure("contract creation is not allowed")

    pipeline.chain.intercept, pipeline.chain.chain_id = intercept, chain_id
    settings.QUORATE["ETHEREUM_NODES"][137] = "https://polygon.example"
    assert pipeline.post(chain_id=chain_id, asset=asset, gas=CAP + 1).status == status


@pytest.mark.parametrize("operator_fee", [OPERATOR_FEE, None], ids=["Isthmus", "earlier"])
def test_the_balance_must_cover_the_l1_fee(pipeline, operator_fee):
    quoted, reserve = run_op_stack(pipeline, operator_fee=operator_fee), 2 * L1_FEE + (operator_fee or 0)
    reply = pipeline.post(**all_but(reserve - 1))
    assert (reply.error, "for the L1 fee" in reply.json["error_message"]) == ((400, 2029, "amount"), True)
    assert newest(pipeline.create(**all_but(reserve))).encode() == quoted[-1]
    (balances,) = pipeline.api.get(f"/vaults/{pipeline.coordinator.vault.id}/balances", "chain_id=1").json[
        "data"
    ]
    assert balances["assets"][0]["available"] == "0"


def test_each_row_of_a_batch_reserves_the_l1_fee(pipeline):
    run_op_stack(pipeline)
    vault, each = pipeline.coordinator.vault, 50 * ETHER - 21_000 * 4 * GWEI - RESERVE

    def create(*values):
        orders = [TransferOrder(EvmCall(bytes.fromhex(RECIPIENT[2:]), value, b"")) for value in values]
        prepared = prepare_transfers(vault, 1, accounts.find_sender(vault, None), orders)
        return services.create_transfers(prepared, actor=pipeline.coordinator.actor)

    with pytest.raises(ServiceError, match="insufficient funds"):
        create(each, each + 1)
    assert len(create(each, each)) == 2


def test_replacements_and_gap_fillers_reserve_the_l1_fee(pipeline):
    run_op_stack(pipeline)
    rise = 21_000 * GWEI * 5 // 4  # The speed-up offers 4.25 gwei instead of 3.
    transfer = pipeline.broadcast(**all_but(RESERVE + rise - 1))
    assert "for the L1 fee" in pipeline.api.post(f"/transfers/{transfer.pk}/speed_up").json["error_message"]
    assert pipeline.api.post(f"/transfers/{transfer.pk}/cancel").status == 201
    request = pipeline.sign(transfer)
    pipeline.track()
    replace_request(actor=pipeline.coordinator.actor, request=request)
    pipeline.track()
    reserves = [
        each.max_cost - each.transaction.value - each.transaction.gas * each.transaction.gas_price
        for each in transfer.attempts.all()
    ]
    assert reserves == [RESERVE] * 3
    assert replacement.prepare_gap_filler(transfer.account, 1).l1_reserve == RESERVE


@pytest.mark.parametrize(("contracts", "status"), [({ORACLE.lower()}, 503), (set(), 201)])
def test_a_failing_l1_fee_oracle_returns_503_only_if_its_contract_exists(pipeline, contracts, status):
    def intercept(method, parameters):
        if method == "eth_call" and parameters[0]["to"] == ORACLE:
            raise RpcFailure("missing trie node")

    pipeline.chain.intercept, pipeline.chain.contracts = intercept, contracts
    assert pipeline.post().status == status


def test_a_speed_up_raises_a_gas_limit_that_the_caller_left_open_and_never_lowers_it(pipeline):
    need_gas(pipeline, 22_000)
    transfer = pipeline.broadcast()
    for needed in (900_000, 22_000):
        need_gas(pipeline, needed)
        assert (speed_up(pipeline, transfer)["warnings"], newest(transfer).gas) == ([], 1_080_000)
        pipeline.sign(transfer)
        pipeline.track()
    pipeline.settle()
    assert (pipeline.state(transfer), pipeline.chain.paid_to(RECIPIENT)) == ("Confirmed", ETHER)


@pytest.mark.parametrize(
    ("base_fee", "needed", "gas", "fits"),
    [
        (1, TOKEN_TO_EMPTY_BALANCE, 255_204, True),
        (45, 157_284, 157_284, True),
        (45, 157_285, 267_285, False),
    ],
)
def test_a_speed_up_keeps_a_sufficient_gas_limit_to_fit_the_fee_limit(pipeline, base_fee, needed, gas, fits):
    pipeline.chain.base_fee = base_fee * GWEI
    need_gas(pipeline, TOKEN_TO_HOLDER)
    transfer = pipeline.broadcast(asset="USDC")
    need_gas(pipeline, needed)
    speed_up(pipeline, transfer)
    assert (newest(transfer).gas, is_within_default_limit(transfer)) == (gas, fits)


def test_a_speed_up_keeps_a_sufficient_gas_limit_to_fit_the_balance(pipeline):
    need_gas(pipeline, 30_000)
    transfer = pipeline.broadcast(amount=format_amount(100 * ETHER - 140_000 * 5 * GWEI, 18))
    need_gas(pipeline, 130_000)
    speed_up(pipeline, transfer)
    assert newest(transfer).gas == 140_000


def test_a_speed_up_stays_within_the_gas_cap(pipeline):
    transfer = pipeline.broadcast()
    need_gas(pipeline, 15_000_000, osaka=True)
    speed_up(pipeline, transfer)
    assert newest(transfer).gas == CAP


def test_a_speed_up_keeps_a_named_gas_limit_and_says_that_it_is_too_low(pipeline):
    transfer = pipeline.broadcast(gas=47_000)
    need_gas(pipeline, 90_000)
    (warning,) = speed_up(pipeline, transfer)["warnings"]
    assert (newest(transfer).gas, "needs 90000 gas, but its gas limit is 47000" in warning) == (47_000, True)


@pytest.mark.released
@pytest.mark.parametrize(
    ("named", "is_signed", "gas"), [({}, True, 200_000), ({"gas": 21_000}, True, 21_000), ({}, False, 21_000)]
)
def test_for_a_transfer_of_an_earlier_release_the_signed_request_shows_who_chose_the_gas(
    pipeline, named, is_signed, gas
):
    transfer = pipeline.broadcast(**named)
    Attempt.objects.update(gas_named=None)
    if not is_signed:
        TssRequest.objects.update(signed_request="")
    need_gas(pipeline, 90_000)
    speed_up(pipeline, transfer)
    assert newest(transfer).gas == gas


def test_a_transaction_that_would_fail_now_is_sped_up_with_a_warning(pipeline):
    transfer = pipeline.broadcast()

    def intercept(method, parameters):
        if method == "eth_estimateGas":
            raise RpcFailure("execution reverted: paused", 3)

    pipeline.chain.intercept = intercept
    (warning,) = speed_up(pipeline, transfer)["warnings"]
    assert (newest(transfer).gas, "would fail now: execution reverted: paused" in warning) == (21_000, True)


# A token payment has 175,000 gas, so the limit of 0.03 ETH allows 171.4 gwei. The tip is 1 gwei.
@pytest.mark.parametrize(
    ("base_fee", "tip", "max_fee", "fits"),
    [
        (50, 1, 151 * GWEI, True),
        (170, 1, 171_428_571_428, True),
        (171, 1, 514 * GWEI, False),
        (None, 171, 171_428_571_428, True),
        (None, 172, 215 * GWEI, False),
    ],
)
def test_the_margin_shrinks_to_fit_the_nodes_default_fee_limit(pipeline, base_fee, tip, max_fee, fits):
    pipeline.chain.base_fee, pipeline.chain.tip = base_fee and base_fee * GWEI, tip * GWEI
    reply = pipeline.post(asset="USDC")
    transfer = Transfer.objects.get()
    assert (newest(transfer).gas_price, is_within_default_limit(transfer)) == (max_fee, fits)
    assert ["above 0.03 ETH" in each for each in reply.json["warnings"]] == ([] if fits else [True])
    assert pipeline.get(transfer)["warnings"] == reply.json["warnings"]


def test_a_named_maximum_fee_is_never_lowered(pipeline):
    transfer = pipeline.create(asset="USDC", max_fee_per_gas=str(200 * GWEI))
    assert (newest(transfer).gas_price, len(pipeline.get(transfer)["warnings"])) == (200 * GWEI, 1)


@pytest.mark.parametrize(
    ("first", "later", "body", "fits"),
    [(1, 100, {}, True), (50, 50, {}, True), (50, 50, {"rise": 25}, False), (100, 100, {}, False)],
)
def test_a_speed_up_fits_the_default_fee_limit_unless_it_must_rise_above_it(
    pipeline, first, later, body, fits
):
    pipeline.chain.base_fee = first * GWEI
    transfer = pipeline.broadcast(asset="USDC")
    old, pipeline.chain.base_fee = newest(transfer), later * GWEI
    warnings = speed_up(pipeline, transfer, **body)["warnings"]
    assert (is_within_default_limit(transfer), not warnings) == (fits, fits)
    assert 100 * newest(transfer).gas_price >= (100 + body.get("rise", 10)) * old.gas_price
