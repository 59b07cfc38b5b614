"""Tests of the offline recovery program, on a machine that has only its two files and t backups."""

import ast
import hashlib
import json
import shutil
import subprocess
import sys
from collections.abc import Callable
from contextlib import chdir, redirect_stderr, redirect_stdout
from dataclasses import replace
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from embit import bip32 as independent
from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_encrypt

from mpc.curves import ED25519
from mpc.xprv import ExtendedPrivateKey
from signers.backups import backup_restore, file_format
from signers.backups.contents import BackupContents
from signers.backups.file_format import BackupSet
from signers.store.engine.encryption import parse_password
from tests.live.secret_search import SecretSearch
from tests.signers.backup_files import decrypt_backup, decrypt_offline, encode_backup
from tests.signers.world import VAULT, World
from verifier import quorate_recover, quorate_verify
from verifier.quorate_recover import BackupFile, PrivateKey, best_share_sets, check_files

Run = subprocess.CompletedProcess[str]


class OfflineMachine:
    """An offline machine with the two programs and the backups of some holders."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.roots: dict[str, str] = {}
        self.secrets: dict[str, bytes] = {}
        for module in (quorate_recover, quorate_verify):
            shutil.copy(str(module.__file__), folder)

    def keep(self, world: World, name: str, path: str = "") -> None:
        """A backup of the node, under a password of its own."""
        place = self.folder / (path or name)
        backup_restore.create_backup(world.nodes[name], place, parse_password(f"password of {name}"))
        contents = BackupContents.parse(decrypt_backup(place, parse_password(f"password of {name}")), name)
        self.secrets[f"identity of {name}"] = contents.identity[:32]
        for saved in contents.shares:
            for number, secret in enumerate(saved.share.secret_shares):
                self.secrets[f"share {number} in {place.name}"] = secret

    def arguments(self, act: str, names: tuple[str, ...], passwords: str | None) -> list[str]:
        lines = "".join(f"password of {name.partition('.')[0]}\n" for name in names)
        text = lines if passwords is None else passwords
        (self.folder / "passwords").write_bytes(text.encode(errors="surrogateescape"))
        return [act, *names, "--passwords", "passwords"]

    def run(self, act: str, *names: str, passwords: str | None = None, more: tuple[str, ...] = ()) -> Run:
        """What the program does there, in this process."""
        arguments = [*self.arguments(act, names, passwords), *more]
        out, errors = StringIO(), StringIO()
        with chdir(self.folder), redirect_stdout(out), redirect_stderr(errors):
            status = quorate_recover.main(arguments)
        return Run(arguments, status, out.getvalue(), errors.getvalue())

    def start(self, act: str, *names: str, passwords: str | None = None) -> Run:
        """The same as people do it."""
        command = [sys.executable, "-E", "-S", "-s", "quorate_recover.py"]
        return subprocess.run(
            [*command, *self.arguments(act, names, passwords)],
            cwd=self.folder,
            capture_output=True,
            text=True,
            timeout=60,
            env={},
            check=False,
        )


@pytest.fixture(scope="session")
def offline_machine(tmp_path_factory: pytest.TempPathFactory) -> OfflineMachine:
    """alice, bob and carol hold a 2-of-3; `old`: from before a Refresh; zoe's is of another vault."""
    desk = OfflineMachine(tmp_path_factory.mktemp("desk"))
    world = World(tmp_path_factory.mktemp("world"), ("alice", "bob", "carol"))
    world.keygen()
    for name in world.names:
        desk.keep(world, name, f"{name}.old")
    world.run(world.ask.refresh())
    for name in world.names:
        desk.keep(world, name)
    (key,) = world.nodes["alice"].keys()
    desk.roots = {root.curve: root.xpub for root in key.root_keys}
    world.close()
    other = World(tmp_path_factory.mktemp("other"), ("zoe", "yan"))
    other.run(other.open_request(manifest=other.manifest(vault_id="vault-2", group_id="group-2")))
    desk.keep(other, "zoe")
    other.close()
    return desk


