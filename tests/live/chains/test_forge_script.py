"""An unmodified `forge script --broadcast` deploys three contracts and pays each, once, at its own nonces."""

import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from tests.live.chains.ethereum import PACKAGES, foundry_program
from tests.live.chains.external_clients import NODE, RpcPayment, run

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

HERE = Path(__file__).parent


@dataclass(frozen=True)
class ForgeProject:
    folder: Path
    order: RpcPayment

    def broadcast(self, *options):
        account = ("--unlocked", "--sender", self.order.sender, "--rpc-url", self.order.url)
        command = (foundry_program("forge"), "script", "Deploy", *account, "--broadcast", *options)
        return run(*command, folder=self.folder, NODE_PATH=str(PACKAGES))

    def check_contracts(self, ethereum):
        """Check that each address in forge's log has the intended contract and payment."""
        log = json.loads((self.folder / "broadcast/Deploy.s.sol/1/run-latest.json").read_text())
        addresses = [each["contractAddress"] for each in log["transactions"][::2]]
        found = [
            (ethereum.read(bytes.fromhex(each[2:]), "tag()"), ethereum.balance(each)) for each in addresses
        ]
        assert found == [(tag, tag * 10**18) for tag in (1, 2, 3)]
        assert len({receipt["transactionHash"] for receipt in log["receipts"]}) == 6


@pytest.fixture
def project(tmp_path, rpc_payment):
    compiler, folder = tmp_path / "solc", tmp_path / "project"
    compiler.write_text(f'#!/bin/sh\nexec "{NODE}" "{HERE / "solc.cjs"}" "$@"\n')
    compiler.chmod(0o755)
    (folder / "script").mkdir(parents=True)
    shutil.copy(HERE / "Deploy.s.sol", folder / "script")
    settings = f'[profile.default]\nsolc = "{compiler}"\noffline = true\nevm_version = "cancun"\n'
    (folder / "foundry.toml").write_text(settings)
    return ForgeProject(folder, rpc_payment)


@pytest.fixture
def timed_out(project, approvers, transfers):
    """The transfers of a run that gave up waiting for approval."""
    with pytest.raises(AssertionError, match="Awaiting approval"):
        project.broadcast()
    assert [each["nonce"] for each in transfers()] == list(range(6))
    return transfers()


def test_a_script_that_rules_approve_deploys_anew_on_each_run(ethereum, project, transfers):
    for count in (6, 12):
        project.broadcast()
        project.check_contracts(ethereum)
        assert [each["nonce"] for each in transfers()] == list(range(count))


def test_a_second_run_before_approval_reuses_the_transfers_of_the_first(
    stack, ethereum, project, approvers, transfers, timed_out
):
    def count_waiting():
        query = "SELECT count(*) FROM rpc_asked WHERE sender = %s AND waiting_until > %s"
        return stack.sql(query, project.order.sender, first_run_ended)[0][0]

    # forge exits at its first failure, so the coordinator may still be answering its other requests.
    ((first_run_ended,),) = stack.sql("SELECT greatest(max(waiting_until), now()) FROM rpc_asked")
    with ThreadPoolExecutor() as pool:
        second_run = pool.submit(project.broadcast)
        stack.wait_for(count_waiting, "the second run's requests")
        list(pool.map(approvers.approve, [each["tss_request_id"] for each in reversed(timed_out)]))
        second_run.result()
    project.check_contracts(ethereum)
    assert len(transfers()) == 6


def test_after_the_approvals_a_second_run_is_refused_and_the_first_can_be_resumed(
    stack, ethereum, project, approvers, transfers, timed_out, tmp_path
):
    for transfer in timed_out:
        approvers.approve(transfer["tss_request_id"])
    stack.wait_for(lambda: all(each["state"] == "Mined" for each in transfers()), "all six to be mined")
    # A second run overwrites the log from which forge resumes.
    copy = replace(project, folder=shutil.copytree(project.folder, tmp_path / "copy"))
    with pytest.raises(AssertionError, match="already deploys this contract"):
        copy.broadcast()
    project.broadcast("--resume")
    project.check_contracts(ethereum)
    assert len(transfers()) == 6
