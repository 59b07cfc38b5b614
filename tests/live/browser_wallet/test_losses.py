"""Wallets survive the loss or rollback of any one store, at any step. scripts/losses has the users' side."""

import os
import random
import secrets
import threading

import pytest

from tests.live.browser_wallet.parking_signer import method_server
from tests.live.browser_wallet.project import CHEAP_SCRYPT, add_application
from tests.live.browser_wallet.servers import Servers
from tests.live.wallets.wallet_stack import running_wallet_stack

FAULTS_IN_CI = [
    ("signer", "crash"),
    ("second store", "outage"),
    ("signer", "rollback"),
    ("device", "rollback"),
    ("coordinator", "rollback"),
    ("second store", "rollback"),
    ("signer", "loss"),
    ("device", "loss"),
]
OLD_BACKUP = ("signer", "old backup")
FAULTS = [
    *FAULTS_IN_CI,
    OLD_BACKUP,
    ("second store", "loss"),
    ("coordinator", "crash"),
    ("coordinator", "loss"),
    ("device", "crash"),
]


def run_rounds(project, folder, **schedule):
    with running_wallet_stack(folder) as stack:
        application = add_application(stack)
        servers = Servers(stack, makes_backups=OLD_BACKUP in schedule["faults"])
        with method_server(servers) as control:
            threading.Thread(target=control.serve_forever, daemon=True).start()
            urls = {"servers": f"http://127.0.0.1:{control.server_port}", "signer": servers.signer_url}
            try:
                project.run(CHEAP_SCRYPT, "losses/main.mjs", **urls, **schedule, **application)
            finally:
                control.shutdown()


@pytest.mark.story
@pytest.mark.timeout(900)
def test_every_shown_address_signs_and_no_revoked_device_does(project, tmp_path):
    run_rounds(project, tmp_path, seed="1", users=4, faults=FAULTS_IN_CI)


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_the_same_after_every_fault_in_a_random_order(project, tmp_path):
    seed = os.environ.get("WALLET_SEED") or secrets.token_hex(4)
    faults = FAULTS * int(os.environ.get("WALLET_REPEATS", "3"))
    random.Random(seed).shuffle(faults)
    run_rounds(project, tmp_path, seed=seed, users=int(os.environ.get("WALLET_USERS", "8")), faults=faults)