def lines(done: Run, curve: str, path: str) -> dict[str, str]:
    """What is printed about one key: kind -> text."""
    block = done.stdout.split(f"\n{curve} {path}\n")[1].split("\n\n")[0]
    return dict(line.strip().rsplit(maxsplit=1) for line in block.splitlines())


@pytest.mark.core
@pytest.mark.parametrize("names", [("alice", "bob"), ("carol", "alice"), ("bob", "carol", "alice")])
def test_a_threshold_of_backups_recovers_the_vaults_private_keys(
    offline_machine: OfflineMachine, names: tuple[str, ...]
) -> None:
    done = offline_machine.run("reveal", *names, more=("--path", "m/0/7"))
    assert (done.returncode, done.stderr) == (0, "")
    root = independent.HDKey.from_string(lines(done, "secp256k1", "m")["xprv"])
    assert root.to_public().to_string() == offline_machine.roots["secp256k1"]
    child = lines(done, "secp256k1", "m/0/7")
    assert root.derive("m/0/7").to_string() == child["xprv"]
    assert root.derive("m/0/7").key.wif() == child["private key, WIF"]
    for path in ("m", "m/0/7"):
        key = lines(done, "ed25519", path)
        scalar = bytes.fromhex(key["private scalar (no seed)"])
        assert ED25519.base_multiply(scalar).encoded.hex() == key["public key"]
    assert offline_machine.roots["ed25519"] in done.stdout
    other = ExtendedPrivateKey.parse(lines(done, "ed25519", "m")["for Cobo's tools"], "ed25519").derive(
        (0, 7)
    )
    assert lines(done, "ed25519", "m/0/7 by Cobo's rule")["for Cobo's tools"] == other.encode()
    assert done.stdout.count("by Cobo's rule") == 1


def test_backups_from_before_a_refresh_still_recover_the_key(offline_machine: OfflineMachine) -> None:
    """So they are worth as much to a thief: docs/holders/backups.md has them destroyed after a Refresh."""
    done = offline_machine.run("reveal", "alice.old", "bob.old")
    root = independent.HDKey.from_string(lines(done, "secp256k1", "m")["xprv"])
    assert root.to_public().to_string() == offline_machine.roots["secp256k1"]


def test_verify_shows_the_root_public_keys_and_no_secret(offline_machine: OfflineMachine) -> None:
    revealed = lines(offline_machine.run("reveal", "alice", "bob"), "secp256k1", "m")["private key, hex"]
    search = SecretSearch({**offline_machine.secrets, "root": bytes.fromhex(revealed)})
    done = offline_machine.run("verify", "alice", "bob")
    assert (done.returncode, done.stderr) == (0, "")
    assert all(root in done.stdout for root in offline_machine.roots.values())
    assert search.find([("output", done.stdout.encode())]) == set()
    assert search.find([("output", revealed.encode())])


def test_recovery_with_one_backup_too_few_fails_and_asks_for_another(offline_machine: OfflineMachine) -> None:
    done = offline_machine.run("reveal", "alice")
    assert done.returncode == 1
    assert "add the backups of 1 more of its holders" in done.stdout
    assert "xprv" not in done.stdout


@pytest.mark.parametrize(
    ("files", "bad", "why"),
    [
        (("alice", "bob.old"), "bob.old", "holds a share of epoch 1, which cannot be combined"),
        (("alice.old", "bob"), "alice.old", "holds a share of epoch 1, which cannot be combined"),
        (("alice", "zoe"), "zoe", "holds shares of vault-2, but no share of the main group"),
        (("alice", "bob", "zoe"), "zoe", "holds shares of vault-2, but no share of the main group"),
    ],
)
def test_mixed_epochs_and_vaults_name_the_bad_file(
    offline_machine: OfflineMachine, files: tuple[str, ...], bad: str, why: str
) -> None:
    done = offline_machine.run("verify", *files)
    assert done.returncode == 1
    assert f"BAD     {bad}: {why}" in done.stdout
    assert [line for line in done.stdout.splitlines() if line.startswith("BAD")] == [
        line for line in done.stdout.splitlines() if bad in line.split(":")[0]
    ]


