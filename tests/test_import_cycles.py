"""The import rules order the packages. This test also covers the modules within each package."""

import tomllib
from graphlib import TopologicalSorter

import grimp
import pytest

from product import ROOT


@pytest.mark.core
def test_no_modules_of_the_packages_import_each_other_in_a_cycle():
    """Imports inside functions, and imports for type checking, count too."""
    packages = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["root_packages"]
    graph = grimp.build_graph(*packages, cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    # A CycleError names the modules of the cycle.
    order = list(TopologicalSorter(imports).static_order())
    # One known import shows that the graph is not empty.
    assert order.index("signers.store.engine.database") < order.index("signers.store.engine.postgres")
