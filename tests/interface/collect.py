"""Lists the public interface of this checkout, one line for each item.

    .venv-dev/bin/python -m tests.interface.collect            print the list
    .venv-dev/bin/python -m tests.interface.collect --update   add new items to snapshot.txt

--update refuses to drop an item or to change a signature incompatibly. It also lists the TypeScript packages,
for which it needs Node.js (python3 -m bin._bootstrap node).
"""

import argparse
import ast
import inspect
import os
import pkgutil
import re
import shutil
import subprocess
import sys
import tempfile
import typing
import warnings
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from unittest import mock

import click
import django
from django.apps import apps
from django.conf import settings
from django.core.management import BaseCommand, get_commands, load_command_class
from django.urls import URLResolver, get_resolver

from bin._typescript import SOURCE, WALLET, provide_packages
from bin._wallet_example import NODE
from chains.decoders import rlp
from product import ROOT
from quorate.moved_modules import ALIASES
from tests.interface.compatibility import SNAPSHOT, broken

PACKAGES = ("config", "foundation", "quickstart", "quorate", "signers", "tss", "vaults")
# Every module of these packages is public.
PUBLIC_PACKAGES = ("client", "mpc")
PUBLIC_MODULES = (
    "quickstart.api",
    "quorate.audit.models",
    "tss.builders",
    "tss.services",
    "tss.types",
    "vaults.services",
)
# These modules import the client's optional dependencies.
NEED_EXTRAS = ("client.ethereum_account", "client.solana_signer")
ARGPARSE_PROGRAMS = {
    "quickstart": "quickstart.__main__",
    "quorate-bitcoin": "client.bitcoin",
    "quorate_recover.py": "verifier.quorate_recover",
    "quorate_verify.py": "verifier.quorate_verify",
}
CLICK_PROGRAMS = {
    "quorate": ("quorate.cli", "main"),
    "quorate setup": ("quorate.setup.__main__", "setup"),
    "quorate-signer": ("signers.cli", "main"),
}
# Django and its plug-ins give these names to every model.
_GENERATED = {"DoesNotExist", "MultipleObjectsReturned", "Meta"}
# The other methods of the types in `chains` and `wire` are internal.
_WIRE_METHODS = {"encode", "from_json", "parse", "to_json"}
# Annotations use these names without importing them: RLP's recursive type, and the classes of `NEED_EXTRAS`.
_FORWARD_NAMES = vars(rlp) | dict.fromkeys(("SolanaSigner", "VaultAccount"), object)


def is_ours(thing):
    file = getattr(inspect.getmodule(thing), "__file__", None)
    return bool(file) and Path(file).is_relative_to(ROOT) and "site-packages" not in file


def sources():
    return [path.read_text() for package in PACKAGES for path in (ROOT / package).rglob("*.py")]


def our_apps():
    return [app for app in apps.get_app_configs() if is_ours(app.module)]


def routes(resolver=None, prefix="/", namespace=""):
    for entry in (resolver or get_resolver()).url_patterns:
        path = f"{prefix}{entry.pattern}"
        if isinstance(entry, URLResolver):
            yield from routes(entry, path, f"{namespace}{entry.namespace}:" if entry.namespace else namespace)
            continue
        # The admin has one pattern for the index pages of all apps, which changes with every new app.
        if labels := re.fullmatch(r"/admin/\^\(\?P<app_label>(.*)\)/\$", path):
            yield from (f"route /admin/{label}/" for label in labels[1].split("|"))
            continue
        yield f"route {path}"
        view = getattr(entry.callback, "view_class", None)
        yield from (f"route {path} {method}" for method in getattr(view, "operations", ()))
        if entry.name and namespace != "admin:":
            yield f"url-name {namespace}{entry.name}"


def vertex_routes():
    from signers.vertex_api.app import VertexApp

    for endpoint in VertexApp(None).endpoints:
        yield from (f"vertex-route {endpoint.path} {method}" for method in endpoint.methods)


def click_commands(name, command):
    yield f"command {name}"
    context = click.Context(command)
    for parameter in command.params:
        if isinstance(parameter, click.Option):
            yield from (f"command {name} {flag}" for flag in (*parameter.opts, *parameter.secondary_opts))
        if parameter.envvar:
            yield f"environment {parameter.envvar}"
    for sub in command.list_commands(context) if isinstance(command, click.Group) else ():
        yield from click_commands(f"{name} {sub}", command.get_command(context, sub))


def argparse_commands(name, parser, inherited=("-h", "--help")):
    yield f"command {name}"
    for action in parser._actions:
        yield from (f"command {name} {flag}" for flag in action.option_strings if flag not in inherited)
        if isinstance(action, argparse._SubParsersAction):
            for sub, subparser in action.choices.items():
                yield from argparse_commands(f"{name} {sub}", subparser, inherited)


def parser_of(module):
    """Run the program up to the point where it parses its arguments."""

    def stop(parser, *args, **kwargs):
        raise StopIteration(parser)

    with mock.patch.object(argparse.ArgumentParser, "parse_known_args", stop):
        try:
            import_module(module).main()
        except StopIteration as stopped:
            return stopped.value
    raise AssertionError(f"{module} parses no arguments")


def commands():
    for name, (module, function) in CLICK_PROGRAMS.items():
        yield from click_commands(name, getattr(import_module(module), function))
    for name, module in ARGPARSE_PROGRAMS.items():
        yield from argparse_commands(name, parser_of(module))
    of_django = set(BaseCommand().create_parser("", "")._option_string_actions)
    for name, app in get_commands().items():
        if is_ours(import_module(app)):
            parser = load_command_class(app, name).create_parser("", name)
            yield from argparse_commands(f"manage.py {name}", parser, of_django)
    yield from (f"command bin/{path.name}" for path in (ROOT / "bin").iterdir() if path.name[0].isalpha())


def configuration():
    yield from (f"setting {name}" for name in settings.QUORATE)
    # The production settings read every limit and token from the variable of the same name.
    for name, value in settings.QUORATE.items():
        if type(value) is int or name.endswith("_TOKEN"):
            yield f"environment {name}"
    for path in (ROOT / "config" / "settings").glob("[a-z]*.py"):
        yield f"settings-module config.settings.{path.stem}"
        for name in re.findall(r"""\b[a-z_]+\(\s*["']([A-Z][A-Z_]+)["']""", path.read_text()):
            yield f"environment {name}"
    for text in sources():
        for name in re.findall(r"""environ(?:\.get\(|\[)\s*["']([A-Z][A-Z_]+)["']""", text):
            yield f"environment {name}"


def tasks():
    from config import celery_app

    celery_app.loader.import_default_modules()
    return [f"task {name}" for name in celery_app.tasks if not name.startswith("celery.")]


def tables():
    for app in our_apps():
        yield from (f"table {model._meta.db_table}" for model in app.get_models(include_auto_created=True))


def metrics():
    for folder in (*(app.path for app in our_apps()), ROOT / "config" / "views"):
        if (path := Path(folder, "metrics.py")).exists():
            yield from (f"metric {name}" for name in re.findall(r'"(quorate_\w+)"', path.read_text()))


def signature(function):
    """The parameter names in Python's notation; `=` marks an optional parameter."""
    try:
        full = inspect.signature(function)
    except ValueError:  # A class that inherits its constructor from a built-in type.
        return ""
    bare = [
        each.replace(annotation=each.empty, default=each.empty if each.default is each.empty else None)
        for each in full.parameters.values()
        if not each.name.startswith("_")
    ]
    return str(inspect.Signature(bare)).replace("=None", "=")


def types_in(thing, path, only=None):
    """Return our classes in the annotations of a function or a class, each with `path` as its user."""
    if not (inspect.isfunction(thing) or inspect.isclass(thing)) or not is_ours(thing):
        return {}
    hints = typing.get_type_hints(thing, localns=_FORWARD_NAMES)
    parts = [hint for name, hint in hints.items() if name[0] != "_" and (only is None or name in only)]
    for part in parts:
        parts.extend(part if isinstance(part, list) else typing.get_args(part))
    classes = (typing.get_origin(part) or part for part in parts)
    return {each: path for each in classes if inspect.isclass(each) and is_ours(each)}


