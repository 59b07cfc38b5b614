"""Tests that hold the references of the REST API, of events and tasks, and of policy.toml to the code."""

import json
import re
import tomllib
from dataclasses import MISSING, fields

import pytest

from mpc.message_hash import MESSAGE_HASHES
from product import ROOT
from quorate.evm.payout_csv import parse_payouts
from signers.checks.rules.local_policy import LocalPolicy, LocalRule, parse_policy
from tests.chains.evm_builders import BOOK
from tests.interface import openapi_document, reference_tables
from vaults.scopes import KNOWN_SCOPES
from wire.intents.intent import REQUEST_TYPES
from wire.intents.sign_batch import PROTOCOLS

POLICY_PAGE = ROOT / "docs" / "reference" / "policy.md"


def test_the_committed_openapi_document_is_the_one_that_the_coordinator_serves(client):
    committed = json.loads(openapi_document.FILE.read_text())
    # A diff of two such large documents would take pytest minutes.
    is_current = committed == client.get("/v2/openapi.json").json()
    assert is_current, f"run: {openapi_document.COMMAND}"


def test_the_page_of_events_and_tasks_is_up_to_date():
    assert reference_tables.PAGE.read_text() == reference_tables.render(), f"run: {reference_tables.COMMAND}"


def test_the_table_of_scopes_has_every_scope_once():
    table = (
        (ROOT / "docs/reference/rest-api.md").read_text().partition("\n## Scopes\n")[2].partition("\n#")[0]
    )
    first_cells = " ".join(re.findall(r"^\| (.+?) \|", table, re.M))
    assert sorted(re.findall(r"`([\w.]+)`", first_cells)) == sorted(KNOWN_SCOPES)


def test_the_example_of_a_payout_file_is_accepted():
    example = (ROOT / "docs/reference/csv-files.md").read_text().partition("```csv\n")[2].partition("```")[0]
    (row,) = parse_payouts(example, BOOK, 1)
    assert row.order.external_id == "pay-2031"
    assert int.from_bytes(row.order.call.data[-32:]) == 12_500 * 10**6


def documented_keys():
    """Return the default and the description of each key in the tables of the policy reference."""
    rows = re.findall(r"^\| `(\w+)` \| ([^|]+) \| ([^|]+) \|$", POLICY_PAGE.read_text(), re.M)
    return {key: (default, description) for key, default, description in rows}


def test_the_policy_reference_has_every_key_with_its_default():
    keys = documented_keys()
    parsed = {each.name: each.default for table in (LocalPolicy, LocalRule) for each in fields(table)}
    parsed["rule"] = parsed.pop("rules")
    assert keys.keys() == parsed.keys()
    required = {key for key, (default, _) in keys.items() if default == "required"}
    assert required == {"version", *(key for key, default in parsed.items() if default is MISSING)}

    # Writing out all documented defaults must not change a policy.
    defaults = tomllib.loads(
        "\n".join(f"{key} = {default.strip('`')}" for key, (default, _) in keys.items() if default[0] == "`")
    )
    assert keys.keys() - required - defaults.keys() == {key for key in parsed if parsed[key] is None}
    of_rule = {each.name: defaults.pop(each.name) for each in fields(LocalRule) if each.name in defaults}
    rule = {"types": ["Sign"], "vaults": ["*"], "action": "ask"}
    explicit = parse_policy(defaults | {"version": 7, "rule": [rule | of_rule]}, "")
    assert explicit == parse_policy({"version": 7, "rule": [rule]}, "")


@pytest.mark.parametrize(
    ("key", "values"), [("types", REQUEST_TYPES), ("schemes", PROTOCOLS), ("hash_algos", MESSAGE_HASHES)]
)
def test_the_policy_reference_has_every_value(key, values):
    assert set(re.findall(r'"([\w-]+)"', " ".join(documented_keys()[key]))) == set(values)
