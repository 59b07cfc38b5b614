"""Wallets of both rules sign after the loss of the signer's disk and of the coordinator's wallet tables."""

import secrets
import shutil
import sqlite3
from contextlib import closing, suppress
from dataclasses import replace

import jwt
import pytest

from quickstart.errors import DemoFailed
from quickstart.nodes import DemoNode
from signers.rooms.relay_client import HttpRelay
from tests.live.wallets.wallet_stack import Phone, assert_signs
from tests.signers.wallets.state_device import UserWallet

pytestmark = [pytest.mark.story, pytest.mark.timeout(600), pytest.mark.security]


class RoomsApi:
    """The wallet API for a user without other wallets, as `UserWallet` needs it."""

    def __init__(self, stack):
        token = stack.manage("wallets", "token", "--environment", stack.environment_id, "--user", "carol")[
            "token"
        ]
        self.user, self.relay = replace(stack.user(), token=token), HttpRelay(stack.url)
        self.owner = jwt.decode(token, options={"verify_signature": False})["iss"], "carol"

    def open_room(self, wallet, operation):
        body = {"operation": operation, "chain": wallet.chain, "nonce": secrets.token_hex(32)}
        return self.user.request(f"{wallet.id}/rooms", body)["hello"]


def test_the_second_store_alone_restores_the_signer_and_the_coordinators_copy(coordinator):
    phone, api, folder = Phone(coordinator), RoomsApi(coordinator), coordinator.folder
    old_id, new = phone.refresh(phone.create("SVM")), UserWallet(api).create()
    old, state = phone.user.get_wallet(phone.sign(old_id).address), new.hello.state

    coordinator.kill("wallet-signer")
    with closing(sqlite3.connect(next((folder / "site").glob("*.sqlite3")))) as database, database:
        for table in ("ceremony", "backup", "storedshare", "shareset", "wallet", "walletuser"):
            database.execute(f"DELETE FROM waas_{table}")  # noqa: S608
    node = DemoNode("wallets", folder / "wallets")
    shutil.rmtree(node.folder)
    node.key_file.unlink()
    store = str(folder / "wallet-store")
    node.run_command("wallet-store", "restore", store, "--backup-password-file", f"{store}.password")
    coordinator.restart("wallet-signer")

    def refilled():
        with suppress(DemoFailed):
            return phone.user.get_wallet(old.address), api.user.request(f"{new.id}/state", method="GET")[
                "state"
            ]

    assert coordinator.wait_for(refilled, "the refill") == (old, state)
    assert_signs(phone, phone.refresh(old_id))
    assert new.signs(new.device)
