"""The `self-test` command."""

import tempfile
from functools import partial
from pathlib import Path

import click

from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import check_url
from signers.errors import NodeError, sanitize
from signers.locked_versions import describe_differences
from signers.platforms import files
from signers.self_test import CHECKS, check_connection


@click.command("self-test")
@click.option("--coordinator", default="", help="Also connect to this URL, to test the proxy and the CAs.")
@pass_context
def self_test(context: CliContext, coordinator: str) -> None:
    """Check that this computer can run a node.

    Tests locks, file permissions, durable writes, the key store and one signature, in a temporary folder on
    the disk of DIR. Needs no node, password or network, and is safe while a node runs.
    """
    state = context.state.absolute()
    failed = []
    checks = dict(CHECKS)
    if coordinator:
        checks["connection"] = partial(check_connection, check_url(coordinator))
    for name, check in checks.items():
        try:
            parent = next((path for path in (state, *state.parents) if path.exists()), state)
            with tempfile.TemporaryDirectory(prefix="self-test-", dir=parent) as temporary:
                files.make_private_folder(folder := Path(temporary, "node"))
                finding = check(folder)
        except Exception as error:  # noqa: BLE001 - each failure is reported, and no check has a real secret
            failed.append(name)
            finding = sanitize(str(error) or type(error).__name__)
        click.echo(f"{'FAILED' if name in failed else 'ok':<8}{name:<13}{finding}")
    if differences := describe_differences("signer.txt"):
        click.echo(f"warning dependencies {differences}")
    if failed:
        raise NodeError(
            "self_test_failed", f"keep no key shares on this computer until these pass: {', '.join(failed)}"
        )
