"""The sample rules of policy.toml, in every file that the project ships, are safe to copy."""

import re
import subprocess
import tomllib
from functools import cache

import pytest

from product import ROOT
from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.errors import NodeError
from tests.interface.sample_rules import PLACEHOLDERS, fill_placeholders

# A rule may be indented, commented out, or part of a string in a program. An empty line ends it.
RULE = re.compile(r"\[\[rule\]\][^\n`]*\n(?:[ #]*\w+ *=.*\n|[ #]*#.*\n)+")
PAGES = ("operators/approvers.md", "reference/decoding.md", "reference/policy.md")


@cache
def list_paying_rules():
    """Return each sample rule that pays without its holder, as its file and the text of each entry."""
    search = ("git", "grep", "--untracked", "-lIF", "[[rule]]", "--", ":!tests")
    names = subprocess.run(search, cwd=ROOT, capture_output=True, text=True, check=True).stdout.split()
    rules = [
        (name, {key: value.strip() for key, value in re.findall(r"(?m)^[ #]*(\w+) *= *([^#\n]*)", rule)})
        for name in names
        for rule in RULE.findall((ROOT / name).read_text("utf-8"))
    ]
    # A node accepts the demo's own policy only beside a coordinator on loopback.
    return [
        (name, rule)
        for name, rule in rules
        if name != "quickstart/nodes.py"
        and "Sign" in rule["types"]
        and ("requesters" in rule or rule["action"] not in ('"ask"', '"node"'))
    ]


def read_examples(page):
    return re.findall(r"^```toml\n(.*?)^```", (ROOT / "docs" / page).read_text("utf-8"), re.M | re.S)


def parse(example):
    return parse_policy(
        {"version": LocalPolicy.LATEST} | tomllib.loads(example), "https://quorate.example.com"
    )


def test_the_search_finds_rules_in_pages_comments_and_programs():
    expected = {
        *(f"docs/{page}" for page in PAGES),
        "signers/checks/policy.example.toml",
        "quickstart/payments.py",
    }
    assert {name for name, _ in list_paying_rules()} >= expected


@pytest.mark.security
def test_a_sample_rule_that_pays_has_placeholders_for_its_vault_and_its_requester():
    for name, rule in list_paying_rules():
        assert rule["vaults"] == '["VAULT_ID"]', name
        # The demo fills in its own vault, and removes the rule after two payments.
        assert name.startswith("quickstart/") or rule["requesters"] in ('["API_PUBLIC_KEY"]', "[]"), name


@pytest.mark.security
@pytest.mark.parametrize("placeholder", PLACEHOLDERS)
def test_a_rule_is_refused_until_each_placeholder_is_replaced(placeholder):
    example = fill_placeholders(read_examples("reference/policy.md")[0])
    with pytest.raises(NodeError, match=r"rule\[0\]\.(vaults|requesters)\[0\]"):
        parse(example.replace(PLACEHOLDERS[placeholder], placeholder))


@pytest.mark.parametrize("page", PAGES)
def test_the_documented_rules_are_accepted_and_reachable(page):
    assert read_examples(page)
    for example in read_examples(page):
        policy = parse(fill_placeholders(example))
        assert policy.rules
        assert not policy.find_unreachable_rules("")
