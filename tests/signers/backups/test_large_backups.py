"""Tests of backups with many wallets: they have several parts, and no step holds them all in memory."""

import subprocess
import sys
from contextlib import closing

import pytest

from product import ROOT
from signers.backups import backup_restore, contents, file_format, rotation, snapshot, tables
from signers.errors import NodeError
from signers.platforms import files
from signers.rooms import key_store
from signers.store import backup_records
from signers.store.engine.encryption import parse_password
from signers.workflow.node import open_store
from tests.campaigns.releases import RELEASES
from tests.campaigns.size import scaled
from tests.signers.backup_files import add_wallets, hash_wallets, unlock_node, wallet_keys, wallet_secret
from tests.signers.cli.running import run, run_ok
from tests.signers.world import CHEAP, SECRET
from verifier import quorate_recover

PASSWORD = "a password for backups"
UNLOCK = parse_password(PASSWORD)


def password_option(folder):
    path = folder / "password"
    path.touch(mode=0o600)
    path.write_text(PASSWORD + "\n")
    return "--backup-password-file", str(path)


def back_up(folder, name=""):
    path = folder.with_name(name or f"{folder.name}.quorate")
    run_ok(folder, "backup", "make", str(path), *password_option(folder.parent))
    return path


def recovery_arguments(act, *paths):
    passwords = paths[0].with_name("passwords")
    passwords.write_text(f"{PASSWORD}\n" * len(paths))
    return [act, *map(str, paths), "--passwords", str(passwords)]


def revealed_keys(output):
    return sorted(line.split()[-1] for line in output.splitlines() if "private key, hex" in line)


def keys_of(numbers):
    return sorted(wallet_secret(number).hex() for number in numbers)


def split(path):
    lines = path.read_bytes().splitlines(keepends=True)
    return [b"".join(lines[at : at + 3]) for at in range(0, len(lines), 3)]


@pytest.fixture
def signer(tmp_path, monkeypatch):
    """A wallet signer with seven wallets, whose backups have three shares in each part."""
    monkeypatch.setattr(contents, "PART_SHARES", 3)
    monkeypatch.setattr(key_store, "_PAGE_KEYS", 2)
    monkeypatch.setattr(tables, "_PAGE_ROWS", 2)
    add_wallets(tmp_path / "signer", range(7))
    return tmp_path / "signer"


@pytest.mark.parametrize(("part_bytes", "parts"), [(contents.PART_BYTES, 3), (1, 14)])
def test_a_backup_of_several_parts_restores_every_wallet(signer, tmp_path, monkeypatch, part_bytes, parts):
    monkeypatch.setattr(contents, "PART_BYTES", part_bytes)
    path, password = back_up(signer), password_option(tmp_path)
    assert [part[:17] for part in split(path)] == [b"quorate-backup/2 "] * parts
    run_ok(signer, "backup", "drill", str(path), *password)
    assert run_ok(tmp_path / "restored", "restore", str(path), *password).count("vault wallet:") == 7
    assert hash_wallets(tmp_path / "restored") == hash_wallets(signer)
    assert hash_wallets(signer)[0] == 7
    add_wallets(signer, [7])
    assert "lacks the main share" in run(signer, "backup", "drill", str(path), *password).output
    assert not list(signer.glob("snapshot-*"))


def test_the_recovery_program_matches_wallets_across_parts_and_formats(signer, tmp_path, capsys):
    add_wallets(tmp_path / "device", [0, 6], index=2)
    add_wallets(tmp_path / "other", [2, 3, 4, 5, 9], index=2)
    paths = [back_up(tmp_path / name) for name in ("signer", "device", "other")]
    assert [path.read_bytes()[15:16] for path in paths] == [b"2", b"1", b"2"]
    assert quorate_recover.main(recovery_arguments("reveal", *paths)) == 0
    output = capsys.readouterr().out
    assert revealed_keys(output) == keys_of([0, 2, 3, 4, 5, 6])
    assert output.endswith("too few shares to recover: 2\n")