def test_a_damaged_backup_is_named_and_the_other_backups_still_recover_the_key(
    offline_machine: OfflineMachine,
) -> None:
    data = bytearray((offline_machine.folder / "carol").read_bytes())
    data[len(data) // 2] ^= 1
    (offline_machine.folder / "carol.flipped").write_bytes(data)
    done = offline_machine.run("verify", "carol.flipped", "alice", "bob")
    assert done.returncode == 1
    assert "BAD     carol.flipped: is damaged" in done.stdout
    assert "ok      alice, bob recover the private keys of" in done.stdout
    assert "FAILED" in offline_machine.run("verify", "carol.flipped", "alice").stdout


@pytest.mark.parametrize(
    "change",
    [
        lambda data: data.replace(b"\n", b"\r\n"),
        lambda data: data.replace(b"\n", b"\r"),
        lambda data: data.rstrip(),
        lambda data: b"\xef\xbb\xbf" + data.replace(b"\n", b"  \n\n") + b"\n",
        lambda data: data[:-500] + b"\r\n" + data[-500:],
    ],
    ids=["Windows", "old Mac", "no last line end", "mark, spaces and empty lines", "broken by mail"],
)
def test_a_backup_reformatted_by_an_editor_or_mail_client_still_decrypts(
    offline_machine: OfflineMachine, change: Callable[[bytes], bytes]
) -> None:
    data = (offline_machine.folder / "alice").read_bytes()
    changed = change(data)
    assert changed != data
    (offline_machine.folder / "alice.changed").write_bytes(changed)
    contents = decrypt_backup(offline_machine.folder / "alice", parse_password("password of alice"))
    assert (
        decrypt_backup(offline_machine.folder / "alice.changed", parse_password("password of alice"))
        == contents
    )
    opened = decrypt_offline(offline_machine.folder / "alice.changed", "password of alice")
    assert opened == json.loads(contents)


def test_failures_print_a_message_instead_of_a_traceback(
    offline_machine: OfflineMachine, tmp_path: Path
) -> None:
    backup_with_other_share(offline_machine, "bob", lambda share: share.pop("keys"))
    (offline_machine.folder / "alice.utf16").write_bytes(
        (offline_machine.folder / "alice").read_text().encode("utf-16")
    )
    cases = (
        (
            offline_machine.start("verify", "alice", "bob.forged"),
            "is stored in a format that this program does not support",
        ),
        (offline_machine.start("verify", "alice.utf16", "bob"), "alice.utf16: is not valid UTF-8"),
        (offline_machine.start("verify", "alice", "bob", passwords="\udcfc\n" * 2), "is not valid UTF-8"),
    )
    for done, words in cases:
        assert done.returncode
        assert words in done.stdout + done.stderr
        assert "Traceback" not in done.stderr
    shutil.copy(str(quorate_recover.__file__), tmp_path)
    command = [sys.executable, "-I", "quorate_recover.py"]
    alone = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert alone.stderr == "quorate_recover.py needs quorate_verify.py in the same folder. Copy both files.\n"


def test_a_wrong_password_is_not_reported_as_a_damaged_file(offline_machine: OfflineMachine) -> None:
    done = offline_machine.run("reveal", "alice", "bob", passwords="password of alice\npassword of carol\n")
    assert done.returncode == 1
    assert done.stdout == "FAILED  bob: the password is wrong (the file itself is not damaged)\n"


def backup_with_other_share(
    desk: OfflineMachine, name: str, change: Callable[[dict[str, Any]], None]
) -> None:
    """The holder's file with another share in it, by somebody who knows its password: NAME.forged."""
    opened, secret = file_format.read(desk.folder / name), parse_password(f"password of {name}")
    contents = json.loads(decrypt_backup(desk.folder / name, secret))
    change(contents["shares"][0])
    forged = encode_backup(opened.label, json.dumps(contents).encode(), secret)
    (desk.folder / f"{name}.forged").write_bytes(forged)


@pytest.mark.core
def test_a_share_that_is_not_the_certified_one_is_blamed_on_its_file(offline_machine: OfflineMachine) -> None:
    def other_share(share: dict[str, Any]) -> None:
        share["keys"][1]["secret_share"] = ED25519.encode_int(12345).hex()

    def other_root(share: dict[str, Any]) -> None:
        share["keys"][0]["root_key"] = "02" + "ab" * 32

    for change, why in (
        (other_share, "its ed25519 share does not match the certified public share"),
        (other_root, "has public data for this share set that differs from alice"),
    ):
        backup_with_other_share(offline_machine, "bob", change)
        done = offline_machine.run("reveal", "alice", "bob.forged")
        assert done.returncode == 1
        assert f"FAILED  bob.forged: {why}" in done.stdout
        assert "xprv" not in done.stdout


def test_shares_that_do_not_give_the_root_key_reveal_nothing(offline_machine: OfflineMachine) -> None:
    """All files agree about it, and each share is the certified one."""
    for name in ("alice", "bob"):
        backup_with_other_share(
            offline_machine, name, lambda share: share["keys"][0].update(root_key="02" + "ab" * 32)
        )
    done = offline_machine.run("reveal", "alice.forged", "bob.forged")
    assert done.returncode == 1
    assert "its secp256k1 shares do not reconstruct its root key" in done.stdout
    assert "xprv" not in done.stdout


def test_recovery_does_not_need_to_parse_the_certificates(offline_machine: OfflineMachine) -> None:
    backup_with_other_share(
        offline_machine, "bob", lambda share: share.update(certificate="of a format long forgotten")
    )
    assert offline_machine.run("verify", "alice", "bob.forged").returncode == 0


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"keys": None}, "is stored in a format that this program does not support"),
        ({"keys": []}, "is stored in a format that this program does not support"),
        ({"certificate_hash": "00" * 32}, "bob.forged: does not contain the share that its header lists"),
    ],
)
def test_a_backup_with_malformed_share_contents_is_refused_with_the_reason(
    offline_machine: OfflineMachine, change: dict[str, Any], why: str
) -> None:
    backup_with_other_share(offline_machine, "bob", lambda share: share.update(change))
    done = offline_machine.run("reveal", "alice", "bob.forged")
    assert (done.returncode, why in done.stdout) == (1, True)


