"""An empty filter never lists the rows of other customers, and empty options keep their defaults."""

import pytest

from tests.quorate.deposits.recorded import allocate, deposit

pytestmark = pytest.mark.paired


def test_an_empty_filter_means_any_unless_it_selects_a_customer(pipeline, vault):
    deposit(allocate(vault, "customer-1"))
    common = "external_id to from state asset chain_id"
    for path, names in {
        "/deposits": f"{common} vault_id transaction_hash internal held",
        "/transfers": f"{common} vault_id tss_request_id",
        "/requests": "group vault_id",
        f"{pipeline.path}/deposits": common,
        f"{pipeline.path}/transfers": common,
        f"{pipeline.path}/addresses/allocated": "external_id address",
        f"{pipeline.path}/balances": "address index chain_id",
        f"{pipeline.path}/balances/addresses": "asset chain_id unexplained",
    }.items():
        for name in names.split():
            reply = pipeline.api.get(path, f"{name}=")
            if name in ("external_id", "to", "from", "address", "index"):
                assert (reply.error, b"must not be empty" in reply.body) == ((400, 2006, name), True), path
            else:
                assert (reply.status, reply.json) == (200, pipeline.api.get(path).json), (path, name)
    for query in ("external_id", "external_id=a&external_id="):
        assert pipeline.api.get("/deposits", query).error == (400, 2006, "external_id")
    reply = pipeline.api.get("/wallets/mpc/vaults", "vault_type=User-Controlled&project_id=")
    assert reply.status == 200


def test_empty_options_and_the_empty_choices_of_older_programs_are_accepted(pipeline, vault):
    deposit(allocate(vault, "customer-1"))
    for path, query in (
        ("/deposits", "limit=&before=&after=&min_updated_timestamp="),
        ("/wallets/mpc/vaults", "vault_type=Org-Controlled&project_id=&before=&after="),
        ("/requests", "state=&type=&text="),
    ):
        assert len(pipeline.api.get(path, query).json["data"]) == 1