def test_the_recovery_program_notices_a_foreign_part_that_it_does_not_need(
    signer, tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr(contents, "PART_BYTES", 1)
    add_wallets(signer, [4], index=2)
    path = back_up(signer)
    path.write_bytes(b"".join([*split(path)[:-1], split(back_up(signer, "again"))[-1]]))
    assert quorate_recover.main(recovery_arguments("reveal", path)) == 1
    output = capsys.readouterr().out
    assert f"FAILED  {path}: is damaged (a part was changed or belongs to another backup)" in output
    assert revealed_keys(output) == keys_of([4])


def test_the_recovery_program_uses_two_shares_of_one_file(signer, capsys):
    add_wallets(signer, [4], index=2)
    assert quorate_recover.main(recovery_arguments("reveal", back_up(signer))) == 0
    assert revealed_keys(capsys.readouterr().out) == keys_of([4])


def test_a_missing_repeated_or_foreign_part_is_refused(signer, tmp_path):
    path = back_up(signer)
    (first, second, third), foreign = split(path), split(back_up(signer, "again"))[1]
    for parts in (
        [first],
        [first, second],
        [first, third],
        [first, third, second],
        [first, second, second, third],
        [first, second, third, third],
        [second, third],
        [first, second, third[:-9]],
    ):
        path.write_bytes(b"".join(parts))
        with pytest.raises(NodeError, match=path.name):
            file_format.read(path)
        with pytest.raises(quorate_recover.Fault, match=path.name):
            quorate_recover.BackupFile(path, path.name)

    path.write_bytes(first + foreign + third)
    with closing(open_store(tmp_path / "restored")) as store:
        opened = backup_restore.open_backup(file_format.read(path), UNLOCK)
        with pytest.raises(NodeError, match="belongs to another backup"):
            backup_restore.restore_node(opened, store, SECRET, tmp_path / "restored", CHEAP)
        assert not store.initialised
    offline = quorate_recover.BackupFile(path, path.name)
    offline.unlock(PASSWORD)
    with pytest.raises(quorate_recover.Fault, match="belongs to another backup"):
        offline.contents(list(offline.parts())[1])


def test_a_restore_that_cannot_write_the_policy_creates_no_node_and_can_be_repeated(signer, tmp_path):
    policy, folder = "version = 7\n# The holder's rules.\n", tmp_path / "restored"
    (signer / "policy.toml").write_text(policy)
    opened = backup_restore.open_backup(file_format.read(back_up(signer)), UNLOCK)
    with closing(open_store(folder)) as store:
        with pytest.raises(NodeError, match=r"cannot write .*policy\.toml"):
            backup_restore.restore_node(opened, store, SECRET, tmp_path / "not-mounted", CHEAP)
        assert not store.initialised
        backup_restore.restore_node(opened, store, SECRET, folder, CHEAP)
    assert (folder / "policy.toml").read_text() == policy


def test_a_backup_that_cannot_be_read_back_leaves_no_file(signer, tmp_path, monkeypatch):
    encode, folder = contents.BackupPart.encode, tmp_path / "backups"
    folder.mkdir()
    monkeypatch.setattr(
        contents.BackupPart, "encode", lambda part: encode(part) if len(part.shares) == 3 else b"{}"
    )
    node = unlock_node(signer)
    with closing(node.store):
        with pytest.raises(NodeError, match=r"^new\.quorate: its contents are not valid"):
            backup_restore.create_backup(node, folder / "new.quorate", UNLOCK)
        assert backup_records.load_event_time(node.store, backup_records.BACKUP) is None
    assert list(folder.iterdir()) == []


def test_the_next_backup_deletes_the_file_of_a_killed_backup_but_not_of_a_running_one(signer, tmp_path):
    killed, running, other = (tmp_path / f".{name}.0a0b0c0d.partial" for name in ("a", "b", "c"))
    killed.write_bytes(b"quorate-backup/2 00")
    running.write_bytes(b"quorate-backup/2 00")
    other.write_bytes(b"another program's file")
    with running.open() as file:
        assert files.try_lock(file.fileno())
        back_up(signer)
    assert sorted(tmp_path.glob(".*.partial")) == [running, other]


def test_a_write_during_a_snapshot_succeeds_and_is_not_in_the_snapshot(signer, monkeypatch):
    read_rows = tables.read_rows

    def add_a_wallet_first(database):
        add_wallets(signer, [7])
        return read_rows(database)

    monkeypatch.setattr(tables, "read_rows", add_a_wallet_first)
    node = unlock_node(signer)
    with closing(node.store), snapshot.take_snapshot(node) as taken:
        assert len(list(taken.shares())) == len(list(taken.rows())) == 7
        assert len(list(wallet_keys(node).usable())) == 8


@pytest.mark.core
def test_a_new_wallet_or_a_damaged_last_part_triggers_a_new_backup(signer, tmp_path):
    folder, node = tmp_path / "backups", unlock_node(signer)
    folder.mkdir()
    with closing(node.store):
        assert [rotation.rotate_backups(node, folder, UNLOCK, 7).created for _ in range(2)] == [True, False]
        add_wallets(signer, [7])
        second = rotation.rotate_backups(node, folder, UNLOCK, 7)
        assert second.created
        second.newest.write_bytes(second.newest.read_bytes()[:-9])
        assert rotation.rotate_backups(node, folder, UNLOCK, 7).created
        [damaged] = rotation.rotate_backups(node, folder, UNLOCK, 0).unreadable
        assert second.newest.name in damaged


def test_a_wallet_is_found_without_reading_the_others(signer):
    with closing(open_store(signer)) as store:
        for column in ("owner", "source"):
            sql = f"EXPLAIN QUERY PLAN SELECT * FROM local_keys WHERE domain = 'wallet' AND {column} = 'x'"  # noqa: S608
            assert f"local_keys_by_{column}" in str(store.database.rows(sql))


@pytest.mark.core
def test_a_backup_of_a_newer_format_is_refused_with_an_upgrade_hint(signer):
    path = back_up(signer)
    path.write_bytes(path.read_bytes().replace(b"quorate-backup/2", b"quorate-backup/3"))
    with pytest.raises(NodeError, match="upgrade quorate-signer"):
        file_format.read(path)


@pytest.mark.released
def test_1025_wallets_need_format_2_and_release_0_2_0_can_read_1024(tmp_path, capsys):
    archive = subprocess.run(
        ["git", "archive", RELEASES["0.2.0"]], cwd=ROOT, capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip("this checkout does not have the history of release 0.2.0")
    (tmp_path / "old").mkdir()
    subprocess.run(["tar", "-x", "-C", tmp_path / "old"], input=archive.stdout, check=True)
    signer, password = tmp_path / "signer", password_option(tmp_path)

    def run_old(folder, *arguments):
        node = ("--state", folder, "--key-file", folder.with_suffix(".key"))
        command = [sys.executable, "-m", "signers", *node, *arguments, *password]
        return subprocess.run(command, cwd=tmp_path / "old", capture_output=True, check=False).returncode

    add_wallets(signer, range(1024))
    assert run_old(tmp_path / "rolled-back", "restore", back_up(signer, "1024")) == 0
    assert hash_wallets(tmp_path / "rolled-back") == hash_wallets(signer)

    add_wallets(signer, [1024])
    add_wallets(tmp_path / "device", [1024], index=2)
    device = back_up(tmp_path / "device")
    # Release 0.2.0 fails here, and leaves a file that it cannot read.
    assert run_old(signer, "backup", "make", tmp_path / "left") == 1
    for path, parts in ((back_up(signer, "1025"), 2), (tmp_path / "left", 1)):
        assert len(split(path)) == parts
        restored = tmp_path / f"from-{path.name}"
        assert "and 1,005 more shares" in run_ok(restored, "restore", str(path), *password)
        assert hash_wallets(restored) == hash_wallets(signer)
        assert quorate_recover.main(recovery_arguments("reveal", path, device)) == 0
        assert revealed_keys(capsys.readouterr().out) == keys_of([1024])


# The password's scrypt takes 128 MiB of this.
MAX_MEMORY_MIB = 300
# A child's peak memory starts at its parent's size, so a small process starts the measured program.
MEASURE = """import resource, subprocess, sys
status = subprocess.call(sys.argv[1:])
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> (20 if sys.platform == "darwin" else 10),
      resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime, file=sys.stderr)
sys.exit(status)"""


def run_measured(name, *arguments):
    """Run Python in a new process, check its peak memory, and return its output."""
    command = [sys.executable, "-c", MEASURE, sys.executable, *arguments]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    memory, seconds = done.stderr.split()[-2:]
    print(f"{name}: {memory} MiB, {float(seconds):.0f} s of processor time", flush=True)
    assert int(memory) < MAX_MEMORY_MIB
    return done.stdout


def run_signer_measured(name, folder, *arguments):
    node = ("--state", folder, "--key-file", folder.with_suffix(".key"))
    return run_measured(name, "-m", "signers", *node, *arguments, *password_option(folder.parent))


@pytest.mark.campaign
@pytest.mark.timeout(7200)
def test_100000_wallets_are_backed_up_restored_and_recovered_in_bounded_memory(tmp_path):
    signer, path, restored = tmp_path / "signer", tmp_path / "signer.quorate", tmp_path / "restored"
    count = scaled(100_000)
    add_wallets(signer, range(count))
    printed = run_signer_measured("backup make", signer, "backup", "make", path)
    assert f"and {count - 20:,} more shares" in printed
    run_signer_measured("restore", restored, "restore", path)
    assert hash_wallets(restored) == hash_wallets(signer)
    # These wallets are spread over the whole file.
    sample = range(0, count, 100)
    add_wallets(tmp_path / "devices", sample, index=2)
    arguments = recovery_arguments("reveal", path, back_up(tmp_path / "devices"))
    output = run_measured("recovery", "-S", "verifier/quorate_recover.py", *arguments)
    assert revealed_keys(output) == keys_of(sample)
