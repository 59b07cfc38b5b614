"""Tests that hold the references of the REST API, of the command line and of policy.toml to the code."""

import json
import os
import re
import subprocess
import sys
import tomllib
from dataclasses import MISSING, fields

import pytest

from config import celery_app
from mpc.message_hash import MESSAGE_HASHES
from product import ROOT
from signers.checks.rules.local_policy import LocalPolicy, LocalRule, parse_policy
from signers.cli.commands import HELP_SECTIONS
from tests.interface import openapi_document, reference_tables
from tests.interface.cli_reference import PAGE
from wire.intents.intent import REQUEST_TYPES
from wire.intents.sign_batch import PROTOCOLS

POLICY_PAGE = ROOT / "docs" / "reference" / "policy.md"


def test_the_cli_reference_is_up_to_date(tmp_path):
    # A fresh process, because the generator loads other Django settings than the tests do.
    generated = subprocess.run(
        [sys.executable, "-m", "tests.interface.cli_reference"],
        cwd=ROOT,
        env=os.environ | {"QUORATE_STATE": str(tmp_path)},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    ).stdout
    assert PAGE.read_text() == generated, "run: python -m tests.interface.cli_reference --update"


def test_the_committed_openapi_document_is_the_one_that_the_coordinator_serves(client):
    committed = json.loads(openapi_document.FILE.read_text())
    # A diff of two such large documents would take pytest minutes.
    is_current = committed == client.get("/v2/openapi.json").json()
    assert is_current, f"run: {openapi_document.COMMAND}"


@pytest.mark.parametrize("page", reference_tables.PAGES, ids=lambda page: page.name)
def test_the_tables_of_jobs_and_events_are_up_to_date(page):
    assert page.read_text() == reference_tables.render(page), f"run: {reference_tables.COMMAND}"


def test_the_table_of_jobs_has_every_public_task_under_a_function_name_of_its_own():
    functions = dict(re.findall(r"^\| `(\S+)` \|.* `(\w+)` in `", reference_tables.render_jobs(), re.M))
    celery_app.loader.import_default_modules()
    assert set(functions) >= {x for x in celery_app.tasks if not x.startswith(("celery.", "tests."))} > set()
    assert len(set(functions.values())) == len(functions)


def documented_commands():
    """Return the words of each command's synopsis, by the name of the command."""
    synopses = re.findall(r"^(?:\* )?`(quorate[\w-]*(?: [a-z][\w-]*)*)([^`]*)`", PAGE.read_text(), re.M)
    return {name: re.findall(r"[\w-]+", usage) for name, usage in synopses}


def test_the_cli_reference_lists_arguments_and_follows_the_task_groups():
    documented = documented_commands()
    assert re.findall(r"^quorate-signer (\S+)$", "\n".join(documented), re.M) == [
        command for commands in HELP_SECTIONS.values() for command in commands
    ]
    assert "REQUEST" in documented["quorate-signer show"]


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


@pytest.mark.parametrize("page", ["reference/policy.md", "holders/approving.md"])
def test_the_documented_rules_are_accepted_and_reachable(page):
    examples = re.findall(r"^```toml\n(.*?)^```", (ROOT / "docs" / page).read_text(), re.M | re.S)
    assert examples
    for example in examples:
        policy = parse_policy(
            {"version": LocalPolicy.LATEST} | tomllib.loads(example), "https://quorate.example.com"
        )
        assert policy.rules
        assert not policy.find_unreachable_rules("")
