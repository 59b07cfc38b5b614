"""An earlier release keeps running while its database is migrated.

`bin/campaign failover` upgrades under load.
"""

import json

import psycopg
import pytest

from config.celery import app
from quickstart.processes import ROOT
from tests.campaigns.releases import (
    TODAY,
    Program,
    ReleaseUnavailable,
    extract_release,
    production_installation,
)
from tests.live.differential.anvil import anvil
from vaults.upgrades import ROLLBACK_TARGETS, ROLLING_SINCE, TASK_VERSIONS, needs_downtime
from wire.software_version import parse_version

pytestmark = [pytest.mark.story, pytest.mark.timeout(1200), pytest.mark.released]

HOLDERS = ("alice", "bob")
RECIPIENT = "0x52908400098527886E0F7030069857D2E4169EE7"


def released(version, tmp_path):
    """Return the release's own code. It uses today's packages, which saves their installation."""
    folder = tmp_path / "release"
    try:
        extract_release(version, folder)
    except ReleaseUnavailable as error:
        pytest.skip(str(error))
    (folder / ".venv").symlink_to(ROOT / ".venv")
    return Program(version, folder)


def test_only_migrations_up_to_the_oldest_rolling_release_need_downtime(tmp_path):
    oldest = released(ROLLING_SINCE, tmp_path)
    assert {key for key in TODAY.migrations() if needs_downtime(*key)} == oldest.migrations()


@pytest.mark.parametrize("version", ROLLBACK_TARGETS)
def test_a_task_waits_for_the_upgrade_exactly_if_older_workers_do_not_know_it(version, tmp_path):
    app.loader.import_default_modules()
    known = (released(version, tmp_path).root / "tests/interface/snapshot.txt").read_text().splitlines()
    ours = [name for name in app.tasks if not name.startswith(("celery.", "tests."))]
    gated = {name for name, since in TASK_VERSIONS.items() if parse_version(since) > parse_version(version)}
    assert ours
    assert {name for name in ours if f"task {name}" not in known} == gated


def test_deposits_keep_running_through_an_upgrade_from_the_previous_release_and_a_rollback(tmp_path):
    previous, addresses = released(ROLLBACK_TARGETS[-1], tmp_path), []

    def confirmed():
        return [each["to"] for each in at.api.get("/deposits", state="Confirmed", limit="50")["data"]]

    def receive_deposit():
        """Allocate an address, pay to it, and wait for the confirmed deposit."""
        body = {"external_id": f"customer-{len(addresses)}"}
        addresses.append(address := at.api.post(f"/vaults/{vault_id}/addresses", body)["address"])
        chain.ask(
            "eth_sendTransaction", {"from": chain.ask("eth_accounts")[0], "to": address, "value": "0x1"}
        )
        at.wait_for(f"the deposit of {body}", lambda: address in confirmed())

    def roll(program, *names):
        for name in names:
            at.restart(name, program)
        at.api = at.client(previous)
        receive_deposit()

    def upgrade(program, *arguments):
        return at.run_on_coordinator(program, "manage.py", "upgrade", *arguments)

    with anvil(tmp_path / "anvil.log", "--block-time", "1") as chain, production_installation(tmp_path) as at:
        at.environment |= {"ETHEREUM_NODES": f"1={chain.url}", "ETHEREUM_CONFIRMATIONS": "1=1"}
        at.make_coordinator(previous)
        at.start_coordinator(previous)
        at.make_nodes(previous, HOLDERS)
        at.start_nodes(previous, *HOLDERS)
        assert "upgrade finish" in at.run_on_coordinator(TODAY, "manage.py", "migrate")
        vault_id, _ = at.key_gen("Treasury", HOLDERS, 2)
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
        roll(TODAY, "beat")
        second = TODAY.argv("-m", "celery", "-A", "config", "worker", "--hostname", "second@%h", "-l", "INFO")
        log = at.processes.start("second", second, at.environment).log
        at.wait_for("the second worker", lambda: " ready." in log.read_text())
        at.key_gen("Beside an old worker", HOLDERS, 2)
        roll(TODAY, "site")
        assert "lost its lease" not in log.read_text()
        roll(TODAY, "worker")
        assert "is finished" in upgrade(TODAY, "finish")
        receive_deposit()
        at.sign(vault_id, schemes=("ed25519",))
        assert sorted(confirmed()) == sorted(addresses)


