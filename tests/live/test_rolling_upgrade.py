"""The previous release keeps running while its database is migrated, and an older release must stop.

`bin/campaign failover` upgrades under load.
"""

import json

import psycopg
import pytest

from product import PREVIOUS_VERSION
from tests.campaigns.releases import ReleaseUnavailable, checkout_release, production_installation
from tests.campaigns.upgrade import Upgrade
from tests.installation import TODAY
from tests.live.differential.anvil import anvil
from vaults.upgrades import needs_downtime

pytestmark = pytest.mark.timeout(1200)

HOLDERS = ("alice", "bob")
LIST_TASKS = """
from config.celery import app
app.loader.import_default_modules()
print(*(name for name in app.tasks if not name.startswith("celery.")))
"""


def released(version):
    try:
        return checkout_release(version)
    except ReleaseUnavailable as error:
        pytest.skip(str(error))


@pytest.mark.released
def test_only_the_migrations_of_the_previous_release_need_downtime():
    previous = released(PREVIOUS_VERSION)
    assert {key for key in TODAY.migrations() if needs_downtime(*key)} == previous.migrations()


@pytest.mark.released
def test_the_workers_of_both_releases_know_every_task_that_the_other_release_sends(tmp_path):
    environment = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(tmp_path)}
    known, ours = (
        set(program.run("-c", LIST_TASKS, environment=environment).split())
        for program in (released(PREVIOUS_VERSION), TODAY)
    )
    assert ours == known != set()


@pytest.mark.story
def test_an_older_release_is_stopped_and_migrated_and_its_nodes_can_only_say_no(tmp_path):
    with production_installation(tmp_path) as at:
        upgrade = Upgrade(released("0.7.0"), at, print)
        upgrade.everything_is_released()
        upgrade.older_nodes_can_only_say_no()
        upgrade.everything_is_upgraded()


@pytest.mark.released
def test_deposits_keep_running_through_a_rolling_upgrade_and_a_rollback_and_a_restore(tmp_path):
    previous, addresses, holders = released(PREVIOUS_VERSION), [], (*HOLDERS, "carol")

    def confirmed():
        return [each["to"] for each in at.api.get("/deposits", state="Confirmed", limit="50")["data"]]

    def receive_deposit():
        """Allocate an address, pay to it, and wait for the confirmed deposit."""
        body = {"external_id": f"customer-{len(addresses)}"}
        addresses.append(address := at.api.post(f"/vaults/{vault_id}/addresses", body)["address"])
        chain.ask(
            "eth_sendTransaction", {"from": chain.ask("eth_accounts")[0], "to": address, "value": "0x1"}
        )
        at.wait_for(lambda: address in confirmed(), f"the deposit of {body}")

    def roll(program, *names):
        for name in names:
            at.start_part(name, program)
        at.api = at.client(previous)
        receive_deposit()

    def upgrade(program, *arguments):
        return at.python("manage.py", "upgrade", *arguments, program=program)

    with anvil(tmp_path / "anvil.log", "--block-time", "1") as chain, production_installation(tmp_path) as at:
        at.environment |= {"ETHEREUM_NODES": f"1={chain.url}", "ETHEREUM_CONFIRMATIONS": "1=1"}
        at.environment["DEPOSIT_SCAN_INTERVAL_S"] = "2"
        at.make_coordinator(previous)
        at.start_coordinator(previous)
        at.make_nodes(previous, holders)
        at.start_nodes(previous, *holders)
        migrate_behind_a_long_transaction(at)
        # A key that needs all its holders would have no deposit address before their backups.
        vault_id, _ = at.key_gen("Treasury", holders, 2)
        at.sign(vault_id, schemes=("ed25519",))
        receive_deposit()
        # The previous release's command must not finish this release's upgrade.
        upgrade(previous, "finish", "--ignore-sessions")
        roll(TODAY, "site")
        with pytest.raises(AssertionError, match="may belong to another release"):
            upgrade(TODAY, "finish")
        roll(TODAY, "worker")
        roll(previous, "site")
        roll(previous, "worker")
        # A new beat keeps an old worker busy, and then workers of both releases share the leases.
        roll(TODAY, "sweeper")
        second = TODAY.argv("-m", "celery", "-A", "config", "worker", "--hostname", "second@%h", "-l", "INFO")
        log = at.processes.start("second", second, at.environment).log
        at.wait_for(lambda: " ready." in log.read_text(), "the second worker")
        at.key_gen("Beside an old worker", HOLDERS, 2)
        dump = at.dump()
        roll(TODAY, "site")
        assert "lost its lease" not in log.read_text()
        roll(TODAY, "worker")
        assert "is finished" in upgrade(TODAY, "finish")
        receive_deposit()
        at.sign(vault_id, schemes=("ed25519",))
        assert sorted(confirmed()) == sorted(addresses)
        at.end("second")
        at.load(dump)
        at.run_coordinator()
        at.sign(vault_id, schemes=("ed25519",))
        assert addresses[0] in confirmed()


@pytest.mark.story
def test_a_recovery_succeeds_from_a_group_that_0_7_0_has_deleted(tmp_path):
    previous, board = released("0.7.0"), ("carol", "dave")
    with production_installation(tmp_path) as at:
        at.make_coordinator(previous)
        at.start_coordinator(previous)
        at.make_nodes(previous, (*HOLDERS, *board))
        at.start_nodes(previous, *HOLDERS, *board)
        vault_id, main_id = at.key_gen("Treasury", HOLDERS, 2)
        at.wait_for(lambda: vault_id in at.signer(previous, "alice", "anchor", "list"), "the anchor")
        (anchor := tmp_path / "anchor").write_text(at.signer(previous, "alice", "anchor", "export", vault_id))
        for name in board:
            at.signer(previous, name, "anchor", "pin", str(anchor), "--checked-how", "made on this machine")
        group_id = at.group(vault_id, "RecoveryGroup", board, 2)
        at.succeed(vault_id, "KeyGenFromKeyGroup", source_group_id=main_id, target_group_id=group_id)
        at.api.post(f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups/{group_id}/delete")
        at.lose_nodes(*HOLDERS)
        at.start_coordinator(TODAY)
        key = at.python("manage.py", "create_api_key", "--name=admin", "--member=admin")
        admin = TODAY.client(f"{at.url}/v2", json.loads(key)["api_secret"], at.wait_for_response_key())
        admin.post(f"/vaults/{vault_id}/groups/{group_id}/undelete")
        for name in board:
            at.write_policy(name, "Recovery")
        at.start_nodes(TODAY, *board)
        at.wait_for_versions(*board)
        target_id = at.group(vault_id, "MainGroup", board, 2)
        at.succeed(vault_id, "Recovery", by=board, source_group_id=group_id, target_group_id=target_id)
        at.sign(vault_id, schemes=("ed25519",))


def migrate_behind_a_long_transaction(at):
    """Migrate while a transaction has written to a table that a migration alters."""
    with psycopg.connect(at.environment["DATABASE_URL"]) as writer:
        writer.execute("SET idle_in_transaction_session_timeout = 0")
        writer.execute("LOCK rpc_asked IN ROW EXCLUSIVE MODE")
        migration = at.processes.start("migrate", TODAY.argv("-u", "manage.py", "migrate"), at.environment)
        at.wait_for(lambda: "Trying again" in migration.log.read_text() or not migration.running, "a retry")
        at.api.post("/wallets/mpc/vaults", {"name": "Meanwhile", "vault_type": "Org-Controlled"})
    assert migration.process.wait() == 0, migration.log_tail()
    assert "upgrade finish" in at.processes.children.pop("migrate").log_tail()
