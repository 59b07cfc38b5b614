"""Each command that the manual or a message of the node gives to a holder has a control on the page."""

import ast
import re

import click
import pytest

from product import ROOT
from signers.checks.governance.acceptances import is_waived
from signers.cli import commands
from signers.store.store import HIGH_WATER, RESTORED_UNTIL
from signers.store.tables.shares import Quarantine
from tests.signers.holder_actions import approve_and_withhold, change_policy
from tests.signers.many_vaults import open_key_gen
from tests.signers.sign_requests import text_to_sign
from tests.signers.web.page_client import hidden_fields, holder, words
from tests.signers.world import DAY, VAULT, now_ms

__all__ = ["holder"]

TABLE = (ROOT / "docs/holders/troubleshooting.md").read_text("utf-8").partition("## Commands")[2]
CONTROLS = {
    command: re.findall(r"\*\*(.+?)\*\*", place)
    for cell, place in re.findall(r"^\| (`.*) \| (.*) \|$", TABLE, re.MULTILINE)
    for command in re.findall(r"`(.+?)`", cell)
}
# These configure a node, or move keys and proofs through files. None of them is a remedy in the app.
TERMINAL_ONLY = {
    *("app", "run", "unit", "init", "enrol", "confirm-page", "self-test", "wallet-party", "backup keep"),
    *("change-password", "card method", "keys", "decode", "anchor export", "anchor pin"),
    *("backup retract", "import bring", "export offer", "export open"),
}


def list_commands():
    context = click.Context(commands.main)
    for name in commands.main.list_commands(context):
        group = getattr(commands.main.get_command(context, name), "commands", [""])
        yield from (f"{name} {each}".strip() for each in group)


def list_advice():
    """Yield the holders' pages of the manual, and every string of the running node except docstrings."""
    for pattern in (
        "holders/*.md",
        "concepts.md",
        "console/*.md",
        "**/incidents.md",
        "**/restore.md",
        "**/security.md",
        "**/replacing-a-node.md",
    ):
        yield from (path.read_text("utf-8") for path in (ROOT / "docs").glob(pattern))
    upgrading = (ROOT / "docs/operators/upgrading.md").read_text("utf-8")
    yield upgrading.split("\n## Switching an unproved vault\n")[1].partition("\n## ")[0]
    for folder in ("workflow", "checks", "store"):
        for path in (ROOT / "signers" / folder).rglob("*.py"):
            nodes = list(ast.walk(ast.parse(path.read_text("utf-8"))))
            docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
            yield from (str(each.value) for each in {*nodes} - docstrings if isinstance(each, ast.Constant))


@pytest.fixture
def troubled(keyed):
    """Put node a into every state for which the page has a repair, and return a change that it approved."""
    store = keyed.store("a")
    keyed.approve(text_to_sign(keyed), "a")
    text_to_sign(keyed, "another")
    for number in range(2):
        open_key_gen(keyed, number)
    change = approve_and_withhold(keyed, change_policy(keyed, required_approvals=3), "a")
    store.shares.set_quarantine(Quarantine(VAULT, "main", 2, "behind", "a set is missing", 1))
    store.set_setting(RESTORED_UNTIL, str(now_ms() + DAY))
    store.set_setting(HIGH_WATER, str(now_ms() + DAY))
    return change


def test_every_advised_command_is_in_the_table():
    advice = " ".join(" ".join(list_advice()).split())
    advised = {each for each in list_commands() if re.search(rf"(`|quorate-signer ){each}[` ]", advice)}
    assert advised - TERMINAL_ONLY == CONTROLS.keys()


@pytest.mark.core
def test_every_control_in_the_table_can_be_reached_by_links(troubled, holder):
    paths, names = ["/"], {"Join", "Restore a backup"}  # These come before there is a node.
    for path in paths:
        page = holder.get(path)[1]
        names |= {words(text) for text in re.findall(r"<(?:a|button)\b[^>]*>([^<]*)", page)}
        paths += {*re.findall(rf'<a [^>]*href="{holder.prefix}([^"]*)', page)} - {*paths}
    assert {name for each in CONTROLS.values() for name in each} - names == set()


@pytest.mark.core
def test_each_repair_needs_its_tick_and_ends_its_state(keyed, troubled, holder):
    assert holder.post("/repairs", token=holder.token, vault=VAULT)[0].status == 409
    for name, text in (("clock", "clock went back"), ("quarantine", "in quarantine"), ("rules", "suspended")):
        assert text in holder.get("/repairs")[1]
        fields = holder.hidden("/repairs") | {"confirmed": name}
        assert text not in holder.post("/repairs", **fields)[1]
    assert (
        "Accept the change"
        not in holder.post("/repairs/review", token=holder.token, request=troubled.digest)[1]
    )
    assert not is_waived(keyed.store("a"), troubled.intent, "a refusal")
    page = holder.post("/repairs/review", token=holder.token, request=troubled.intent.request_id)[1]
    assert "PolicyChange: Change the policy" in page
    for changes, accepts in (({"shown": ""}, False), ({}, True)):
        holder.post("/repairs", **hidden_fields(page) | changes, confirmed="change")
        assert is_waived(keyed.store("a"), troubled.intent, "a refusal") == accepts


def test_the_clock_repair_is_offered_only_while_the_clock_is_behind(keyed, holder):
    assert "Trust this clock" not in holder.get("/repairs")[1]
    keyed.store("a").set_setting(HIGH_WATER, str(now_ms() + DAY))
    assert "Trust this clock" in holder.get("/repairs")[1]
