"""bin/quickstart as a user runs it: the first run, a second run, stopping it, and failures."""

import json
import re
import shlex
import signal
import sqlite3
import stat
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil
import pytest
from embit.bip32 import HDKey

from client import Quorate
from quickstart.nodes import DemoNode
from quickstart.processes import ROOT
from quickstart.recovery import reveal_command
from quickstart.state_file import DemoStateFile
from tests.live import sdk_runner
from tests.live.quickstart.demo_process import (
    environment,
    log_in,
    read_state_file,
    read_until,
    run,
    running_demo,
)
from tests.waiting import wait_for

pytestmark = [pytest.mark.timeout(600), pytest.mark.story]


@pytest.fixture(scope="module")
def finished_demo(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """The state directory and the verbose output of the one demo that runs to its end."""
    state = tmp_path_factory.mktemp("quickstart") / "state"
    done = run(state, "--port", "0", "--verbose", "--no-chain")
    assert done.returncode == 0, done.stdout + done.stderr
    return state, done.stdout


@dataclass(frozen=True)
class SecondRun:
    """A second run on the finished state that keeps running. `before` is the state file at its start."""

    process: subprocess.Popen[str]
    output: list[str]
    before: dict[str, Any]


@pytest.fixture(scope="module")
def second_run(finished_demo: tuple[Path, str]) -> Iterator[SecondRun]:
    before = read_state_file(finished_demo[0])
    with running_demo(finished_demo[0], "--verbose") as process:
        yield SecondRun(process, read_until(process, "Running until Ctrl-C"), before)


def test_the_first_run_completes_every_step_with_the_same_root_keys(finished_demo: tuple[Path, str]) -> None:
    state, output = finished_demo
    data = read_state_file(state)
    assert data["done"] is True
    assert data["demo_seconds"] > 0
    assert data["chain_url"] is None
    assert data["base_url"].endswith("/v2")
    assert data["admin_url"].startswith("http://localhost:")
    assert len(data["nodes"]) == 5
    for entry in data["nodes"]:
        assert entry["tss_node_id"].startswith("quo")
        # The lost node's state is gone for good.
        assert Path(entry["state_dir"]).is_dir() == (entry["name"] != data["lost_node"])
    assert len(bytes.fromhex(data["api_secret"])) == 32
    assert [(result["type"], result["status"]) for result in data["results"]] == [
        ("KeyGen", "Success"),
        ("KeyGenFromKeyGroup", "Success"),
        ("KeyGenFromKeyGroup", "Success"),
        ("Recovery", "Success"),
        ("Refresh", "Success"),
        ("Sign", "Success"),
        ("Sign", "Success"),
    ]
    assert "The signature is valid for the public key 0" in output
    assert "Sign: Pay 12,500 USDC to payroll (0x5290" in output
    assert (
        "alice's node refuses: no rule in policy.toml allows paying 25,000 USDC to payroll (0x5290" in output
    )
    keys = {entry["curve"]: entry["root_pubkey"] for entry in data["results"][0]["root_pubkeys"]}
    assert set(keys) == {"SECP256K1", "ED25519"}
    for result in data["results"]:
        assert {entry["curve"]: entry["root_pubkey"] for entry in result["root_pubkeys"]} == keys
    assert all(key in output for key in keys.values())
    # Readable by an independent BIP32 library, which derives a child of it.
    parsed = HDKey.from_string(keys["SECP256K1"])
    assert (parsed.depth, parsed.child_number, parsed.fingerprint) == (0, 0, b"\x00" * 4)
    assert parsed.derive("m/0/1").to_base58().startswith("xpub")


def test_each_demo_node_holds_the_expected_groups_and_epochs(finished_demo: tuple[Path, str]) -> None:
    state, _ = finished_demo
    data = read_state_file(state)
    epochs = {}
    for entry in data["nodes"]:
        if entry["name"] != data["lost_node"]:
            node = DemoNode(entry["name"], Path(entry["state_dir"]))
            epochs[entry["name"]] = {key["group_id"]: key["epoch"] for key in node.held_keys()}
    main, signing, recovery = (data[f"{name}_group_id"] for name in ("main", "signing", "recovery"))
    assert epochs == {
        "alice": {main: 3, signing: 1},
        "carol": {main: 3, recovery: 1},
        "dave": {main: 3},
        "erin": {recovery: 1},
    }


def test_the_demo_backups_reveal_the_private_key_of_the_printed_root_key(
    finished_demo: tuple[Path, str],
) -> None:
    """The command that the demo prints needs no node, coordinator or installed package."""
    state, output = finished_demo
    data = read_state_file(state)
    keys = {entry["curve"]: entry["root_pubkey"] for entry in data["results"][0]["root_pubkeys"]}
    assert "Restore test" in output
    assert all(stat.S_IMODE(path.stat().st_mode) == 0o600 for path in (state / "backups").iterdir())
    command = [sys.executable, "-S", *reveal_command(DemoStateFile(state / "quickstart.json")).split()[1:]]
    done = subprocess.run(command, cwd=state, env={}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    xprv = re.search(r"\bxprv +(\S+)", done.stdout)
    assert xprv is not None
    assert HDKey.from_string(xprv[1]).to_public().to_base58() == keys["SECP256K1"]


def test_the_printed_commands_refresh_the_demo_wallet(second_run: SecondRun) -> None:
    refresh, party, backup = [
        line.split("]", 1)[1].strip()
        for line in second_run.output
        if "curl --request" in line or "wallet-party" in line
    ]
    waas = second_run.before["waas"]
    assert waas["base_url"].endswith("/api/v0")
    room = shell(refresh)
    assert (room["walletId"], room["newServerKeygenIds"]) == (waas["wallet_id"], [])
    early = shell(backup.replace("NEW_SHARE_SET_ID", room["shareSetId"]))
    assert early["code"] == "wallet_not_active"
    assert [each.replace("{room_id}", "ROOM_ID") for each in waas["client_party_command"]] == shlex.split(
        party
    )
    assert shell(party.replace("ROOM_ID", room["roomId"]))["operation"] == "refresh"
    done = shell(backup.replace("NEW_SHARE_SET_ID", room["shareSetId"]))
    assert (done["walletActive"], done["shareSetId"]) == (True, room["shareSetId"])


def shell(command: str) -> Any:
    """Run a command that the demo printed, from the checkout, and return its output."""
    done = subprocess.run(  # noqa: S602
        command, shell=True, cwd=ROOT, env=environment(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_the_state_file_and_folder_are_accessible_only_to_their_owner(
    finished_demo: tuple[Path, str],
) -> None:
    state, _ = finished_demo
    assert stat.S_IMODE((state / "quickstart.json").stat().st_mode) == 0o600
    assert stat.S_IMODE(state.stat().st_mode) == 0o700


def test_the_output_announces_the_demo_policy(finished_demo: tuple[Path, str]) -> None:
    assert "DEMO POLICY" in finished_demo[1]


def test_a_second_run_repeats_no_step_and_keeps_the_state(
    finished_demo: tuple[Path, str], second_run: SecondRun
) -> None:
    before, after = second_run.before, read_state_file(finished_demo[0])
    for name in ("results", "vault_id", "main_group_id", "service_node_id", "api_secret", "demo_seconds"):
        assert after[name] == before[name]
    assert [entry["tss_node_id"] for entry in after["nodes"]] == [
        entry["tss_node_id"] for entry in before["nodes"]
    ]
    assert any("steps are not repeated" in line for line in second_run.output)


def test_the_printed_admin_login_works(finished_demo: tuple[Path, str], second_run: SecondRun) -> None:
    data = read_state_file(finished_demo[0])
    browser = log_in(data, "".join(second_run.output))
    home = browser.open(data["admin_url"], timeout=10).read()
    assert b"Waiting for you" in home
    requests = browser.open(f"{data['admin_url']}tss/tssrequest/", timeout=10).read().decode()
    assert data["results"][0]["tss_request_id"] in requests


def test_the_tour_works_without_a_chain_and_repeats_a_rejected_request(finished_demo, second_run) -> None:
    state = finished_demo[0]
    node = DemoNode("evaluator", state / "nodes" / "evaluator")

    def progress(name):
        return DemoStateFile(state / "tour.json").data.get(name, {})

    def reject_and_then_approve(name):
        first = wait_for(lambda: progress(name))["id"]
        node.run_command("reject", first, "--reason", "A test")
        wait_for(lambda: progress(name)["id"] != first)
        node.run_command("approve", progress(name)["id"], "--yes")
        wait_for(lambda: progress(name)["is_complete"])
        return progress(name)["status"]

    assert [reject_and_then_approve(name) for name in ("payment", "recovery")] == ["Success", "Success"]


def test_an_interrupted_demo_could_still_use_its_enrolment_codes_after_a_year(finished_demo, second_run):
    with closing(sqlite3.connect(finished_demo[0] / "site" / "coordinator.sqlite3")) as database:
        query = "SELECT name FROM vaults_enrolmentcode WHERE expires_at > datetime('now', '+1 year')"
        names = {name for (name,) in database.execute(query)}
    assert names >= {"alice", "service", "wallet signer", "evaluator"}


def test_the_readme_example_gets_a_signature(finished_demo: tuple[Path, str], second_run: SecondRun) -> None:
    page = (ROOT / "README.md").read_text().replace("var/quickstart", str(finished_demo[0]))
    (example,) = re.findall(r"^```python\n(.*?)^```", page, re.M | re.S)
    output = subprocess.check_output(
        [ROOT / ".venv/bin/python", "-c", example], cwd=ROOT, env=environment(), text=True, timeout=200
    )
    assert len(bytes.fromhex(output)) == 65


def test_cobos_sdk_alone_takes_a_new_vault_to_its_recovery(
    finished_demo: tuple[Path, str], second_run: SecondRun
) -> None:
    data = read_state_file(finished_demo[0])
    parameters = {
        "host": data["base_url"],
        "secret": data["api_secret"],
        "response_key": data["response_public_key"],
        "nodes": {each["name"]: each["tss_node_id"] for each in data["nodes"]}
        | {"service": data["service_node_id"]},
    }
    results = sdk_runner.run(sdk_runner.python_sdk(sdk_runner.NEWEST, "new_vault"), parameters).results
    for step in ("key_gen", "signing_key", "recovery_key", "recovered"):
        assert results[f"{step}_end"]["status"] == "Success"
    dave = DemoNode("dave", finished_demo[0] / "nodes" / "dave")
    held = dave.root_public_keys(results["new_main"]["key_share_holder_group_id"], 1)
    assert held == sdk_runner.root_keys(results["vault_at_the_end"])
    said = read_until(second_run.process, "dave pinned the trust anchor")[-1]
    assert f"{results['vault']['vault_id']}, copied from alice's node" in said


def test_a_failed_process_is_reported_with_its_log(
    finished_demo: tuple[Path, str], second_run: SecondRun
) -> None:
    """The end of the second run."""
    psutil.Process(read_state_file(finished_demo[0])["site_pid"]).kill()
    assert second_run.process.wait(30) == 1
    assert second_run.process.stdout is not None
    assert "The process site exited" in second_run.process.stdout.read()


def wait_for_child_processes(process: subprocess.Popen[str]) -> list[psutil.Process]:
    """The demo's children once it has started all of them."""
    read_until(process, "steps are not repeated")
    children = psutil.Process(process.pid).children(recursive=True)
    assert len(children) >= 6
    return children


@pytest.mark.parametrize(
    ("number", "ignore_interrupts"),
    [(signal.SIGTERM, False), (signal.SIGINT, False), (signal.SIGINT, True)],
)
def test_signals_stop_every_child(
    finished_demo: tuple[Path, str], number: signal.Signals, ignore_interrupts: bool
) -> None:
    with running_demo(finished_demo[0], ignore_interrupts=ignore_interrupts) as process:
        children = wait_for_child_processes(process)
        process.send_signal(number)
        assert process.wait(30) == 0
        _gone, alive = psutil.wait_procs(children, timeout=5)
        assert not alive


def test_kill_9_leaves_no_child(finished_demo: tuple[Path, str]) -> None:
    with running_demo(finished_demo[0]) as process:
        children = wait_for_child_processes(process)
        process.kill()
        _gone, alive = psutil.wait_procs(children, timeout=10)
        assert not alive


def test_the_demo_starts_after_its_user_has_changed_the_groups(finished_demo):
    state = finished_demo[0]
    with running_demo(state) as process:
        read_until(process, "Running until Ctrl-C")
        data = read_state_file(state)
        api = Quorate(data["base_url"], data["api_secret"], data["response_public_key"])
        vault, main = f"/vaults/{data['vault_id']}", data["main_group_id"]
        holders = api.get(f"/wallets/mpc{vault}/key_share_holder_groups/{main}")["key_share_holders"]
        kept = [{key: each[key] for key in ("name", "tss_node_id")} for each in holders[:2]]
        body = {"type": "Reshare", "target_group_id": main, "threshold": 2, "holders": kept}
        api.request(api.post(f"{vault}/requests", body)["tss_request_id"]).wait()
        api.post(f"/wallets/mpc{vault}/key_share_holder_groups/{data['signing_group_id']}/delete")
        process.terminate()
        assert process.wait(30) == 0
    done = run(state, "--verbose")
    assert done.returncode == 0, done.stdout + done.stderr
    checked = re.findall(r"Checked the root keys on the nodes of (.*)\.", done.stdout)
    assert [len(names.split(", ")) for names in checked] == [2, 3]