def backup(change: dict[str, Any], first: bytes = b"quorate-backup/1") -> bytes:
    """A whole file with this in its second line."""
    label = {"v": 1, "cost": 10, "salt": "00" * 32, "sets": []} | change
    rest = json.dumps(label).encode() + b"\nAAAA\n"
    return first + b" " + hashlib.sha256(rest).hexdigest().encode() + b"\n" + rest


@pytest.mark.core
def test_an_invalid_or_newer_backup_file_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(backup({"cost": 20}))
    assert len(list(BackupFile(path, "file").parts())) == 1
    for data, why in (
        (backup({}, b"quorate-backup/3"), "was made by a newer version"),
        (backup({}, b"another-backup/1"), "is not a node backup"),
        (backup({"v": 2}), "was made by a newer version"),
        (backup({"cost": 21}), "was made by a newer version"),
        (backup({"cost": 0}), "was made by a newer version"),
        (backup({"cost": None}), "is not in a backup format that this program supports"),
        (backup({"salt": "no"}), "is not in a backup format that this program supports"),
        (backup({"sets": [{}]}), "is missing"),
    ):
        path.write_bytes(data)
        with pytest.raises(quorate_recover.Fault, match=why):
            BackupFile(path, "file")


@pytest.mark.core
def test_a_file_that_is_not_there_or_holds_no_share_is_named(offline_machine: OfflineMachine) -> None:
    (offline_machine.folder / "empty").write_bytes(backup({}))
    done = offline_machine.run("verify", "alice", "bob", "none", "empty")
    assert (done.returncode, "ok      alice, bob recover" in done.stdout) == (1, True)
    assert "BAD     none: cannot be read: No such file" in done.stdout
    assert "BAD     empty: holds shares of no vault" in done.stdout
    assert "FAILED  backups: contain no key shares" in offline_machine.run("verify", "empty").stdout


