"""Tests of the node's command line, through click and as real processes."""

import json
import os
import signal
import subprocess
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from mpc.base58 import b58encode
from mpc.xpub import COBO, ExtendedPublicKey
from product import ROOT
from quickstart.processes import python_command
from signers.cli import main
from signers.errors import NodeError
from signers.store.engine import encryption
from signers.store.engine.encryption import Keyring
from signers.workflow.node import open_store
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.cli.running import as_key_file, run, run_ok
from tests.signers.http_server import EMPTY, reply, serve_mailbox, server
from tests.signers.platforms.helpers import has_mode, set_mode
from tests.signers.world import ASK_POLICY, DEMO_POLICY, World
from tests.waiting import wait_for
from verifier.quorate_verify import verify
from wire.address_list import AddressQuery, list_addresses
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import HolderCard, identity_hash


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    run_ok(tmp_path / "n1", "init")
    return tmp_path / "n1"


def test_init_makes_private_files(folder: Path) -> None:
    assert has_mode(folder, 0o700)
    files = [path for path in folder.iterdir() if path.is_file()]
    assert "node.sqlite3" in {path.name for path in files}
    assert all(has_mode(path, 0o600) for path in files)
    assert has_mode(folder.with_suffix(".key"), 0o600)


def test_init_twice_keeps_the_first(folder: Path) -> None:
    before = run_ok(folder, "info")
    result = run(folder, "init")
    assert result.exit_code == 1
    assert "already_initialised" in result.output
    assert run_ok(folder, "info") == before


@pytest.mark.parametrize("mode", [0o755, 0o710, 0o707])
def test_a_folder_that_others_can_enter_is_refused(folder: Path, mode: int) -> None:
    set_mode(folder, mode)
    assert "state_not_private" in run(folder, "info").output
    folder.chmod(0o700)


@pytest.mark.core
def test_a_database_that_others_can_read_is_refused(folder: Path) -> None:
    set_mode(folder / "node.sqlite3", 0o644)
    assert "state_not_private" in run(folder, "info").output


@pytest.mark.core
def test_info_shows_id_fingerprint_and_qr_without_a_password(folder: Path) -> None:
    result = CliRunner().invoke(main, ["--state", str(folder), "info", "--qr"])
    assert result.exit_code == 0
    card = HolderCard.from_json(json.loads(run_ok(folder, "info", "--json")))
    assert card.node_id in result.output
    assert grouped_code(identity_hash(card.signing_key, card.encryption_key)) in result.output
    assert "█" in result.output


def test_a_card_given_to_another_node_becomes_a_pin(folder: Path, tmp_path: Path) -> None:
    run_ok(tmp_path / "n2", "init")
    card = tmp_path / "n2.card.json"
    card.write_text(run_ok(tmp_path / "n2", "info", "--json"))
    output = run_ok(folder, "pin", str(card), "--checked-how", "by telephone")
    node_id = HolderCard.from_json(json.loads(card.read_text())).node_id
    assert node_id in output
    listed = run_ok(folder, "pins")
    assert node_id in listed
    assert "by telephone" in listed
    assert "n2" in listed


@pytest.mark.core
def test_a_full_node_id_can_be_pinned_and_a_malformed_one_is_refused(folder: Path, tmp_path: Path) -> None:
    run_ok(tmp_path / "n2", "init")
    node_id = HolderCard.from_json(json.loads(run_ok(tmp_path / "n2", "info", "--json"))).node_id
    pinned = run_ok(folder, "pin", node_id, "--label", "n2", "--checked-how", "qr", "--kind", "service")
    assert node_id in pinned
    assert "run by the coordinator's operator" in run_ok(folder, "pins")
    result = run(folder, "pin", node_id, "--label", "n2", "--checked-how", "qr")
    assert "kind_needed" in result.output  # R1: an id says nothing about who runs the node
    for bad in (node_id[:-5], "quo", "hello", "quo0OIl"):
        result = run(folder, "pin", bad, "--label", "x", "--checked-how", "qr", "--kind", "api")
        assert "bad_node_id" in result.output, bad


