"""The entry point for management commands, which reports a database failure in one line."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from django.conf import settings
from django.core.management import CommandParser, execute_from_command_line, handle_default_options
from django.db import OperationalError, connections

# Inherited commands that cannot work here, each with the advice that replaces it.
_UNSUPPORTED = {
    "generateschema": "The coordinator serves its OpenAPI document at /v2/openapi.json.",
    "testserver": "Set QUORATE_STATE to an empty folder, and run migrate and runserver.",
}


def main(arguments: list[str]) -> None:
    """Run a management command. `arguments` has the same form as `sys.argv`."""
    if len(arguments) > 1 and (advice := _UNSUPPORTED.get(arguments[1])):
        sys.exit(f"Error: Quorate does not support the command {arguments[1]}. {advice}")
    # `without_pool` loads the settings, so Django would read these two options too late.
    parser = CommandParser(add_help=False, allow_abbrev=False, called_from_command_line=True)
    parser.add_argument("--settings")
    parser.add_argument("--pythonpath")
    options, rest = parser.parse_known_args(arguments[2:])
    # Without a label, Django would import Quorate's own tests, which need pytest.
    if arguments[1:2] == ["test"] and all(each.startswith("-") or each.isdigit() for each in rest):
        sys.exit("Error: Name the tests to run. Quorate's own tests use pytest: run bin/test in a checkout.")
    handle_default_options(options)
    try:
        with without_pool():
            execute_from_command_line(arguments)
    except OperationalError as error:
        sys.exit(f"Error: Cannot use the database: {str(error).splitlines()[0]}")


@contextmanager
def without_pool() -> Iterator[None]:
    """Use direct database connections in the block. They have no deadline for a reply.

    A command has one thread and needs no pool. A direct connection also reports at once why it failed. The
    pool is put back afterwards, because a relay goes on to serve requests in the same process.
    """
    options = [database.get("OPTIONS", {}) for database in getattr(settings, "DATABASES", {}).values()]
    pools = [(each, each.pop("pool")) for each in options if "pool" in each]
    try:
        yield
    finally:
        if pools:
            connections.close_all()
        for each, pool in pools:
            each["pool"] = pool
