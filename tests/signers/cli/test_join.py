"""Tests of the `join` command, which creates and enrols a node and can be interrupted and repeated at any
step.
"""

import json
import os
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from signers.checks.rules import local_policy
from signers.cli import main
from signers.store.engine import encryption
from signers.store.identity import NodeIdentity
from signers.workflow.node import open_store
from tests.signers.http_server import ENROLLED, enrolment_handler, peers, reply, server
from tests.signers.platforms.helpers import has_mode
from wire.holders.holder_card import HolderCard

CODE = "one-time-code"


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Nobody names a folder here: the node is where its operator's home is."""
    for name in ("HOME", "USERPROFILE", "LOCALAPPDATA"):
        monkeypatch.setenv(name, str(tmp_path))
    return tmp_path


def run_command(*arguments: str, input: str | None = None) -> Result:
    return CliRunner().invoke(main, arguments, input=input)


def run_ok(*arguments: str, input: str | None = None) -> str:
    result = run_command(*arguments, input=input)
    assert result.exit_code == 0, result.output
    return result.output


def card(folder: Path) -> HolderCard:
    store = open_store(folder)
    try:
        return store.card()
    finally:
        store.close()


@pytest.mark.core
def test_join_enrols_the_node_and_creates_its_key_card_and_rules(home: Path) -> None:
    with server(reply(ENROLLED)) as (url, seen):
        output = run_ok("join", url, CODE)
    folder, own = home / ".quorate" / "node", card(home / ".quorate" / "node")
    assert json.loads(seen[0][2])["code"] == CODE
    assert own.node_id in output
    assert "words " not in output
    assert HolderCard.from_json(json.loads((folder / "card.json").read_text())) == own
    rules = local_policy.load_policy(folder / "policy.toml", url).rules
    assert {rule.action for rule in rules} == {"ask"}
    assert all(has_mode(path, 0o600) for path in folder.iterdir())
    assert has_mode((home / ".quorate" / "node.key"), 0o600)
    # The next commands need no option; what was printed says so.
    assert run_ok("keys") == ""
    assert " pair\n" in output
    assert "--" not in output.split("Next:")[1].replace("--page --start", "").replace("-page --keep", "")


def test_a_named_folder_and_password_appear_in_the_next_commands(home: Path) -> None:
    password = home / "password"
    encryption.write_private_text(password, "correct horse battery")
    options = ("--state", str(home / "own node"), "--password-file", str(password))
    with server(reply(ENROLLED)) as (url, _):
        output = run_ok(*options, "join", url, CODE)
    assert f"--state '{home}/own node' --password-file {password} pair" in output
    assert not (home / "own node.key").exists()
    assert run_ok(*options, "keys") == ""


@pytest.mark.parametrize("rest", ["/#node=", "#node=", "/account/recover#account-secret&node="])
def test_an_invitation_link_gives_the_address_and_the_code(home: Path, rest: str) -> None:
    with server(reply(ENROLLED)) as (url, seen):
        assert f"Joined {url} as alice." in run_ok("join", f" {url}{rest}{CODE}\n")
    assert json.loads(seen[0][2])["code"] == CODE
    assert "account-secret" not in str(seen)


@pytest.mark.core
@pytest.mark.parametrize(
    "rest",
    [
        "/account/recover#secret",
        "/#node=",
        "/#node=secret&pin=b",
        "/#notify=b&node=secret",
        "/?a#node=secret",
    ],
)
def test_a_malformed_invitation_link_is_refused_without_showing_its_secret(home: Path, rest: str) -> None:
    with server(reply(ENROLLED)) as (url, seen):
        output = run_command("join", url + rest).output
        assert run_command("join", url).exit_code == 2
    assert "bad_invitation" in output
    assert "secret" not in output
    assert not seen
    assert list(home.iterdir()) == []


def test_join_can_ask_for_a_password(home: Path) -> None:
    with server(reply(ENROLLED)) as (url, _):
        run_ok("join", url, CODE, "--ask-password", input="a long password\na long password\n")
    assert not (home / ".quorate" / "node.key").exists()
    assert run_command("keys", input="a long password\n").exit_code == 0
    assert "wrong_password" in run_command("keys", input="another password\n").output


@pytest.mark.parametrize(
    ("status", "answer"),
    [(403, {"error_code": 2025, "error_message": "unknown"}), (404, b"<html>"), (200, b"<html>"), (302, b"")],
)
def test_a_refusal_leaves_nothing_behind(home: Path, status: int, answer: Any) -> None:
    with server(reply(answer, status)) as (url, seen):
        result = run_command("join", url, CODE)
    assert len(seen) == 1
    assert result.exit_code == 3
    assert len(result.output.splitlines()) == 1
    assert list(home.iterdir()) == []


@pytest.mark.core
def test_join_leaves_no_files_if_the_coordinator_is_unreachable(home: Path) -> None:
    with server(reply(ENROLLED)) as (url, _):
        pass
    result = run_command("join", url, CODE)
    assert "the connection was refused" in result.output
    assert result.exit_code == 3
    assert "tls_required" in run_command("join", "http://quorate.example.com", CODE).output
    assert "bad_url" in run_command("join", "quorate.example.com", CODE).output
    assert list(home.iterdir()) == []


def test_an_abort_at_the_password_leaves_nothing_behind(home: Path) -> None:
    with server(reply(ENROLLED)) as (url, seen):
        assert run_command("join", url, CODE, "--ask-password", input="").exit_code == 1
    assert not seen
    assert list(home.iterdir()) == []


