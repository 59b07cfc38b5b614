"""The top-level package of an installation. Importing it adds the project's other folders to Python's path.

In the `quorate` distribution it holds the command, the setup, and the supporting Django apps with their
runtime. The `quorate-signer` distribution uses this file as its own `__init__.py`.
"""

import sys
from pathlib import Path

# An installed package has the folders in `tree` (see pyproject.toml). In a checkout they are already on the
# path.
_TREE = Path(__file__).resolve().parent / "tree"
if _TREE.is_dir():
    sys.path.insert(0, str(_TREE))