def members(path, cls, used):
    """Yield the lines for the members of a class, and add the types in their annotations to `used`."""
    inherited = [base for base in cls.__mro__ if is_ours(base)]
    if hasattr(cls, "_meta"):
        yield from (f"python {path}.{field.name}" for field in cls._meta.get_fields() if field.concrete)
    names = {name for base in inherited for name in (*vars(base), *vars(base).get("__annotations__", ()))}
    if cls.__module__.startswith(("chains.", "wire.")) and hasattr(cls, "__dataclass_fields__"):
        names &= _WIRE_METHODS | set(inspect.signature(cls).parameters)
    used |= types_in(cls.__init__, path) | types_in(cls, path, only=names)
    for name in names - _GENERATED:
        value = inspect.getattr_static(cls, name, None)
        function = getattr(value, "__func__", value)
        if name.startswith("_"):
            continue
        used |= types_in(getattr(value, "fget", getattr(value, "func", function)), f"{path}.{name}")
        if inspect.isfunction(function):
            if is_ours(function):
                yield f"python {path}.{name}{signature(function)}"
        elif isinstance(value, property) or not hasattr(cls, "_meta"):
            yield f"python {path}.{name}"


def public_names(module):
    """The names in `__all__`, or else those that the module defines and does not merely import."""
    if "__all__" in vars(module):
        return module.__all__
    # Deprecated aliases are not in the module's namespace.
    names = [name for name in getattr(module, "__all__", ()) if name not in vars(module)]
    for node in ast.parse(inspect.getsource(module) or "pass").body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            stored = [each for each in ast.walk(node) if isinstance(getattr(each, "ctx", None), ast.Store)]
            names += [each.id for each in stored if isinstance(each, ast.Name) and hasattr(module, each.id)]
    return [name for name in names if not name.startswith("_")]


def names_in_source(prefix, statements):
    """The functions, classes and methods of a module that cannot be imported here."""
    for node in statements:
        if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
            yield from names_in_source(f"{prefix}.{node.name}", node.body)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and not re.match("_[a-z]", node.name):
            for part in ast.walk(node.args):
                if isinstance(part, ast.arg):
                    part.annotation = None
            parameters = re.sub(r"=[^,]+", "=", ast.unparse(node.args))
            yield f"python {prefix}.{node.name}({parameters})"


def python_names():
    # Released code imports the models by the label of their app, wherever the app's folder is. Apps that
    # came later have only their real path.
    roots = (app.label if find_spec(app.label) else app.name for app in our_apps() if app.models_module)
    modules = [*PUBLIC_MODULES, *(f"{root}.models" for root in roots)]
    for package in PUBLIC_PACKAGES:
        names = [each.name for each in pkgutil.iter_modules([ROOT / package])]
        modules += [package, *(f"{package}.{name}" for name in names if not name.startswith("_"))]
    public, used = set(), {}
    for module_name in modules:
        prefix = re.sub(r"^client\b", "quorate_client", module_name)
        if module_name in NEED_EXTRAS:
            source = Path(find_spec(module_name).origin).read_text()
            yield from names_in_source(prefix, ast.parse(source).body)
            continue
        module = import_module(module_name)
        for name in public_names(module):
            value, path = getattr(module, name), f"{prefix}.{name}"
            if inspect.isclass(value) and is_ours(value):
                has_constructor = not hasattr(value, "_meta") and not hasattr(value, "__members__")
                yield f"python {path}{signature(value) if has_constructor else ''}"
                yield from members(path, value, used)
                public.add(value)
            else:
                used |= types_in(value, path)
                yield f"python {path}{signature(value) if inspect.isroutine(value) else ''}"
    if internal := [f"{path} uses {cls}" for cls, path in used.items() if cls not in public]:
        sys.exit("Public signatures have internal types. Export them from tss.types:\n" + "\n".join(internal))


def typescript_names():
    for source in (SOURCE, WALLET):
        with tempfile.TemporaryDirectory() as folder:
            shutil.copytree(source, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
            Path(folder, "node_modules").symlink_to(provide_packages(source))
            script = Path(__file__).with_name("typescript_names.mjs")
            yield from subprocess.check_output([NODE, script], cwd=folder, text=True).splitlines()


def module_aliases():
    for name in ALIASES:
        import_module(name)
        yield f"module {name}"


def interface():
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.embedded"
    django.setup()
    warnings.simplefilter("ignore", DeprecationWarning)
    sections = (
        routes,
        vertex_routes,
        commands,
        configuration,
        tasks,
        tables,
        metrics,
        python_names,
        module_aliases,
    )
    return sorted({line for section in sections for line in section()})


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--update", action="store_true")
    update = parser.parse_args().update
    lines = sorted({*interface(), *(typescript_names() if update else ())})
    if not update:
        print("\n".join(lines))
    elif lost := broken(SNAPSHOT.read_text().splitlines(), lines):
        sys.exit("These items of the public interface are gone or incompatible:\n" + "\n".join(lost))
    else:
        SNAPSHOT.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
