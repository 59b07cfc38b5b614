"""bin/quickstart with anvil on the PATH, as npm installs it: the payment is mined, and the chain is kept."""

import os
import time

import psutil
import pytest

from client import Quorate
from quickstart import transfers
from tests.live.chains.ethereum import PACKAGES, AnvilChain
from tests.live.chains.external_clients import NODE
from tests.live.quickstart.demo_process import child_processes, read_state_file, read_until, running_demo

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

PATH = os.pathsep.join((str(PACKAGES / ".bin"), str(NODE.parent), os.environ["PATH"]))
RECIPIENT = transfers.RECIPIENT.address


def anvil_processes(demo):
    return [child for child in child_processes(demo) if "--chain-id" in child.cmdline()]


def connect(state):
    data = read_state_file(state)
    return data, Quorate(data["base_url"], data["api_secret"], data["response_public_key"])


def assert_stopped(children):
    # An orphan stays a zombie if the machine's init process does not reap it.
    _gone, alive = psutil.wait_procs(children, timeout=10)
    assert [child for child in alive if child.status() != psutil.STATUS_ZOMBIE] == []


@pytest.fixture(scope="module")
def first_run(tmp_path_factory):
    """The state folder, output and transfers of a first run that ends with kill -9."""
    state = tmp_path_factory.mktemp("quickstart") / "state"
    with running_demo(state, "--port", "0", "--verbose", PATH=PATH) as demo:
        output = "".join(read_until(demo, "Running until"))
        (data, api), anvil = connect(state), anvil_processes(demo)
        listed = api.get("/transfers", vault_id=data["vault_id"])["data"]
        addresses = {each.laddr.ip for child in anvil for each in child.net_connections()}
    assert addresses == {"127.0.0.1"}
    assert_stopped(anvil)
    return state, output, listed


def test_the_allowed_payment_is_mined_and_reported(first_run):
    _, output, (refused, paid) = first_run
    assert (paid["state"], paid["amount"], paid["to"]) == ("Confirmed", "1.25", RECIPIENT)
    assert f"mined in block {paid['block_number']}" in output
    assert paid["transaction_hash"] in output
    assert (refused["transaction_hash"], "the highest limit is 2 ETH" in output) == (None, True)


def test_a_second_run_continues_the_chain_and_stops_it(first_run):
    state, _, (_, paid) = first_run
    with running_demo(state, PATH=PATH) as demo:
        assert "/start/" in "".join(read_until(demo, "Running until"))
        (data, api), anvil = connect(state), anvil_processes(demo)
        body = {name: paid[name] for name in ("chain_id", "from", "to", "asset")}
        body |= {"amount": "0.75", "external_id": "again", "target_group_id": data["signing_group_id"]}
        transfer = api.post(f"/vaults/{data['vault_id']}/transfers", body)
        while transfer["state"] in ("AwaitingApproval", "Signed", "Broadcast", "Mined"):
            time.sleep(0.1)
            transfer = api.get(f"/transfers/{transfer['transfer_id']}")
        assert (transfer["state"], transfer["nonce"]) == ("Confirmed", 1)
        assert AnvilChain(data["chain_url"]).balance(RECIPIENT) == 2 * 10**18
        demo.terminate()
        assert demo.wait(30) == 0
    assert_stopped(anvil)


def test_the_demo_starts_no_local_chain_if_rpc_providers_are_configured(first_run):
    state = first_run[0]
    with running_demo(state, PATH=PATH, ETHEREUM_NODES="5=http://127.0.0.1:1") as demo:
        read_until(demo, "steps are not repeated")
        data = read_state_file(state)
        assert (anvil_processes(demo), data["chain_url"]) == ([], None)
        assert psutil.Process(data["site_pid"]).environ()["ETHEREUM_NODES"] == "5=http://127.0.0.1:1"
