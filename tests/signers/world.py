"""Real nodes on disk that share one in-memory coordinator, and helpers that drive requests through them."""

import copy
import shutil
from collections.abc import Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result

from signers.cli.commands import main
from signers.coordinator.responses import NodeSyncResponse
from signers.store.backup_records import BACKUP, record_backup_event
from signers.store.engine.opening import open_database
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.pins import Pin
from signers.store.tables.requests import REFUSED
from signers.workflow.node import SignerNode
from tests.signers.builders import (
    DAY,
    GROUP,
    ORGANISATION,
    VAULT,
    RequestBuilder,
    key_gen,
    now_ms,
    vault_policy,
)
from tests.signers.earlier_release import is_unproved, unsealed_nodes
from tests.signers.empty_store import CHEAP, SECRET, create_node_store
from tests.signers.fake_coordinator import OPEN, SUCCEEDED, Mailbox, MailboxTransport, Request
from tests.signers.group_ids import fixed_identity
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest, derive_group_id
from wire.intents.intent import REQUEST_TYPES
from wire.policy.default_policy import default_policy
from wire.policy.vault_policy import VaultPolicy

__all__ = ["CHEAP", "DAY", "GROUP", "ORGANISATION", "SECRET", "VAULT", "World", "now_ms"]

ASK_POLICY = f"""
version = 7
[[rule]]
types = {list(REQUEST_TYPES)}
vaults = ["*"]
action = "ask"
"""
DEMO_POLICY = (
    ASK_POLICY.replace('"ask"', '"auto"').replace("version = 7", "version = 7\ndemo = true")
    + "bare_digests = true\nrefreshes_per_day = 1000\n"
)


