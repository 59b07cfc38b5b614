"""The demo's wallet: an environment, a user with a token, and a key whose shares lie with the user and the
service."""

import json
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
from quickstart.nodes import DemoNode
from quickstart.processes import Processes
from quickstart.record import Record

USER = "demo-user"
# Nothing that takes a whole key in or out.
OPERATIONS = ("create", "refresh", "reshare", "sign", "sign-digest")
_PATIENCE_S = 60.0
# What the site says while the signer starts, after it has waited for it.
_AWAY = b"wallet_service_connection_error"
# Tokens of the demo live for a day, and a person tries things out with one of them.
_RULES = """\
# Written by the quickstart: the site itself signs the tokens of this environment's users. For demos only.
version = 1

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


class WalletCallFailed(Exception):
    """A call of the wallets' API was refused."""


class DemoWallet(NamedTuple):
    """A wallet; share_set_id: of the set in use."""

    wallet_id: str
    share_set_id: str
    address: str


@dataclass(frozen=True)
class User:
    """A user of an environment: its calls, and its device."""

    base_url: str
    environment_id: str
    token: str
    device: Path

    def call(self, path: str, body: dict[str, Any] | None = None, method: str = "POST") -> Any:
        """The answer of a path under /waas, once the signer is there to give it. Raises WalletCallFailed."""
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/json",
            # The same call again finds the same room.
            "X-Idempotency-Key": uuid4().hex,
        }
        url = f"{self.base_url}/sdk/{self.environment_id}/waas/{path}"
        content = b"" if body is None else json.dumps(body).encode()
        deadline = time.monotonic() + _PATIENCE_S
        while True:
            # A new connection: a server may close an idle one just as it is reused.
            with urllib3.PoolManager(retries=False) as pool:
                answer = pool.request(method, url, body=content, headers=headers, timeout=30.0)
            if answer.status < 400:
                return answer.json() if answer.data else None
            if _AWAY not in answer.data or time.monotonic() > deadline:
                raise WalletCallFailed(f"{path}: {answer.status} {answer.data.decode()}")

    def party(self, *arguments: str) -> tuple[str, ...]:
        """The argument vector of the client's party on this device, for any working directory."""
        site = self.base_url.removesuffix("/api/v0")
        where = ("--state", str(self.device), "--key-file", f"{self.device}.key", "--relay", site)
        return (*product.command_line("signer"), "wallet-party", *where, *arguments)

    def run_party(self, *arguments: str) -> Any:
        """What the client's party prints. Raises WalletCallFailed."""
        done = subprocess.run(
            self.party(*arguments), capture_output=True, text=True, timeout=120, check=False
        )
        if done.returncode != 0:
            raise WalletCallFailed(done.stderr.strip())
        return json.loads(done.stdout)

    def create_wallet(self, chain: str = "EVM", shares: int = 1, **options: Any) -> "DemoWallet":
        """A wallet with an active share set."""
        parties = self.run_party("--new-parties", str(shares))
        room = self.call("create", {"chain": chain, **parties, **options})
        return self.finish(room)

    def wallet(self, address: str) -> "DemoWallet":
        """The wallet as it is now."""
        known = self.call(f"byWalletAddress/{address}", method="GET")["verifiedCredentials"][0]
        return DemoWallet(known["id"], known["wallet_properties"]["shareSetId"], address)

    def finish(self, room: Any) -> "DemoWallet":
        """Run the client's part in a room, and take the new set into use."""
        address = self.run_party("--room", room["roomId"])["address"]
        done = self.call(
            f"{room['walletId']}/keyShares/backup/locations",
            {"shareSetId": room["shareSetId"], "locations": []},
        )
        return DemoWallet(done["walletId"], done["shareSetId"], address)


class WalletService:
    """The wallet signer of a site, and its environment."""

    def __init__(self, node: DemoNode, processes: Processes, manage: Callable[..., Any]) -> None:
        self._node, self._processes, self._manage = node, processes, manage

    def create(
        self, site_url: str, setup: Mapping[str, Any], operations: Sequence[str] = OPERATIONS
    ) -> tuple[str, str]:
        """Make the signer and an environment that the site signs tokens for: (environment id, a token)."""
        code = setup["codes"]["wallets"]
        node_id = self._node.create(coordinator=site_url, code=code, service=False, action="ask")
        names = ("--organisation", setup["organisation_id"], "--signer", node_id, "--name", "Demo")
        made = self._manage("wallets", "create-environment", *names, "--test-issuer", "--user", USER)
        environment_id: str = made["environment_id"]
        rules = _RULES.format(
            environment_id=environment_id, operations=json.dumps(operations), **made["issuer"]
        )
        (self._node.folder / "wallets.toml").write_text(rules)
        return environment_id, made["token"]

    def token(self, environment_id: str) -> str:
        """A new token of the demo's user."""
        made = self._manage("wallets", "token", "--environment", environment_id, "--user", USER)
        return str(made["token"])

    def start(self, site_url: str) -> None:
        """Start the signer's process."""
        self._processes.start("wallet-signer", self._node.command("wallet-signer", "--coordinator", site_url))


def show(
    service: WalletService,
    state: Path,
    setup: Mapping[str, Any],
    record: Record,
    say: Callable[[str], None],
) -> None:
    """Give a user a wallet, once, and say how to go on with it. Raises NodeError, WalletCallFailed."""
    site_url, known = f"http://127.0.0.1:{record.data['port']}", record.data.get("waas")
    if known:
        environment_id = known["environment_id"]
        token = service.token(environment_id)
    else:
        say("A wallet for a user of an application: one share on the user's device, one with the service ...")
        environment_id, token = service.create(site_url, setup)
    service.start(site_url)
    user = User(f"{site_url}/api/v0", environment_id, token, state / "device")
    wallet = user.wallet(known["address"]) if known else user.create_wallet()
    record.update(
        waas={
            "base_url": user.base_url,
            "environment_id": environment_id,
            "token": token,
            **wallet._asdict(),
            "client_party_command": user.party("--room", "{room_id}"),
        }
    )


def how_to_refresh(record: Record) -> list[str]:
    """The commands that give the demo's wallet new shares."""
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