def test_unpin_removes_a_pin(folder: Path, tmp_path: Path) -> None:
    run_ok(tmp_path / "n2", "init")
    card = tmp_path / "n2.card"
    card.write_text(run_ok(tmp_path / "n2", "info", "--json"))
    run_ok(folder, "pin", str(card), "--checked-how", "in person")
    peer = HolderCard.from_json(json.loads(card.read_text())).node_id
    assert peer in run_ok(folder, "pins")
    run_ok(folder, "unpin", peer)
    assert peer not in run_ok(folder, "pins")
    assert "not_pinned" in run(folder, "unpin", peer).output


@pytest.mark.parametrize("field", ["node_id", "signing_key", "encryption_key", "version"])
def test_r4_a_card_whose_keys_do_not_give_the_id_is_refused(folder: Path, tmp_path: Path, field: str) -> None:
    run_ok(tmp_path / "n2", "init")
    run_ok(tmp_path / "n3", "init")
    card = json.loads(run_ok(tmp_path / "n2", "info", "--json"))
    other = json.loads(run_ok(tmp_path / "n3", "info", "--json"))
    card["card"][field] = 2 if field == "version" else other["card"][field]
    path = tmp_path / "card.json"
    path.write_text(json.dumps(card))
    result = run(folder, "pin", str(path), "--checked-how", "not at all")
    assert result.exit_code == 1
    assert "bad_card" in result.output
    assert run_ok(folder, "pins") == ""


def test_pinning_needs_the_operators_secret(folder: Path, tmp_path: Path) -> None:
    run_ok(tmp_path / "n2", "init")
    card = tmp_path / "card.json"
    card.write_text(run_ok(tmp_path / "n2", "info", "--json"))
    wrong = ["--state", str(folder), "--key-file", str(tmp_path / "n2.key")]
    result = CliRunner().invoke(main, [*wrong, "pin", str(card), "--checked-how", "x"])
    assert "wrong_key_file" in result.output
    assert run_ok(folder, "pins") == ""


def test_a_node_does_not_pin_itself(folder: Path) -> None:
    node_id = HolderCard.from_json(json.loads(run_ok(folder, "info", "--json"))).node_id
    assert (
        "own_node"
        in run(folder, "pin", node_id, "--label", "me", "--checked-how", "x", "--kind", "api").output
    )


@pytest.mark.core
def test_the_error_for_an_uninitialised_folder_suggests_init(tmp_path: Path) -> None:
    result = run(tmp_path / "none", "info")
    assert result.exit_code == 1
    assert "not_initialised" in result.output
    assert "run `init`" in result.output


@pytest.mark.parametrize("command", ["info", "keys", "pins", "requests", "run"])
def test_a_mistyped_folder_is_not_made_into_a_node(tmp_path: Path, command: str) -> None:
    assert "not_initialised" in run(tmp_path / "mistyped", command).output
    assert not (tmp_path / "mistyped").exists()


def test_a_password_is_asked_for_twice_and_must_be_long(tmp_path: Path) -> None:
    arguments = ["--state", str(tmp_path / "p"), "init"]
    short = CliRunner().invoke(main, arguments, input="short\nshort\n")
    assert "password_too_short" in short.output
    result = CliRunner().invoke(main, arguments, input="a long password\na long password\n")
    assert result.exit_code == 0, result.output
    assert "a long password" not in result.output


def test_after_change_password_only_the_new_password_unlocks_the_node(folder: Path, tmp_path: Path) -> None:
    new = tmp_path / "password"
    new.write_text("correct horse battery\n")
    new.chmod(0o600)
    assert "Changed the password" in run_ok(folder, "change-password", "--new-password-file", str(new))
    assert "wrong_secret_kind" in run(folder, "keys").output
    by_password = ["--state", str(folder), "--password-file", str(new)]
    assert CliRunner().invoke(main, [*by_password, "keys"]).exit_code == 0
    new.write_text("another long password\n")
    assert "wrong_password" in CliRunner().invoke(main, [*by_password, "keys"]).output


