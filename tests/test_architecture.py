"""The arrows of docs/development.md: who may import whom, and what the pure parts may not touch."""

import ast
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent
PACKAGES = (
    "client",
    "mpc",
    "wire",
    "signers",
    "runtime",
    "relay",
    "audit",
    "webhooks",
    "vaults",
    "tss",
    "waas",
    "rpc",
    "accounts",
    "dashboard",
    "desk",
    "config",
    "quickstart",
    "installation",
    "quorate",
)

# Package -> the project's packages that it may import.
ALLOWED = {
    "client": set(),
    "mpc": set(),
    "wire": {"mpc"},
    "signers": {"mpc", "wire"},
    "runtime": set(),
    "relay": {"mpc", "wire", "runtime"},
    "audit": {"mpc", "wire", "runtime"},
    "webhooks": {"mpc", "wire", "audit", "runtime", "vaults"},
    "vaults": {"mpc", "wire", "runtime", "audit", "webhooks"},
    "tss": {"mpc", "wire", "runtime", "audit", "webhooks", "vaults"},
    "waas": {"mpc", "wire", "runtime", "relay", "audit", "webhooks", "vaults", "tss"},
    "rpc": {"mpc", "wire", "runtime", "audit", "webhooks", "vaults", "tss"},
    "accounts": {"mpc", "wire", "audit", "vaults", "tss"},
    "dashboard": {"mpc", "wire", "audit", "runtime", "webhooks", "vaults", "tss"},
    "desk": {"mpc", "wire", "audit", "webhooks", "vaults", "tss", "rpc", "accounts", "dashboard"},
}


@cache
def imports(path: Path) -> frozenset[str]:
    found = set[str]()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            found.update(name.name for name in node.names)
        elif isinstance(node, ast.ImportFrom) and node.level == 0 and node.module:
            found.add(node.module)
    return frozenset(found)


def modules(package: str) -> list[Path]:
    return [path for path in sorted((ROOT / package).rglob("*.py")) if "migrations" not in path.parts]


@pytest.mark.parametrize("package", ALLOWED)
def test_arrows_point_down_only(package: str) -> None:
    allowed = ALLOWED[package] | {package}
    for path in modules(package):
        for name in imports(path):
            top = name.split(".")[0]
            if name == "quorate.db" and "runtime" in allowed:
                continue
            assert top not in PACKAGES or top in allowed, f"{path.relative_to(ROOT)} imports {name}"


def test_the_outbox_lies_below_those_who_write_it() -> None:
    """The lower part of quorate/webhooks/ knows nobody; the apps that emit know nothing of the upper part."""
    lower = {"outbox", "models", "catalogue"}
    for name in lower:
        for used in imports(ROOT / "webhooks" / f"{name}.py"):
            top, *rest = used.replace("quorate.db", "runtime").split(".")
            assert top not in PACKAGES or top == "runtime" or rest[0] in lower, f"{name} imports {used}"
    for package in ("vaults", "tss"):
        for path in modules(package):
            for node in ast.walk(ast.parse(path.read_text())):
                if isinstance(node, ast.ImportFrom) and (node.module or "").split(".")[0] == "webhooks":
                    _, *rest = (node.module or "").split(".")
                    used_names = set(rest) or {alias.name for alias in node.names}
                    assert used_names <= lower, f"{path.relative_to(ROOT)} imports {used_names} of webhooks"


@pytest.mark.parametrize("package", ["mpc", "wire"])
def test_pure_packages_do_no_io(package: str) -> None:
    forbidden = {
        "django",
        "os",
        "io",
        "socket",
        "time",
        "datetime",
        "threading",
        "asyncio",
        "random",
        "logging",
        "pathlib",
    }
    for path in modules(package):
        used = {name.split(".")[0] for name in imports(path)}
        assert not used & forbidden, f"{path.relative_to(ROOT)} imports {used & forbidden}"


def test_the_node_program_needs_no_django() -> None:
    for path in modules("signers"):
        used = {name.split(".")[0] for name in imports(path)}
        assert not used & {"django", "celery", "rest_framework"}, path.relative_to(ROOT)


@pytest.mark.parametrize(
    "package", sorted({*PACKAGES} - {"mpc", "wire", "signers", "quickstart", "installation", "quorate"})
)
def test_the_coordinator_cannot_open_a_share(package: str) -> None:
    for path in modules(package):
        for name in imports(path):
            assert name.split(".")[0] != "signers", f"{path.relative_to(ROOT)} imports {name}"


def test_what_runs_after_a_commit_fails_nobody() -> None:
    """A hook that is not robust, or whose failure Django cannot log, turns a stored change into a 500."""
    for package in PACKAGES:
        for path in modules(package):
            text = path.read_text()
            for node in ast.walk(ast.parse(text)) if "on_commit" in text else ():
                if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == "on_commit":
                    given = {keyword.arg: ast.unparse(keyword.value) for keyword in node.keywords}
                    where = f"{path.relative_to(ROOT)}:{node.lineno}"
                    assert given.get("robust") == "True", where
                    assert isinstance(node.args[0], ast.Lambda), f"{where}: no partial, it has no name"
