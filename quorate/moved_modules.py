"""Import aliases for the released paths of modules that have moved.

An alias gives the same module object as the real path, so that each class and model exists only once.
"""

import sys
import warnings
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

# `foundation` is internal, so these stay the public paths of its models.
_PUBLIC = {
    "quorate.audit.models": "foundation.audit.models",
    "quorate.webhooks.models": "foundation.events.models",
}
# Releases up to 0.2.0 had these apps at the top level.
_APPS = ("accounts", "audit", "dashboard", "relay", "rpc", "waas", "webhooks")
# Release 0.3.0 had these modules directly in `wire`. They define the types of `tss.types`.
_WIRE = {
    "codec": ("canonical_json", "fields"),
    "holders": ("holder_card", "manifest", "passkey_credential"),
    "intents": ("intent", "key_import_export", "sign_batch"),
    "policy": ("address_book", "allowed_calls", "vault_policy"),
    "signing": ("signed_request", "transfer_request"),
    "votes": ("freeze", "passkey_approval"),
}
# Release 0.3.0 had these modules in `quorate`. Settings name them, or they define a type of `tss.types`.
_FOUNDATION = ("db.raw_sql", "runtime.celery_broker_loss", "runtime.celery_heartbeats")
# The settings of release 0.6.0 name these modules of the console in `quorate.dashboard`.
_CONSOLE = ("display.template_backend", "formats.en.formats")
ALIASES = {
    **_PUBLIC,
    **{f"{app}.models": f"quorate.{app}.models" for app in _APPS},
    **{f"wire.{name}": f"wire.{part}.{name}" for part, names in _WIRE.items() for name in names},
    **{f"quorate.{name}": f"foundation.{name}" for name in _FOUNDATION},
    **{f"quorate.dashboard.{name}": f"quorate.console.{name}" for name in _CONSOLE},
}
_EMPTY_PACKAGES = (
    *_APPS,
    "quorate.db",
    "quorate.runtime",
    *(f"quorate.dashboard.{name}" for name in ("display", "formats", "formats.en")),
)


class _AliasFinder(MetaPathFinder, Loader):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        is_package = fullname in _EMPTY_PACKAGES
        return (
            ModuleSpec(fullname, self, is_package=is_package) if is_package or fullname in ALIASES else None
        )

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__
        if name in _EMPTY_PACKAGES:
            return
        if name not in _PUBLIC:
            advice = "tss.types" if name.startswith("wire.") else ALIASES[name]
            warnings.warn(f"{name} is deprecated. Use {advice}.", DeprecationWarning, stacklevel=2)
        sys.modules[name] = import_module(ALIASES[name])


def install_aliases() -> None:
    """Register the aliases. They are tried last, so an installed package with the same name wins."""
    sys.meta_path.append(_AliasFinder())
