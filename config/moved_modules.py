"""Import aliases for the released paths of models whose apps have moved.

An alias gives the same module object as the real path, so that Django registers each model only once.
"""

import sys
import warnings
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

# `foundation` is internal, so these stay the public paths of its models.
_PUBLIC = {"quorate.audit": "foundation.audit", "quorate.webhooks": "foundation.events"}
# Releases up to 0.2.0 had these apps at the top level.
_DEPRECATED = {
    app: f"quorate.{app}" for app in ("accounts", "audit", "dashboard", "relay", "rpc", "waas", "webhooks")
}
_ALIASES = _PUBLIC | _DEPRECATED


class _ModelsAliasFinder(MetaPathFinder, Loader):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        app = fullname.removesuffix(".models")
        return ModuleSpec(fullname, self, is_package=app == fullname) if app in _ALIASES else None

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__
        if name in _ALIASES:
            return
        app = name.removesuffix(".models")
        current = f"{_ALIASES[app]}.models"
        if app in _DEPRECATED:
            warnings.warn(f"{name} is deprecated. Use {current}.", DeprecationWarning, stacklevel=2)
        sys.modules[name] = import_module(current)


def install_aliases() -> None:
    """Register the aliases. They are tried last, so an installed package with the same name wins."""
    sys.meta_path.append(_ModelsAliasFinder())
