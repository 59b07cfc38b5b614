"""The demo's signer nodes, controlled through the same command line that an operator uses."""

import json
import secrets
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import product
from quickstart import signer_command
from quickstart.private_files import write_atomically
from quickstart.processes import python_command
from wire.intents.intent import REQUEST_TYPES, SIGN

# Only a demo policy may approve all of this automatically, and only on loopback (R11).
DEMO_POLICY = """\
# DEMO POLICY, written by the quickstart. With action = "auto", the node approves requests without asking.
# Never use these rules for a key that holds funds.
version = 7
demo = true
passkey_alone = ["KeyGen", "Refresh"]

[[rule]]
types = {types}
vaults = ["*"]
organisations = ["*"]
minimum_threshold = 2
action = "{action}"
"""
# People who experiment often send payloads that cannot be decoded.
_SIGN_ANYTHING = "bare_digests = true\n"
# Nobody watches the demo's nodes, so a Refresh must not wait for a person.
_REFRESH_OFTEN = "refreshes_per_day = 100000\n"


class DemoNodeError(Exception):
    """A failed node command. The message contains the command's output."""


class DemoNode:
    """A demo node's state folder, with methods that run commands on it.

    `database` is a postgresql:// URL, or empty for SQLite in the folder.
    """

    def __init__(self, name: str, folder: Path, database: str = "") -> None:
        self.name = name
        self.database = database
        self.folder = folder
        self.key_file = folder.parent / f"{name}.key"

    def command(self, *arguments: str) -> tuple[str, ...]:
        """Return the process arguments for a `signer` command on this node."""
        return python_command("-m", "signers", *self._options(), *arguments)

    def shell_command(self, *arguments: str) -> str:
        """Return a `signer` command on this node as a user would type it."""
        return f"{product.command('signer')} {shlex.join((*self._options(), *arguments))}"

    def run_command(self, *arguments: str) -> str:
        """Run a `signer` command on this node and return its output. Raises `DemoNodeError`."""
        result = signer_command.run((*self._options(), *arguments))
        if result.status != 0:
            raise DemoNodeError(f"Node {self.name}: {result.errors.strip() or result.output.strip()}")
        return result.output

    def _options(self) -> tuple[str, ...]:
        paths = ("--state", str(self.folder), "--key-file", str(self.key_file))
        return (*paths, *(("--database", self.database) if self.database else ()))

    def card_path(self) -> Path:
        return self.folder.parent / f"{self.name}.card.json"

    def create(self, *, coordinator: str, code: str, service: bool, action: str) -> str:
        """Create the node's identity, write the demo policy, enrol the node and return its ID."""
        if not (self.folder / "node.sqlite3").exists():
            self.run_command("init", "--kind", "service" if service else "api")
        self.write_policy(action)
        self.run_command("enrol", coordinator, code)
        card = self.run_command("info", "--json")
        self.card_path().write_text(card)
        return str(json.loads(card)["card"]["node_id"])

    def write_policy(self, action: str, signing: str = "") -> None:
        """Write a policy that applies `action` ("auto" or "ask") to every request.

        `signing` is an optional template of rules that replace this for Sign requests.
        """
        types = [type for type in REQUEST_TYPES if not signing or type != SIGN]
        policy = DEMO_POLICY.format(types=json.dumps(types), action=action)
        policy += _REFRESH_OFTEN if action == "auto" else ""
        policy += signing.format(action=action) or _SIGN_ANYTHING
        # A running node reloads the file, and would refuse one that is half written.
        write_atomically(self.folder / "policy.toml", policy)

    def pin(self, peers: list[DemoNode]) -> None:
        """Pin the other nodes, as an operator would after comparing fingerprints in person (R5)."""
        cards = [str(peer.card_path()) for peer in peers if peer is not self]
        self.run_command("pin", *cards, "--checked-how", "the quickstart created all of these nodes")

    def held_keys(self) -> list[dict[str, Any]]:
        """Return the active share sets in the node's own store (R3), as `keys --json` prints them."""
        printed: list[dict[str, Any]] = json.loads(self.run_command("keys", "--json"))
        return printed

    def root_public_keys(self, group_id: str, epoch: int) -> dict[str, str]:
        """Return the root extended public keys by curve, from the node's share of this group and epoch."""
        return {
            root["curve"].upper(): root["xpub"]
            for key in self.held_keys()
            if (key["group_id"], key["epoch"]) == (group_id, epoch)
            for root in key["root_keys"]
        }

    def back_up(self, file: Path) -> None:
        """Write a backup to `file` with a new password in a file next to it, test it, and confirm it."""
        password = file.with_suffix(".password")
        password.touch(mode=0o600)
        password.write_text(f"{secrets.token_hex(12)}\n")
        for subcommand in ("make", "drill"):
            self.run_command("backup", subcommand, str(file), "--backup-password-file", str(password))
        self.run_command("backup", "confirm", "nowhere else, because this is a demo")

    def export_anchor(self, vault_id: str) -> Path:
        """Write a vault's trust anchor to a file for nodes that will join it (R6), and return the path."""
        path = self.folder.parent / f"{vault_id}.anchor.json"
        path.write_text(self.run_command("anchor", "export", vault_id))
        return path

    def pin_anchor(self, anchor: Path) -> None:
        """Pin a trust anchor, as an operator would after comparing its fingerprint with a holder (R6)."""
        self.run_command(
            "anchor", "pin", str(anchor), "--checked-how", "the quickstart copied it from the holder's node"
        )


def in_parallel(work: Any, items: list[Any]) -> list[Any]:
    """Call `work` on every item, three at a time, and return the results or raise the first error."""
    with ThreadPoolExecutor(max_workers=3) as pool:
        return list(pool.map(work, items))
