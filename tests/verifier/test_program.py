"""Tests of the verifier as a single-file program on another machine, and of its error messages (R3)."""

import ast
import json
import shutil
import signal
import subprocess
import sys
from contextlib import chdir, redirect_stdout
from dataclasses import replace
from io import StringIO
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from mpc.xpub import ExtendedPublicKey, parse_path
from tests.chains.eip712_builders import encode_document, permit
from tests.verifier.documents import PAID, receipt
from tests.verifier.sample_vault import imported_vault, vault
from tests.wire.builders import EXPECTED
from verifier import quorate_read, quorate_verify
from verifier.quorate_verify import addresses
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.trust_anchor import TrustAnchor

SOURCE, READER = Path(quorate_verify.__file__), Path(quorate_read.__file__)
Run = subprocess.CompletedProcess[str]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Another machine: the program, a real request, the anchor, and nothing else."""
    shutil.copy(SOURCE, tmp_path / "quorate_verify.py")
    (tmp_path / "request.json").write_text(json.dumps(vault().documents["Recovery"], indent=1))
    # With the newline that a shell's redirection of the export leaves.
    (tmp_path / "anchor.json").write_text(vault().anchor().encode().decode() + "\n")
    return tmp_path


def start(folder: Path, *arguments: str) -> Run:
    """-I and -S: no environment, no site-packages, not even the script's own folder."""
    command = [sys.executable, "-I", "-S", "quorate_verify.py", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=60, env={})


OF_THE_KEY = ("request.json", "--anchor", "anchor.json")


def run_in_process(folder: Path, *arguments: str) -> Run:
    """Run the verifier in this process, with `folder` as the working directory."""
    given, out = [*OF_THE_KEY, *arguments], StringIO()
    with chdir(folder), redirect_stdout(out):
        return Run(given, quorate_verify.main(given), out.getvalue())


def child_of(anchor: TrustAnchor, path: str) -> ExtendedPublicKey:
    (key,) = (each for each in anchor.root_keys if each.curve == "secp256k1")
    return ExtendedPublicKey("secp256k1", key.root_key, key.chain_code).derive(parse_path(path))


@pytest.mark.core
@pytest.mark.parametrize("source", [SOURCE, READER], ids=lambda path: path.name)
def test_the_verifier_imports_only_the_standard_library(source: Path) -> None:
    tree = ast.parse(source.read_text(), feature_version=(3, 9))
    imported = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            imported |= {name.name for name in node.names}
        elif isinstance(node, ast.ImportFrom):
            imported.add(node.module or "")
    # Each other, by the name that they have here and by that which they have alone.
    own = {"verifier", "quorate_verify"}
    assert {name.split(".")[0] for name in imported} <= sys.stdlib_module_names | own
    assert not imported & {"os", "socket", "subprocess", "urllib", "http"}


@pytest.mark.core
def test_r3_the_verifier_runs_as_a_single_standalone_file(folder: Path) -> None:
    done = start(folder, *OF_THE_KEY)
    assert (done.returncode, done.stderr) == (0, "")
    assert "All checks passed" in done.stdout
    assert bytes.fromhex(vault().documents["Recovery"]["digest"]).hex(" ", 2) in done.stdout
    for key in vault().anchor().root_keys:
        assert ExtendedPublicKey(key.curve, key.root_key, key.chain_code).encode() in done.stdout


@pytest.mark.core
def test_a_fault_is_printed_and_exits_with_status_1(folder: Path) -> None:
    document = json.loads((folder / "request.json").read_text())
    document["approvals"][1]["time"] += 1
    (folder / "request.json").write_text(json.dumps(document))
    done = run_in_process(folder)
    assert done.returncode == 1
    assert "FAILED  approvals[1].signature: is not a valid signature by quo" in done.stdout
    assert "All checks passed" not in done.stdout


def test_r34_verifying_a_receipt_requires_the_decoder_file_in_the_same_folder(folder: Path) -> None:
    document = receipt()
    (folder / "request.json").write_text(json.dumps(document))
    (folder / "anchor.json").write_text(imported_vault().anchor().encode().decode())
    alone = start(folder, *OF_THE_KEY)
    assert (alone.returncode, "FAILED  quorate_read.py: is missing" in alone.stdout) == (1, True)
    shutil.copy(READER, folder)
    done = start(folder, *OF_THE_KEY)
    assert (done.returncode, done.stderr) == (0, "")
    assert "\n  Pay 1 ETH to " in done.stdout
    assert done.stdout.endswith("broadcast and confirmed, look it up on its chain.\n")
    # What the second file finds wrong is said like everything else.
    shown = complete_new_batch(
        SignBatch("ecdsa", "", (), (SignPayload("evm-typed", encode_document(permit())),)),
        EXPECTED[0].extended(),
    )
    (folder / "request.json").write_text(json.dumps(receipt(replace(shown, items=PAID.items))))
    done = start(folder, *OF_THE_KEY)
    assert (done.returncode, done.stderr) == (1, "")
    assert "FAILED  intent.sign.items: do not match the payloads" in done.stdout


