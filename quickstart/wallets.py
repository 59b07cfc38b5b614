"""The demo's end-user wallet: an environment, a user with a token, and a key shared by user and service."""

import json
import re
import secrets
import shlex
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

import urllib3

import product
from quickstart.errors import DemoFailed
from quickstart.nodes import DemoNode
from quickstart.output import DemoOutput
from quickstart.private_files import write_atomically
from quickstart.processes import ProcessSupervisor
from quickstart.state_file import DemoStateFile

USER = "demo-user"
# The demo allows neither import nor export of private keys.
OPERATIONS = ("create", "refresh", "reshare", "sign", "sign-digest")
_TIMEOUT_S = 60.0
# The coordinator returns this error code after it has waited in vain for the signer to start.
_SIGNER_UNAVAILABLE = b"wallet_service_connection_error"
# The limit per token is high, because a demo token is valid for a day and is used for many experiments.
_RULES = """\
# Written by the quickstart, for demos only: the coordinator itself signs the user tokens of this environment.
version = 2

[[environment]]
id = "{environment_id}"
operations = {operations}
ceremonies_per_token = 100000

[[environment.issuer]]
name = "{name}"
algorithm = "{algorithm}"
public_key = \"\"\"
{public_key}\"\"\"
"""


class DemoWallet(NamedTuple):
    """A wallet's ID, its active share set and its address."""

    wallet_id: str
    share_set_id: str
    address: str


@dataclass(frozen=True)
class DemoWalletUser:
    """A user of a wallet environment, who sends API requests and has a device with shares."""

    base_url: str
    environment_id: str
    token: str
    device: Path
    signer: str = ""

    def request(self, path: str, body: dict[str, Any] | None = None, method: str = "POST") -> Any:
        """Send a request to `path` under /waas and return the JSON response.

        The request is retried while the wallet signer is starting. Raises `DemoFailed`.
        """
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/json",
            # With this key, a retry gets the same room.
            "X-Idempotency-Key": uuid4().hex,
        }
        url = f"{self.base_url}/sdk/{self.environment_id}/waas/{path}"
        content = b"" if body is None else json.dumps(body).encode()
        deadline = time.monotonic() + _TIMEOUT_S
        while True:
            # Use a new connection, because a server may close an idle one just as it is reused.
            with urllib3.PoolManager(retries=False) as pool:
                response = pool.request(method, url, body=content, headers=headers, timeout=30.0)
            if response.status < 400:
                return response.json() if response.data else None
            if _SIGNER_UNAVAILABLE not in response.data or time.monotonic() > deadline:
                raise DemoFailed(f"{path}: {response.status} {response.data.decode()}")

    def party_command(self, *arguments: str) -> tuple[str, ...]:
        """Return the arguments that run the client's party on this device from any working directory."""
        relay_url = self.base_url.removesuffix("/api/v0")
        options = ("--state", str(self.device), "--key-file", f"{self.device}.key", "--relay", relay_url)
        pin = ("--signer", self.signer) if self.signer else ()
        return (*product.command_line("signer"), "wallet-party", *options, *pin, *arguments)

    def run_party(self, *arguments: str) -> Any:
        """Run the client's party and return its JSON output. Raises `DemoFailed`."""
        result = subprocess.run(
            self.party_command(*arguments), capture_output=True, text=True, timeout=120, check=False
        )
        if result.returncode != 0:
            raise DemoFailed(result.stderr.strip())
        return json.loads(result.stdout)

    def create_wallet(self, chain: str = "EVM", shares: int = 1, **options: Any) -> DemoWallet:
        """Create a wallet with `shares` shares on this device, and activate its share set."""
        parties = self.run_party("--new-parties", str(shares))
        room = self.request("create", {"chain": chain, **parties, **options})
        return self.finish_ceremony(room)

    def get_wallet(self, address: str) -> DemoWallet:
        """Fetch the current state of the wallet with this address."""
        credential = self.request(f"byWalletAddress/{address}", method="GET")["verifiedCredentials"][0]
        return DemoWallet(credential["id"], credential["wallet_properties"]["shareSetId"], address)

    def finish_ceremony(self, room: Any, locations: Sequence[Any] = ()) -> DemoWallet:
        """Run the client's party in `room`, then activate the new share set with its backups' `locations`."""
        address = self.run_party("--room", room["roomId"])["address"]
        result = self.request(
            f"{room['walletId']}/keyShares/backup/locations",
            {"shareSetId": room["shareSetId"], "locations": locations},
        )
        return DemoWallet(result["walletId"], result["shareSetId"], address)


