"""The selection of `bin/test --changed`, from the mirrored folders and the imports between packages.

A changed source file, template or migration selects the mirrored folders of its package and of the packages
that import it, and the tests that import it. A helper selects the tests that import it, and any other file
the tests that name it. A lock file, `pyproject.toml` or `tests/conftest.py` selects all tests. Uncommitted
and new files count too.
"""

import re
import subprocess
from collections.abc import Iterable
from functools import cached_property
from pathlib import Path, PurePosixPath

import grimp

from bin._bootstrap import ROOT

# Every test depends on these files.
_GLOBAL = (
    "pyproject.toml",
    "product.py",
    "requirements/",
    "bin/_bootstrap.py",
    "bin/_common.sh",
    "tests/__init__.py",
    "tests/network_guard/",
    "tests/run_plugin.py",
    "tests/services/plugin.py",
    "tests/shared_files.py",
)
# `config` installs these packages by name, and their tests get its settings and routes without an import.
_COORDINATOR = ("client", "config", "foundation", "quorate", "tss", "vaults")
# These tests compare all code with the manual, the public interface and the rules for the layout.
_ALWAYS = (
    "tests/interface",
    "tests/test_error_reference.py",
    "tests/test_import_cycles.py",
    "tests/test_limits.py",
    "tests/test_layout.py",
    "tests/test_manual.py",
)
_NOT_MIRRORED = {"bin": "tests/packages", "quorate": "tests/packages", "quickstart": "tests/live/quickstart"}
# The TypeScript packages are tested only against real processes.
_TYPESCRIPT = {"client/wallet/": "tests/live/browser_wallet", "client/typescript/": "tests/live/clients"}
# pytest collects a file that is named, even if its conftest ignores it, and this one needs Windows.
_NEVER = "tests/signers/platforms/test_windows.py"
_ROOT_CONFTEST = "tests.conftest"


class UnknownBase(Exception):
    """Git cannot compare the checkout with the commit."""


def list_changes(base: str, root: Path = ROOT) -> list[str]:
    """Return the files that changed since this branch left `base`, including new and uncommitted files."""

    def git(*arguments: str) -> list[str]:
        done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
        if done.returncode:
            raise UnknownBase(f"Git cannot compare this checkout with `{base}`. Name a commit with --base.")
        return done.stdout.split("\0")[:-1]

    changed = git("diff", "-z", "--name-only", "--no-renames", "--merge-base", "--end-of-options", base, "--")
    return sorted({*changed, *git("ls-files", "-z", "--others", "--exclude-standard")})


class Selector:
    """A map from the checkout's files to the test files that a change can affect."""

    def __init__(self) -> None:
        packages = [path.parent.name for path in ROOT.glob("*/__init__.py")]
        self._graph = grimp.build_graph(*packages, cache_dir=None)
        self._modules = self._graph.modules

    def select(self, files: Iterable[str]) -> list[str]:
        """Return the test files for the changed files."""
        paths = {ROOT / path for file in files for path in (*self._paths_for(file), *_ALWAYS)}
        tests = {test for path in paths for test in (path, *path.rglob("test_*.py"))} - {ROOT / _NEVER}
        return sorted(str(each.relative_to(ROOT)) for each in tests if each.match("test_*.py"))

    def _paths_for(self, file: str) -> set[str]:
        path = PurePosixPath(file)
        if file.startswith(_GLOBAL):
            return {"tests"}
        if path.parts[0] == "tests" and path.suffix == ".py" and _module_of(path) in self._modules:
            return self._users_of({_module_of(path), *self._naming(f'"{_module_of(path)}"')})
        # The name of a script, such as `install`, is also an ordinary word.
        readers = self._naming(file if path.suffix in (".py", "") else path.name)
        if path.parts[0] == "tests":
            folder = next(each for each in path.parents if any((ROOT / each).glob("test_*.py")))
            return {str(folder), *self._users_of(readers | self._naming(_module_of(path)))}
        # The root conftest imports some source modules only to make them cheaper.
        importers = {each for each in self._importers(_module_of(path)) if each.startswith("tests.")}
        found = self._users_of(readers | importers, without=_ROOT_CONFTEST)
        found |= {tests for source, tests in _TYPESCRIPT.items() if file.startswith(source)}
        if file.startswith("."):
            return found
        package = _package_of(".".join(path.parts))
        found.add(_NOT_MIRRORED.get(package, f"tests/{package.replace('.', '/')}"))
        return found | {f"tests/{name.replace('.', '/')}" for name in self._packages_above(package)}

    def _packages_above(self, package: str) -> set[str]:
        """Compare whole packages, because Django finds routes, templates and tasks without an import."""
        if package not in self._modules:
            return set()
        modules = self._graph.find_downstream_modules(package, as_package=True)
        above = {_package_of(each) for each in modules} - {"tests", *_NOT_MIRRORED}
        if package.partition(".")[0] in _COORDINATOR:
            above.add("config")
        return above.union(_COORDINATOR) if package == "config" else above

    def _importers(self, module: str) -> set[str]:
        return self._graph.find_modules_that_directly_import(module) if module in self._modules else set()

    def _users_of(self, helpers: set[str], without: str = "") -> set[str]:
        """Return the paths of these modules of the tests and their importers. A conftest gives its folder."""
        known = helpers & self._modules
        modules = known.union(*map(self._graph.find_downstream_modules, known)) - {without}
        paths = {each.replace(".", "/") for each in modules if each.startswith("tests.")}
        return {
            each.removesuffix("/conftest") if each.endswith("/conftest") else f"{each}.py" for each in paths
        }

    def _naming(self, text: str) -> set[str]:
        """Return the modules of the tests that contain the text, such as the name of a page that they run."""
        pattern = re.compile(rf"(?<![\w-]){re.escape(text)}")
        return {
            module for module, source in self._sources.items() if text in source and pattern.search(source)
        }

    @cached_property
    def _sources(self) -> dict[str, str]:
        files = (ROOT / "tests").rglob("*.py")
        return {_module_of(PurePosixPath(each.relative_to(ROOT))): each.read_text() for each in files}


def _module_of(path: PurePosixPath) -> str:
    return ".".join(path.parts).removesuffix(".py").removesuffix(".__init__")


def _package_of(module: str) -> str:
    """Return the top-level package, or the Django app within `quorate`."""
    parts = module.split(".")
    return ".".join(parts[: 2 if parts[0] == "quorate" and ROOT.joinpath(*parts[:2]).is_dir() else 1])
