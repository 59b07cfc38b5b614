"""The desktop of macOS, with the Keychain and launchd.

This follows Apple's manual pages security(1), launchctl(1), launchd.plist(5), tmutil(8) and ioreg(8), and is
not tested on a Mac.
"""

import errno
import plistlib
import secrets
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from signers.platforms.key_store import KeyStore
from signers.platforms.system_tools import run_tool

BUNDLE_ID = "quorate.signer"
VERIFIES_CERTIFICATES = True

_HANDLERS = "Library/Preferences/com.apple.LaunchServices/com.apple.launchservices.secure.plist"
# An item trusts the program that created it. With Apple's own tool, that still holds after a node's upgrade.
_SECURITY = "/usr/bin/security"


class Keychain:
    """The user's default keychain. A reference is the random account name of an item."""

    name = "Keychain"

    def save(self, secret: bytes) -> bytes:
        reference = secrets.token_bytes(16)
        # With -i the tool reads the command from its input, so the secret is not in the list of processes.
        command = " ".join(["add-generic-password", *_item(reference), "-w", secret.hex()])
        run_tool(_SECURITY, "-i", secret_input=f"{command}\n".encode())
        return reference

    def load(self, reference: bytes) -> bytes:
        return bytes.fromhex(run_tool(_SECURITY, "find-generic-password", *_item(reference), "-w").decode())

    def delete(self, reference: bytes) -> None:
        run_tool(_SECURITY, "delete-generic-password", *_item(reference))


KEY_STORE: KeyStore | None = Keychain()


def _item(reference: bytes) -> tuple[str, ...]:
    return "-s", "quorate-signer", "-a", reference.hex()


def add_login_item(name: str, command: Sequence[str]) -> None:
    """Write a launch agent, which launchd loads at the next login."""
    # macOS runs a downloaded app from such a temporary path until the Finder has moved it.
    if "AppTranslocation" in Path(command[0]).parts:
        raise OSError(errno.EINVAL, "quit the app, drag it to Applications, and start it there")
    _write_agent(_agent_path(name), command, KeepAlive={"SuccessfulExit": False}, ThrottleInterval=30)


def start_in_background(command: Sequence[str]) -> None:
    """Have launchd run a command once, because macOS may end a process that outlives its application."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, f"{BUNDLE_ID}.{secrets.token_hex(4)}.plist")
        # The app's standby process must survive a crash.
        _write_agent(path, command, AbandonProcessGroup=True)
        try:
            run_tool("/bin/launchctl", "bootstrap", f"gui/{path.stat().st_uid}", str(path))
        except OSError:
            subprocess.Popen(command, start_new_session=True)


def _write_agent(path: Path, command: Sequence[str], **options: object) -> None:
    agent = {"Label": path.stem, "ProgramArguments": list(command), "RunAtLoad": True, **options}
    # launchd throttles other types of process. The bundle's id gives the agent the app's permissions.
    agent |= {"ProcessType": "Interactive", "AssociatedBundleIdentifiers": [BUNDLE_ID]}
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_suffix(".partial")
    partial.write_bytes(plistlib.dumps(agent))
    # launchd refuses a file that other users can write.
    partial.chmod(0o600)
    partial.replace(path)


def remove_login_item(name: str) -> None:
    _agent_path(name).unlink()


def _agent_path(name: str) -> Path:
    return Path.home() / "Library/LaunchAgents" / f"{name}.plist"


def find_default_folder() -> Path:
    return Path.home() / ".quorate"


def exclude_from_backups(*folders: Path) -> None:
    """Create private folders that Time Machine leaves out. This needs no administrator."""
    for folder in folders:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    run_tool("/usr/bin/tmutil", "addexclusion", *map(str, folders))


def read_machine_id() -> str:
    devices = plistlib.loads(run_tool("/usr/sbin/ioreg", "-ard1", "-c", "IOPlatformExpertDevice"))
    return str(devices[0]["IOPlatformUUID"])


def find_browser_command(page: Path) -> list[str]:
    handlers = plistlib.loads((Path.home() / _HANDLERS).read_bytes()).get("LSHandlers", [])
    chosen = (each.get("LSHandlerRoleAll") for each in handlers if each.get("LSHandlerURLScheme") == "http")
    return ["/usr/bin/open", "-b", next(chosen, None) or "com.apple.Safari", str(page)]