def test_files_of_two_vaults_give_the_keys_of_both(tmp_path: Path) -> None:
    def file(name: str, **indices: int) -> BackupFile:
        sets = [
            BackupSet(vault, f"main-{vault}", "main", 1, 2, 3, index, vault.encode().hex().rjust(64, "0"))
            for vault, index in indices.items()
        ]
        (tmp_path / name).write_bytes(backup({"sets": [each.to_json() for each in sets]}))
        return BackupFile(tmp_path / name, name)

    def used(*files: BackupFile) -> list[tuple[str, list[int]]]:
        complete = [each for each, _ in best_share_sets(files) if not each.missing]
        return [(each.share.vault_id, sorted(each.held)) for each in complete]

    alice, bob, carol = file("alice", two=1, one=1), file("bob", one=2), file("carol", two=3)
    assert used(alice, bob, carol) == [("one", [1, 2]), ("two", [1, 3])]
    assert used(alice, carol) == [("two", [1, 3])]
    assert used(alice) == []
    assert check_files([carol, bob])[0].share.vault_id == "two"
    [unused] = check_files([bob, file("dave", a=1, b=1, c=1, d=1)])[1]
    assert unused.message.startswith("holds shares of a and b and c and others, but no share of")


def test_a_child_key_is_encoded_only_in_the_format_of_its_derivation_rule() -> None:
    texts = {"extended private key", "for Cobo's tools"}
    root = PrivateKey("ed25519", 7, bytes(32))
    assert texts <= {*root.texts()}
    assert texts & {*root.child(1).texts()} == {"extended private key"}
    assert texts & {*replace(root, rule="cobo").child(1).texts()} == {"for Cobo's tools"}