class DemoWalletService:
    """The demo's wallet signer and its environment."""

    def __init__(
        self,
        node: DemoNode,
        processes: ProcessSupervisor,
        manage: Callable[..., Any],
        second_store: Path | None = None,
    ) -> None:
        self._second_store = second_store or node.folder.with_name("wallet-store")
        self._node, self._processes, self._manage = node, processes, manage

    def create(
        self, coordinator_url: str, setup: Mapping[str, Any], operations: Sequence[str] = OPERATIONS
    ) -> tuple[str, str]:
        """Create the wallet signer, and an environment whose tokens the coordinator issues.

        Return the environment's ID and a user token.
        """
        code = setup["codes"]["wallets"]
        node_id = self._node.create(coordinator=coordinator_url, code=code, service=False, action="ask")
        names = ("--organisation", setup["organisation_id"], "--signer", node_id, "--name", "Demo")
        output = self._manage("wallets", "create-environment", *names, "--test-issuer", "--user", USER)
        environment_id: str = output["environment_id"]
        rules = _RULES.format(
            environment_id=environment_id, operations=json.dumps(operations), **output["issuer"]
        )
        write_atomically(self._node.folder / "wallets.toml", rules)
        self.add_second_store()
        return environment_id, output["token"]

    def add_second_store(self) -> None:
        """Give the signer a second store, unless it has one. Outside a demo, that needs another disk."""
        rules = self._node.folder / "wallets.toml"
        folder = self._second_store.absolute()
        text, line = rules.read_text(), f"second_store = {json.dumps(str(folder), ensure_ascii=False)}"
        if "second_store" in text:
            # The store is in the demo's state folder, so its path changes when that folder is moved.
            named = re.search(r'^second_store = "(.*)"$', text, re.MULTILINE)
            if named and folder.is_dir() and not (Path(named[1]).is_absolute() and Path(named[1]).exists()):
                write_atomically(rules, text.replace(named[0], line))
            return
        password = folder.with_suffix(".password")
        password.touch(mode=0o600)
        password.write_text(f"{secrets.token_hex(12)}\n")
        self._node.run_command("wallet-store", "init", str(folder), "--backup-password-file", str(password))
        write_atomically(rules, f"{line}\n{text}")

    def node_id(self) -> str:
        """Return the wallet signer's node ID, from the card that it has written itself."""
        return str(json.loads(self._node.card_path().read_text())["card"]["node_id"])

    def token(self, environment_id: str) -> str:
        """Return a new token for the demo's user."""
        output = self._manage("wallets", "token", "--environment", environment_id, "--user", USER)
        return str(output["token"])

    def start(self, coordinator_url: str) -> None:
        """Start the wallet signer's process."""
        self._processes.start(
            "wallet-signer", self._node.command("wallet-signer", "--coordinator", coordinator_url)
        )


def run_wallet_demo(
    service: DemoWalletService,
    state: Path,
    setup: Mapping[str, Any],
    record: DemoStateFile,
    output: DemoOutput,
) -> None:
    """Start the wallet signer, create the user's wallet on the first run, and save its details in `record`.

    Raises `DemoNodeError` or `DemoFailed`.
    """
    coordinator_url, saved = f"http://127.0.0.1:{record.data['port']}", record.data.get("waas")
    if saved:
        environment_id = saved["environment_id"]
        token = service.token(environment_id)
        service.add_second_store()
    else:
        output.show("Creating an embedded wallet with one share on the user's device and one on the server")
        environment_id, token = service.create(coordinator_url, setup)
    service.start(coordinator_url)
    user = DemoWalletUser(
        f"{coordinator_url}/api/v0", environment_id, token, state / "device", service.node_id()
    )
    wallet = user.get_wallet(saved["address"]) if saved else user.create_wallet()
    record.update(
        waas={
            "base_url": user.base_url,
            "environment_id": environment_id,
            "token": token,
            **wallet._asdict(),
            "client_party_command": user.party_command("--room", "{room_id}"),
        }
    )


def refresh_commands(record: DemoStateFile) -> list[str]:
    """Return the shell commands that refresh the shares of the demo's wallet."""
    waas = record.data["waas"]

    def curl(path: str, body: dict[str, Any]) -> str:
        url = f"{waas['base_url']}/sdk/{waas['environment_id']}/waas/{waas['wallet_id']}/{path}"
        headers = (
            f"--header 'Authorization: Bearer {waas['token']}' --header 'Content-Type: application/json'"
        )
        return f"curl --request POST --url {url} {headers} --data '{json.dumps(body)}'"

    return [
        curl("refresh", {"shareSetId": waas["share_set_id"]}),
        shlex.join(waas["client_party_command"]).replace("'{room_id}'", "ROOM_ID"),
        curl("keyShares/backup/locations", {"shareSetId": "NEW_SHARE_SET_ID", "locations": []}),
    ]
