"""Wallets survive the loss or rollback of any one store, at any step. scripts/losses has the users' side."""

import os
import random
import secrets
from contextlib import suppress
from itertools import cycle, islice

import pytest

from quickstart.private_files import write_atomically
from tests.live.browser_wallet.entrances import ENTRANCES, REFRESH_STEPS, Refused
from tests.live.browser_wallet.parking_signer import serving
from tests.live.browser_wallet.project import CHEAP_SCRYPT, add_application
from tests.live.browser_wallet.servers import Servers
from tests.live.wallets.wallet_stack import running_wallet_stack

# CI loses each store once. tests/signers/wallets has the signer's other faults at each step of a commit.
FAULTS_IN_CI = [("second store", "loss"), ("signer", "loss"), ("coordinator", "rollback"), ("device", "loss")]
OLD_BACKUP = ("signer", "old backup")
FAULTS = [
    *FAULTS_IN_CI,
    OLD_BACKUP,
    ("signer", "crash"),
    ("signer", "rollback"),
    ("second store", "outage"),
    ("second store", "rollback"),
    ("device", "rollback"),
    ("coordinator", "crash"),
    ("coordinator", "loss"),
    ("device", "crash"),
    ("device", "damage"),
]
PUT_BACK = [fault for fault in FAULTS if fault[1] in ("rollback", "damage")]
ONE_STORE = [fault for fault in FAULTS if fault[1] in ("rollback", "loss")]
SEEDS = range(1, int(os.environ.get("WALLET_SEEDS", "10")) + 1)
# The users take these in turn. Only "own store" departs from the manual's first example.
SET_UPS = ["default", "private window", "own store"]


@pytest.fixture
def installation(tmp_path):
    with running_wallet_stack(tmp_path) as running:
        yield running


def run_rounds(project, installation, application, *, set_ups=SET_UPS, servers=None, **schedule):
    servers = servers or Servers(installation, makes_backups=OLD_BACKUP in schedule["faults"])
    with serving(servers) as url:
        urls = {"servers": url, "signer": servers.signer_url}
        project.run(CHEAP_SCRYPT, "losses/main.mjs", setUps=set_ups, **urls, **schedule, **application)


@pytest.mark.timeout(900)
@pytest.mark.security
def test_every_shown_address_signs_and_no_revoked_device_does(project, installation):
    application, rules = add_application(installation), installation.folder / "wallets" / "wallets.toml"
    # The signer starts like an existing set-up, which is possible only until it has copied a wallet.
    text = rules.read_text()
    write_atomically(rules, text.replace("second_store", "# second_store"))
    servers = Servers(installation, makes_backups=False)
    project.run(CHEAP_SCRYPT, "no_second_store.mjs", signer=servers.signer_url, **application)
    write_atomically(rules, text)
    run_rounds(project, installation, application, servers=servers, seed="1", users=3, faults=FAULTS_IN_CI)


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_the_same_after_every_fault_in_a_random_order(project, installation):
    seed = os.environ.get("WALLET_SEED") or secrets.token_hex(4)
    faults = FAULTS * int(os.environ.get("WALLET_REPEATS", "3"))
    random.Random(seed).shuffle(faults)
    users = int(os.environ.get("WALLET_USERS", "8"))
    run_rounds(project, installation, add_application(installation), seed=seed, users=users, faults=faults)


@pytest.mark.campaign
@pytest.mark.timeout(0)
@pytest.mark.parametrize("seed", SEEDS)
def test_no_entrance_loses_a_wallet_if_one_store_fails_during_dynamics_refresh(project, installation, seed):
    draw, application = random.Random(seed), add_application(installation)
    servers, wallets = Servers(installation, makes_backups=False), []
    # The sweep copies wallets.toml with the application's issuer.
    servers.sweep()
    entrances = cycle(draw.sample(sorted(ENTRANCES), len(ENTRANCES)))
    for number, (store, kind) in enumerate(draw.sample(ONE_STORE, len(ONE_STORE))):
        servers.copy_stores()
        wallets.append(ENTRANCES[next(entrances)](project, installation, application))
        # One wallet is newer than every copy, and an older one is refreshed too.
        steps = {each: draw.randint(0, REFRESH_STEPS) for each in (wallets[-1], draw.choice(wallets))}
        print(f"{store} {kind}:", [(each.entrance, done) for each, done in steps.items()])
        flows = {each: each.refresh() for each in steps}
        for wallet, done in steps.items():
            wallet.copy_device()
            assert len([*islice(flows[wallet], done)]) == done
        servers.fail(store, kind, draw.randint(0, number))
        for wallet, flow in flows.items():
            if store == "device":
                wallet.fail_device(kind)
            else:
                # The application goes on with its next request, which may now be refused.
                with suppress(Refused):
                    list(flow)
        servers.repair()
        servers.sweep()
        for wallet in flows:
            wallet.cancel_refresh()
            wallet.assert_signs()
    for wallet in wallets:
        wallet.fail_device("loss")
        wallet.assert_signs()


@pytest.mark.campaign
@pytest.mark.timeout(0)
@pytest.mark.parametrize("seed", SEEDS)
def test_the_default_set_up_loses_no_wallet_if_any_one_store_is_put_back(project, installation, seed):
    faults = random.Random(seed).sample(PUT_BACK, len(PUT_BACK))
    set_ups = ["private window", "default", "private window"]
    run_rounds(
        project,
        installation,
        add_application(installation),
        set_ups=set_ups,
        seed=seed,
        users=3,
        faults=faults,
    )


@pytest.mark.timeout(900)
@pytest.mark.security
def test_the_signer_refills_the_backups_of_both_rules(project, installation):
    application, servers = add_application(installation), Servers(installation, makes_backups=False)
    with serving(servers) as url:
        project.run(CHEAP_SCRYPT, "restores.mjs", servers=url, signer=servers.signer_url, **application)
