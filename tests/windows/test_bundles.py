"""The bundles for Linux and Windows, built by bin/bundle, unpacked and started as a holder does."""

import subprocess
from contextlib import closing

import pytest

from bin._bootstrap import BootstrapError
from bin._bundle import pack
from bin._wine import WINE_ONLY_DLL
from product import NODE_PAGE_PORT, RECOVERY_SCRIPTS
from tests.services import programs
from tests.services.browser import chromium, tab
from tests.signers.desktop.browser_steps import join, press, see
from tests.signers.desktop.computer import Computer, install
from tests.signers.http_server import ENROLLED, reply, server
from tests.waiting import wait_for

pytestmark = pytest.mark.timeout(1800)


def make_signing_certificate(folder):
    programs.provide("osslsigncode")
    file = folder / "team.pem"
    options = "req -x509 -newkey rsa:2048 -nodes -subj /CN=Team -addext extendedKeyUsage=codeSigning"
    subprocess.run(["openssl", *options.split(), "-keyout", file, "-out", file], check=True)
    return file


def check_restart(app_folder, start):
    """Check that the app runs again after a crash. `start` returns the function that kills it."""

    def count_starts():
        return (app_folder / "app.log").read_text().count("event=started")

    before, kill = count_starts(), start()
    wait_for(lambda: count_starts() == before + 1, "the start", 300)
    kill()
    wait_for(lambda: count_starts() == before + 2, "the restart", 300)


def join_and_quit(home, process):
    def coordinator(request, body):
        (reply(ENROLLED) if "enrol" in request.path else reply(b"", 503))(request, body)

    with (
        server(coordinator) as (url, seen),
        chromium() as browser,
        tab(browser, f"http://127.0.0.1:{NODE_PAGE_PORT}") as at,
    ):
        at.page.goto((home / "quorate-signer-start.html").as_uri())
        join(at, f"{url}/#node=code")
        see(at, "You have joined")
        wait_for(lambda: len(seen) > 1, seconds=120)
        press(at, "Skip")
        see(at, "Set up notifications")
        press(at, "Quit")
        see(at, "has stopped")
    assert process.wait(120) == 0


@pytest.mark.campaign
def test_the_linux_bundle_passes_its_self_test_joins_and_installs_a_user_unit(tmp_path):
    folder = install("linux", tmp_path)
    assert all((folder / "_internal" / name).is_file() for name in RECOVERY_SCRIPTS)
    with closing(Computer(tmp_path / "home")) as computer:
        for command in ("--help", "self-test"):
            assert computer.run([folder / "quorate-signer", command]).wait() == 0
        process = computer.run([folder / "Quorate Signer"])
        wait_for(lambda: computer.calls("browser"), seconds=120)
        join_and_quit(computer.home, process)
        (unit,) = computer.home.glob(".config/systemd/user/*.service")
        assert f'ExecStart="{folder}/Quorate Signer"' in unit.read_text()
        check_restart(
            computer.state.with_suffix(".app"), lambda: computer.run([folder / "Quorate Signer"]).kill
        )
        computer.close()
        key_command = """sh -c 'env > "$HOME/env"; cat "$HOME/.quorate/node.key"'"""
        assert computer.run([folder / "quorate-signer", "--key-command", key_command, "keys"]).wait() == 0
    environment = (computer.home / "env").read_text()
    assert "LD_LIBRARY_PATH" not in environment
    assert "SSL_CERT_FILE=/etc/" in environment


@pytest.mark.campaign
def test_the_windows_bundle_joins_uses_dpapi_and_installs_a_scheduled_task(windows, tmp_path):
    certificate = make_signing_certificate(tmp_path)
    folder = install("windows", windows.drive, f"--sign-windows=-certs {certificate} -key {certificate}")
    for file in (*folder.glob("*.exe"), *folder.rglob("*.pyd")):
        subprocess.run(["osslsigncode", "verify", "-CAfile", certificate, "-in", file], check=True)
    assert list(folder.rglob(WINE_ONLY_DLL)) == []
    for command, text in (("--help", "change-password"), ("self-test", "DPAPI kept a key")):
        done = windows.run(folder / "quorate-signer.exe", command, cwd=tmp_path)
        assert (done.returncode, text in done.stdout) == (0, True), done.stdout + done.stderr
    launcher = folder / "Quorate Signer.exe"
    # The subsystem in the PE header is 2 for a program that gets no console.
    program = launcher.read_bytes()
    assert program[program.index(b"PE\0\0") + 92] == 2
    double_click = windows.command("start", "/wait", launcher)
    process = subprocess.Popen(["env", "BROWSER=cmd /c echo %s >opened", *double_click], cwd=tmp_path)
    wait_for((tmp_path / "opened").exists, seconds=120)
    (page,) = windows.drive.glob("users/*/quorate-signer-start.html")
    join_and_quit(page.parent, process)
    assert (
        (page.parent / "AppData/Local/.quorate/node.key").read_text().startswith("quorate-key-store/1 DPAPI ")
    )
    assert list(windows.drive.glob("windows/system32/[Tt]asks/quorate-signer-*"))
    command = windows.command(launcher, "app", "--no-browser", "--port", "0")
    check_restart(page.parent / "AppData/Local/.quorate/node.app", lambda: subprocess.Popen(command).kill)
    assert windows.run("taskkill", "/f", "/im", launcher.name).returncode == 0


@pytest.mark.core
@pytest.mark.parametrize(
    ("name", "content"), [("BCryptPrimitives.dll", b""), ("a.dll", b"MZ Wine builtin DLL")]
)
def test_no_part_of_wine_is_packed(tmp_path, name, content):
    (tmp_path / name).write_bytes(content)
    with pytest.raises(BootstrapError, match="belongs to Wine"):
        pack(tmp_path, tmp_path / "bundle.zip")
