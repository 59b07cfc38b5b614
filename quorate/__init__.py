"""The `quorate` command. Importing this package also adds the project's folders to Python's path."""

import sys
from pathlib import Path

# An installed package has the folders in `tree` (see pyproject.toml). In a checkout they are already on the
# path.
_TREE = Path(__file__).resolve().parent / "tree"
if _TREE.is_dir():
    sys.path.insert(0, str(_TREE))
