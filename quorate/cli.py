"""The `quorate` command, whose subcommands run each of Quorate's programs in the current process.

Subcommands import only what they need, so that a node's command does not wait for Django to load.
"""

import os
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

import click

import product

# All arguments after our own options are passed to the program that is started.
_PASS_ON: dict[str, Any] = {"ignore_unknown_options": True, "allow_interspersed_args": False}
_PASS_ALL_ON: dict[str, Any] = _PASS_ON | {"help_option_names": []}

# uvicorn kills a web process that does not answer its parent in this time. The default of 5 seconds is less
# than a start takes on a busy host, where every replacement was then killed too ("Child process died").
_WORKER_HEALTHCHECK_S = 60

_rest = click.argument("rest", nargs=-1, type=click.UNPROCESSED)


_environment = click.option(
    "--env",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    help=(
        "The coordinator's environment file. Default: $QUORATE_ENV_FILE, or /etc/quorate/site.env if it is"
        " readable."
    ),
)
_own_environment = click.option(
    "--env",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="This program's own environment file. Do not use the coordinator's file.",
)


@click.group(
    context_settings={"help_option_names": ["-h", "--help"]}, epilog=f"Documentation: {product.ROOT / 'docs'}"
)
@click.version_option(product.VERSION, prog_name="quorate")
def main() -> None:
    """Quorate: threshold signatures with approvals, for keys shared among several holders."""


@main.command(context_settings=_PASS_ALL_ON)
@_rest
def quickstart(rest: tuple[str, ...]) -> None:
    """Run a complete Quorate demo on this machine."""
    from quickstart.__main__ import main as run

    if product.PACKAGE:
        # The demo starts its processes in several ways, and all of them honour PYTHONPATH.
        paths = (str(product.ROOT), os.environ.get("PYTHONPATH"))
        os.environ["PYTHONPATH"] = os.pathsep.join(path for path in paths if path)
    sys.argv = [product.command("quickstart"), *rest]
    sys.exit(run())


@main.command(context_settings=_PASS_ALL_ON)
@_rest
def setup(rest: tuple[str, ...]) -> None:
    """Install a production coordinator (safe to run again)."""
    sys.exit(import_module("quorate.setup.__main__").main(list(rest)))


@main.command(context_settings=_PASS_ON)
@_environment
@click.option("--host", default="127.0.0.1", show_default=True, help="The IP address to listen on.")
@click.option(
    "--port", default=8000, show_default=True, type=click.IntRange(0, 65535), help="The port to listen on."
)
@click.option(
    "--workers", default=2, show_default=True, type=click.IntRange(1), help="The number of web processes."
)
@_rest
def web(file: Path | None, host: str, port: int, workers: int, rest: tuple[str, ...]) -> None:
    """Serve the API, the web console and the node API.

    Other options are passed to uvicorn.
    """
    _load_coordinator_settings(file)
    # A long poll stays open for up to 25 seconds. Without a limit, shutdown would wait for all of them.
    fixed = ("--workers", str(workers), "--timeout-graceful-shutdown", "30")
    _run_uvicorn("--host", host, "--port", str(port), *fixed, *rest)


@main.command(context_settings=_PASS_ON)
@_environment
@click.option(
    "--queues",
    "-Q",
    default="coordinator",
    show_default=True,
    help="The queues to serve, separated by commas: coordinator, and those in SEPARATE_QUEUES.",
)
@_rest
def worker(file: Path | None, queues: str, rest: tuple[str, ...]) -> None:
    """Run ceremonies, follow chains, and send webhooks and e-mails.

    Other options are passed to `celery worker`.
    """
    _load_coordinator_settings(file)
    from foundation.app_settings import app_settings
    from foundation.runtime.task_queue import Queue

    for queue in Queue:
        if queue in queues.split(",") and queue not in app_settings.SEPARATE_QUEUES:
            raise click.UsageError(
                f"The queue {queue} gets no tasks. Add it to SEPARATE_QUEUES for all processes."
            )
    # Celery expects the workers of one machine to have different names.
    name = () if queues == "coordinator" else ("--hostname", f"{queues.replace(',', '-')}@%h")
    _run_celery("worker", "--queues", queues, *name, "--loglevel", "INFO", *rest)


