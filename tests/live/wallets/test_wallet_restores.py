"""Wallets of both rules sign after the loss of the signer's disk and of the coordinator's wallet tables."""

import shutil
import sqlite3
from contextlib import closing, suppress

import pytest

from quickstart.errors import DemoFailed
from quickstart.nodes import DemoNode
from tests.live.wallets.wallet_stack import ELSEWHERE, Phone, RoomsApi, assert_signs
from tests.signers.wallets.state_device import UserWallet

pytestmark = [pytest.mark.timeout(600), pytest.mark.security]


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
    room = phone.user.request(f"{old_id}/refresh")
    # The coordinator no longer knows whether the refilled set has a backup.
    with pytest.raises(DemoFailed, match="backup_required"):
        phone.finish(room)
    backup = {"shareSetId": room["shareSetId"], "locations": [ELSEWHERE]}
    phone.user.request(f"{old_id}/keyShares/backup/locations", backup)
    assert_signs(phone, old_id)
    assert new.signs(new.device)
