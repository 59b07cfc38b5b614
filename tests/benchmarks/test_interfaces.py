"""The benchmark of all interfaces runs every kind of interface, and reports what it cannot run."""

import os

import pytest

from benchmarks.installation import build
from benchmarks.interfaces import Cost, measure, report
from vaults.models import Vault


@pytest.mark.core
def test_the_report_ranks_what_ran_at_both_sizes_and_names_the_rest():
    usual = {"flat": Cost(90, 5), "growing": Cost(20, 3), "refused": Cost(1, 1)}
    large = {"flat": Cost(90, 5), "growing": Cost(80, 30), "refused": "Status 500."}
    lines = list(report(usual, large))
    assert lines[:3] == ["Not run: Status 500.", "    refused", "\n2 interfaces were run, and 1 were not."]
    assert [line.split()[-1] for line in lines if "queries  " in line][::2] == ["flat", *["growing"] * 3]


@pytest.mark.story
@pytest.mark.paired
@pytest.mark.timeout(600)
def test_each_kind_of_interface_is_run_and_rolled_back(transactional_db, tmp_path, monkeypatch):
    monkeypatch.setattr("benchmarks.installation.REQUESTS_PER_VAULT", 10)
    site = build(tmp_path, 4, 1, monkeypatch)
    names = ["POST /v2/wallets/mpc/vaults", "POST /node/v1/sync", "GET /admin/", "GET /admin/tss/voter/"]
    names += ["POST /admin/desk/vault/<id:vault_id>/rename/", "manage rpc list", "node GET /vaults"]
    names += ["quorate-signer shares"]
    results = measure(site, os.getpid(), f"^({'|'.join(names)}|manage migrate)$")
    assert results.pop("manage migrate") == "It cannot be rolled back."
    assert {name: getattr(cost, "queries", 0) > 0 or cost for name, cost in results.items()} == dict.fromkeys(
        names, True
    )
    assert (Vault.objects.count(), Vault.objects.filter(name="Treasury").count()) == (4, 1)