@pytest.mark.core
def test_r15_clock_reset_unblocks_a_node_whose_clock_was_a_year_ahead(folder: Path, tmp_path: Path) -> None:
    """Backups are made and proved meanwhile; an open store, as a running node has, needs no restart."""
    real, year = int(time.time() * 1000), 365 * 24 * 3600 * 1000
    store = open_store(folder)
    store.set_setting("time_high_water", str(real + year))
    with pytest.raises(NodeError, match="signer clock reset"):
        store.now()
    password, kept = tmp_path / "password", tmp_path / "kept"
    password.write_text("a password for backups")
    password.chmod(0o600)
    kept.mkdir()
    backups = [run_ok(folder, "backup", "keep", str(kept), "--backup-password-file", str(password))]
    [made] = kept.iterdir()
    backups += [run_ok(folder, "backup", "drill", str(made), "--backup-password-file", str(password))]
    assert all(f"{time.gmtime().tm_year}" in said for said in backups)

    assert run(folder, "clock", "reset", input="n\n").exit_code == 1
    with pytest.raises(NodeError, match="the system clock shows"):
        store.now()
    run_ok(folder, "clock", "reset", input="y\n")
    assert real <= store.now() < real + year / 2
    assert store.log_entries()[-1].code == "clock_reset"
    store.close()


def test_policy_shows_and_checks_the_file(folder: Path) -> None:
    assert run_ok(folder, "policy") == "Everything else is refused (default deny).\n"
    (folder / "policy.toml").write_text(ASK_POLICY)
    assert "rule 0: ask for KeyGen" in run_ok(folder, "policy")
    vault = "7d235d04-8439-4abc-a3d6-8eb749685d72"
    late = ASK_POLICY.split("7\n", 1)[1].replace('["*"]', f'["{vault}"]')
    (folder / "policy.toml").write_text(ASK_POLICY + late)
    shown = run_ok(folder, "policy")
    assert "WARNING: this rule never matches: earlier rules already match every request" in shown
    assert f"does not know vault {vault}" in shown
    paying = late.replace("'KeyGen', ", "").replace(
        late.partition("types = ")[2].partition("\n")[0], '["Sign"]'
    )
    (folder / "policy.toml").write_text(f'version = 7\n{paying}to = ["*"]\nhours = "08:00-18:00"\n')
    assert "  to anybody; 08:00-18:00 UTC\n" in (shown := run_ok(folder, "policy"))
    assert "outdated" not in shown
    (folder / "policy.toml").write_text(DEMO_POLICY)
    assert "demo_needs_loopback" in run(folder, "policy").output


def test_enrol_sends_the_card_and_remembers_the_coordinator(folder: Path) -> None:
    with server(reply({"organisation_id": "org-1", "name": "n1"})) as (url, seen):
        assert f"Enrolled with {url} as n1" in run_ok(folder, "enrol", url, "one-time-code")
    path, _, body = seen[0]
    assert path == "/node/v1/enrol"
    sent = json.loads(body)
    assert sent["code"] == "one-time-code"
    assert HolderCard.from_json(sent["holder_card"]).kind == "api"
    assert url in run_ok(folder, "info")


def test_a_refused_enrolment_exits_with_status_3(folder: Path) -> None:
    answer = {"error_code": 2025, "error_message": "unknown code", "error_id": "1"}
    with server(reply(answer, 403)) as (url, _):
        result = run(folder, "enrol", url, "used")
    assert result.exit_code == 3
    assert "unknown code" in result.output
    assert "tls_required" in run(folder, "enrol", "http://example.com", "x").output


# requests: the node's folder comes from a world, its coordinator is a real HTTP server over the world's
# mailbox


def test_show_and_approve_print_the_intent_in_words(world: World) -> None:
    request = world.open_request(description="For the \x1b[31mtreasury")
    world.sync("a")
    folder = as_key_file(world, "a")
    listed = run_ok(folder, "requests")
    assert request.intent.request_id in listed
    assert "awaiting your approval" in listed
    shown = run_ok(folder, "show", request.digest[:10])
    for text in (
        "any 2 of its 3 holders",
        "Holders needed in addition to the service signers: 2",
        grouped_code(bytes.fromhex(request.digest)),
        "treasury",
    ):
        assert text in shown
    assert "\x1b" not in shown
    assert "this node" in shown
    assert "words        " not in shown
    for name in ("b", "c"):
        assert world.node_id(name) in shown

    with serve_mailbox(world, "a") as (url, _):
        world.store("a").set_setting("coordinator", url)
        refused = run(folder, "approve", request.intent.request_id, input="n\n")
        assert refused.exit_code == 1
        assert not request.decisions
        assert "Approve this request?" in refused.output
        assert "approved" in run_ok(folder, "approve", request.intent.request_id, "--yes")
    assert request.decisions[world.node_id("a")].decision == "approve"
    assert "your decision: approve" in run_ok(folder, "requests")


@pytest.mark.core
def test_approve_fetches_a_request_that_the_node_has_not_received_yet(world: World) -> None:
    """Whoever copies the id from a page may be faster than the node."""
    request = world.open_request()
    folder = as_key_file(world, "a")
    with serve_mailbox(world, "a") as (url, _):
        world.store("a").set_setting("coordinator", url)
        assert "approved" in run_ok(folder, "approve", request.intent.request_id, "--yes")
        assert "unknown_request" in run(folder, "reject", "ffffffffff", "--reason", "mistyped").output
    assert request.decisions[world.node_id("a")].decision == "approve"


def test_reject_is_delivered_at_once_and_ends_the_request(world: World) -> None:
    request = world.open_request()
    world.sync("a")
    folder = as_key_file(world, "a")
    with serve_mailbox(world, "a") as (url, _):
        world.store("a").set_setting("coordinator", url)
        assert "rejected" in run_ok(folder, "reject", request.digest, "--reason", "not agreed")
    assert request.state == "Rejected"
    assert request.decisions[world.node_id("a")].reason == "not agreed"
    assert "rejected" in run(folder, "approve", request.digest, "--yes").output


@pytest.mark.core
def test_a_decision_is_delivered_later_if_the_coordinator_is_unreachable(world: World) -> None:
    request = world.open_request()
    world.sync("a")
    folder = as_key_file(world, "a")
    with serve_mailbox(world, "a") as (url, _):
        world.store("a").set_setting("coordinator", url)
    output = run_ok(folder, "approve", request.digest, "--yes")
    assert "not delivered yet" in output
    assert not request.decisions
    world.sync("a")
    assert request.decisions[world.node_id("a")].decision == "approve"


@pytest.mark.core
def test_a_refused_request_cannot_be_approved(world: World) -> None:
    (world.state("a") / "policy.toml").unlink()
    request = world.open_request()
    world.sync("a")
    folder = as_key_file(world, "a")
    assert "refused: no_rule" in run_ok(folder, "requests")
    result = run(folder, "approve", request.digest, "--yes")
    assert result.exit_code == 1
    assert "no_rule" in result.output
    assert "unknown_request" in run(folder, "show", "ffffffffff").output
    # The node remembers what it refused, and says so to its operator.
    line = next(line for line in run_ok(folder, "log").splitlines() if "no_rule" in line)
    assert request.digest in line
    assert line.startswith("20")


@pytest.mark.core
def test_keys_come_from_the_nodes_own_store(world: World) -> None:
    world.keygen()
    held = world.nodes["a"].keys()[0]
    folder = as_key_file(world, "a")
    output = run_ok(folder, "keys")
    for root in held.root_keys:
        assert root.xpub in output
    assert "any 2 of 3" in output
    below = run_ok(folder, "keys", "--path", "m/44/501")
    root = ExtendedPublicKey.parse(held.root_keys[1].xpub, "ed25519")
    for rule in ("", COBO):
        assert f"Solana {b58encode(replace(root, rule=rule).derive((44, 501)).key)}" in below
    assert replace(root, rule=COBO).encode() in below
    listed = json.loads(run_ok(folder, "keys", "--json", "--path", "m/44/501"))
    assert {each["xpub"] for each in listed[0]["keys_at"]} >= {
        replace(root, rule=rule).derive((44, 501)).encode() for rule in ("", COBO)
    }
    assert [root["xpub"] for root in listed[0]["root_keys"]] == [root.xpub for root in held.root_keys]


@pytest.mark.core
def test_addresses_come_from_the_nodes_own_store(world: World) -> None:
    world.keygen()
    roots = [ExtendedPublicKey.parse(root.xpub, root.curve) for root in world.nodes["a"].keys()[0].root_keys]
    vault, folder = world.nodes["a"].keys()[0].vault_id, as_key_file(world, "a")
    expected = list_addresses(roots, AddressQuery(chain="btc", type="p2tr", first=7, count=1))
    options = ("addresses", vault, "--chain", "BTC", "--type", "p2tr", "--from", "7", "--count", "1")
    assert json.loads(run_ok(folder, *options, "--json")) == expected
    row = expected["addresses"][0]
    assert run_ok(folder, *options).split() == [row["path"], row["address"], *expected["descriptors"]]
    assert "--type" in run(folder, "addresses", vault, "--chain", "sol", "--type", "p2tr").output
    other = run(folder, "addresses", vault[::-1], "--chain", "sol")
    assert "no_anchor" in other.output
    # For payers who know one holder, without any coordinator.
    _, fault = verify(run_ok(folder, *options, "--attest"), None, node_id=world.node_id("b"))
    assert fault is None, fault
    world.store("a").anchors.mark_exported(vault, 1)
    warned = run(folder, *options, "--json")
    assert "EXPORTED 1970" in warned.stderr
    assert json.loads(warned.stdout) == expected


