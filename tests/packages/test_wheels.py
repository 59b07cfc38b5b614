"""Tests of the contents of the wheels and the dependencies that they declare."""

import re
import sys
import zipfile
from email.parser import Parser
from pathlib import Path

import django
import pytest

import product
from tests.packages.building import FOLDERS, build, run

# Folders of a checkout that no user of a package needs.
NOT_SHIPPED = {"benchmarks", "bin", "dist", "docker", "requirements", "tests", "var"}


@pytest.fixture(scope="module")
def wheels(tmp_path_factory):
    made = {name: build(name, "wheel", tmp_path_factory.mktemp(name)) for name in FOLDERS}
    return {name: zipfile.ZipFile(path) for name, path in made.items()}


def metadata(wheel):
    (path,) = [name for name in wheel.namelist() if name.endswith(".dist-info/METADATA")]
    return Parser().parsestr(wheel.read(path).decode())


def files(folder):
    """The files of a folder of the project, as they should lie in a package."""
    return {
        f"tree/{path.relative_to(product.ROOT)}"
        for path in folder.rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    }


def test_the_quorate_wheel_contains_exactly_the_product_files(wheels):
    folders = [
        path
        for path in product.ROOT.iterdir()
        if path.is_dir() and not path.name.startswith(".") and path.name not in {*NOT_SHIPPED, "quorate"}
    ]
    expected = set().union(
        {"tree/manage.py", "tree/product.py"},
        {f"tree/requirements/{name}.txt" for name in ("node", "run", "signer")},
        *map(files, folders),
    )
    expected -= files(product.ROOT / "client" / "typescript") | files(product.ROOT / "client" / "wallet")
    names = {name for name in wheels["quorate"].namelist() if ".dist-info/" not in name}
    assert {name.partition("/")[0] for name in names} == {"quorate"}
    found = {name.removeprefix("quorate/") for name in names}
    assert found == expected | {
        name.removeprefix("tree/quorate/") for name in files(product.ROOT / "quorate")
    }


def test_the_signer_wheel_contains_no_coordinator_code(wheels):
    names = {name for name in wheels["quorate-signer"].namelist() if ".dist-info/" not in name}
    assert {name.partition("/")[0] for name in names} == {"quorate_signer"}
    tree = {name.split("/")[2] for name in names if name.startswith("quorate_signer/tree/")}
    assert tree == {"chains", "docs", "mpc", "product.py", "requirements", "signers", "verifier", "wire"}
    missing = files(product.ROOT / "signers") - {name.removeprefix("quorate_signer/") for name in names}
    assert {name.removeprefix("tree/signers/") for name in missing} == {
        *("README.md", "pyproject.toml", "hatch_build.py"),  # make the package
        "__main__.py",  # is the package's own
    }


def test_the_client_wheel_contains_exactly_the_client_files(wheels):
    names = {name for name in wheels["quorate-client"].namelist() if ".dist-info/" not in name}
    own = {path.name for path in (product.ROOT / "client").glob("*.py")}
    assert names == {f"quorate_client/{name}" for name in (*own, "py.typed")}


def test_the_wheels_require_the_dependency_versions_that_were_tested(wheels):
    coordinator, node, client = (metadata(wheels[name]) for name in FOLDERS)
    assert client["Version"] == product.VERSION
    asked_by_client = {line for line in client.get_all("Requires-Dist") if "extra ==" not in line}
    assert asked_by_client <= set(coordinator.get_all("Requires-Dist"))
    for each in (coordinator, node):
        assert each["Version"] == product.VERSION
        # coincurve has no wheel for 3.15.
        assert set(each["Requires-Python"].split(",")) == {">=3.14", "<3.15"}
    asked = {
        name: set(each.get_all("Requires-Dist")) for name, each in (("site", coordinator), ("node", node))
    }
    needed = {line for line in asked["node"] if "extra ==" not in line}
    assert needed < asked["site"]
    names = {re.match(r"[\w-]+", line)[0].lower() for line in needed}
    assert not names & {"django", "celery", "redis", "psycopg", "starlette", "uvicorn"}
    # What a node may have besides comes in the versions that a coordinator has.
    extras = {line.partition(";")[0].strip() for line in asked["node"] - needed}
    # Only nodes need the notification library, so its version is the one that the tests use.
    tested = set((product.ROOT / "requirements" / "dev.in").read_text().splitlines())
    assert {line.replace("[binary]", "[binary,pool]") for line in extras} <= asked["site"] | tested


@pytest.fixture(scope="module")
def installed(wheels, tmp_path_factory):
    folder = tmp_path_factory.mktemp("installed")
    for name in ("quorate", "quorate-signer"):
        wheels[name].extractall(folder)
    return folder


def run_python(installed, folder, own_files, *arguments):
    """Run Python in a program's folder that has `own_files`. With -S, the checkout is not on its path."""
    for name in own_files:
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).touch()
    path = f"{installed}:{Path(django.__file__).parent.parent}"
    return run(sys.executable, "-S", *arguments, cwd=folder, PYTHONPATH=path)


@pytest.mark.parametrize(
    ("file", "module"),
    [("config.py", "config"), ("client/__init__.py", "client"), ("foundation.py", "foundation")],
)
def test_importing_the_packages_shadows_no_module_of_the_program(installed, tmp_path, file, module):
    program = f"import quorate, quorate_signer, mpc.xpub, {module}; print({module}.__file__)"
    assert run_python(installed, tmp_path, [file], "-c", program).strip() == str(tmp_path / file)


def test_a_folder_of_data_files_hides_no_module_of_the_package(installed, tmp_path):
    program = "import quorate, config; print(config.__file__)"
    found = run_python(installed, tmp_path, ["config/app.yaml"], "-c", program)
    assert found.strip() == str(installed / "quorate/tree/config/__init__.py")


@pytest.mark.parametrize("package", ["quorate", "quorate_signer"])
def test_a_command_runs_its_own_modules_in_any_folder(installed, tmp_path, package):
    others = ["product.py", "signers.py", "wire.py"]
    assert product.VERSION in run_python(installed, tmp_path, others, "-m", package, "--version")


_EXTEND_SETTINGS = "from config.settings.embedded import *\n"
_LOAD_MODELS = """
import os, quorate, django
os.environ.update(DJANGO_SETTINGS_MODULE="own_settings", QUORATE_STATE=os.path.abspath("state"))
django.setup()
from quorate.audit.models import AuditRow
from quorate.webhooks.models import OutboxEvent
assert (AuditRow._meta.app_label, OutboxEvent._meta.app_label) == ("audit", "webhooks")
"""


def test_a_program_loads_the_models_with_settings_of_its_own(installed, tmp_path):
    (tmp_path / "own_settings.py").write_text(_EXTEND_SETTINGS)
    run_python(installed, tmp_path, ["config/gunicorn.conf.py", "client.py"], "-c", _LOAD_MODELS)
