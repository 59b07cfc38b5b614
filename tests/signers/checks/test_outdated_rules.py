"""An outdated policy.toml: how the node pauses it and says so, and how its holder updates it (R35)."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from signers.checks.rules.local_policy import load_policy
from signers.cli.commands import main
from signers.errors import NodeError
from signers.workflow.rule_file import RuleFile
from tests.signers.checks.client_requests import ASK, RULE
from tests.signers.checks.local_rules import URL
from tests.signers.holder_actions import write_policies
from tests.signers.node_records import code_after_sync, own_decision, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.sign_requests import pay
from tests.signers.web.page_client import hidden_fields, holder

__all__ = ["holder"]

pytestmark = pytest.mark.security

LIMIT = f'{RULE}requesters = ["*"]\nper_day = {{ ETH = "9" }}  # The board chose this.\naction = "auto"\n'
OLD = f"# Until 2025: version = 4\nversion = 6  # Do not change.\n{LIMIT}"
NEW = OLD.replace("version = 6", "version = 7")
UNLIMITED = f'version = 1\n{RULE}action = "auto"\n'


@pytest.fixture
def file(keyed):
    write_policies(keyed, OLD, "a")
    return keyed.nodes["a"].policy_path


def verdict(world, nonce):
    request = pay(world, 1, nonce)
    world.sync("a")
    return stored_record(world, request).verdict


@pytest.mark.core
@pytest.mark.paired
def test_payments_wait_for_the_holder_until_the_command_has_updated_the_file(keyed, file):
    assert verdict(keyed, 0) == "ask"
    declined = keyed.command("a", "policy", "--upgrade", input="n\n")
    assert (declined.exit_code, file.read_text()) == (1, OLD)
    for text in ("at most 9 ETH in 24 hours", "compromised coordinator", "whole balance and consolidations"):
        assert text in declined.output
    assert "payments with a memo" not in declined.output
    assert keyed.command("a", "policy", "--upgrade", input="y\n").exit_code == 0
    assert (file.read_text(), verdict(keyed, 1)) == (NEW, "auto")
    assert "is up to date" in keyed.command("a", "policy", "--upgrade").output


@pytest.mark.paired
def test_an_approval_that_a_rule_gave_before_the_pause_goes_back_to_the_holder(keyed):
    write_policies(keyed, NEW)
    request = pay(keyed, 1, 0)
    keyed.sync("a")
    assert own_decision(keyed, request) == "approve"
    write_policies(keyed, OLD, "a")
    keyed.sync(*"bab" * 3)
    assert "not_automatic" in [each.code for each in keyed.store("a").log_entries()]


@pytest.mark.paired
def test_a_service_signer_refuses_until_its_file_is_updated_and_still_refreshes(make_world):
    world = make_world(*"abc", kinds={"c": "service"})
    world.keygen()
    for node in world.nodes.values():
        node.signing.pairwise_setup.finish_one()
    rotation = RULE.replace("Sign", "Refresh") + 'action = "auto"\n'
    write_policies(world, OLD + rotation, "c")
    payment, refresh = pay(world, 1, 0), world.ask.refresh()
    assert code_after_sync(world, payment, "c") == "outdated_rules"
    assert stored_record(world, refresh, "c").verdict == "auto"
    world.command("c", "policy", "--upgrade", input="y\n")
    world.sync("c")
    assert stored_record(world, payment, "c").verdict == "auto"


@pytest.mark.parametrize(
    ("text", "is_paused"),
    [
        (OLD, True),
        (f'version = 2\npasskey_alone = ["Sign"]\n{ASK}', True),
        (f"version = 6\n{ASK}", False),
        (f"demo = true\n{OLD}", False),
        (NEW, False),
    ],
    ids=["automatic", "passkey alone", "asks", "demo", "current"],
)
def test_the_pause_is_in_the_log_a_notification_the_page_and_the_report(
    keyed, holder, monkeypatch, caplog, text, is_paused
):
    write_policies(keyed, text, "a")
    node, phone, said = (
        keyed.nodes["a"],
        NotificationInbox(keyed, monkeypatch),
        "approves no payment by itself",
    )
    assert sum(said in each for each in phone.news() + phone.news()) == is_paused
    assert caplog.text.count(said) == is_paused
    assert (said in keyed.command("a", "policy").output) == is_paused
    assert (said in holder.get("/")[1]) == is_paused
    node.setup_reporter.send_if_changed(node.transport)
    assert keyed.mailbox.setup_reports[keyed.node_id("a")].outdated_rules == is_paused
    write_policies(keyed, NEW, "a")
    node.setup_reporter.send_if_changed(node.transport)
    assert not keyed.mailbox.setup_reports[keyed.node_id("a")].outdated_rules


def test_an_invalid_file_is_not_reported_as_paused_and_leaves_the_page_open(keyed, holder):
    write_policies(keyed, "version = ", "a")
    assert (keyed.nodes["a"].has_paused_rules(), holder.get("/")[0].status) == (False, 200)


@pytest.mark.parametrize("name", ["allow_old_ecdsa", "allow_unproved_keys"])
@pytest.mark.parametrize("value", ["true", "false"])
def test_an_obsolete_entry_loads_with_a_warning(world, name, value):
    write_policies(world, f"{name} = {value}\n{NEW}", "a")
    assert f"WARNING: `{name}` is obsolete" in world.command("a", "policy").output


def test_the_page_updates_only_the_file_that_it_has_shown(holder, file):
    assert "/rules/upgrade" in holder.get("/rules")[1]
    page = holder.get("/rules/upgrade")[1]
    for text in ("without asking you", "at most 9 ETH in 24 hours", "compromised", "consolidations"):
        assert text in page
    file.write_text(edited := OLD.replace('"9"', '"900"'))
    assert holder.post("/rules/upgrade", **hidden_fields(page, "upgrade"))[0].status >= 400
    assert file.read_text() == edited
    assert holder.post("/rules/upgrade", **holder.hidden("/rules/upgrade", "upgrade"))[0].status == 303
    assert file.read_text() == NEW.replace('"9"', '"900"')
    assert "/rules/upgrade" not in holder.get("/rules")[1]


def test_the_update_never_adds_a_requester_or_a_limit(keyed, holder, file):
    file.write_text(UNLIMITED)
    result, page = keyed.command("a", "policy", "--upgrade", input="y\n"), holder.get("/rules/upgrade")[1]
    for entry in ("requesters", "per_day"):
        assert f"rule[0].{entry} is missing" in result.output
        assert f"`{entry}` of rule 1 is missing" in page
    assert (result.exit_code, file.read_text(), 'name="shown"' in page) == (1, UNLIMITED, False)


def test_the_command_keeps_an_edit_that_was_made_while_it_asked(keyed, file, monkeypatch):
    monkeypatch.setattr("click.confirm", lambda *_, **__: file.write_text(OLD + ASK))
    assert "has changed since it was shown" in keyed.command("a", "policy", "--upgrade").output
    assert (file.read_text(), list(file.parent.glob(".policy*"))) == (OLD + ASK, [])


@pytest.mark.parametrize(
    "line", ["version = 6", "version=6", '"version" = 6', "\tversion\t=\t6", "version = +6", "version = 0x6"]
)
@pytest.mark.parametrize(("start", "end"), [("", "\n"), ("\ufeff", "\r\n"), ("", "\r")])
def test_the_update_changes_no_other_byte(tmp_path, line, start, end):
    def encode(entry):
        return (start + OLD.replace("version = 6", entry).replace("\n", end)).encode()

    (path := tmp_path / "policy.toml").write_bytes(encode(line))
    file = RuleFile(path, URL)
    file.save(file.draft_upgrade()[0])
    assert path.read_bytes() == encode(line.rstrip("+0x6") + "7")


@pytest.mark.parametrize("step", ["signers.platforms.files.sync", "pathlib.Path.replace"])
def test_a_crash_leaves_the_old_file_and_a_second_attempt_works(tmp_path, monkeypatch, step):
    def crash(*_):
        raise SystemExit

    (path := tmp_path / "policy.toml").write_text(OLD)
    file = RuleFile(path, URL)
    with monkeypatch.context() as broken:
        broken.setattr(step, crash)
        with pytest.raises(SystemExit):
            file.save(file.draft_upgrade()[0])
    assert path.read_text() == OLD
    file.save(file.draft_upgrade()[0])
    assert not load_policy(path, URL).is_outdated


def test_another_user_cannot_leave_a_file_that_the_node_could_not_read(tmp_path, monkeypatch):
    (path := tmp_path / "policy.toml").write_text(OLD)
    file = RuleFile(path, URL)
    with monkeypatch.context() as other:
        owner = SimpleNamespace(st_uid=tmp_path.stat().st_uid + 1)
        other.setattr(Path, "stat", lambda self, **more: owner if self == tmp_path else os.stat(self, **more))
        with pytest.raises(NodeError, match="run this as the user who owns"):
            file.save(file.draft_upgrade()[0])
    assert path.read_text() == OLD


def test_the_command_tells_a_service_signers_operator_that_open_payments_will_be_signed(tmp_path):
    options = ["--state", str(tmp_path / "node"), "--key-file", str(tmp_path / "key")]
    assert CliRunner().invoke(main, [*options, "init", "--kind", "service"]).exit_code == 0
    (tmp_path / "node" / "policy.toml").write_text(OLD)
    declined = CliRunner().invoke(main, [*options, "policy", "--upgrade"], input="n\n")
    assert "First cancel those that were paid in another way" in declined.output
    assert "still need your decision" not in declined.output
