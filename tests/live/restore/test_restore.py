"""An exchange's books equal the chain although the coordinator's database is restored from a dump."""

import os
import traceback
from contextlib import closing
from functools import partial

import pytest

from quickstart.processes import ROOT
from tests.bitcoin_nodes import Knots, start_node
from tests.live.differential.anvil import anvil
from tests.live.restore.bitcoin import BitcoinChain, BitcoinScenario
from tests.live.restore.chain import EvmChain
from tests.live.restore.installation import running_installation
from tests.live.restore.scenario import Conditions, Scenario
from tests.quorate.webhooks.receiver import Receiver

SEEDS = [int(each) for each in os.environ.get("QUORATE_RESTORE_SEEDS", "").split()] or range(1, 37)
# In this seed, the command is forgotten, two nodes sleep, and the restore loses a top-up and a cancellation.
USUAL_SEED = 11


@pytest.mark.django_db(transaction=True)
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("network", "seed"),
    [
        pytest.param(
            network,
            each,
            marks=() if (network, each) == ("evm", USUAL_SEED) else pytest.mark.campaign,
        )
        for network in ("evm", "bitcoin")
        for each in SEEDS
    ],
)
def test_the_books_equal_the_chain_after_a_restore(network, seed, tmp_path):
    path = ROOT / "var" / "restore" / f"{network}-seed-{seed}.log"
    path.parent.mkdir(parents=True, exist_ok=True)
    try:
        with path.open("w", buffering=1) as file:
            run(network, seed, tmp_path, partial(print, file=file))
    except BaseException as error:
        # The next run of this seed must not overwrite the record of a failure.
        kept = path.rename(path.with_stem(f"failed-{path.stem}-{os.getpid()}"))
        error.add_note(
            f"See {kept}, and repeat the run with QUORATE_RESTORE_SEEDS={seed} bin/campaign restore"
        )
        kept.write_text(kept.read_text() + traceback.format_exc())
        raise


def run(network, seed, folder, log):
    log(f"Seed {seed}: {(conditions := Conditions.of_seed(seed))}")
    server = anvil(folder / "anvil.log") if network == "evm" else start_node(Knots)
    with server as process, closing(Receiver()) as callback:
        chain, scenario = (
            (EvmChain(process), Scenario) if network == "evm" else (BitcoinChain(process), BitcoinScenario)
        )
        options = conditions.scan_mode, conditions.has_service_signer
        with running_installation(folder / "nodes", chain, *options) as installation:
            try:
                faults = scenario(seed, installation, chain, callback.url, log).run()
            finally:
                log(*installation.describe_nodes(), sep="\n")
    assert not faults, "\n".join(faults)
