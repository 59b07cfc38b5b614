"""`bin/quickstart --bitcoin`, and Cobo's guide against its real nodes and its bitcoind."""

import subprocess
from functools import partial

import pytest

from client import Quorate
from quickstart.processes import ProcessSupervisor
from tests.live.quickstart.demo_process import read_state_file, read_until, run, running_demo
from tests.live.sdk_bridge import running_sdk
from tests.live.sdk_runner import NEWEST
from tests.quorate.cobo.guide import follow_guide

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(900)]


def test_the_demo_pays_in_bitcoin_keeps_its_node_and_runs_cobos_guide(tmp_path):
    first = run(state := tmp_path / "state", "--port", "0", "--no-chain", "--bitcoin")
    assert first.returncode == 0, first.stdout + first.stderr
    with running_demo(state) as demo:
        read_until(demo, "Running until")
        data = read_state_file(state)
        login = data["base_url"], data["api_secret"], data["response_public_key"]

        def cli(*arguments):
            return subprocess.check_output([data["bitcoin_cli"], *arguments], text=True).strip()

        with Quorate(*login) as api, running_sdk(NEWEST, *login) as sdk:
            (paid,) = api.vault("Treasury").bitcoin("btc-regtest").transfers()
            assert (paid.state, cli("getconnectioncount")) == ("Confirmed", "0")
            assert api.vault("Operations").bitcoin("btc-regtest").balance().available == 2
            wait_for = partial(
                ProcessSupervisor(state / "logs").wait_for, description="the guide", seconds=120
            )
            payee = cli("getnewaddress")
            follow_guide(sdk, data["vault_id"], payee, lambda to: cli("sendtoaddress", to, "1"), wait_for)
        assert cli("getreceivedbyaddress", payee) == "0.25000000"
