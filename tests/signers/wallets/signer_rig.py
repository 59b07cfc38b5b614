"""A real wallet signer in the test's process. The test takes the place of the coordinator."""

import json
import shutil
import sqlite3
import time
from collections import defaultdict
from contextlib import closing, contextmanager, suppress
from functools import partial
from hashlib import sha256
from queue import Queue
from threading import Condition
from unittest.mock import patch
from uuid import uuid4

import jwt
from click.testing import CliRunner

from signers.backups.second_store import record_name
from signers.cli.commands import main
from signers.cli.context import CliContext
from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.rooms.key_store import RoomKeyStore
from signers.store.engine.database import PerThreadDatabase
from signers.store.engine.encryption import DataKey, write_private_text
from signers.store.engine.opening import open_database
from signers.store.engine.schema import migrate
from signers.wallets.pair_protocols import HeldSet
from signers.wallets.rules import OPERATIONS, open_second_store
from signers.wallets.signer import PATH, WalletSigner
from signers.wallets.state_store import StateStore
from signers.wallets.stored_wallet import StoredWallet
from signers.wallets.wallet_shares import WalletShares, certified_statement
from tests.refusals import refusal_code
from tests.signers.wallets.sample_rules import ENVIRONMENT, KEY, rules_text
from wire.ceremonies.envelope import ABORT, Envelope
from wire.wallets.room import RoomResponse
from wire.wallets.wallet_order import RoomInvitation, WalletOperation, WalletOrder
from wire.wallets.wallet_report import COPIES_PATH, CopyRequest, CopyResponse
from wire.wallets.wallet_state import Opening, Operation

refusal = partial(refusal_code, NodeError)


class MemoryRelay:
    """Rooms for two parties. `sent` has each room's messages, with their senders."""

    url = "memory"

    def __init__(self):
        self.parties, self.sent, self._closed = defaultdict(set), defaultdict(list), set()
        self._changed = Condition()

    def poll_room(self, room_id, request):
        def news():
            others = (each for sender, each in self.sent[room_id] if sender != request.party)
            return tuple(x.encode() for x in others if x.round == request.round or x.type == ABORT)

        def is_ready():
            return len(self.parties[room_id]) == 2 if request.round < 0 else news()

        with self._changed:
            self.parties[room_id].add(request.party)
            self.sent[room_id] += [(request.party, Envelope.parse(each)) for each in request.envelopes]
            self._changed.notify_all()
            self._changed.wait_for(lambda: is_ready() or room_id in self._closed, request.wait_ms / 1000)
            if room_id in self._closed and not is_ready():
                raise TransportError("unknown_room", "closed", status=404)
            return RoomResponse(2, tuple(sorted(self.parties[room_id])), news())

    def close_rooms(self):
        with self._changed:
            self._closed.update(self.parties)
            self._changed.notify_all()


def token(**claims):
    usual = {"iss": "shop", "sub": "alice", "jti": uuid4().hex, "environment_id": ENVIRONMENT}
    return jwt.encode(usual | {"exp": int(time.time()) + 600} | claims, jwt.Key.load(KEY, "EdDSA"))


