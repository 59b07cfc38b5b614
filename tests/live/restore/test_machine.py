"""Reboots, snapshots and backups of a whole coordinator, with real servers and node processes."""

import json
import shutil
import signal
import subprocess
import time
from contextlib import ExitStack, closing, suppress

import pytest
import redis

from client import ApiError, Quorate, QuorateError
from tests.campaigns.releases import MixedInstallation
from tests.installation import TODAY, production_environment
from tests.services import provide_postgres, provide_redis
from tests.services.migrated_database import client_environment
from tss.ceremonies.outages import SILENCE

pytestmark = [pytest.mark.story, pytest.mark.timeout(900)]

HOLDERS = ("alice", "bob")
ROUND_TIMEOUT_S = int(SILENCE.total_seconds())
SIGN_CHECKPOINT = "from foundation.audit import services; print(services.checkpoint().sequence)"


class Machine:
    """Postgres, Redis and the coordinator's processes. The nodes run elsewhere, and never stop."""

    def __init__(self, stack, folder, rule):
        self.postgres, self.redis = (
            stack.enter_context(provide_postgres()),
            stack.enter_context(provide_redis()),
        )
        with (self.redis.folder / "redis.conf").open("a") as file:
            file.write(f"user quorate on >secret ~* &* {rule}\n")
        self.redis.stop()
        self.redis.start()
        environment = production_environment(
            self.postgres.url, f"redis://quorate:secret@127.0.0.1:{self.redis.port}"
        )
        environment |= {"ROUND_TIMEOUT_S": str(ROUND_TIMEOUT_S), "DATABASE_ADMIN_URL": self.postgres.url}
        self.at = at = stack.enter_context(
            closing(MixedInstallation(folder, environment | client_environment()))
        )
        at.make_coordinator(TODAY)
        at.start_coordinator(TODAY)
        self.api = self.connect(at.setup["api_secret"])
        at.make_nodes(TODAY, HOLDERS)
        at.start_nodes(TODAY, *HOLDERS)

    def connect(self, secret):
        return Quorate(self.at.url, secret, self.at.wait_for_response_key())

    def make_vault(self, name="Treasury"):
        vault_id, _ = self.at.key_gen(name, HOLDERS, 2)
        for holder in HOLDERS:
            self.at.save_backup(holder)
        return vault_id

    def manage(self, *arguments):
        return json.loads(self.at.python("manage.py", *map(str, arguments)))

    def shut_down(self):
        self.at.stop_coordinator()
        with redis.Redis.from_url(self.redis.url) as client:
            client.save()
        self.redis.stop()
        self.postgres.stop()

    def start_servers(self):
        self.postgres.start()
        self.redis.start()

    def boot(self):
        self.start_servers()
        self.at.start_coordinator(TODAY)

    def copy_disk(self, source, target):
        for folder, name in ((self.postgres.folder, "data"), (self.redis.folder, "dump.rdb")):
            shutil.rmtree(folder / f"{name}{target}", ignore_errors=True)
            subprocess.run(["cp", "-a", folder / f"{name}{source}", folder / f"{name}{target}"], check=True)

    def try_allocation(self, vault_id, customer):
        with suppress(QuorateError):
            return self.api.post(f"/vaults/{vault_id}/addresses", {"external_id": customer})

    def allocate(self, vault_id, customer):
        return self.at.wait_for(lambda: self.try_allocation(vault_id, customer), "an address")

    def let_nodes_witness(self):
        """Sign the checkpoint that beat signs once a minute, and wait until the nodes have it."""
        sequence = int(self.at.python("manage.py", "shell", "-v0", "-c", SIGN_CHECKPOINT))
        query = "SELECT DISTINCT node_id FROM audit_checkpointwitness WHERE sequence >= %s"
        self.at.wait_for(lambda: len(self.at.sql(query, sequence)) == len(HOLDERS), "the nodes' statements")

    def wait_until_restored(self):
        query = "SELECT 1 FROM payments_vaultrestore WHERE ended_at IS NULL"
        self.at.wait_for(lambda: not self.at.sql(query), "the end of the state Restored")


@pytest.fixture
def machine(request, tmp_path):
    with ExitStack() as stack:
        yield Machine(stack, tmp_path, getattr(request, "param", "+@all"))


