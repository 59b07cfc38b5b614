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
# A program may have a module of its own with this name (docs/reference/public-interface.md). Our package has
# no code of its own, so its submodules can be attached to that module.
_SHARED = "foundation"


class _TreeFinder:
    """A finder of `mpc`, `config` and the other folders, unless the program asks for its own such module.

    At the end of `sys.path`, the tree would still shadow namespace packages and editable installations.
    """

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        parent = name.rpartition(".")[0]
        if parent not in ("", _SHARED) or (ours := PathFinder.find_spec(name, [str(_TREE / parent)])) is None:
            return None
        wanted, is_our_import = _describe_import(name)
        if parent:
            return _attach_to_shared(ours) if is_our_import else None
        others = (finder.find_spec(name, None) for finder in sys.meta_path[sys.meta_path.index(self) + 1 :])
        theirs = next((spec for spec in others if spec and _has_code(spec)), None)
        if theirs is None:
            return ours
        if name == _SHARED:
            theirs.submodule_search_locations = theirs.submodule_search_locations or []
            return theirs
        return (
            ours if is_our_import or (_contains(ours, wanted) and not _contains(theirs, wanted)) else theirs
        )


def _describe_import(name: str) -> tuple[str, bool]:
    """Return the full name that is being imported, and whether our code or Django's app registry wants it.

    Python tells a finder neither: for `import config.settings.base`, it asks only for `config`.
    """
    frame = sys._getframe(1)
    while frame.f_back and (
        frame.f_code.co_name == "find_spec" or "importlib" in frame.f_globals.get("__name__", "")
    ):
        if frame.f_code.co_name == "_find_and_load":
            name = frame.f_locals.get("name", name)
        frame = frame.f_back
    is_ours = Path(frame.f_code.co_filename).resolve().is_relative_to(_TREE.parent)
    is_registry = frame.f_globals.get("__name__") == "django.apps.config"
    return name, is_ours or (is_registry and _TREE.joinpath(*name.split("."), "apps.py").exists())


def _contains(package: ModuleSpec, name: str) -> bool:
    """Return whether `name` is a submodule of a top-level package, without running the package's code."""
    paths = (Path(folder, *name.split(".")[1:]) for folder in package.submodule_search_locations or ())
    return "." in name and any(path.is_dir() or path.with_suffix(".py").exists() for path in paths)


def _attach_to_shared(submodule: ModuleSpec) -> ModuleSpec:
    """Return our submodule of `_SHARED`. Raise ImportError if the program uses one of our names."""
    for path in (_TREE / _SHARED).glob("[a-z]*"):
        if path.stem in (names := vars(sys.modules[_SHARED])):
            file = getattr(names[path.stem], "__file__", None) or ""
            if not Path(file).is_relative_to(_TREE):
                raise ImportError(
                    f"Quorate needs the name {_SHARED}.{path.stem}. Rename your module {_SHARED}."
                )
    return submodule


def _has_code(spec: ModuleSpec) -> bool:
    """Return False for a folder of data files, which Python would take for a namespace package."""
    folders = spec.submodule_search_locations or ()
    return bool(spec.origin) or any(any(Path(folder).rglob("*.py")) for folder in folders)


if _TREE.is_dir():
    sys.meta_path.insert(0, _TreeFinder())
if __name__ == "quorate" and _TREE.is_dir() and _SHARED in sys.modules:
    vars(sys.modules[_SHARED]).setdefault("__path__", [])
