"""Tests of the result table and exit code of bin/campaign clients. Small scripts replace the real SDKs."""

import sys

import pytest

from tests.campaigns.clients import WALLETS, Client, try_all

WAAS = {"wallet_id": "w", "share_set_id": "old"}
# Takes what the demo says, and answers with it.
PROGRAM = """
import json, sys
waas = json.load(sys.stdin)
results = {"room": {"shareSetId": "new"}, "backup": {"shareSetId": "new", "walletActive": %s}}
errors = {"unknown_wallet": {"code": "wallet_not_found"}}
if waas != %s: sys.exit("was told " + str(waas))
print(json.dumps({"version": "1", "results": results, "types": {}, "errors": errors}))
"""


@pytest.fixture
def client(tmp_path):
    (tmp_path / "made").mkdir()
    (tmp_path / "made" / "quorate.json").touch()

    def make(name, program=PROGRAM % (True, WAAS), environment="made"):
        folder = tmp_path / environment if environment else None
        return Client(name, "1.0", "Python", WALLETS, folder, (sys.executable, "-c", program))

    return make


def test_the_command_exits_with_status_1_if_any_client_fails(client, capsys):
    chosen = [
        client("good"),
        client("wrong", PROGRAM % (False, WAAS)),
        client("broken", "raise SystemExit('cannot reach it')"),
        client("silent", "pass"),
        client("not-made", environment="missing"),
        client("not-locked", environment=None),
    ]
    assert try_all(chosen, {"waas": WAAS}) == 1
    table, _, below = capsys.readouterr().out.partition("\n\n")
    assert table.splitlines() == [
        "         client      version  language  what it did",
        "passed   good        1.0      Python    "
        "wallet found, its shares refreshed with the user's device, typed error",
        "FAILED   wrong       1.0      Python    see below",
        "FAILED   broken      1.0      Python    see below",
        "FAILED   silent      1.0      Python    see below",
        "not run  not-made    1.0      Python    no toolchain: missing could not be made",
        "not run  not-locked  1.0      Python    no lock in requirements/ brings this client",
    ]
    assert "wrong 1.0: AssertionError: the new shares are not in use" in below
    assert "broken 1.0: AssertionError: cannot reach it" in below
    assert "silent 1.0: JSONDecodeError" in below


def test_unavailable_clients_fail_the_command_only_if_no_client_can_run(client):
    assert try_all([client("good"), client("not-made", environment="missing")], {"waas": WAAS}) == 0
    assert try_all([client("not-made", environment="missing")], {"waas": WAAS}) == 1