def test_everything_comes_back_by_itself_after_a_long_reboot_and_a_failover(machine):
    at, vault_id = machine.at, machine.make_vault()
    addresses = {machine.allocate(vault_id, "first")["address"]}
    groups = {}
    for number in range(20):
        new = at.api.post("/wallets/mpc/vaults", {"name": f"V{number}", "vault_type": "Org-Controlled"})
        groups[new["vault_id"]] = at.group(new["vault_id"], "MainGroup", HOLDERS, 2)
    bob = at.processes.children["node-bob"].process
    bob.send_signal(signal.SIGSTOP)
    for new, group in groups.items():
        at.ask(new, "KeyGen", target_group_id=group)
    bob.send_signal(signal.SIGCONT)
    running = "SELECT 1 FROM tss_ceremony WHERE state = 'open'"
    at.wait_for(lambda: at.sql(running), "a ceremony")
    bob.send_signal(signal.SIGSTOP)
    # A graceful shutdown would wait for a request that the frozen node has only begun to send.
    at.processes.children["site"].process.kill()
    at.stop_coordinator()
    assert at.sql(running)
    machine.shut_down()
    bob.send_signal(signal.SIGCONT)
    time.sleep(ROUND_TIMEOUT_S + 1)
    machine.boot()
    unfinished = "SELECT 1 FROM tss_tssrequest WHERE state NOT IN ('Succeeded', 'Failed')"
    at.wait_for(lambda: not at.sql(unfinished), "the KeyGens")
    assert at.sql("SELECT state, count(*) FROM tss_ceremony GROUP BY 1") == [("succeeded", 21)]
    assert not at.sql("SELECT type FROM webhooks_outboxevent WHERE type LIKE %s", "%failed")
    addresses.add(machine.allocate(vault_id, "after the reboot")["address"])
    at.sign(vault_id, schemes=("ed25519",))

    machine.postgres.stop()
    (machine.postgres.folder / "data/standby.signal").touch()
    machine.postgres.start()
    at.sql("SELECT pg_promote()")
    addresses.add(machine.allocate(vault_id, "after the failover")["address"])
    assert len(addresses) == 3
    assert not at.sql("SELECT 1 FROM payments_vaultrestore")


@pytest.mark.parametrize(
    ("machine", "runs_command"),
    [
        ("+@all -@dangerous", False),
        pytest.param("+@all -@dangerous", True, marks=pytest.mark.campaign),
        pytest.param("+@all", False, marks=pytest.mark.campaign),
        pytest.param("+@all", True, marks=pytest.mark.campaign),
    ],
    indirect=["machine"],
)
def test_a_snapshot_of_the_machine_revives_no_key_and_repeats_no_address(machine, runs_command):
    at, vault_id = machine.at, machine.make_vault()
    key = machine.manage("create_api_key", "--name", "leaked")
    revoke = "access", "revoke-key", "--public-key", key["api_public_key"]
    thief = machine.connect(key["api_secret"])
    machine.shut_down()
    machine.copy_disk("", ".snapshot")
    machine.boot()
    lost = machine.allocate(vault_id, "first")
    machine.manage(*revoke)
    machine.let_nodes_witness()
    machine.shut_down()
    machine.copy_disk(".snapshot", "")
    machine.start_servers()
    if runs_command:
        machine.manage("restored", "enter")
    at.start_coordinator(TODAY)
    with suppress(QuorateError):
        thief.post(
            f"/vaults/{vault_id}/requests", {"type": "Sign", "sign": at.describe_batch("ed25519", b"theft")}
        )
    assert machine.try_allocation(vault_id, "second") is None
    at.wait_for(lambda: at.sql("SELECT 1 FROM payments_accesscheck WHERE awaits_operator"), "the closed gate")
    assert key["api_public_key"] in str(machine.manage("restored", "access"))
    machine.manage(*revoke)
    machine.manage("restored", "access", "--reviewed")
    machine.wait_until_restored()
    with pytest.raises(ApiError, match="first free index"):
        machine.api.post(f"/vaults/{vault_id}/addresses", {"external_id": "second"})
    machine.manage("address_allocation", "start", "--vault", vault_id, "--index", lost["index"] + 1)
    assert machine.allocate(vault_id, "second")["address"] != lost["address"]
    at.sign(vault_id, schemes=("ed25519",))
    signed = "SELECT count(*) FROM tss_tssrequest WHERE type = 'Sign' AND state <> 'Cancelled'"
    assert at.sql(signed) == [(1,)]


def test_a_backup_that_is_older_than_a_vault_costs_no_key(machine, tmp_path):
    at, folder = machine.at, tmp_path / "backups"
    older, _ = at.key_gen("Older", HOLDERS, 2)
    file = machine.manage("backup", "make", folder)["file"]
    newer = machine.make_vault("Newer")
    root_keys, lost = at.root_keys(newer), machine.allocate(newer, "first")
    assert [each["vault_id"] for each in machine.manage("backup", "test", folder)["vaults"]] == [older]
    with pytest.raises(AssertionError, match="A running coordinator uses this Redis"):
        machine.manage("restored", "load", file, "--ignore-sessions")
    assert not at.sql("SELECT 1 FROM payments_vaultrestore")
    at.stop_coordinator()
    machine.manage("restored", "load", file, "--without-vault", "Newer")
    machine.manage("restored", "access", "--reviewed")
    at.start_coordinator(TODAY)
    at.wait_for(lambda: at.sql("SELECT 1 FROM tss_offeredkey"), "the nodes' offer")
    assert root_keys["SECP256K1"] in at.signer(TODAY, "alice", "keys")
    machine.manage("restored", "accept", "--root-key", root_keys["SECP256K1"], "--name", "Newer")
    machine.wait_until_restored()
    assert at.root_keys(newer) == root_keys
    at.sign(newer)
    assert machine.try_allocation(newer, "second") is None
    machine.manage("address_allocation", "start", "--vault", newer, "--index", lost["index"] + 1)
    for holder in HOLDERS:
        at.save_backup(holder)
    assert machine.allocate(newer, "second")["address"] != lost["address"]
