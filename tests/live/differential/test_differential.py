"""R34: the decoders against litesvm, anvil and a Bitcoin wallet, on generated and mutated transactions.

In every case the node and the verifier must say the same, without an exception. If a transaction counts as
fully decoded, no balance may fall by more, and no other party may gain more, than the decoding says.
bin/test --all runs a few cases with a fixed seed, bin/campaign differential many with a new one.
"""

import os
import secrets
import sys
from functools import partial

import pytest

from mpc.message_hash import hash_message
from tests.live.differential.anvil import anvil
from tests.live.differential.oracle import ENVIRONMENT, run_cases
from verifier import quorate_verify

# Cases in bin/test --all, and in the campaign.
CASES = {"solana": (1000, 100_000), "ethereum": (400, 20_000), "bitcoin": (300, 20_000)}


@pytest.fixture(params=CASES)
def chain(request, monkeypatch, tmp_path):
    """Return the name of a chain and its model, which needs the packages of the differential environment."""
    packages = [*map(str, ENVIRONMENT.glob("lib/python*/site-packages"))]
    assert packages, "run `python3.14 -m bin._bootstrap node differential` first, as bin/test --all does"
    monkeypatch.setattr(sys, "path", [*sys.path, *packages])
    # The verifier's Keccak in Python would take most of the time.
    monkeypatch.setattr(quorate_verify, "keccak256", partial(hash_message, "keccak256"))
    if request.param == "solana":
        from tests.live.differential.solana import Solana

        yield request.param, Solana()
    elif request.param == "bitcoin":
        from tests.live.differential.bitcoin import Bitcoin

        yield request.param, Bitcoin()
    else:
        from tests.live.differential.ethereum import Evm

        with anvil(tmp_path / "anvil.log") as running:
            yield request.param, Evm(running)


def test_r34_decoded_transactions_match_their_execution_on_the_chain(chain):
    name, model = chain
    run_cases(model, "brief", CASES[name][0])


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_r34_decoded_transactions_match_their_execution_in_a_long_run(chain):
    name, model = chain
    seed = os.environ.get("QUORATE_DIFFERENTIAL_SEED") or secrets.token_hex(4)
    cases = int(os.environ.get("QUORATE_DIFFERENTIAL_CASES") or CASES[name][1])
    print(f"\n{name}, seed {seed}, {cases} cases: {dict(run_cases(model, seed, cases))}")