def test_a_refused_join_keeps_existing_files(home: Path) -> None:
    """Neither an identity, nor what others put beside it."""
    with server(enrolment_handler({"taken": "another node"})) as (url, _):
        run_ok("init", input="a long password\na long password\n")
        before = card(home / ".quorate" / "node")
        assert (
            "was used by another node" in run_command("join", url, "taken", input="a long password\n").output
        )
        assert card(home / ".quorate" / "node") == before
        (home / "nodes" / "bob").mkdir(parents=True, mode=0o700)
        assert run_command("--state", str(home / "nodes" / "alice"), "join", url, "taken").exit_code == 3
    assert [path.name for path in (home / "nodes").iterdir()] == ["bob"]


@pytest.mark.core
def test_join_can_be_repeated_after_a_lost_response(home: Path) -> None:
    """The coordinator has already enrolled this node, so no other node can use the code."""
    codes: dict[str, str] = {}

    def cut_off(request: BaseHTTPRequestHandler, body: bytes) -> None:
        codes[CODE] = json.loads(body)["holder_card"]["card"]["node_id"]
        request.close_connection = True

    with server(cut_off) as (url, seen):
        assert "unreachable" in run_command("join", url, CODE).output
        assert seen
    with server(enrolment_handler(codes)) as (url, _):
        assert "joined" in run_ok("join", url, CODE)
        assert codes[CODE] == card(home / ".quorate" / "node").node_id


@pytest.mark.parametrize("killed_before", [1, 2, 3])
def test_a_join_that_was_killed_can_be_repeated(
    home: Path, monkeypatch: pytest.MonkeyPatch, killed_before: int
) -> None:
    """Killed before it wrote the key file, the policy or the card."""
    codes: dict[str, str] = {}
    written: list[str] = []
    write = encryption.write_new_private_file

    def killed(path: Path, data: bytes) -> None:
        written.append(path.name)
        if len(written) == killed_before:
            raise SystemExit(137)
        write(path, data)

    with server(enrolment_handler(codes)) as (url, _):
        with monkeypatch.context() as patch:
            patch.setattr(encryption, "write_new_private_file", killed)
            assert run_command("join", url, CODE).exit_code == 137
        run_ok("join", url, CODE)
    assert written == ["node.key", "policy.toml", "card.json"][:killed_before]
    assert len(set(codes.values())) == 1
    assert {path.name for path in (home / ".quorate" / "node").iterdir()} >= {"policy.toml", "card.json"}


def test_a_repeated_join_changes_nothing(home: Path) -> None:
    folder = home / ".quorate" / "node"
    with server(enrolment_handler({})) as (url, _):
        run_ok("join", url, CODE)
        (folder / "policy.toml").write_text("version = 7\n")
        before = card(folder), (home / ".quorate" / "node.key").read_bytes()
        run_ok("join", url, CODE)
        assert (card(folder), (home / ".quorate" / "node.key").read_bytes()) == before
        assert (folder / "policy.toml").read_text() == "version = 7\n"
    with server(enrolment_handler({})) as (url, seen):
        assert "joined_elsewhere" in run_command("join", url, CODE).output
        assert not seen
    assert card(folder) == before[0]


def test_a_concurrent_second_join_is_refused_and_removes_nothing(home: Path) -> None:
    """The other one is still asked for its password, and given up: that must take nothing away."""
    folder = home / ".quorate" / "node"
    store = open_store(folder)
    assert store.database.lock()
    with server(reply(ENROLLED)) as (url, seen):
        assert "already_running" in run_command("join", url, CODE).output
        assert not seen
    store.close()
    assert (folder / "node.sqlite3").exists()


def test_command_line_options_override_environment_variables(
    home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    named = home / "named"
    monkeypatch.setenv("QUORATE_NODE_STATE", str(named))
    monkeypatch.setenv("QUORATE_NODE_KEY_FILE", str(home / "a.key"))
    run_ok("init")
    assert (named / "node.sqlite3").exists()
    assert run_ok("keys") == ""
    wrong = home / "wrong"
    encryption.write_private_text(wrong, "correct horse battery")
    assert "wrong_secret_kind" in run_command("--password-file", str(wrong), "keys").output
    both = run_command("--password-file", str(wrong), "--key-file", str(home / "a.key"), "keys")
    assert "Give only one of" in both.output
    monkeypatch.delenv("QUORATE_NODE_KEY_FILE")
    # Its key file is not the one beside the folder.
    assert "key_needed" in run_command("keys").output


# pin without a target: the coordinator lists the nodes, and people compare fingerprints


@pytest.mark.core
def test_r5_pin_stores_only_the_nodes_whose_fingerprints_were_confirmed(home: Path) -> None:
    bob, mallory = NodeIdentity.generate(), NodeIdentity.generate()
    with server(peers(("bob", bob), ("carol", mallory))) as (url, _):
        run_ok("join", url, CODE)
        output = run_ok("pin", input="y\nn\ntelephone\n")
        assert output.index("bob, run by its holder") < output.index("carol, run by its holder")
        listed = run_ok("pins")
        assert bob.node_id in listed
        assert "checked: telephone" in listed
        assert mallory.node_id not in listed
        # Nobody is pinned by pressing Enter, nor asked about again once pinned.
        again = run_ok("pin", input="\n")
        assert "bob" not in again
        assert "Nothing was pinned" in again
        assert run_ok("pins") == listed


def test_r4_a_card_that_the_coordinator_changed_is_refused(home: Path) -> None:
    shown = {"name": "bob", "holder_card": NodeIdentity.generate().card("api").to_json()}
    shown["holder_card"]["card"]["signing_key"] = os.urandom(32).hex()  # type: ignore[index]

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        reply({"peers": [shown]} if request.path.endswith("/peers") else ENROLLED)(request, body)

    with server(handle) as (url, _):
        run_ok("join", url, CODE)
        assert "bad_answer" in run_command("pin", input="y\nx\n").output
    assert run_ok("pins") == ""