class SignerRig:
    """The signer with its folders. `reported` has the last report of each wallet."""

    owner = ("shop", "alice")

    def __init__(self, folder):
        self.folder, self.state, self.second = folder, folder / "node", folder / "second"
        self.relay, self.reported, self.status = MemoryRelay(), {}, ""
        self._reports, self._offers = {}, []
        # Without this function, the coordinator is from before 0.7.0. It gets a `CopyRequest`.
        self.answer_copy, self.wanted = lambda _: CopyResponse(), []
        write_private_text(folder / "password", "correct horse battery staple")
        self.password = ("--backup-password-file", folder / "password")
        self.command("init")
        self.allow()
        self.command("wallet-store", "init", self.second, *self.password)
        self.restart()

    def command(self, *arguments, status=0):
        options = ("--state", self.state, "--key-file", f"{self.state}.key")
        result = CliRunner().invoke(main, [*map(str, options + arguments)], catch_exceptions=False)
        assert result.exit_code == status, result.output
        return result.output

    def allow(self, operations=OPERATIONS, *, has_store=True, is_replicated=True):
        setting = f"second_store = {json.dumps(str(self.second))}\n" if has_store else ""
        setting += "second_store_is_replicated = true\n" if is_replicated else ""
        rules = rules_text(*map(str, operations), ceremonies=1, version=2)
        other_issuer = rules[rules.index("[[environment.issuer]]") :].replace('"shop"', '"other"')
        (self.state / "wallets.toml").write_text(setting + rules + other_issuer)

    def restart(self):
        with CliContext(self.state).unlock_node() as node:
            identity, data_key, rules = node.identity, node.data_key, self.state / "wallets.toml"
        self.database = PerThreadDatabase(partial(open_database, self.state))
        keys = RoomKeyStore(self.database, data_key, domain="wallet", holder=identity.node_id)
        self.store = StateStore(keys, identity, open_second_store(identity, rules, "http://127.0.0.1"))
        self.signer = WalletSigner(self.store, self, self.relay, rules)

    # The coordinator.

    def call(self, path, body, wait_s):
        if path == COPIES_PATH:
            return self.answer_copy(CopyRequest.from_json(body)).to_json()
        if path != PATH:
            self.reported |= {each["wallet_id"]: each for each in body["wallets"]}
            self.status = body["second_store"]
            answer = {"total": sum(each["revision"] for each in self.reported.values()), "listings": {}}
            return answer | {"wanted": self.wanted}
        for report in body["reports"]:
            self._reports[report["ceremony_id"]].put(report)
        offers = [] if body["reports"] else [self._offers.pop()]
        return {"ceremonies": offers, "activations": [], "errors": [], "server_time": 0}

    def offer(self, order, **fields):
        self._reports[order.room_id] = Queue()
        offer = {
            "ceremony_id": order.room_id,
            "order": order.encode().decode(),
            "message": "",
            "token": token(),
            "state": "",
            "open": False,
        }
        self._offers.append(offer | fields)
        self.signer.sync_once(0)
        return self.next_report(order)

    def next_report(self, order):
        report = self._reports[order.room_id].get(timeout=30)
        if report["state"] == "failed":
            raise NodeError(report["code"], report["detail"])
        return report

    def open_room(self, wallet, operation, share_set_id="", **fields):
        ids = ENVIRONMENT, wallet.id, str(uuid4())
        return self.offer(Opening(Operation(operation), *ids, wallet.chain, "", share_set_id, ""), **fields)[
            "hello"
        ]

    # The two stores.

    def in_file(self, wallet):
        return StoredWallet.parse(self.store.second.read(record_name(wallet.id))[1])

    def files_of(self, wallet):
        return list(self.second.glob(f"wallets/*/*{record_name(wallet.id)}*"))

    @contextmanager
    def store_down(self):
        """Leave an empty folder in the store's place, as a missing mount does."""
        away = self.second.rename(self.folder / "away")
        self.second.mkdir()
        yield
        self.second.rmdir()
        away.rename(self.second)

    def lose_disk(self):
        self.state = self.folder / uuid4().hex
        self.command("wallet-store", "restore", self.second, *self.password)
        self.restart()

    def lose_store(self):
        shutil.rmtree(self.second)
        self.command("wallet-store", "init", self.second, *self.password)

    def copy_disk(self):
        """Take a disk image, and return a function that starts the signer from it."""
        image = self.folder / uuid4().hex
        shutil.copytree(self.state, image, ignore=shutil.ignore_patterns("node.sqlite3*"))
        shutil.copy(f"{self.state}.key", f"{image}.key")
        (image / "node.sqlite3").touch(0o600)
        source, target = (closing(sqlite3.connect(each / "node.sqlite3")) for each in (self.state, image))
        with source as old, target as new:
            old.backup(new)

        def restore():
            self.state = image
            self.restart()

        return restore

    def back_up(self):
        """Make an ordinary backup, and return a function that starts the signer from it."""
        path = self.folder / f"{uuid4().hex}.quorate"
        self.command("backup", "make", path, *self.password)

        def restore():
            self.state = path.with_suffix("")
            self.command("restore", path, *self.password)
            self.allow()
            self.restart()

        return restore

    def copy_store(self):
        copy = shutil.copytree(self.second, self.folder / uuid4().hex)
        return lambda: (shutil.rmtree(self.second), copy.rename(self.second))


class OldDevice:
    """A device under rules 1 that never erases a share."""

    def __init__(self, rig, wallet):
        self._rig, self._wallet = rig, wallet
        database = PerThreadDatabase(partial(open_database, rig.folder / uuid4().hex))
        migrate(database)
        self.shares = WalletShares(
            RoomKeyStore(database, DataKey(bytes(32)), domain="wallet", holder="old"), rig.relay, 30
        )

    def order(self, operation, key):
        terms = {"threshold": 2, "client_ids": (key.party_id,), "server_shares": 1}
        if operation == "sign":
            terms = {"message_hash": sha256(b"hello").hexdigest()}
        share_set = certified_statement(key).certificate_hash().hex() if key.certificate else ""
        ids = ENVIRONMENT, self._wallet.id, str(uuid4())
        return WalletOrder(
            WalletOperation(operation), *ids, self._wallet.chain, operation == "import", share_set, **terms
        )

    def open(self, operation, key=None):
        """Open a room, and return a function that runs its ceremony and returns the new key, if any."""
        key = key or self.shares.create_party()
        order = self.order(operation, key)
        joined = self._rig.offer(order, message="hello", new_set_id=str(uuid4()))

        def run():
            result = None
            # The signer's report has the reason of a failure.
            with suppress(NodeError):
                if operation == "sign":
                    result = self.shares.sign(order, [key], "hello")
                else:
                    invitation = RoomInvitation(order, tuple(joined["server_ids"]))
                    (result,) = self.shares.make_shares(invitation, [key], b"\1" * 32 * order.imported)
            self._rig.next_report(order)
            return result

        return run

    def create_without_store(self):
        """Create a wallet on the signer's disk alone, as releases up to 0.7.0 did."""
        self._rig.allow(has_store=False)
        with patch.object(self._rig.store.second, "require_independent"):
            return self.run("create")

    def run(self, operation, key=None):
        return self.open(operation, key)()

    def held(self, key):
        return HeldSet(self.shares.keys.load_party(key), self.shares.keys.load_share(key))
