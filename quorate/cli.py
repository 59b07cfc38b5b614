"""The command `quorate`: every program of a site, each in the process that was started.

What a program does not need is not imported: a node's command shall not wait for Django.
"""

import os
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

import click

import product

# Everything after the options of ours belongs to the program that is started.
_PASS_ON: dict[str, Any] = {"ignore_unknown_options": True, "allow_interspersed_args": False}
_PASS_ALL_ON: dict[str, Any] = _PASS_ON | {"help_option_names": []}

_rest = click.argument("rest", nargs=-1, type=click.UNPROCESSED)


_environment = click.option(
    "--env",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Environment file (default: $QUORATE_ENV_FILE, else /etc/quorate/site.env if it can be read).",
)
_own_environment = click.option(
    "--env",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Environment file; never the site's.",
)


@click.group(
    context_settings={"help_option_names": ["-h", "--help"]}, epilog=f"Documentation: {product.ROOT / 'docs'}"
)
@click.version_option(product.VERSION, prog_name="quorate")
def main() -> None:
    """Quorate: approvals and ceremonies for keys whose shares lie with several holders."""


@main.command(context_settings=_PASS_ALL_ON)
@_rest
def quickstart(rest: tuple[str, ...]) -> None:
    """A whole Quorate on this machine, to look at."""
    from quickstart.__main__ import main as run

    if product.PACKAGE:
        # Its many processes begin in many ways, and all of them look there.
        paths = (str(product.ROOT), os.environ.get("PYTHONPATH"))
        os.environ["PYTHONPATH"] = os.pathsep.join(path for path in paths if path)
    sys.argv = [product.command("quickstart"), *rest]
    sys.exit(run())


@main.command(context_settings=_PASS_ALL_ON)
@_rest
def setup(rest: tuple[str, ...]) -> None:
    """Make a production site; safe to run again."""
    sys.exit(import_module("installation.__main__").main(list(rest)))


@main.command(context_settings=_PASS_ON)
@_environment
@click.option("--host", default="127.0.0.1", show_default=True)
@click.option("--port", default=8000, show_default=True, type=click.IntRange(0, 65535))
@click.option("--workers", default=2, show_default=True, type=click.IntRange(1), help="Processes.")
@_rest
def web(file: Path | None, host: str, port: int, workers: int, rest: tuple[str, ...]) -> None:
    """Serve API, pages and nodes. Other options are uvicorn's."""
    _load_site(file)
    # A long poll is open for up to 25 seconds: without a bound a stop would wait for all of them.
    fixed = ("--workers", str(workers), "--timeout-graceful-shutdown", "30")
    _serve("--host", host, "--port", str(port), *fixed, *rest)


@main.command(context_settings=_PASS_ON)
@_environment
@_rest
def worker(file: Path | None, rest: tuple[str, ...]) -> None:
    """Run ceremonies, webhooks, letters. Other options are those of `celery worker`."""
    _load_site(file)
    _celery("worker", "--queues", "coordinator", "--loglevel", "INFO", *rest)


@main.command(context_settings=_PASS_ON)
@_environment
@_rest
def beat(file: Path | None, rest: tuple[str, ...]) -> None:
    """Ring for what is due; one for each site. Other options are those of `celery beat`."""
    _load_site(file)
    _celery("beat", "--loglevel", "INFO", *rest)


@main.command(context_settings=_PASS_ON)
@_environment
@_rest
def manage(file: Path | None, rest: tuple[str, ...]) -> None:
    """Django's commands: migrate, create_key, ..."""
    _load_site(file)
    from config.command_line import main as run

    run([product.command("manage"), *rest])


@main.command(context_settings=_PASS_ON)
@_own_environment
@_rest
def relay(file: Path | None, rest: tuple[str, ...]) -> None:
    """Rooms where nodes meet without a site. Other options are uvicorn's."""
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.relay"
    _load(file)
    from config.command_line import main as run

    run(["manage.py", "migrate", "--verbosity", "0"])
    _serve("--host", "127.0.0.1", "--port", "8710", *rest)


@main.command("service-signer", context_settings=_PASS_ON)
@_own_environment
@_rest
def service_signer(file: Path | None, rest: tuple[str, ...]) -> None:
    """`signer run` for the service's own node, by SERVICE_SIGNER_*. Other options are passed over."""
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.service_signer"
    _load(file)
    import_module("quorate.service_signer").run()


@main.command(context_settings=_PASS_ALL_ON)
@_rest
def signer(rest: tuple[str, ...]) -> None:
    """A holder's node, and its commands."""
    from signers.cli import main as run

    run(rest, prog_name=product.command("signer"))


def _serve(*arguments: str) -> None:
    import uvicorn

    # Python's path has the working directory too, where another `config` may lie.
    fixed = ("--app-dir", str(product.ROOT), "--no-access-log")
    keep_alive = (
        "--timeout-keep-alive",
        os.environ.get("UVICORN_TIMEOUT_KEEP_ALIVE", str(product.KEEP_ALIVE_S)),
    )
    uvicorn.main(("config.asgi:application", *fixed, *keep_alive, *arguments), prog_name="uvicorn")


def _celery(*arguments: str) -> None:
    from celery.bin.celery import celery

    celery(("-A", "config", *arguments), prog_name="celery", auto_envvar_prefix="CELERY")


def _load_site(file: Path | None) -> None:
    from installation.environment_file import DEFAULT

    if file is None and (named := os.environ.get("QUORATE_ENV_FILE")):
        file = Path(named)
    elif file is None and os.access(DEFAULT, os.R_OK):
        file = DEFAULT
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.production")
    _load(file)


def _load(file: Path | None) -> None:
    """Complete the environment from the file, and read the settings once: what is wrong in them ends here, in
    one line, and not in every child that is started.
    """
    from django.core.exceptions import ImproperlyConfigured

    from installation.environment_file import EnvironmentFileError, read

    try:
        for name, value in (read(file) if file else {}).items():
            os.environ.setdefault(name, value)
        import_module(os.environ["DJANGO_SETTINGS_MODULE"])
    except EnvironmentFileError as error:
        raise click.ClickException(str(error)) from None
    except ImproperlyConfigured as error:
        source = f"environment file: {file}" if file else "no environment file was found or named (--env)"
        raise click.ClickException(f"{error}; {source}") from None
