"""The benchmarks run in the product's environment, which has neither pytest nor the other tools."""

import subprocess

from product import ROOT
from quickstart.processes import python_command

# These benchmarks drive browsers or use fixtures, so they run in the environment of the tools.
NEEDS_TOOLS = {"browser_wallet", "interfaces"}
IMPORT_EACH = """
import importlib, sys
for name in sys.argv[1:]:
    importlib.import_module(name)
assert "pytest" not in sys.modules
"""


def test_every_benchmark_can_be_imported_without_the_tools():
    programs = [path for path in (ROOT / "benchmarks").glob("*.py") if '"__main__"' in path.read_text()]
    names = [f"benchmarks.{path.stem}" for path in programs if path.stem not in NEEDS_TOOLS]
    assert "benchmarks.sign_cost" in names
    result = subprocess.run(
        python_command("-c", IMPORT_EACH, *names), cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr
