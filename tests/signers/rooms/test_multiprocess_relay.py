"""Tests of a relay with several processes on Postgres, which wake each other through Redis."""

from pathlib import Path

from mpc.signing import SIGN_ED25519, SigningItem
from tests.services import provide_redis
from tests.services.databases import temporary_database
from tests.signers.rooms.holders import ED25519, holders, key_gen, sign
from tests.signers.rooms.relays import running_relay


def test_keygen_and_signing_work_through_a_relay_with_two_worker_processes(tmp_path: Path) -> None:
    with temporary_database() as url, provide_redis() as redis:
        places = {"DATABASE_URL": url, "REDIS_URL": redis.url}
        with running_relay(tmp_path, "--workers", "2", **places) as relay:
            group = holders(tmp_path, 3)
            keys = key_gen(group, relay, role="ed25519", curves=ED25519)
            signatures = sign(group[1:], keys[1:], relay, SIGN_ED25519, SigningItem(b"message"))
            assert signatures[0] == signatures[1]
    assert not (tmp_path / "relay" / "relay.sqlite3").exists()
