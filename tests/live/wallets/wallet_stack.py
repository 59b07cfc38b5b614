"""A coordinator and a wallet signer in real processes, on the embedded settings."""

import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import jwt
from nacl.signing import VerifyKey

from mpc.base58 import b58decode
from quickstart.nodes import DemoNode
from quickstart.wallets import OPERATIONS, DemoWalletService, DemoWalletUser
from signers.rooms.key_store import RoomKeyStore
from signers.rooms.relay_client import HttpRelay
from signers.store.engine.database import PerThreadDatabase
from signers.store.engine.encryption import DataKey
from signers.store.engine.opening import open_database
from signers.store.engine.schema import migrate
from signers.wallets.device import DeviceParams, DeviceResult, WalletDevice
from tests.installation import Installation
from wire.wallets.wallet_order import DOMAIN

ELSEWHERE = {"location": "external", "passwordEncrypted": True}


class WalletStack(Installation):
    """The processes of the coordinator and the wallet signer. Call `start()` first and `close()` last."""

    def start(self) -> None:
        self.make_coordinator()
        self.run_coordinator()
        service = DemoWalletService(DemoNode("wallets", self.folder / "wallets"), self.processes, self.manage)
        operations = (*OPERATIONS, "import", "export")
        self.environment_id, self.token = service.create(self.url, self.setup, operations)
        self.signer_id = service.node_id()
        service.start(self.url)

    def user(self, name: str = "phone") -> DemoWalletUser:
        """Return the demo's user on the device `name`."""
        return DemoWalletUser(
            f"{self.url}/api/v0", self.environment_id, self.token, self.folder / name, self.signer_id
        )


@contextmanager
def running_wallet_stack(folder: Path) -> Iterator[WalletStack]:
    with closing(WalletStack(folder)) as coordinator:
        coordinator.start()
        yield coordinator


class Phone:
    """An in-process device of the demo's user. `restart` keeps only the state that survives a crash."""

    def __init__(self, coordinator: WalletStack, name: str = "phone", patience_s: float = 60) -> None:
        self.user, self._folder, self._patience_s = (
            coordinator.user(name),
            coordinator.folder / "phones" / name,
            patience_s,
        )
        self._coordinator = coordinator
        self._data_key = DataKey(bytes(32))
        self.restart()

    def restart(self, relay: HttpRelay | None = None) -> None:
        database = PerThreadDatabase(lambda: open_database(self._folder))
        migrate(database)
        self.keys = RoomKeyStore(database, self._data_key, domain=DOMAIN, holder=self._folder.name)
        self.device = WalletDevice(self.keys, relay or HttpRelay(self._coordinator.url), self._patience_s)

    def create(self, chain: str, shares: int = 1, **options: Any) -> str:
        """Create a wallet with an active share set and return its id."""
        asked = {"chain": chain, "clientKeygenIds": self.device.create_parties(shares), **options}
        return self.finish(self.user.request("create", asked))

    def refresh(self, wallet_id: str) -> str:
        return self.finish(self.user.request(f"{wallet_id}/refresh"))

    def finish(self, room: Any, params: DeviceParams = DeviceParams()) -> str:  # noqa: B008 - immutable
        """Take part in the room's ceremony, activate the new share set, and return the wallet id."""
        self.device.join(room["roomId"], replace(params, signer=self.user.signer))
        self.activate(room)
        return str(room["walletId"])

    def activate(self, room: Any) -> Any:
        backup = {"shareSetId": room["shareSetId"], "locations": []}
        return self.user.request(f"{room['walletId']}/keyShares/backup/locations", backup)

    def sign(self, wallet_id: str, message: str = "hello", **options: Any) -> DeviceResult:
        room = self.user.request(f"{wallet_id}/signMessage", {"message": message, **options})
        return self.device.join(room["roomId"], DeviceParams(message, bool(options.get("isFormatted"))))


class RoomsApi:
    """The wallet API for a user without other wallets, as `UserWallet` needs it."""

    def __init__(self, stack, subject="carol"):
        token = stack.manage("wallets", "token", "--environment", stack.environment_id, "--user", subject)[
            "token"
        ]
        self.user, self.relay = replace(stack.user(), token=token), HttpRelay(stack.url)
        self.owner = jwt.decode(token, options={"verify_signature": False})["iss"], subject

    def open_room(self, wallet, operation):
        body = {"operation": operation, "chain": wallet.chain, "nonce": secrets.token_hex(32)}
        return self.user.request(f"{wallet.id}/rooms", body)["hello"]


def assert_signs(phone: Phone, wallet_id: str, message: str = "hello") -> None:
    """Assert that the wallet signs, and that the signature verifies against its address alone."""
    outcome = phone.sign(wallet_id, message)
    assert outcome.signature is not None
    VerifyKey(b58decode(outcome.address)).verify(message.encode(), outcome.signature.signature)
