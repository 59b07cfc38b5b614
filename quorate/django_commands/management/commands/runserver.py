"""Django's `runserver`, which runs `quorate web` because the API and the embedded worker need ASGI."""

import os
import sys
from typing import Any

from django.contrib.staticfiles.management.commands import runserver
from django.core.management.base import CommandError
from django.db import connections

import product
from foundation.app_settings import app_settings
from vaults.management.commands.migrate import list_unapplied

# The reloader polls every file, so it must not watch the virtual environments.
_SOURCE_FOLDERS = ("chains", "config", "foundation", "mpc", "quorate", "tss", "vaults", "wire")


class Command(runserver.Command):
    help = "Serve the web console and all APIs with a worker and the periodic jobs, on the embedded settings."
    default_port = os.environ.get("QUORATE_PORT", "8700")

    def run(self, **options: Any) -> None:
        """Replace this process with the server. Django has parsed the address and the port by now."""
        host, port = vars(self)["addr"], int(vars(self)["port"])
        _check_can_serve(host, port, options)
        if not options["skip_checks"]:
            self.check()
        connections.close_all()
        if options["verbosity"]:
            self.stdout.write(f"Starting Quorate at http://localhost:{port}/. Press Ctrl-C to stop it.")
            if str(port) != self.default_port:
                self.stdout.write(f"In a link from createsuperuser, change the port to {port}.")
            self.stdout.flush()
        paths = (options["pythonpath"], str(product.ROOT), os.environ.get("PYTHONPATH"))
        environment = os.environ | {
            "PYTHONPATH": os.pathsep.join(filter(None, paths)),
            "QUORATE_PORT": str(port),
            # The machine may also have the environment file of a production coordinator.
            "QUORATE_ENV_FILE": os.devnull,
        }
        arguments = _web_arguments("::1" if options["use_ipv6"] else host, port, options)
        command = [sys.executable, "-m", "quorate", "web", *arguments]
        os.execve(sys.executable, command, environment)  # noqa: S606 - the program is this interpreter


def _check_can_serve(host: str, port: int, options: dict[str, Any]) -> None:
    if not app_settings.EMBEDDED_WORKER:
        web, worker, beat = map(product.command, ("web", "worker", "beat"))
        raise CommandError(f"These settings have no embedded worker. Run `{web}`, `{worker}` and `{beat}`.")
    if host not in ("127.0.0.1", "localhost", "::1"):
        raise CommandError(
            f"Cannot listen on {host}, because the embedded settings have no TLS. Use 127.0.0.1 or [::1], and"
            " forward the port with SSH."
        )
    if not 1 <= port <= 65535:
        raise CommandError(f"Cannot listen on port {port}. Choose a port from 1 to 65535.")
    if not options["use_threading"]:
        raise CommandError("Remove --nothreading, because the worker and the periodic jobs are threads.")
    if not options["use_static_handler"]:
        raise CommandError("Remove --nostatic, because the coordinator always serves its static files.")
    if list_unapplied():
        raise CommandError("The database has unapplied migrations. Run the migrate command first.")


def _web_arguments(host: str, port: int, options: dict[str, Any]) -> list[str]:
    # Wake-ups are in memory, so there is one process. No proxy is in front of it.
    arguments = ["--host", host, "--port", str(port), "--workers", "1", "--no-proxy-headers"]
    arguments += ["--timeout-graceful-shutdown", "3"]
    if options["use_reloader"]:
        arguments += ["--reload", "--reload-delay", "2"]
        arguments += [f"--reload-dir={product.ROOT / folder}" for folder in _SOURCE_FOLDERS]
    flags = {
        "--access-log": options["verbosity"] > 1,
        "--no-use-colors": options["no_color"],
        "--use-colors": options["force_color"],
    }
    return arguments + [flag for flag, is_set in flags.items() if is_set]