@main.command(context_settings=_PASS_ON)
@_environment
@_rest
def beat(file: Path | None, rest: tuple[str, ...]) -> None:
    """Run the scheduler for periodic tasks.

    Run one scheduler per coordinator. Other options are passed to `celery beat`.
    """
    _load_coordinator_settings(file)
    _run_celery("beat", "--loglevel", "INFO", *rest)


@main.command(context_settings=_PASS_ON)
@_environment
@_rest
def manage(file: Path | None, rest: tuple[str, ...]) -> None:
    """Run a management command, such as migrate or create_key."""
    _load_coordinator_settings(file)
    from config.command_line import main as run

    run([product.command("manage"), *rest])


@main.command(context_settings=_PASS_ON)
@_own_environment
@_rest
def relay(file: Path | None, rest: tuple[str, ...]) -> None:
    """Run a relay where nodes meet without a coordinator.

    Other options are passed to uvicorn.
    """
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.relay"
    _load_settings(file)
    from config.command_line import main as run

    run(["manage.py", "migrate", "--verbosity", "0"])
    _run_uvicorn("--host", "127.0.0.1", "--port", "8710", *rest)


@main.command("service-signer", context_settings=_PASS_ON)
@_own_environment
@_rest
def service_signer(file: Path | None, rest: tuple[str, ...]) -> None:
    """Run the service signer, the operator's own signer node.

    This is `signer run`, configured by the SERVICE_SIGNER_* variables. Give another command of a node, such
    as `backup keep`, to run that command with the same store and key.
    """
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.service_signer"
    _load_settings(file)
    import_module("quorate.service_signer").run(*rest)


@main.command(context_settings=_PASS_ALL_ON)
@_rest
def signer(rest: tuple[str, ...]) -> None:
    """Run a command of a holder's signer node."""
    from signers.cli import main as run

    run(rest, prog_name=product.command("signer"))


def _run_uvicorn(*arguments: str) -> None:
    import uvicorn

    # Python's path also includes the working directory, which may contain another `config` package.
    fixed = ("--app-dir", str(product.ROOT), "--no-access-log")
    timeouts = (
        "--timeout-keep-alive",
        os.environ.get("UVICORN_TIMEOUT_KEEP_ALIVE", str(product.KEEP_ALIVE_S)),
        "--timeout-worker-healthcheck",
        os.environ.get("UVICORN_TIMEOUT_WORKER_HEALTHCHECK", str(_WORKER_HEALTHCHECK_S)),
    )
    uvicorn.main(("config.asgi:application", *fixed, *timeouts, *arguments), prog_name="uvicorn")


def _run_celery(*arguments: str) -> None:
    from celery.bin.celery import celery

    celery(("-A", "config", *arguments), prog_name="celery", auto_envvar_prefix="CELERY")


def _load_coordinator_settings(file: Path | None) -> None:
    """Load the coordinator's settings from `file`, $QUORATE_ENV_FILE or the default environment file."""
    from quorate.setup.environment_file import DEFAULT

    if file is None and (named := os.environ.get("QUORATE_ENV_FILE")):
        file = Path(named)
    elif file is None and os.access(DEFAULT, os.R_OK):
        file = DEFAULT
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.production")
    _load_settings(file)


def _load_settings(file: Path | None) -> None:
    """Add the variables in `file` that are not set yet to the environment, and import the settings.

    Invalid settings then cause a single one-line error here, instead of one in every child process.
    """
    from django.core.exceptions import ImproperlyConfigured

    from quorate.setup.environment_file import EnvironmentFileError, read

    try:
        for name, value in (read(file) if file else {}).items():
            os.environ.setdefault(name, value)
        import_module(os.environ["DJANGO_SETTINGS_MODULE"])
    except EnvironmentFileError as error:
        raise click.ClickException(str(error)) from None
    except ImproperlyConfigured as error:
        source = (
            f"Check the environment file {file}."
            if file
            else "No environment file was found. Specify one with --env."
        )
        raise click.ClickException(f"{str(error).removesuffix('.')}. {source}") from None
