"""bin/quickstart on fresh state directories: manual approval, and the cases in which it cannot start."""

import json
import socket
from pathlib import Path
from typing import Any

import pytest

from client import Quorate
from quickstart import signer_command
from tests.live.quickstart.demo_process import read_state_file, read_until, run, running_demo
from tests.quorate.accounts.authenticator import Authenticator

pytestmark = pytest.mark.timeout(600)


def test_a_taken_port_is_a_clear_error(tmp_path: Path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        done = run(tmp_path / "state", "--port", str(port))
    assert done.returncode == 1
    assert f"Port {port}" in done.stderr
    assert "--port 0" in done.stderr


_API = ("base_url", "api_secret", "response_public_key")


def _create_second_key(api: Quorate, known: dict[str, Any]) -> str:
    """Another Main group in the demo's vault, and its KeyGen."""
    nodes = [each["tss_node_id"] for each in known["nodes"] if each["name"] in ("alice", "bob", "carol")]
    path = f"/wallets/mpc/vaults/{known['vault_id']}"
    group = {
        "key_share_holder_group_type": "MainGroup",
        "participants": 3,
        "threshold": 2,
        "key_share_holders": [{"name": "", "type": "API", "tss_node_id": node} for node in nodes],
    }
    made = api.post(f"{path}/key_share_holder_groups", group)
    body = {
        "type": "KeyGen",
        "target_key_share_holder_group_id": made["key_share_holder_group_id"],
    }
    return str(api.post(f"{path}/tss_requests", body)["tss_request_id"])


@pytest.mark.story
def test_manual_approval_prints_commands_that_work(tmp_path: Path) -> None:
    state = tmp_path / "state"
    with running_demo(state, "--port", "0", "--approve", "manual", "--verbose", "--no-chain") as process:
        # Who adds a passkey as it says ends the request that waits, and who makes the vault's key by the API
        # overtakes it. Neither ends the demo.
        read_until(process, "Approve it with each")
        (line, *_) = [line for line in read_until(process, "AwaitingApproval") if " approve 2" in line]
        file = tmp_path / "passkey.json"
        file.write_text(json.dumps(Authenticator().credential("blue").to_json()))
        to_card = line.split("]", 1)[1].split(" approve ")[0].split(maxsplit=1)[1]
        done = signer_command.run((*to_card.split(), "card", "add-passkey", str(file), "--yes"))
        assert done.status == 0, done.errors
        read_until(process, "Submitting it again")
        request_id = _create_second_key(
            Quorate(*(read_state_file(state)[name] for name in _API)), read_state_file(state)
        )
        for line in [each for each in read_until(process, "AwaitingApproval") if " approve 2" in each]:
            node = line.split("]", 1)[1].split(" approve ")[0].split(maxsplit=1)[1]
            assert signer_command.run((*node.split(), "approve", request_id, "--yes")).status == 0
        read_until(process, "the demo continues in a new vault")
        for asked in (3, 2, 3, 3, 3, 1):  # beside the service signer, which approves by itself
            read_until(process, "Approve it with each")
            lines = read_until(process, "AwaitingApproval")
            commands = [line.split("]", 1)[1].strip() for line in lines if " approve 2" in line]
            assert len(commands) == asked
            for command in commands:
                program, arguments = command.split(maxsplit=1)
                assert program == "bin/signer"
                done = signer_command.run((*arguments.split(), "--yes"))
                assert done.status == 0, done.errors
        # From here on it is as without a person, and it is not done.
        read_until(process, "The signature is valid for the public key")
        process.terminate()
        assert process.wait(30) == 130
        assert read_state_file(state)["done"] is False
