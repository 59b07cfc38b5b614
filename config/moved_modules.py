"""Import aliases for the models of the apps that moved below `quorate/`.

Releases up to 0.2.0 offered `webhooks.models` and its siblings. Those names still import, and give the same
module objects as `quorate.webhooks.models`, so that Django registers each model only once.
"""

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

_MOVED_APPS = ("accounts", "audit", "dashboard", "relay", "rpc", "waas", "webhooks")


class _ModelsAliasFinder(MetaPathFinder, Loader):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        app, _, module = fullname.partition(".")
        if app not in _MOVED_APPS or module not in ("", "models"):
            return None
        return ModuleSpec(fullname, self, is_package=not module)

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__.endswith(".models"):
            sys.modules[module.__name__] = import_module(f"quorate.{module.__name__}")


def install_aliases() -> None:
    """Register the aliases. They are tried last, so an installed package with the same name wins."""
    sys.meta_path.append(_ModelsAliasFinder())
