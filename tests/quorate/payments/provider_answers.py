"""Helpers that set what the fake chain answers about gas, L1 fees and the decimals of tokens."""

import httpx2
from django.db import connection

from tests.quorate.payments.conftest import BOOK
from tests.quorate.payments.fake_chain import GWEI, TOKEN, RpcFailure

ORACLE, GET_L1_FEE = "0x420000000000000000000000000000000000000F", "0x49948e0e"
L1_FEE, OPERATOR_FEE = 7 * GWEI, GWEI
RESERVE = 2 * L1_FEE + OPERATOR_FEE
(USDC,) = BOOK["tokens"]
USDT = {
    "chain": "chain 1",
    "contract": "0xdAC17F958D2ee523a2206206994597C13D831ec7",
    "symbol": "USDT",
    "decimals": 6,
}
SIX = f"0x{6:064x}"


def result(value):
    return httpx2.Response(200, json={"result": value})


def word(number):
    return result(f"0x{number:064x}")


def need_gas(pipeline, gas, *, osaka=False, amsterdam=False):
    """Let every transaction need this much gas. The coordinator's contract creations show the fork."""

    def intercept(method, parameters):
        if method == "eth_call" and "to" not in parameters[0]:
            return word(osaka or amsterdam)
        if method == "eth_estimateGas":
            return result(hex(gas if "to" in parameters[0] else 210_000 if amsterdam else 53_006))
        return None

    pipeline.chain.intercept = intercept


def run_op_stack(pipeline, *, operator_fee=OPERATOR_FEE):
    """Give the chain a GasPriceOracle, and return the list of the transactions that it is asked about."""
    quoted = []

    def intercept(method, parameters):
        if method != "eth_call" or parameters[0]["to"] != ORACLE:
            return None
        if parameters[0]["data"].startswith(GET_L1_FEE):
            argument = bytes.fromhex(parameters[0]["data"][10:])
            quoted.append(argument[64:][: int.from_bytes(argument[32:64])])
            return word(L1_FEE)
        if operator_fee is None:
            raise RpcFailure("execution reverted", 3)
        return word(operator_fee)

    pipeline.chain.intercept = intercept
    return quoted


def answer_decimals(pipeline, answer):
    """Deploy both tokens, and let the provider give this result or error for their decimals()."""

    def intercept(method, parameters):
        assert not connection.in_atomic_block
        if method != "eth_call" or parameters[0]["data"] != "0x313ce567":
            return None
        if isinstance(answer, RpcFailure):
            raise answer
        return httpx2.Response(200, json={"result": answer})

    pipeline.chain.intercept, pipeline.chain.contracts = intercept, {TOKEN.lower(), USDT["contract"].lower()}


def propose(pipeline, *tokens):
    body = {"type": "PolicyChange", "policy": {"book": {"tokens": list(tokens)}}}
    return pipeline.api.post(f"/vaults/{pipeline.coordinator.vault.id}/requests", body)