def test_a_recovery_succeeds_from_a_group_that_0_7_0_has_deleted(tmp_path):
    previous, board = released("0.7.0", tmp_path), ("carol", "dave")
    with production_installation(tmp_path) as at:
        at.make_coordinator(previous)
        at.start_coordinator(previous)
        at.make_nodes(previous, (*HOLDERS, *board))
        at.start_nodes(previous, *HOLDERS, *board)
        vault_id, main_id = at.key_gen("Treasury", HOLDERS, 2)
        at.wait_for("the anchor", lambda: vault_id in at.signer(previous, "alice", "anchor", "list"))
        (anchor := tmp_path / "anchor").write_text(at.signer(previous, "alice", "anchor", "export", vault_id))
        for name in board:
            at.signer(previous, name, "anchor", "pin", str(anchor), "--checked-how", "made on this machine")
        group_id = at.group(vault_id, "RecoveryGroup", board, 2)
        at.succeed(vault_id, "KeyGenFromKeyGroup", source_group_id=main_id, target_group_id=group_id)
        at.api.post(f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups/{group_id}/delete")
        at.lose_nodes(*HOLDERS)
        at.start_coordinator(TODAY)
        key = at.run_on_coordinator(TODAY, "manage.py", "create_api_key", "--name=admin", "--member=admin")
        admin = TODAY.client(f"{at.url}/v2", json.loads(key)["api_secret"], at._response_key())
        admin.post(f"/vaults/{vault_id}/groups/{group_id}/undelete")
        for name in board:
            at.write_policy(name, "Recovery")
        target_id = at.group(vault_id, "MainGroup", board, 2)
        at.succeed(vault_id, "Recovery", by=board, source_group_id=group_id, target_group_id=target_id)
        at.sign(vault_id, schemes=("ed25519",))


def test_the_oldest_rolling_release_creates_keys_signs_and_pays_on_the_new_schema(tmp_path):
    previous = released(ROLLING_SINCE, tmp_path)
    with production_installation(tmp_path) as at:
        at.make_coordinator(previous)
        at.start_coordinator(previous)
        migrate_behind_a_long_transaction(at)
        at.make_nodes(previous, HOLDERS)
        at.start_nodes(previous, *HOLDERS)
        vault_id, _ = at.key_gen("Treasury", HOLDERS, 2)
        at.sign(vault_id, schemes=("ed25519",))
        body = {
            "chain_id": 1,
            "from": at.api.vault(vault_id).address("eth").address,
            "to": RECIPIENT,
            "asset": "ETH",
            "amount": "0.01",
            "external_id": "rent",
            "nonce": 0,
            "max_fee_per_gas": str(30 * 10**9),
            "max_priority_fee_per_gas": str(10**9),
        }
        path = f"/transfers/{at.api.post(f'/vaults/{vault_id}/transfers', body)['transfer_id']}"
        at.wait_for("the signed transfer", lambda: at.api.get(path)["state"] == "Signed")
        with pytest.raises(AssertionError, match="may belong to another release"):
            at.run_on_coordinator(TODAY, "manage.py", "upgrade", "finish")


def migrate_behind_a_long_transaction(at):
    """Migrate while a transaction has written to a table that gets a foreign key."""
    with psycopg.connect(at.environment["DATABASE_URL"]) as writer:
        writer.execute("SET idle_in_transaction_session_timeout = 0")
        writer.execute("LOCK vaults_vault IN ROW EXCLUSIVE MODE")
        migration = at.processes.start("migrate", TODAY.argv("-u", "manage.py", "migrate"), at.environment)
        at.wait_for("a retry", lambda: "Trying again" in migration.log.read_text() or not migration.running)
        at.api.post("/wallets/mpc/vaults", {"name": "Meanwhile", "vault_type": "Org-Controlled"})
    assert migration.process.wait() == 0, migration.log_tail()
    assert "upgrade finish" in at.processes.children.pop("migrate").log_tail()
