"""Helpers that run released versions, taken from the git history, side by side with the current version."""

import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from benchmarks.sign_throughput import hash_of, verify
from quickstart.processes import ROOT
from quickstart.wallets import USER, DemoWalletUser
from tests.installation import TODAY, Installation, Program, production_environment
from tests.services import provide_postgres, provide_redis
from tests.services.migrated_database import client_environment, run_client

RELEASES = {
    "0.1.0": "550e1f50cdf70cc328e62b196d4637c722492107",
    "0.2.0": "87d306ed09f83557e9ba0822d6230bc412af4368",
    "0.3.0": "c792520817268c21a31318631e3596869389ed81",
    "0.4.0": "bcf08418d1fe721d0359e31d255cfa20d1a7f3d1",
    "0.5.0": "a3960f69e851b47a79b1c36a0a4b5723360f6592",
    "0.6.0": "f109a87e5688ac2f06fb0323c71f3b202abaffa0",
    "0.7.0": "db9ec3b8fc37907c3228f5aeb0e66f943e9fbfb7",
    "0.8.0": "450a31abc487271de721cde9c0e4f8e61644a7fc",
}
SCHEMES = ("ecdsa", "bip340", "ed25519")
ENDED = ("Succeeded", "Failed", "Rejected", "Expired", "Cancelled", "Unsatisfiable")
# Only entries that 0.1.0 knows. `demo` allows automatic approval because the coordinator is local (R11).
_POLICY = """\
version = 1
demo = true
[[rule]]
types = ["KeyGen", "KeyGenFromKeyGroup", "Refresh", "Sign"]
vaults = ["*"]
organisations = ["*"]
action = "auto"
[[rule]]
types = {asked}
vaults = ["*"]
organisations = ["*"]
action = "ask"
"""


class ReleaseUnavailable(Exception):
    """A release cannot be checked out or installed. The message says how to fix that."""


def extract_release(version: str, folder: Path) -> None:
    """Write the files of a release to a new folder. Raise `ReleaseUnavailable` if git does not have them."""
    commit = RELEASES[version]
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as draft:
        archive = subprocess.run(
            ("git", "-C", str(ROOT), "archive", "--output", f"{draft}/tree.tar", commit),
            capture_output=True,
            text=True,
            check=False,
        )
        if archive.returncode != 0:
            raise ReleaseUnavailable(
                f"the released commit {commit[:7]} is not in this clone ({archive.stderr.strip()}): "
                "git fetch --unshallow gets it"
            )
        extract(Path(draft, "tree.tar"), Path(draft, "tree"))
        Path(draft, "tree").rename(folder)


def checkout_release(version: str) -> Program:
    """Return a released version, unpacked below .cache/, with an environment built from its own lock files.

    Raise `ReleaseUnavailable` if the git history does not contain the release.
    """
    folder = ROOT / ".cache" / "released" / RELEASES[version][:7]
    if not folder.exists():
        extract_release(version, folder)
    # 0.1.0 needs its test dependencies too, because its runtime dependencies cannot start a Celery worker.
    lock = "dev" if version == "0.1.0" else "run"
    make = f'. bin/_common.sh && bootstrap "$PWD" {lock}'
    made = subprocess.run(("sh", "-c", make), cwd=folder, check=False)
    if made.returncode != 0:
        raise ReleaseUnavailable(f"the environment of {version} could not be made: see above")
    return Program(version, folder)


