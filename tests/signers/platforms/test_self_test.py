"""Tests of `self-test`: it passes here, and each of its checks notices a fault."""

import re
from unittest.mock import Mock

import pytest

from signers import self_test
from signers.platforms import files
from signers.store.engine import sqlite
from tests.signers.platforms.helpers import signer

SIGN = self_test._sign_with_new_key


@pytest.mark.core
def test_all_checks_pass_and_leave_nothing_behind(keychain, tmp_path):
    result = signer(tmp_path / "no" / "node", "self-test")
    assert (result.exit_code, len(re.findall("^ok ", result.output, re.MULTILINE))) == (0, 5), result.output
    assert "Keychain kept a key" in result.output
    assert (keychain.items, list(tmp_path.iterdir())) == ({}, [])


@pytest.mark.parametrize(
    ("check", "owner", "name", "fault", "finding"),
    [
        ("locks", files, "try_lock", lambda _: True, "locked twice"),
        ("locks", files, "try_lock", lambda _: False, "cannot be locked"),
        ("permissions", files, "is_private", lambda path: "-wal" not in path.name, "node.sqlite3-wal"),
        ("durability", files, "sync", Mock(side_effect=OSError(5, "Disk failed")), "Disk failed"),
        ("durability", sqlite, "_PRAGMAS", sqlite._PRAGMAS[1:], "fullfsync"),
        ("key store", None, "load", lambda _: b"other", "another key"),
        ("signature", self_test, "_sign_with_new_key", lambda _: SIGN(b"x" * 32), "InvalidSignature"),
    ],
)
def test_a_failed_check_is_reported_and_exits_with_status_1(
    key_store, tmp_path, monkeypatch, check, owner, name, fault, finding
):
    monkeypatch.setattr(owner or key_store, name, fault)
    monkeypatch.setattr("signers.cli.self_test.CHECKS", {check: self_test.CHECKS[check]})
    result = signer(tmp_path, "self-test")
    assert result.exit_code == 1
    assert re.match(f"FAILED +{check} .*{finding}", result.output), result.output


def test_a_version_that_is_not_locked_causes_only_a_warning(tmp_path, monkeypatch):
    monkeypatch.setattr("signers.cli.self_test.CHECKS", {})
    assert signer(tmp_path, "self-test").output == ""
    (tmp_path / "segno-99.dist-info").mkdir()
    (tmp_path / "segno-99.dist-info/METADATA").write_text("Name: segno\nVersion: 99\n")
    monkeypatch.syspath_prepend(tmp_path)
    result = signer(tmp_path, "self-test")
    assert result.exit_code == 0
    assert re.match(r"warning .* not tested: segno 99 \(locked: [\d.]+\)\. .* bin/install", result.output)
