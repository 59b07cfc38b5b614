"""The previous release keeps running while its database is migrated.

`bin/campaign failover` upgrades under load.
"""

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
from vaults.upgrades import ROLLING_SINCE, needs_downtime

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.timeout(600)]

HOLDERS = ("alice", "bob")
RECIPIENT = "0x52908400098527886E0F7030069857D2E4169EE7"


@pytest.fixture(scope="module")
def previous(tmp_path_factory):
    """The release's own code. It uses today's packages, which saves their installation."""
    folder = tmp_path_factory.mktemp("release") / "tree"
    try:
        extract_release(ROLLING_SINCE, folder)
    except ReleaseUnavailable as error:
        pytest.skip(str(error))
    (folder / ".venv").symlink_to(ROOT / ".venv")
    return Program(ROLLING_SINCE, folder)


def test_only_migrations_up_to_the_previous_release_need_downtime(previous):
    assert {key for key in TODAY.migrations() if needs_downtime(*key)} == previous.migrations()


def test_workers_of_the_previous_release_know_every_current_task(previous):
    app.loader.import_default_modules()
    known = (previous.root / "tests/interface/snapshot.txt").read_text().splitlines()
    ours = [name for name in app.tasks if not name.startswith(("celery.", "tests."))]
    assert ours
    assert [name for name in ours if f"task {name}" not in known] == []


def test_the_previous_release_creates_keys_signs_and_pays_on_the_new_schema(previous, tmp_path):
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