class MixedInstallation(Installation):
    """An installation that is driven only by the commands and calls that every release has."""

    patience_s = 240

    def __init__(self, folder: Path, environment: Mapping[str, str] | None = None) -> None:
        super().__init__(folder, environment and {"SERVICE_SIGNER": "poll", **environment})
        self.api: Any = None
        # The version that each node was last started as.
        self.programs: dict[str, Program] = {}

    # coordinator

    def start_coordinator(self, program: Program, client: Program | None = None, **settings: str) -> None:
        """Migrate and restart the coordinator as `program`. `client` selects whose API client is used."""
        self.stop_coordinator()
        self.python("manage.py", "migrate", "--no-input", program=program)
        self.run_coordinator(program, **settings)
        self.api = self.client(client or program)

    def client(self, program: Program) -> Any:
        """Return the API client of `program`, as soon as the coordinator responds."""
        return program.client(f"{self.url}/v2", self.setup["api_secret"], self.wait_for_response_key())

    def dump(self) -> Path:
        file = self.folder / "quorate.dump"
        file.write_bytes(run_client("pg_dump", "--format=custom", self.environment["DATABASE_URL"]))
        return file

    def load(self, file: Path) -> None:
        """Stop the coordinator, restore a backup, and review access as the runbook says."""
        self.stop_coordinator()
        self.environment |= client_environment()
        self.manage("restored", "load", str(file))
        self.manage("restored", "access", "--reviewed")

    # nodes

    def signer(self, program: Program, name: str, *arguments: str) -> str:
        """Run a command of the node's command line, and return its output."""
        node = self.node(name)
        return (
            node.run_command(*arguments) if program == TODAY else program.run(*node.command(*arguments)[1:])
        )

    def make_nodes(self, program: Program, names: Sequence[str]) -> None:
        """Create nodes, enrol them, and let them pin each other."""
        cards = {name: self.folder / "nodes" / f"{name}.card.json" for name in names}
        for name, card in cards.items():
            self.signer(program, name, "init")
            self.write_policy(name, "PolicyChange")
            self.signer(program, name, "enrol", self.url, self.setup["codes"][name])
            card.write_text(self.signer(program, name, "info", "--json"))
        for name in names:
            others = [str(card) for other, card in cards.items() if other != name]
            self.signer(program, name, "pin", *others, "--checked-how", "made on this machine")

    def write_policy(self, name: str, *asked: str) -> None:
        """Write a node's rules. asked: the request types that its holder has to approve."""
        (self.folder / "nodes" / name / "policy.toml").write_text(_POLICY.format(asked=json.dumps(asked)))

    def save_backup(self, name: str) -> None:
        """Back up a node of the current version, and say where the copy is."""
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        (password := folder / "password").touch(0o600)
        password.write_text("a password for backups")
        options = ("--backup-password-file", str(password), "--place", "elsewhere")
        self.signer(TODAY, name, "backup", "keep", str(folder), *options)

    def node_id(self, name: str) -> str:
        card = json.loads((self.folder / "nodes" / f"{name}.card.json").read_text())
        return str(card["card"]["node_id"])

    def start_nodes(self, program: Program, *names: str) -> None:
        """Restart the nodes as `program`."""
        for name in names:
            self.programs[name] = program
            self.run_node(self.node(name), program)
        # The coordinator refuses a request while it takes the voters for outdated nodes.
        if "site" in self.processes.children:
            self.wait_for_versions(*names)

    def wait_for_versions(self, *names: str) -> None:
        """Wait until these nodes have reported the version that they were last started as."""

        def has_reported(name: str) -> bool:
            rows = self.sql("SELECT name, software FROM vaults_node")
            return all(
                software == self.programs[name].version
                for each, software in rows
                if each.lower().split()[0] == name
            )

        for name in names:
            self.wait_for(partial(has_reported, name), f"{name}'s node")

    def stop_nodes(self, *names: str) -> None:
        for name in names:
            self.end(f"node-{name}")

    def lose_nodes(self, *names: str) -> None:
        """Stop the nodes, and delete their stores and keys."""
        self.stop_nodes(*names)
        for name in names:
            shutil.rmtree(self.folder / "nodes" / name)
            (self.folder / "nodes" / f"{name}.key").unlink()

    # wallets, as the demo makes them

    def start_wallet_signer(self, program: Program) -> None:
        arguments = self.node("wallets").command("wallet-signer", "--coordinator", self.url)[1:]
        self.launch("wallet-signer", program.argv(*arguments))

    def sign_with_wallet(self, device: Program, wallet: Mapping[str, str]) -> None:
        """Sign a message with a wallet. `device` is the version that runs on the user's device."""
        environment_id, message = wallet["environment_id"], f"by a device of {device.version}"
        token = self.manage("wallets", "token", "--environment", environment_id, "--user", USER)["token"]
        user = DemoWalletUser(f"{self.url}/api/v0", environment_id, token, self.folder / "device")
        room = user.request(f"{wallet['wallet_id']}/signMessage", {"message": message})
        where = ("--state", str(user.device), "--key-file", f"{user.device}.key", "--relay", self.url)
        party = ("-m", "signers", "wallet-party", *where, "--room", room["roomId"], "--message", message)
        made = json.loads(device.run(*party))
        assert (made["wallet_id"], len(made["signature"])) == (wallet["wallet_id"], 128), made

    # requests

    def key_gen(self, name: str, holders: Sequence[str], threshold: int) -> tuple[str, str]:
        """Create a vault and a Main group, generate its key, and return both ids."""
        vault = self.api.post("/wallets/mpc/vaults", {"name": name, "vault_type": "Org-Controlled"})
        vault_id = str(vault["vault_id"])
        group_id = self.group(vault_id, "MainGroup", holders, threshold)
        self.succeed(vault_id, "KeyGen", target_group_id=group_id)
        return vault_id, group_id

    def group(self, vault_id: str, kind: str, holders: Sequence[str], threshold: int) -> str:
        """Create a group without shares, and return its id."""
        entries = [
            {"name": each, "type": "API", "tss_node_id": self.node_id(each), "signer": True}
            for each in holders
        ]
        group = self.api.post(
            f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups",
            {
                "key_share_holder_group_type": kind,
                "participants": len(holders),
                "threshold": threshold,
                "key_share_holders": entries,
            },
        )
        return str(group["key_share_holder_group_id"])

    def sign(
        self, vault_id: str, signers: Sequence[str] = (), schemes: Sequence[str] = SCHEMES, **fields: Any
    ) -> list[str]:
        """Sign with each scheme, verify with independent libraries, and return the protocols that were
        used.
        """
        protocols = []
        for scheme in schemes:
            message = f"{scheme} by {' and '.join(signers) or 'anybody'}".encode()
            batch = self.describe_batch(scheme, message)
            chosen = {"source_node_ids": [self.node_id(name) for name in signers]} if signers else {}
            request = self.succeed(vault_id, "Sign", sign=batch, **chosen, **fields)
            (made,) = request["signatures"]
            verify(scheme, message, made)
            protocols.append(
                self.api.get(f"/requests/{request['tss_request_id']}/intent")["intent"]["protocol"]
            )
        return protocols

    @staticmethod
    def describe_batch(scheme: str, message: bytes) -> dict[str, Any]:
        return {
            "scheme": scheme,
            "hash": hash_of(scheme),
            "items": [{"message": message.hex(), "path": "m/0/7"}],
        }

    def ask(self, vault_id: str, type: str, **fields: Any) -> str:
        """Create a request, and return its id."""
        return str(self.api.post(f"/vaults/{vault_id}/requests", {"type": type, **fields})["tss_request_id"])

    def approve(self, name: str, request_id: str) -> None:
        """Approve a request with the node's own command, as soon as the node has received it."""
        program = self.programs[name]
        self.wait_for(lambda: request_id in self.signer(program, name, "requests"), f"{name}'s node")
        self.signer(program, name, "approve", request_id, "--yes")

    def succeed(self, vault_id: str, type: str, by: Sequence[str] = (), **fields: Any) -> dict[str, Any]:
        """Create a request, and return it once it has succeeded. by: the holders who approve it by hand."""
        request_id = self.ask(vault_id, type, **fields)
        for name in by:
            self.approve(name, request_id)

        def ended() -> dict[str, Any] | None:
            self.processes.check()
            request: dict[str, Any] = self.api.get(f"/requests/{request_id}")
            return request if request["state"] in ENDED else None

        request: dict[str, Any] = self.wait_for(ended, f"the {type}")
        assert request["state"] == "Succeeded", f"{type}: {request['state']}: {request['state_reason']}"
        return request

    def root_keys(self, vault_id: str) -> dict[str, str]:
        """Return the vault's root keys by curve, as the coordinator shows them."""
        vault = self.api.get(f"/wallets/mpc/vaults/{vault_id}")
        return {each["curve"]: each["root_pubkey"] for each in vault["root_pubkeys"]}