# processes


def command(folder: Path, *arguments: str) -> tuple[str, ...]:
    key = str(folder.with_suffix(".key"))
    return python_command("-m", "signers", "--state", str(folder), "--key-file", key, *arguments)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_run_serves_until_stopped_and_only_once_per_folder(folder: Path, number: signal.Signals) -> None:
    with server(reply({"organisation_id": None, "name": "n1"})) as (url, _):
        run_ok(folder, "enrol", url, "code")

    def long_poll(request: Any, body: bytes) -> None:
        time.sleep(json.loads(body)["wait_ms"] / 1000)
        reply(EMPTY)(request, body)

    with server(long_poll) as (url, seen):
        store = open_store(folder)
        store.set_setting("coordinator", url)
        store.close()
        process = subprocess.Popen(command(folder, "run"), cwd=ROOT, stderr=subprocess.PIPE, text=True)
        try:
            wait_for(lambda: bool(seen), seconds=20)
            assert int((folder / "node.pid").read_text()) == process.pid
            second = subprocess.run(
                command(folder, "run"), cwd=ROOT, capture_output=True, text=True, timeout=30, check=False
            )
            assert second.returncode == 1
            assert "already_running" in second.stderr
            limits = Path(f"/proc/{process.pid}/limits").read_text()
            assert any(line.split()[4:6] == ["0", "0"] for line in limits.splitlines() if "core file" in line)
        finally:
            os.kill(process.pid, number)
            _, log = process.communicate(timeout=10)
    assert process.returncode == 0
    assert "event=stopped_by_signal" in log
    assert not (folder / "node.pid").exists()
    for _, _, body in seen:
        assert body.decode() not in log


def test_run_without_enrolment_fails_with_not_enrolled(folder: Path) -> None:
    process = subprocess.run(
        command(folder, "run"), cwd=ROOT, capture_output=True, text=True, timeout=30, check=False
    )
    assert process.returncode == 1
    assert "not_enrolled" in process.stderr


def test_default_cost_is_used_by_init(tmp_path: Path) -> None:
    password = tmp_path / "password"
    password.write_text("correct horse battery\n")
    password.chmod(0o600)
    arguments = ["--state", str(tmp_path / "n"), "--password-file", str(password), "init"]
    assert CliRunner().invoke(main, arguments).exit_code == 0
    store = open_store(tmp_path / "n")
    keyring: Keyring = store.keyring()
    store.close()
    assert keyring.cost == encryption.DEFAULT_KDF_COST


@pytest.mark.core
def test_r7_a_passkey_goes_onto_the_card_and_off_again(folder: Path, tmp_path: Path) -> None:
    credential = Authenticator().credential("blue key")
    file = tmp_path / "passkey.json"
    file.write_text(json.dumps(credential.to_json()))
    assert run(folder, "card", "add-passkey", str(file), input="n\n").exit_code == 1
    assert "version 1, approval method: node" in run_ok(folder, "card", "show")
    shown = run_ok(folder, "card", "add-passkey", str(file), input="y\n")
    assert credential.fingerprint().hex() in shown.replace(" ", "")
    assert "not_enrolled" not in shown
    run_ok(folder, "card", "method", "both")
    assert "version 3, approval method: both" in run_ok(folder, "card", "show")
    assert run(folder, "card", "remove-passkey", "0000").exit_code == 1
    run_ok(folder, "card", "method", "node")
    grouped = " ".join(credential.fingerprint().hex()[at : at + 4] for at in range(0, 16, 4))
    run_ok(folder, "card", "remove-passkey", grouped)
    assert run_ok(folder, "card", "show") == "version 5, approval method: node\n"
    file.write_text(json.dumps({**credential.to_json(), "origins": ["http://evil.example"]}))
    bad = run(folder, "card", "add-passkey", str(file), "--yes")
    assert (bad.exit_code, "bad_passkey: passkey.json: credential.origins[0]" in bad.output) == (1, True)