@pytest.mark.core
def test_the_json_option_prints_a_machine_readable_report(folder: Path) -> None:
    good = run_in_process(folder, "--json")
    report: dict[str, Any] = json.loads(good.stdout)
    assert (good.returncode, report["valid"], report["fault"]) == (0, True, None)
    assert "share set" in {each["thing"] for each in report["holds"]}
    bad = run_in_process(folder, "--json", "--path", "m/0'")
    report = json.loads(bad.stdout)
    assert (bad.returncode, report["valid"], report["fault"]["what"]) == (1, False, "path")


def test_r3_an_address_is_verified_against_the_anchor_at_the_given_path(folder: Path) -> None:
    child = child_of(vault().anchor(), "m/44/60/0/0/7")
    own = addresses(child.key)["Bitcoin P2WPKH"]
    options = ("--path", "m/44/60/0/0/7", "--xpub", child.encode())
    good = run_in_process(folder, *options, "--address", own)
    assert good.returncode == 0
    assert f"ok      address: {own} belongs to the key at m/44/60/0/0/7 (Bitcoin P2WPKH)" in good.stdout
    assert (
        f"ok      Bitcoin P2WPKH address at m/44/60/0/0/7: {own}" in run_in_process(folder, *options).stdout
    )
    bad = run_in_process(folder, *options, "--address", "1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH")
    assert (bad.returncode, "FAILED  address" in bad.stdout) == (1, True)


@pytest.mark.core
def test_an_anchor_is_required_unless_a_keygen_is_checked_as_open(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (folder / "request.json").write_text(json.dumps(vault().documents["KeyGen"]))
    request = str(folder / "request.json")
    assert quorate_verify.main([request]) == 1
    assert "FAILED  anchor: is required" in capsys.readouterr().out
    assert quorate_verify.main([request, "--open"]) == 0
    assert "note    OPEN: there is no trust anchor until the KeyGen request" in capsys.readouterr().out


def test_a_receipt_is_printed_only_if_all_checks_pass(folder: Path) -> None:
    (folder / "request.json").write_text(json.dumps(receipt()))
    (folder / "anchor.json").write_text(imported_vault().anchor().encode().decode())
    stranger = ("--address", "1KFHE7w8BhaENAswwryaoccDb6qcT6DbYY")
    for given, code, says in (((), 0, True), (stranger, 1, False)):
        done, report = (
            run_in_process(folder, *given),
            json.loads(run_in_process(folder, "--json", *given).stdout),
        )
        assert (done.returncode, "Pay 1 ETH" in done.stdout.partition("ok  ")[0]) == (code, says)
        assert ("FAILED  address" in done.stdout, bool(report["receipt"])) == (not says, says)


@pytest.mark.core
def test_a_utf16_file_exits_with_status_2(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (folder / "anchor.json").write_text(vault().anchor().encode().decode(), encoding="utf-16")
    with pytest.raises(SystemExit) as caught:
        run_in_process(folder)
    assert (caught.value.code, "anchor.json: is not valid UTF-8" in capsys.readouterr().err) == (2, True)


def test_control_characters_in_a_document_are_escaped_in_the_output(folder: Path) -> None:
    document = json.loads((folder / "request.json").read_text())
    document["approvals"][0]["\x1b[2J\u202eall is wéll"] = 1
    (folder / "request.json").write_text(json.dumps(document))
    done = run_in_process(folder)
    assert done.returncode == 1
    assert "\\x1b[2J\\u202eall is wéll" in done.stdout
    assert "\x1b" not in done.stdout


def test_help_says_what_is_proved_and_what_is_not(folder: Path) -> None:
    text = start(folder, "--help").stdout
    assert "Exit status 0 proves" in text
    assert "It does not prove" in text


def test_a_missing_file_exits_with_status_2(folder: Path) -> None:
    done = start(folder, "other.json")
    assert (done.returncode, "other.json" in done.stderr) == (2, True)


@pytest.mark.core
@pytest.mark.parametrize("error", [EOFError, KeyboardInterrupt, MemoryError])
def test_an_unexpected_error_prints_failed_without_quoting_its_message(
    error: type[BaseException], capsys: pytest.CaptureFixture[str]
) -> None:
    def program() -> int:
        raise error("the password")

    before = signal.getsignal(signal.SIGPIPE)
    try:
        assert quorate_verify.in_words(program) == 1
        # Whoever reads only the beginning ends it without a word, and no letter does.
        assert signal.getsignal(signal.SIGPIPE) == signal.SIG_DFL
        assert sys.stdout.errors == "backslashreplace"
        with redirect_stdout(StringIO()):
            assert quorate_verify.in_words(lambda: 0) == 0
    finally:
        signal.signal(signal.SIGPIPE, before)
    said = capsys.readouterr().out
    assert "FAILED" in said
    assert "password" not in said


def test_the_standalone_decoder_uses_the_running_program(monkeypatch: pytest.MonkeyPatch) -> None:
    """A second copy of the program would raise a `Fault` that the running program does not catch."""
    monkeypatch.setattr(quorate_verify, "__package__", "")
    monkeypatch.setattr(sys, "path", list(sys.path))
    with patch.dict(sys.modules):
        assert quorate_verify.load_reader().public is quorate_verify
    with patch.dict(sys.modules, quorate_read=None):
        assert quorate_verify.load_reader() is None