@contextmanager
def production_installation(folder: Path) -> Iterator[MixedInstallation]:
    """Yield an installation like production: with Postgres, Redis, a Celery worker and beat."""
    with provide_postgres() as postgres, provide_redis() as redis:
        environment = production_environment(postgres.url, redis.url)
        with closing(MixedInstallation(folder, environment)) as installation:
            yield installation


def extract(archive: Path, folder: Path) -> None:
    """Extract a trusted archive that this project made."""
    with tarfile.open(archive) as packed:
        packed.extractall(folder, filter="tar")


def unpack(archive: Path, folder: Path) -> None:
    """Extract a saved state folder, with the private permissions that the programs require."""
    extract(archive, folder)
    for path in (folder, *folder.rglob("*")):
        path.chmod(0o700 if path.is_dir() else 0o600)


def pack(folder: Path, archive: Path) -> None:
    """Archive a state folder without its logs. Its processes must have ended."""
    shutil.rmtree(folder / "logs", ignore_errors=True)
    with tarfile.open(archive, "w:xz", preset=9) as packed:
        packed.add(folder, ".")


def run_stories(archive: Path, folder: Path, *stories: str) -> None:
    """Run functions of tests/live/released/stories.py on a saved state."""
    unpack(archive, folder / "state")
    program = [sys.executable, "-m", "tests.live.released.stories", str(folder / "state")]
    result = subprocess.run([*program, *stories], cwd=ROOT, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout.count("passed: ")) == (0, len(stories)), result.stderr[-5000:]
