"""Every package that the product imports is declared by the distribution that ships the import.

A dependency of a dependency does not count, because it can disappear in any release.
"""

import ast
import re
import sys
import tomllib
from collections import defaultdict
from functools import cache
from importlib.metadata import packages_distributions, requires

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from product import ROOT
from signers.hatch_build import _requirements

OWN = {path.parent.name for path in ROOT.glob("*/__init__.py")} | {path.stem for path in ROOT.glob("*.py")}
OWN.add("verifier")  # Its scripts are copied as single files, so it has no __init__.py.
NODE = {"signers", "wire", "chains", "mpc"}
COORDINATOR = OWN - NODE - {"client", "verifier", "bin", "tests", "benchmarks"}
# This pattern is several times faster than parsing every file. It finds the candidates that are then parsed.
_IMPORT = re.compile(r"^[ \t]*(?:from (\w+)[\w.]* import |import (\w+))", re.MULTILINE)


def project(folder):
    return tomllib.loads((ROOT / folder / "pyproject.toml").read_text())


def optional(folder):
    return [line for lines in project(folder)["project"]["optional-dependencies"].values() for line in lines]


def declared(package):
    """Return the folders of a distribution, and the requirements that it declares."""
    if package == "quorate":
        return COORDINATOR, _requirements(ROOT / "requirements/run.in")
    if package == "quorate-signer":
        build = project("signers")["build-system"]["requires"]
        return NODE, [*_requirements(ROOT / "requirements/signer.in"), *optional("signers"), *build]
    return {"client"}, [*project("client")["project"]["dependencies"], *optional("client")]


def imported_packages(source, ignored):
    """Return the top-level names that `source` imports, except the standard library and `ignored`."""
    names = {first or second for first, second in _IMPORT.findall(source)} - sys.stdlib_module_names - ignored
    if not names:
        return names
    found = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            found |= {alias.name.partition(".")[0] for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and not node.level:
            found.add(node.module.partition(".")[0])
    return names & found


@cache
def distributions():
    return packages_distributions()


def named_by(requirement):
    """Yield the requirement's package, and the packages that its extras add, such as psycopg[pool]."""
    yield requirement.name
    for extra in requirement.extras:
        for each in map(Requirement, requires(requirement.name)):
            if each.marker and each.marker.evaluate({"extra": extra}) and not each.marker.evaluate():
                yield each.name


def undeclared_imports(folders, requirements):
    """Return the files that import each package that `requirements` do not name."""
    names = {canonicalize_name(name) for line in requirements for name in named_by(Requirement(line))}
    known = OWN | {name.replace("-", "_") for name in names}
    known |= {
        module for module, found in distributions().items() if names & set(map(canonicalize_name, found))
    }
    missing = defaultdict(list)
    for folder in folders:
        for file in [*(ROOT / folder).rglob("*.py"), *ROOT.glob(f"{folder}.py")]:
            for module in imported_packages(file.read_text(), known):
                missing[module].append(str(file.relative_to(ROOT)))
    return dict(missing)


@pytest.mark.parametrize("package", ["quorate", "quorate-signer", "quorate-client"])
def test_every_imported_package_is_declared(package):
    assert undeclared_imports(*declared(package)) == {}


def test_a_missing_requirement_is_found():
    requirements = [line for line in declared("quorate")[1] if not line.startswith("pyotp")]
    assert set(undeclared_imports({"quorate/accounts"}, requirements)) == {"pyotp"}
    source = 'def late():\n    from a.b import c\n"""\nimport duties are no import\n"""\nimport os, sys\n'
    assert imported_packages(source, set()) == {"a"}
