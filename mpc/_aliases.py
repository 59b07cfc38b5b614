"""Aliases for renamed public names. The coordinator uses them too, because `mpc` is its lowest layer."""

import warnings
from typing import Any


def add_deprecated_aliases(namespace: dict[str, Any], **aliases: str) -> None:
    """Make each old name in a module's `namespace` return its current name's value, with a warning."""
    module = namespace["__name__"]

    def find(name: str) -> Any:
        # `from module import *` asks for this list, and still gets the old names.
        if name == "__all__":
            return [each for each in (*namespace, *aliases) if not each.startswith("_")]
        if name not in aliases:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        warnings.warn(
            f"{module}.{name} is deprecated. Use {aliases[name]}.", DeprecationWarning, stacklevel=2
        )
        return namespace[aliases[name]]

    namespace["__getattr__"] = find
