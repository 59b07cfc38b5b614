"""The entry point of both programs in the node's bundle: the launcher and the command line."""

import os
import sys
from pathlib import Path

from signers.ca_paths import CA_FILES, CA_FOLDER

LAUNCHER = "Quorate Signer"


def _use_system_settings() -> None:
    """Undo what ties the bundle to the machine that built it. This must run before OpenSSL is loaded."""
    # The browser, systemctl and key commands must not load the bundle's libraries.
    os.environ.pop("LD_LIBRARY_PATH", None)
    if original := os.environ.pop("LD_LIBRARY_PATH_ORIG", ""):
        os.environ["LD_LIBRARY_PATH"] = original
    # OpenSSL's default paths are in the folder of the build, which may be missing here or belong to anybody.
    os.environ.setdefault("OPENSSL_CONF", os.devnull)
    os.environ.setdefault("SSL_CERT_DIR", CA_FOLDER)
    os.environ.setdefault("SSL_CERT_FILE", next(filter(os.path.exists, CA_FILES), os.devnull))


def main() -> None:
    if sys.platform == "win32":
        from signers.platforms import windows_api

        # The browser and key commands would inherit PyInstaller's DLL folder. An added one is not inherited.
        os.add_dll_directory(vars(sys)["_MEIPASS"])
        windows_api.SetDllDirectory(None)
    else:
        _use_system_settings()
    from signers import cli
    from signers.platforms import macos_desktop

    if Path(sys.executable).stem != LAUNCHER or sys.argv[1:]:
        cli.main(prog_name="quorate-signer")
    elif sys.platform == "darwin":
        # The Finder does not start a running application again, so a second double click would open no page.
        macos_desktop.start_in_background([str(Path(sys.executable).with_name("quorate-signer")), "app"])
    else:
        cli.main(["app"], prog_name="quorate-signer")


if __name__ == "__main__":
    main()