class World:
    """A set of nodes by name. `sync` lets each node sync once, in order.

    With `is_fixed`, each node has the `fixed_identity` of its name.
    """

    def __init__(
        self,
        folder: Path,
        names: Sequence[str],
        kinds: dict[str, str] | None = None,
        *,
        is_fixed: bool = False,
    ) -> None:
        self.folder = folder
        self.mailbox = Mailbox()
        self.ask = RequestBuilder(self)
        self.names = list(names)
        self.nodes: dict[str, SignerNode] = {}
        for name in names:
            identity = fixed_identity(name) if is_fixed else NodeIdentity.generate()
            store, _ = create_node_store(self.state(name), identity, (kinds or {}).get(name, "api"))
            store.set_setting("coordinator", "http://127.0.0.1:1")
            store.set_setting("organisation_id", ORGANISATION)
            (self.state(name) / "policy.toml").write_text(ASK_POLICY)
            self.nodes[name] = self._open(name, store)
        for name in names:
            for other in names:
                if other != name:
                    self.pin(name, self.card(other), other)

    def state(self, name: str) -> Path:
        return self.folder / name

    def card(self, name: str) -> HolderCard:
        return self.nodes[name].store.card()

    def node_id(self, name: str) -> str:
        return self.nodes[name].identity.node_id

    def group_id(self, names: Sequence[str], role: str = "signing") -> str:
        """Return the id that `ask` gives to the first group of these nodes."""
        return derive_group_id(VAULT, role, map(self.node_id, names), "000")

    def store(self, name: str) -> NodeStore:
        return self.nodes[name].store

    def pin(self, name: str, card: HolderCard, label: str) -> None:
        node = self.nodes[name]
        keys = card.signing_key, card.encryption_key
        pin = Pin(card.node_id, *keys, card.kind, label, "test", "tester", now_ms())
        node.store.pins.add(pin, node.data_key)

    def _open(self, name: str, store: NodeStore) -> SignerNode:
        identity_id, _ = store.sealed_identity()
        return SignerNode.unlock(store, SECRET, self.state(name), MailboxTransport(self.mailbox, identity_id))

    def restart(self, name: str) -> SignerNode:
        """Simulate a kill and a restart of the node, which keeps only what is on disk."""
        self.nodes[name].store.close()
        return self.reopen(name)

    def reopen(self, name: str) -> SignerNode:
        self.nodes[name] = self._open(name, NodeStore(open_database(self.state(name))))
        return self.nodes[name]

    def copied(self, folder: Path) -> World:
        """Return a copy of the nodes in another folder, with its own mailbox. The original must be closed."""
        shutil.copytree(self.folder, folder)
        other = copy.copy(self)
        other.folder, other.mailbox, other.nodes = folder, self.mailbox.copied(), {}
        other.ask, other.names = RequestBuilder(other), list(self.names)
        for name in self.names:
            other.reopen(name)
        return other

    def close(self) -> None:
        for node in self.nodes.values():
            node.store.close()

    # requests

    def manifest(self, names: Sequence[str] | None = None, threshold: int = 2, **changes: Any) -> Manifest:
        manifest = Manifest(
            organisation_id=ORGANISATION,
            vault_id=VAULT,
            group_id=GROUP,
            role="main",
            epoch=1,
            threshold=threshold,
            holders=tuple(self.card(name) for name in names or self.names),
        )
        return replace(manifest, **changes)

    def request(
        self, manifest: Manifest | None = None, policy: VaultPolicy | None = None, **changes: Any
    ) -> Request:
        """Return a valid KeyGen request. `changes` are fields of the intent."""
        manifest = manifest or self.manifest()
        return key_gen(manifest, policy or vault_policy(manifest.vault_id), **changes)

    def open_request(self, **arguments: Any) -> Request:
        return self.mailbox.add(self.request(**arguments))

    def open_plain_request(self, **arguments: Any) -> Request:
        """Open a KeyGen whose policy has no alarm, so that a passkey or a code can approve it."""
        self.ask.policy = default_policy(VAULT)
        return self.open_request(policy=self.ask.policy, **arguments)

    # progress

    def sync(self, *names: str) -> None:
        for name in names or self.names:
            self.nodes[name].sync_once(0)

    def announce(self, *names: str) -> None:
        """Tell the nodes that the vault has policy updates, and let them fetch all updates."""
        for node in (self.nodes[name] for name in names or self.names):
            node.policy_sync.exchange(node.transport, [VAULT])
            turns = count()
            while node.policy_sync.has_more:
                assert next(turns) < 200, "The node never stops asking the coordinator."
                node.policy_sync.exchange(node.transport, [])

    def command(self, name: str, *arguments: str, input: str | None = None) -> Result:
        """Run a command of the node's command line."""
        password = self.state(name).with_suffix(".password")
        password.write_bytes(SECRET.value)
        password.chmod(0o600)
        options = ["--state", str(self.state(name)), "--password-file", str(password)]
        return CliRunner().invoke(main, [*options, *arguments], input=input)

    def voters(self, request: Request) -> list[str]:
        """Return the names of the nodes that have a vote on the request, in order."""
        return [name for name in self.names if self.node_id(name) in request.voters]

    def approve(self, request: Request, *names: str) -> None:
        """Show the request to the nodes and let their operators approve it."""
        self.sync(*names)
        for name in names or self.voters(request):
            node = self.nodes[name]
            record = node.store.requests.get(request.digest)
            assert record is not None
            assert record.verdict != REFUSED, (name, record.code, record.message)
            node.approve(record)
            node.deliver()

    def finish(self, request: Request, limit: int = 20) -> None:
        """Sync until the ceremony has ended and every node has closed its session."""
        for _ in range(limit):
            self.sync()
            done = all(not self.store(name).sessions.not_closed() for name in self.names)
            if request.ceremonies and request.ceremony.state != OPEN and done:
                return
        raise AssertionError(f"not over after {limit} exchanges: {request.state}")

    def run(self, request: Request) -> Request:
        """Let everybody approve the request, and run its ceremony to success."""
        with unsealed_nodes(is_unproved(request.intent)):
            self.approve(request)
            self.finish(request)
        assert request.state == SUCCEEDED, (request.ceremony.reason, request.refusals)
        return request

    def keygen(self, names: Sequence[str] | None = None, threshold: int = 2, **changes: Any) -> Request:
        """Generate the Main group's key on these nodes, or on all. The others pin the first holder's anchor
        (R6).
        """
        names = names or self.names
        request = self.run(self.open_request(manifest=self.manifest(names, threshold), **changes))
        anchor = self.nodes[names[0]].anchor(VAULT)
        for name in self.names:
            if name not in names:
                self.nodes[name].pin_anchor(anchor, checked_how="telephone", pinned_by="tester")
        return request

    def epochs(self, group_id: str = GROUP) -> dict[str, int]:
        """Return the epoch of each node's active share set in the group."""
        held = {name: self.store(name).shares.active() for name in self.names}
        return {
            name: record.epoch
            for name, sets in held.items()
            for record in sets
            if record.group_id == group_id
        }

    def roots(self, name: str) -> set[str]:
        """Return the root keys that the node vouches for."""
        keys = self.nodes[name].keys()
        return {root.xpub for key in keys for root in key.root_keys}

    # backups

    def save_shares(self, *names: str) -> None:
        """Let these holders, or all, save their shares without the cost of a file, and tell the others."""
        for name in names or self.names:
            held = (parse_certificate(x.certificate).hash().hex() for x in self.store(name).shares.active())
            record_backup_event(self.store(name), BACKUP, held, now_ms())
        holding = [name for name in names or self.names if self.store(name).shares.all()]
        for _ in range(2):
            self.announce(*holding)
        self.sync(*names)

    def back_up(self, name: str) -> Path:
        """Copy the node's whole state folder, and return the copy's path."""
        self.nodes[name].store.close()
        copy = self.folder / f"{name}.backup"
        shutil.copytree(self.state(name), copy)
        self.reopen(name)
        return copy

    def restore(self, name: str, copy: Path) -> SignerNode:
        """Replace the node's state folder with the copy, and reopen the node."""
        self.nodes[name].store.close()
        shutil.rmtree(self.state(name))
        shutil.copytree(copy, self.state(name))
        return self.reopen(name)


class PushTransport(MailboxTransport):
    """A mailbox transport that can also submit items without a full sync."""

    def submit(self, items: dict[str, Any]) -> NodeSyncResponse:
        empty = {"refusals": [], "statements": [], "evidence": [], "epochs": {}, "known": [], "sessions": {}}
        return self.sync({**empty, "passkeys": {}, **items}, 0)


def listening_node(world: World, name: str) -> SignerNode:
    node = world.nodes[name]
    node._transport = PushTransport(world.mailbox, node.identity.node_id)
    return node
