"""R34: WETH, ERC-4626, user operations and logins, as viem builds them and as anvil executes them."""

import json
import os
import secrets

import pytest

from mpc.message_hash import hash_message
from tests.chains import call_builders as known
from tests.chains.evm_builders import PAYEE_TEXT, USDC_TEXT
from tests.live.differential.anvil import anvil, run_node
from tests.live.differential.evm_operations import EvmOperations
from tests.live.differential.oracle import run_cases
from tests.signers.checks.call_decisions import MOST, decide, describe
from tests.verifier.both_decoders import _fast_hash

__all__ = ["_fast_hash"]


@pytest.fixture
def model(tmp_path):
    with anvil(tmp_path / "anvil.log") as running:
        yield EvmOperations(running, tmp_path)


def test_r34_operations_are_decoded_as_the_chain_executes_them(model):
    run_cases(model, "brief", 200)


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_r34_decoded_evm_operations_match_their_execution_in_a_long_run(model):
    seed = os.environ.get("QUORATE_DIFFERENTIAL_SEED") or secrets.token_hex(4)
    cases = int(os.environ.get("QUORATE_DIFFERENTIAL_CASES") or 5000)
    print(f"\nEVM operations, seed {seed}, {cases} cases: {dict(run_cases(model, seed, cases))}")


@pytest.mark.story
def test_r35_payloads_built_by_viem_are_decoded_and_match_an_auto_approval_rule():
    names = {
        name.lower(): getattr(known, name) for name in ("OWN", "WETH", "SAVINGS", "ACCOUNT", "PAYMASTER")
    }
    built = json.loads(
        run_node("build_with_viem.cjs", json.dumps(names | {"payee": PAYEE_TEXT, "usdc": USDC_TEXT}))
    )
    rule = {"to": ["WETH", "Savings", "Sponsor", "payroll"], "most": MOST}
    for start, text in built["transactions"].items():
        assert describe(bytes.fromhex(text[2:]))[0].startswith(start)
        assert decide(bytes.fromhex(text[2:]), rule) == "auto"
    for each in built["operations"]:
        assert "Pay 5 USDC to payroll" in " ".join(describe(each["document"]))
        assert decide(each["document"], rule) == "auto"
        (item,) = known.batch_of(each["document"] | {"signAs": "hash"}).items
        assert f"0x{hash_message('keccak256', item.message).hex()}" == each["hash"]
    assert [decide(text, {"logins": ["app.example.com"]}) for text in built["logins"]] == ["auto", "auto"]
