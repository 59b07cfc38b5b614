"""The top-level package of an installation. Importing it makes the project's other folders importable.

In the `quorate` distribution it holds the command, the setup, and the Django apps above `tss`. The
`quorate-signer` distribution uses this file as its own `__init__.py`.
"""

import sys
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path

# An installed package has the folders in `tree` (see pyproject.toml). In a checkout they are already on the
# path.
_TREE = Path(__file__).resolve().parent / "tree"


class _TreeFinder:
    """A finder of `mpc`, `config` and the other folders, unless the program has a module of that name.

    At the end of `sys.path`, the tree would still shadow namespace packages and editable installations.
    """

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if "." in name or (ours := PathFinder.find_spec(name, [str(_TREE)])) is None:
            return None
        others = (finder.find_spec(name, None) for finder in sys.meta_path[sys.meta_path.index(self) + 1 :])
        return next((spec for spec in others if spec and _has_code(spec)), ours)


def _has_code(spec: ModuleSpec) -> bool:
    """Return False for a folder of data files, which Python would take for a namespace package."""
    folders = spec.submodule_search_locations or ()
    return bool(spec.origin) or any(any(Path(folder).rglob("*.py")) for folder in folders)


if _TREE.is_dir():
    sys.meta_path.insert(0, _TreeFinder())