def test_each_file_needs_its_password_in_the_list(
    offline_machine: OfflineMachine, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = offline_machine.arguments("verify", ("alice", "bob"), "password of alice\n")
    with chdir(offline_machine.folder), pytest.raises(SystemExit):
        quorate_recover.main(arguments)
    assert "has 1 passwords for 2 files" in capsys.readouterr().err
    spaced = "password of alice\n\npassword of bob\n"
    assert offline_machine.run("verify", "alice", "bob", passwords=spaced).returncode == 0


def test_a_mistyped_password_is_prompted_for_again(
    offline_machine: OfflineMachine, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    typed = iter(["password of bob", "password of alice", "password of bob"])
    monkeypatch.setattr(quorate_recover, "getpass", lambda prompt: next(typed))
    with chdir(offline_machine.folder):
        assert quorate_recover.main(["verify", "alice", "bob"]) == 0
    assert "the password is wrong" in capsys.readouterr().err


@pytest.mark.core
def test_a_python_without_scrypt_is_refused(
    offline_machine: OfflineMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(hashlib, "scrypt")
    with pytest.raises(SystemExit):
        offline_machine.run("verify", "alice", "bob")


@pytest.mark.core
def test_two_backups_of_one_holder_count_once(offline_machine: OfflineMachine) -> None:
    shutil.copy(offline_machine.folder / "alice", offline_machine.folder / "alice.copy")
    done = offline_machine.run("verify", "alice", "alice.copy")
    assert done.returncode == 1
    assert "BAD     alice.copy: holds the same share as alice" in done.stdout


def test_the_recovery_program_imports_only_the_standard_library_and_the_verifier() -> None:
    tree = ast.parse(Path(str(quorate_recover.__file__)).read_text(), feature_version=(3, 9))
    imported = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            imported |= {name.name for name in node.names}
        elif isinstance(node, ast.ImportFrom):
            imported.add(node.module or "")
    assert {name.split(".")[0] for name in imported} - set(sys.stdlib_module_names) == {
        "quorate_verify",
        "verifier",
    }


@pytest.mark.core
def test_decryption_matches_the_xchacha20_poly1305_vector() -> None:
    """draft-irtf-cfrg-xchacha-03, A.3.1."""
    text = (
        b"Ladies and Gentlemen of the class of '99: If I could offer you only one tip for the future, "
        b"sunscreen would be it."
    )
    nonce, additional = bytes(range(0x40, 0x58)), bytes.fromhex("50515253c0c1c2c3c4c5c6c7")
    sealed = bytes.fromhex(
        "bd6d179d3e83d43b9576579493c0e939572a1700252bfaccbed2902c21396cbb731c7f1b0b4aa6440bf3a82f4eda7e39"
        "ae64c6708c54c216cb96b72e1213b4522f8c9ba40db5d945b11b69b982c1bb9e3f3fac2bc369488f76b2383565d3fff9"
        "21f9664c97637da9768812f615c68b13b52ec0875924c1c7987947deafd8780acf49"
    )
    key = bytes(range(0x80, 0xA0))
    assert quorate_recover.decrypt(key, nonce + sealed, additional) == text
    for at in (0, 30, len(sealed) - 1):
        changed = sealed[:at] + bytes([sealed[at] ^ 1]) + sealed[at + 1 :]
        assert quorate_recover.decrypt(key, nonce + changed, additional) is None
    assert quorate_recover.decrypt(key, nonce + sealed, additional + b"x") is None


@pytest.mark.parametrize("size", [0, 1, 63, 64, 65, 70_001])
def test_the_cipher_agrees_with_libsodium(size: int) -> None:
    key, nonce, text = bytes(range(32)), bytes(range(24)), hashlib.shake_128().digest(size)
    sealed = crypto_aead_xchacha20poly1305_ietf_encrypt(text, b"label", nonce, key)
    assert quorate_recover.decrypt(key, nonce + sealed, b"label") == text


def test_a_backups_second_line_gives_vault_epoch_index_and_threshold_in_the_clear(
    offline_machine: OfflineMachine,
) -> None:
    line = json.loads((offline_machine.folder / "bob").read_bytes().splitlines()[1])
    (only,) = line["sets"]
    assert (only["vault_id"], only["epoch"], only["index"], only["threshold"]) == (VAULT, 2, 2, 2)


def test_verify_finds_an_address_without_its_key_and_fails_if_it_does_not(offline_machine) -> None:
    revealed = lines(offline_machine.run("reveal", "alice", "bob"), "Ethereum", "m/44/60/0/0/2")
    found, missed = (
        offline_machine.run("verify", "alice", "bob", more=("--find", revealed["address"], "--search", last))
        for last in "21"
    )
    assert (found.returncode, missed.returncode) == (0, 1)
    assert "m/44/60/0/0/2" in found.stdout
    assert revealed["key to import"] not in found.stdout


@pytest.mark.core
def test_the_parts_of_a_backup_must_be_in_the_order_of_their_vaults() -> None:
    def two_parts(first_vault: str, second_vault: str) -> bytes:
        share = {"certificate_hash": "00" * 32, "group_id": "group", "role": "main"}
        numbers = {"epoch": 1, "threshold": 2, "participants": 3, "index": 1}
        first = {"v": 2, "sets": [{**share, **numbers, "vault_id": first_vault}]}
        second = {"part": 1, "last": True, "sets": [{**share, **numbers, "vault_id": second_vault}]}
        return backup(first, b"quorate-backup/2") + backup(second, b"quorate-backup/2")

    for vault_id in ("b", "c"):
        assert len(list(BackupFile(two_parts("b", vault_id), "file").parts())) == 2
    with pytest.raises(quorate_verify.Fault, match="a part is missing or misplaced"):
        BackupFile(two_parts("b", "a"), "file")
