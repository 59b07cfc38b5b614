"""The program that runs pytest on Windows, and skips the tests that not_under_wine.toml lists."""

import sys
import tomllib
from fnmatch import fnmatchcase
from importlib import import_module
from pathlib import Path
from types import ModuleType
from unittest.mock import patch

import pytest

REASONS = {
    f"tests/{pattern}": reason
    for reason, patterns in tomllib.loads(Path(__file__).with_name("not_under_wine.toml").read_text()).items()
    for pattern in patterns
}


class Exclusions:
    def pytest_ignore_collect(self, collection_path, config):
        return collection_path.relative_to(config.rootpath).as_posix() in REASONS or None

    def pytest_itemcollected(self, item):
        for pattern, reason in REASONS.items():
            if fnmatchcase(item.nodeid, pattern) or item.nodeid.partition("[")[0] == pattern:
                item.add_marker(pytest.mark.skip(reason=reason))


def import_linux_helpers():
    """Import the helpers that start servers, which these tests get from the Linux side instead.

    The placeholders are gone afterwards, so that the node fails if it imports such a module.
    """
    placeholders = {name: ModuleType(name) for name in ("fcntl", "pwd")}
    sys.modules.update(placeholders)
    with patch("ctypes.CDLL"), patch("signal.SIGKILL", 9, create=True):
        processes = import_module("quickstart.processes")
    import_module("tests.services.migrated_database")
    processes.interpreter = sys.executable
    for name in placeholders:
        del sys.modules[name]


if __name__ == "__main__":
    import_linux_helpers()
    # Wine 8 lacks this function, and shutil has a fallback. Only the tests copy files.
    del import_module("_winapi").CopyFile2
    sys.exit(pytest.main(sys.argv[1:], plugins=[Exclusions()]))
